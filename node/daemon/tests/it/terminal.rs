//! A machine as its user sees it: a shell that stays open, with `pagi` on the path.

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    process::Stdio,
    time::Instant,
};

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
    time::timeout,
};

use crate::wait::{DEADLINE, GLANCE};

/// What the shell prints after each command, followed by its exit code.
const END: &str = "---ended with";

/// Ends the machine's node, as that key does in its terminal.
const CTRL_C: &str = r#"#!/bin/sh
if [ -f "$HOME/pid" ]; then
    kill -INT "$(cat "$HOME/pid")" 2>/dev/null
    while kill -0 "$(cat "$HOME/pid")" 2>/dev/null; do sleep 0.05; done
fi
"#;
/// Stands in for `pagi`. A command that runs a node keeps its terminal busy, and a reader opens another
/// one; here the node goes to the background, in place of the one that ran before. It stays on loopback.
const PAGI: &str = r#"#!/bin/sh
case "$1" in up | run | bootstrap) ;; *) exec "$PAGI" "$@" ;; esac
ctrl-c
: >"$HOME/said"
"$PAGI" "$@" --no-mdns --control 127.0.0.1:0 --listen /ip4/127.0.0.1/tcp/0 </dev/null >"$HOME/said" 2>&1 &
echo $! >"$HOME/pid"
until grep -q '^ready in' "$HOME/said"; do
    kill -0 "$(cat "$HOME/pid")" 2>/dev/null || { cat "$HOME/said"; exit 1; }
    sleep 0.05
done
grep -o 'http://127[0-9.:]*' "$HOME/said" | head -n 1 >"$HOME/api"
cat "$HOME/said"
"#;

/// A shell in a home of its own. Dropping it ends whatever was started in it.
pub struct Terminal {
    /// Removed with the terminal.
    home: TempDir,
    shell: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Terminal {
    /// Opens a shell whose working directory holds `sources`, the folders of the source code that
    /// commands name.
    pub fn open(sources: &[&Path]) -> Self {
        let home = tempfile::tempdir().unwrap();
        let bin = home.path().join("bin");
        let work = home.path().join("work");
        fs::create_dir(&bin).unwrap();
        fs::create_dir(&work).unwrap();
        for (name, script) in [("pagi", PAGI), ("ctrl-c", CTRL_C)] {
            let file = bin.join(name);
            fs::write(&file, script).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        }
        for source in sources {
            symlink(source, work.join(source.file_name().unwrap())).unwrap();
        }
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("bash")
            .env_clear()
            .env("HOME", home.path())
            .env("TMPDIR", home.path())
            .env("PATH", path)
            .env("PAGI", env!("CARGO_BIN_EXE_pagi"))
            .current_dir(&work)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        Self {
            input: shell.stdin.take().unwrap(),
            output: BufReader::new(shell.stdout.take().unwrap()).lines(),
            home,
            shell,
        }
    }

    /// The path of a file in the shell's first working directory.
    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join("work").join(name)
    }

    /// Types a command. Nodes need a moment to meet, so one that fails is typed again, as a reader would,
    /// until the deadline. What it printed.
    pub async fn type_in(&mut self, command: &str) -> String {
        let start = Instant::now();
        loop {
            let (code, printed) = self.once(command).await;
            if code == "0" {
                return printed;
            }
            assert!(
                start.elapsed() < DEADLINE / 4,
                "`{command}` ended with {code}:\n{printed}"
            );
            tokio::time::sleep(GLANCE).await;
        }
    }

    async fn once(&mut self, command: &str) -> (String, String) {
        let api = r#"if [ -f "$HOME/api" ]; then API=$(cat "$HOME/api"); fi"#;
        let typed =
            format!("{{ {command}\n}} 2>&1 </dev/null; code=$?; echo; echo {END} $code\n{api}\n");
        self.input.write_all(typed.as_bytes()).await.unwrap();
        let mut printed = String::new();
        loop {
            let line = timeout(DEADLINE, self.output.next_line())
                .await
                .unwrap_or_else(|_| panic!("`{command}` did not end; it printed:\n{printed}"))
                .unwrap()
                .unwrap_or_else(|| panic!("`{command}` ended the shell:\n{printed}"));
            if let Some(code) = line.strip_prefix(END) {
                return (code.trim().to_owned(), printed);
            }
            printed.push_str(&line);
            printed.push('\n');
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let pid = self.shell.id().and_then(|id| i32::try_from(id).ok());
        if let Some(group) = pid.and_then(Pid::from_raw) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}
