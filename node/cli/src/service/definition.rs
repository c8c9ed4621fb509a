//! Generates service files: systemd.service(5) and launchd.plist(5). No I/O.

pub const LABEL: &str = "local.pagi";

/// What a service manager is to run.
pub struct Definition {
    pub program: String,
    pub data_dir: String,
    pub environment: Vec<(&'static str, String)>,
}

/// One word of a unit file; see "Quoting" in systemd.syntax(7).
fn quoted(text: &str) -> String {
    format!(
        "\"{}\"",
        text.replace('\\', r"\\")
            .replace('"', "\\\"")
            .replace('\n', r"\n")
            .replace('\r', r"\r")
            .replace('%', "%%")
    )
}

fn xml(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

impl Definition {
    /// A systemd user unit.
    pub fn unit(&self, memory_max: &str) -> String {
        let (program, data_dir) = (
            quoted(&self.program),
            quoted(&self.data_dir).replace('$', "$$"),
        );
        let folder = self.data_dir.replace('%', "%%").replace(['\n', '\r'], "?");
        let environment: Vec<String> = self
            .environment
            .iter()
            .map(|(name, value)| quoted(&format!("{name}={value}")))
            .collect();
        let environment = environment.join(" ");
        format!(
            "[Unit]
Description=PAGI swarm node
Documentation=man:pagi(1)

[Service]
Type=notify
ExecStart={program} up --data-dir {data_dir}
Environment={environment}
EnvironmentFile=-{folder}/service.env
# After an update the node is a child of the main process, and its trial takes a while.
NotifyAccess=all
TimeoutStartSec=600
KillMode=mixed
Restart=always
RestartSec=5
WatchdogSec=60
# A core dump would hold the keys.
WatchdogSignal=SIGKILL
MemoryMax={memory_max}
# A tool that takes too much memory ends alone.
OOMPolicy=continue

[Install]
WantedBy=default.target
"
        )
    }

    /// A launchd agent. launchd has no watchdog and enforces no limit on memory.
    pub fn plist(&self) -> String {
        let (program, data_dir) = (xml(&self.program), xml(&self.data_dir));
        let environment: String = self
            .environment
            .iter()
            .map(|(name, value)| format!("<key>{name}</key><string>{}</string>", xml(value)))
            .collect();
        format!(
            r#"<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0"><dict>
  <key>Label</key><string>{LABEL}</string>
  <key>ProgramArguments</key>
  <array><string>{program}</string><string>up</string><string>--data-dir</string><string>{data_dir}</string></array>
  <key>EnvironmentVariables</key><dict>{environment}</dict>
  <key>RunAtLoad</key><true/>
  <key>KeepAlive</key><true/>
  <key>StandardErrorPath</key><string>{data_dir}/service.log</string>
</dict></plist>
"#
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_one_value() {
        let definition = Definition {
            program: "/my bin/pagi".into(),
            data_dir: "/5% \"$A\" <&\nUser=x".into(),
            environment: Vec::new(),
        };
        let unit = definition.unit("1G");
        assert!(
            unit.contains(r#"ExecStart="/my bin/pagi" up --data-dir "/5%% \"$$A\" <&\nUser=x""#)
        );
        assert!(!unit.contains("\nUser="));
        assert!(definition.plist().contains("&lt;&amp;"));
    }
}
