//! The `system_monitor` tool: how busy and how full this machine is.

use crate::HARMLESS;
use pagi_macros::dyn_async;
use pagi_plugin_host::{Caller, NativeTool, ToolError, ToolSpec};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, time::Duration};
use sysinfo::{
    CpuRefreshKind, DiskRefreshKind, Disks, MINIMUM_CPU_UPDATE_INTERVAL, MemoryRefreshKind,
    NetworkData, Networks, ProcessRefreshKind, ProcessesToUpdate, RefreshKind, System,
};

/// Reads figures of this machine. Host name, users and process names are left out on purpose:
/// the answer may end up in what a twin publishes.
///
/// The answer holds, by `include` (everything if that is missing or empty):
///
/// | part | fields |
/// |---|---|
/// | `cpu` | `cpu_percent` (all cores together, 0-100), `cpu_cores` |
/// | `memory` | `memory_percent`, `memory_used_bytes`, `memory_free_bytes` (what is not used), `memory_total_bytes`, `swap_percent` |
/// | `disk` | `disks`: `{mount, used_percent, total_bytes, free_bytes}` each |
/// | `load` | `load_average` (1, 5, 15 minutes), `uptime_seconds` |
/// | `processes` | `processes` (how many) |
/// | `network` | `network_received_bytes`, `network_sent_bytes` since the start; only if asked for |
///
/// `metric_type` selects one part, as clients of the prototype do. `duration_seconds` sets how long CPU usage is
/// sampled, 10 s at most.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemMonitor;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Part {
    Cpu,
    Memory,
    Disk,
    Load,
    Processes,
    Network,
}

/// Maximum time to sample CPU usage, in seconds.
const LONGEST_S: u64 = 10;

const ALL: [Part; 5] = [
    Part::Cpu,
    Part::Memory,
    Part::Disk,
    Part::Load,
    Part::Processes,
];

#[derive(Default, Deserialize)]
struct Parameters {
    #[serde(default)]
    include: Vec<Part>,
    metric_type: Option<Part>,
    #[serde(default)]
    duration_seconds: u64,
}

#[dyn_async]
impl NativeTool for SystemMonitor {
    fn spec(&self) -> ToolSpec {
        let parts = ["cpu", "memory", "disk", "load", "processes", "network"];
        ToolSpec::native(
            "system_monitor",
            "Monitors the health of this machine: reports CPU usage, memory and swap usage, disk \
             space, load average, uptime and number of processes. Use it to check system \
             status, resources, performance, or how much RAM, storage or processor is free or \
             in use on this computer, host or server.",
            json!({
                "type": "object",
                "additionalProperties": false,
                "properties": {
                    "include": {
                        "type": "array",
                        "description": "Parts to report; all of them by default",
                        "uniqueItems": true,
                        "items": {"enum": parts}
                    }
                },
                // Accepted but not advertised: planners should use `include`.
                "patternProperties": {
                    "^metric_type$": {"enum": parts},
                    "^duration_seconds$": {"type": "integer", "minimum": 0}
                }
            }),
        )
        .with_annotations(HARMLESS)
        .with_examples(crate::REQUESTS)
    }

    async fn call(&self, _caller: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let asked: Parameters = serde_json::from_value(parameters)
            .map_err(|error| ToolError::failed(error.to_string()))?;
        let mut parts = asked.include;
        parts.extend(asked.metric_type);
        if parts.is_empty() {
            parts = ALL.to_vec();
        }
        let over = Duration::from_secs(asked.duration_seconds.min(LONGEST_S));
        // Reading /proc and asking file systems can block.
        tokio::task::spawn_blocking(move || measure(&parts, over))
            .await
            .map_err(|_| ToolError::failed("reading the figures of this machine failed"))?
            .map_err(|error| {
                ToolError::failed(format!("this machine does not tell its figures: {error}"))
            })
    }
}

