//! The documents say what is so: every command of README and the guide runs, every path and link exists.
//!
//! Each page is a session of its own. Its `sh` blocks are typed line by line into a shell; a second word
//! behind `sh` names the machine, and `stopped` behind that ends the node there first. A value that ends in `…` is completed from what the page's commands
//! printed so far, as a reader would copy it. The file `invitation.txt` is carried from machine to machine.
//! Commands that begin with `cargo` are run by `.ci/run`.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Command,
};

use crate::terminal::Terminal;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()
        .unwrap()
}

fn document(name: &str) -> String {
    std::fs::read_to_string(repository().join(name)).unwrap()
}

/// The Markdown files of a folder, as paths below the repository.
fn pages(folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(repository().join(folder)).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names
        .filter(|name| name.ends_with(".md"))
        .map(|name| format!("{folder}/{name}"))
        .collect()
}

/// A `sh` block of a page.
struct Block<'a> {
    /// The machine it is typed on.
    machine: &'a str,
    /// Whether no node may run there.
    stopped: bool,
    text: String,
}

fn blocks(text: &str) -> Vec<Block<'_>> {
    let mut found: Vec<Block> = Vec::new();
    let mut inside = None;
    for line in text.lines() {
        match (line.strip_prefix("```"), inside) {
            (Some(_), Some(_)) => inside = None,
            (Some(info), None) => {
                let mut words = info.split_whitespace();
                let is_shell = words.next() == Some("sh");
                inside = Some(is_shell);
                if is_shell {
                    found.push(Block {
                        machine: words.next().unwrap_or("first"),
                        stopped: words.next() == Some("stopped"),
                        text: String::new(),
                    });
                }
            }
            (None, Some(true)) => {
                let block = found.last_mut().unwrap();
                block.text.push_str(line);
                block.text.push('\n');
            }
            _ => {}
        }
    }
    found
}

/// A block's commands: as many lines together as the shell needs for a whole one.
fn commands(block: &str) -> Vec<String> {
    let mut whole = Vec::new();
    let mut command = String::new();
    for line in block.lines().filter(|line| !line.trim().is_empty()) {
        command.push_str(line);
        let parsed = Command::new("bash").args(["-n", "-c", &command]).output();
        if !line.ends_with('\\') && parsed.unwrap().status.success() {
            whole.push(std::mem::take(&mut command));
        } else {
            command.push('\n');
        }
    }
    assert_eq!(command, "", "an unfinished command");
    whole
}

/// The command with every value that ends in `…` as `printed` has it last.
fn completed(command: &str, printed: &str) -> String {
    let mut rest = command;
    let mut whole = String::new();
    while let Some((before, after)) = rest.split_once('…') {
        let ends = |c: char| c.is_whitespace() || "'\"<>(),".contains(c);
        let start = before.rfind(ends).map_or(0, |at| at + 1);
        let (kept, prefix) = before.split_at(start);
        let values = printed.split(ends);
        let value = values
            .filter(|value| value.len() > prefix.len() && value.starts_with(prefix))
            .rfind(|value| !value.contains('…'))
            .unwrap_or_else(|| panic!("nothing printed begins with `{prefix}`:\n{printed}"));
        whole.push_str(kept);
        whole.push_str(value);
        rest = after;
    }
    whole + rest
}

/// Types a page's commands on fresh machines.
async fn read_along(page: &str) {
    let plugins = repository().join("plugins");
    let mut machines = HashMap::new();
    let mut printed = String::new();
    let mut invitation: Option<Vec<u8>> = None;
    let document = document(page);
    for block in blocks(&document) {
        let terminal = machines
            .entry(block.machine)
            .or_insert_with(|| Terminal::open(&[&plugins]));
        let carried = terminal.file("invitation.txt");
        if let Some(invitation) = &invitation {
            std::fs::write(&carried, invitation).unwrap();
        }
        if block.stopped {
            terminal.type_in("ctrl-c").await;
        }
        for command in commands(&block.text) {
            if command.starts_with("cargo ") {
                continue;
            }
            let command = completed(&command, &printed);
            let new = terminal.type_in(&command).await;
            printed.push_str(&new);
        }
        invitation = std::fs::read(carried).ok();
    }
    assert!(!machines.is_empty(), "{page} has no commands");
}

macro_rules! every_command_runs {
    ($($name:ident: $page:literal,)*) => {
        $(#[tokio::test]
        async fn $name() {
            read_along($page).await;
        })*

        #[test]
        fn no_page_of_the_guide_is_forgotten() {
            for page in pages("docs/guide") {
                assert!([$($page),*].contains(&page.as_str()), "{page} is not run");
            }
        }
    };
}

every_command_runs! {
    readme: "README.md",
    guide_agents: "docs/guide/agents.md",
    guide_clusters: "docs/guide/clusters.md",
    guide_fediverse: "docs/guide/fediverse.md",
    guide_api: "docs/guide/api.md",
    guide_backups: "docs/guide/backups.md",
    guide_callers: "docs/guide/callers.md",
    guide_chat: "docs/guide/chat.md",
    guide_credentials: "docs/guide/credentials.md",
    guide_asking: "docs/guide/asking.md",
    guide_disk: "docs/guide/disk.md",
    guide_files: "docs/guide/files.md",
    guide_memory: "docs/guide/memory.md",
    guide_messages: "docs/guide/messages.md",
    guide_models: "docs/guide/models.md",
    guide_playbook: "docs/guide/playbook.md",
    guide_safety: "docs/guide/safety.md",
    guide_schedules: "docs/guide/schedules.md",
    guide_install: "docs/guide/install.md",
    guide_monitoring: "docs/guide/monitoring.md",
    guide_updates: "docs/guide/updates.md",
    guide_web: "docs/guide/web.md",
    guide_storage: "docs/guide/storage.md",
    guide_swarms: "docs/guide/swarms.md",
    guide_tasks: "docs/guide/tasks.md",
    guide_tools: "docs/guide/tools.md",
}

#[test]
fn a_shortened_value_is_the_last_one_printed() {
    let printed = "did did:key:z6MkA\nto did:key:z6MkB, done\npagi swarm join pagi://join/…\n";
    let command = completed("pagi msg send did:key:z6Mk… \"hello\"", printed);
    assert_eq!(command, "pagi msg send did:key:z6MkB \"hello\"");
}

#[test]
fn paths_and_links_in_the_documents_exist() {
    const ROOMS: [&str; 8] = [
        "protocols/",
        "node/",
        "plugins/",
        "bootstrap/",
        "playbooks/",
        "scripts/",
        "docs/",
        "findings/",
    ];
    let mut documents = vec!["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"]
        .into_iter()
        .map(str::to_owned)
        .collect::<Vec<_>>();
    for folder in ["docs", "docs/guide", "docs/design", "findings"] {
        documents.extend(pages(folder));
    }
    let mut found = 0;
    for name in documents {
        let text = document(&name);
        let folder = repository().join(&name).parent().unwrap().to_owned();
        for quoted in text.split('`').skip(1).step_by(2) {
            let is_path = ROOMS.iter().any(|room| quoted.starts_with(room))
                && !quoted.contains(['{', ' ', '<', '*', '\n', '…'])
                && quoted.to_uppercase() != quoted;
            if is_path && !quoted.contains("NAME") {
                assert!(
                    repository().join(quoted).exists(),
                    "{name}: {quoted} is not there"
                );
                found += 1;
            }
        }
        for link in text.split("](").skip(1) {
            let (target, _) = link.split_once(')').unwrap();
            let file = target.split('#').next().unwrap_or_default();
            if !file.is_empty() && !target.contains("://") {
                assert!(
                    folder.join(file).exists(),
                    "{name}: the link to {target} leads nowhere"
                );
                found += 1;
            }
        }
    }
    assert!(found > 60, "only {found} paths and links found");
}