fn measure(parts: &[Part], over: Duration) -> Result<Value, sysinfo::Error> {
    let wants = |part| parts.contains(&part);
    let mut refresh = RefreshKind::nothing();
    if wants(Part::Cpu) {
        refresh = refresh.with_cpu(CpuRefreshKind::nothing().with_usage());
    }
    if wants(Part::Memory) {
        refresh = refresh.with_memory(MemoryRefreshKind::everything());
    }
    let mut system = System::new_with_specifics(refresh)?;
    let mut out = Map::new();
    if wants(Part::Cpu) {
        // Usage is the difference between two readings.
        std::thread::sleep(over.max(MINIMUM_CPU_UPDATE_INTERVAL));
        system.refresh_cpu_usage();
        out.insert(
            "cpu_percent".into(),
            tenths(f64::from(system.global_cpu_usage())),
        );
        out.insert("cpu_cores".into(), system.cpus().len().into());
    }
    if wants(Part::Memory) {
        let (used, total) = (system.used_memory(), system.total_memory());
        out.insert("memory_percent".into(), percent(used, total));
        out.insert("memory_used_bytes".into(), used.into());
        out.insert(
            "memory_free_bytes".into(),
            total.saturating_sub(used).into(),
        );
        out.insert("memory_total_bytes".into(), total.into());
        out.insert(
            "swap_percent".into(),
            percent(system.used_swap(), system.total_swap()),
        );
    }
    if wants(Part::Load) {
        let load = System::load_average()?;
        out.insert(
            "load_average".into(),
            json!([load.one, load.five, load.fifteen]),
        );
        out.insert("uptime_seconds".into(), System::uptime()?.into());
    }
    if wants(Part::Disk) {
        out.insert("disks".into(), disks()?);
    }
    if wants(Part::Processes) {
        system.refresh_processes_specifics(
            ProcessesToUpdate::All,
            true,
            ProcessRefreshKind::nothing().without_tasks(),
        );
        out.insert("processes".into(), system.processes().len().into());
    }
    if wants(Part::Network) {
        let networks = Networks::new_with_refreshed_list()?;
        let sum = |count: fn(&NetworkData) -> u64| networks.values().map(count).sum::<u64>();
        out.insert(
            "network_received_bytes".into(),
            sum(NetworkData::total_received).into(),
        );
        out.insert(
            "network_sent_bytes".into(),
            sum(NetworkData::total_transmitted).into(),
        );
    }
    if ALL.into_iter().all(wants) {
        out.insert("text".into(), json!(summary(&out)));
    }
    Ok(Value::Object(out))
}

/// Usage, in percent, at which a resource is reported as running short.
const SHORT: f64 = 90.0;

/// A short text summary of the machine's state.
fn summary(figures: &Map<String, Value>) -> String {
    let percent = |from: Option<&Value>| from.and_then(Value::as_f64).unwrap_or_default();
    let mut used = vec![
        ("processor".to_owned(), percent(figures.get("cpu_percent"))),
        ("memory".to_owned(), percent(figures.get("memory_percent"))),
    ];
    let disks = figures.get("disks").and_then(Value::as_array);
    used.extend(disks.into_iter().flatten().map(|disk| {
        let mount = disk.get("mount").and_then(Value::as_str);
        let name = format!("disk {}", mount.unwrap_or_default());
        (name, percent(disk.get("used_percent")))
    }));
    let all: Vec<String> = used
        .iter()
        .map(|(name, used)| format!("{name} {used} %"))
        .collect();
    let short = used.iter().filter(|(_, used)| *used >= SHORT);
    let short: Vec<&str> = short.map(|(name, _)| name.as_str()).collect();
    let how = match short.as_slice() {
        [] => "This machine has room to spare".to_owned(),
        short => format!("This machine runs short of {}", short.join(" and ")),
    };
    let seconds = figures.get("uptime_seconds").and_then(Value::as_u64);
    let up = seconds.map_or_else(String::new, |seconds| {
        let (days, hours, minutes) = (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60);
        format!(" Running for {days} days, {hours} hours and {minutes} minutes.")
    });
    format!("{how}. In use: {}.{up}", all.join(", "))
}

/// One mounted file system.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Mount {
    device: String,
    file_system: String,
    mount: String,
    total: u64,
    free: u64,
}

/// Used space as `df` reports it: reserved blocks count as neither used nor free.
fn disk_percent(mount: &str, total: u64, free: u64) -> Value {
    #[cfg(unix)]
    if let Ok(stat) = rustix::fs::statvfs(mount) {
        let used = stat.f_blocks.saturating_sub(stat.f_bfree);
        return percent(used, used.saturating_add(stat.f_bavail));
    }
    percent(total.saturating_sub(free), total)
}

fn disks() -> Result<Value, sysinfo::Error> {
    let disks =
        Disks::new_with_refreshed_list_specifics(DiskRefreshKind::nothing().with_storage())?;
    let mounts = disks
        .iter()
        // Containers mount single files, which are not disks.
        .filter(|disk| disk.mount_point().is_dir())
        .map(|disk| Mount {
            device: disk.name().to_string_lossy().into_owned(),
            file_system: disk.file_system().to_string_lossy().into_owned(),
            mount: disk.mount_point().to_string_lossy().into_owned(),
            total: disk.total_space(),
            free: disk.available_space(),
        })
        .collect();
    Ok(real(mounts)
        .into_iter()
        .map(|disk| {
            json!({
                "mount": disk.mount,
                "used_percent": disk_percent(&disk.mount, disk.total, disk.free),
                "total_bytes": disk.total,
                "free_bytes": disk.free,
            })
        })
        .collect())
}

/// Drops pseudo and empty file systems, and keeps only the shortest mount point of each device.
fn real(mounts: Vec<Mount>) -> Vec<Mount> {
    const PSEUDO: [&str; 16] = [
        "autofs",
        "binfmt_misc",
        "bpf",
        "cgroup",
        "cgroup2",
        "configfs",
        "debugfs",
        "devtmpfs",
        "efivarfs",
        "fusectl",
        "nsfs",
        "proc",
        "ramfs",
        "securityfs",
        "tmpfs",
        "tracefs",
    ];
    let mut by_device: BTreeMap<(String, u64), Mount> = BTreeMap::new();
    for mount in mounts {
        if mount.total == 0 || PSEUDO.contains(&mount.file_system.as_str()) {
            continue;
        }
        let key = (mount.device.clone(), mount.total);
        match by_device.get(&key) {
            Some(held) if rank(held) <= rank(&mount) => {}
            _ => {
                by_device.insert(key, mount);
            }
        }
    }
    let mut mounts: Vec<Mount> = by_device.into_values().collect();
    mounts.sort_by(|a, b| a.mount.cmp(&b.mount));
    mounts
}

fn rank(mount: &Mount) -> (usize, &str) {
    (mount.mount.len(), &mount.mount)
}

/// `part` as a percentage of `whole`; 0 if `whole` is 0.
fn percent(part: u64, whole: u64) -> Value {
    #[allow(clippy::cast_precision_loss, reason = "one decimal is kept")]
    let percent = if whole == 0 {
        0.0
    } else {
        part as f64 * 100.0 / whole as f64
    };
    tenths(percent)
}

/// A percentage within 0-100 with one decimal.
fn tenths(percent: f64) -> Value {
    json!((percent.clamp(0.0, 100.0) * 10.0).round() / 10.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(device: &str, file_system: &str, mount: &str, total: u64) -> Mount {
        Mount {
            device: device.into(),
            file_system: file_system.into(),
            mount: mount.into(),
            total,
            free: total / 2,
        }
    }

    #[test]
    fn the_summary_comes_only_with_all_that_it_speaks_of() {
        let all = [ALL.as_slice(), &[Part::Network]].concat();
        let has_summary = |parts: &[Part]| {
            measure(parts, Duration::ZERO)
                .unwrap()
                .get("text")
                .is_some()
        };
        assert!(has_summary(&all));
        for left_out in ALL {
            let parts: Vec<Part> = all
                .iter()
                .copied()
                .filter(|part| *part != left_out)
                .collect();
            assert!(!has_summary(&parts));
        }
    }

    #[test]
    fn each_disk_counts_once() {
        let kept: Vec<_> = real(vec![
            mount("/dev/a", "ext4", "/var/lib/x", 100),
            mount("/dev/a", "ext4", "/", 100),
            mount("/dev/a", "ext4", "/home", 100),
            mount("/dev/b", "xfs", "/data", 100),
            mount("tmpfs", "tmpfs", "/tmp", 100),
            mount("none", "bpf", "/bpf", 100),
            mount("/dev/c", "ext4", "/empty", 0),
        ])
        .into_iter()
        .map(|disk| disk.mount)
        .collect();
        assert_eq!(kept, ["/", "/data"]);
    }

    #[test]
    fn a_sentence_says_what_runs_short() {
        let figures = |memory: f64| {
            let disks = json!([{"mount": "/", "used_percent": 40.0}]);
            let figures = [
                ("cpu_percent", json!(5.0)),
                ("memory_percent", json!(memory)),
                ("disks", disks),
            ];
            summary(
                &figures
                    .map(|(name, value)| (name.to_owned(), value))
                    .into_iter()
                    .collect(),
            )
        };
        let fine =
            "This machine has room to spare. In use: processor 5 %, memory 50 %, disk / 40 %.";
        assert_eq!(figures(50.0), fine);
        assert!(figures(96.5).starts_with("This machine runs short of memory."));
    }

    #[test]
    fn percentages_are_bounded() {
        assert_eq!(percent(1, 3), json!(33.3));
        assert_eq!(percent(5, 0), json!(0.0));
        assert_eq!(percent(7, 5), json!(100.0));
    }
}
