//! The node's working copy of the repository, by way of the `git` program.

use std::{
    collections::BTreeSet,
    io::ErrorKind,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use cid::Cid;
use pagi_playbook::document::MAX_TOML_BYTES;
use tokio::process::Command;

use super::{GitError, Lesson, short};

/// The playbook's file.
pub(super) const PLAYBOOK: &str = "playbook.toml";
/// The folder of the artifacts' files.
const ARTIFACTS: &str = "hive_artifacts";
/// The remote's main branch as it was last fetched.
const MAIN: &str = "refs/remotes/origin/pagi-main";
/// The email address in commits made by nodes.
const EMAIL: &str = "pagi@localhost";
/// Maximum number of merged branches examined in one pass.
const MAX_LESSONS: usize = 256;
/// Timeout for one `git` call.
const PATIENCE: Duration = Duration::from_secs(60);
/// Maximum number of stderr lines kept from a failed `git` call.
const REASON_LINES: usize = 6;
/// Lock files that a killed `git` leaves. Only one job runs at a time, so they are stale.
pub(super) const LOCKS: [&str; 5] = [
    "index.lock",
    "config.lock",
    "HEAD.lock",
    "packed-refs.lock",
    "refs/remotes/origin/pagi-main.lock",
];
/// The trailer of commits that wrote a playbook; it names the revision.
const TRAILER: &str = "Pagi-Revision";

/// A file in a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Blob {
    /// Git's hash of its content.
    pub(super) id: String,
    bytes: Option<usize>,
}

/// Commits of people that changed the playbook.
#[derive(Clone, Debug, Default)]
pub(super) struct Edits {
    /// The newest of them.
    pub(super) commit: String,
    /// Its first line.
    pub(super) subject: String,
    /// The names of their authors.
    pub(super) people: BTreeSet<String>,
}

/// The node's working copy.
pub(super) struct Copy {
    pub(super) program: PathBuf,
    pub(super) remote: String,
    pub(super) branch: String,
    pub(super) dir: PathBuf,
}

impl Copy {
    /// Puts the playbook at `head` on top of the main branch as it was last fetched. The push fails if the
    /// remote has moved since, so nothing unseen is written over.
    pub(super) async fn put_playbook(&self, head: Cid, toml: &str) -> Result<(), GitError> {
        self.start_from_main(&self.branch).await?;
        self.write(PLAYBOOK, toml).await?;
        let message = format!("Playbook {head}\n\n{TRAILER}: {head}");
        if self.commit(&message).await? {
            self.push(&self.branch).await?;
        }
        Ok(())
    }

    /// Puts a lesson on a branch of its own, unless that is there already.
    pub(super) async fn put_lesson(&self, lesson: &Lesson, playbook: &str) -> Result<(), GitError> {
        if self.remote_has(&lesson.branch).await? {
            return Ok(());
        }
        self.start_from_main(&lesson.branch).await?;
        self.write(PLAYBOOK, playbook).await?;
        let file = format!("{ARTIFACTS}/{}.toml", lesson.uuid);
        self.write(&file, &lesson.toml).await?;
        let message = format!("{}\n\nArtifact {}", lesson.title, lesson.merged.artifact);
        if !self.commit(&message).await? {
            return Err(GitError::NothingNew);
        }
        self.push(&lesson.branch).await
    }

    /// The newest commit of the main branch as it was last fetched; none in an empty repository.
    pub(super) async fn tip(&self) -> Result<Option<String>, GitError> {
        match self.git(&["rev-parse", "--verify", "--quiet", MAIN]).await {
            Ok(commit) => Ok(Some(commit.trim().to_owned())),
            Err(GitError::Git { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The newest commit up to `tip` by which a node wrote the playbook, and the revision that it names.
    pub(super) async fn last_written(
        &self,
        tip: &str,
    ) -> Result<Option<(String, Option<Cid>)>, GitError> {
        // A person who amends such a commit keeps its message, but becomes its committer.
        let committer = format!("--committer=<{EMAIL}>");
        let trailer = format!("--grep=^{TRAILER}: ");
        let format = format!("--format=%H %(trailers:key={TRAILER},valueonly)");
        let newest = ["log", "-1", "--topo-order", "--basic-regexp", "--all-match"];
        let wanted = [
            &committer,
            "--grep=^Playbook ",
            &trailer,
            &format,
            tip,
            "--",
        ];
        let found = self.git(&[&newest[..], &wanted].concat()).await?;
        let mut words = found.split_whitespace();
        let commit = words.next().map(str::to_owned);
        Ok(commit.map(|commit| (commit, words.next().and_then(|cid| cid.parse().ok()))))
    }

    /// Whether `earlier` is in the history of `later`.
    pub(super) async fn leads_to(&self, earlier: &str, later: &str) -> Result<bool, GitError> {
        match self
            .git(&["merge-base", "--is-ancestor", earlier, later])
            .await
        {
            Ok(_) => Ok(true),
            Err(GitError::Git { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The file at `path` in a commit.
    pub(super) async fn find(&self, commit: &str, path: &str) -> Result<Option<Blob>, GitError> {
        let entry = self.git(&["ls-tree", "--long", commit, "--", path]).await?;
        let mut words = entry.split_whitespace().skip(2);
        Ok(words.next().map(|id| Blob {
            id: id.to_owned(),
            bytes: words.next().and_then(|size| size.parse().ok()),
        }))
    }

    /// The content of a file. `None` if it is a folder, or too large for a playbook.
    pub(super) async fn read(&self, blob: &Blob) -> Result<Option<String>, GitError> {
        if blob.bytes.is_none_or(|bytes| bytes > MAX_TOML_BYTES) {
            return Ok(None);
        }
        self.git(&["cat-file", "blob", &blob.id]).await.map(Some)
    }

    /// Who changed the playbook after `base`, up to `tip`.
    pub(super) async fn edits(&self, base: Option<&str>, tip: &str) -> Result<Edits, GitError> {
        let range = base.map_or_else(|| tip.to_owned(), |base| format!("{base}..{tip}"));
        let format = "--format=%H%x09%ae%x09%an%x09%s";
        let args = [
            "log",
            "-20",
            "--full-history",
            format,
            &range,
            "--",
            PLAYBOOK,
        ];
        let log = self.git(&args).await?;
        let mut edits = Edits::default();
        for line in log.lines() {
            let [commit, email, name, subject] = line.splitn(4, '\t').collect::<Vec<_>>()[..]
            else {
                continue;
            };
            if edits.commit.is_empty() {
                (edits.commit, edits.subject) = (commit.to_owned(), short(subject, 200));
            }
            if email != EMAIL {
                edits.people.insert(short(name, 64));
            }
        }
        Ok(edits)
    }

    /// The artifacts whose files were added between two commits, which means their branches were merged.
    pub(super) async fn lessons_between(
        &self,
        base: &str,
        tip: &str,
    ) -> Result<Vec<Cid>, GitError> {
        let added = ["diff-tree", "-r", "-z", "--name-only", "--diff-filter=A"];
        let args = [&added[..], &[base, tip, "--", ARTIFACTS]].concat();
        let mut cids = Vec::new();
        for path in self
            .git(&args)
            .await?
            .split_terminator('\0')
            .take(MAX_LESSONS)
        {
            if let Some(blob) = self.find(tip, path).await?
                && let Some(text) = self.read(&blob).await?
                && let Ok(file) = text.parse::<toml::Table>()
            {
                let cid = file.get("cid").and_then(toml::Value::as_str);
                cids.extend(cid.and_then(|cid| cid.parse::<Cid>().ok()));
            }
        }
        Ok(cids)
    }

    /// Sets up the working copy and fetches the remote's main branch, if it has one.
    pub(super) async fn prepare(&self) -> Result<(), GitError> {
        let made = tokio::fs::create_dir_all(&self.dir).await;
        made.map_err(|cause| self.file(&self.dir, cause))?;
        // Left behind by a `git` that was killed. There is one job at a time, so none runs now.
        let branch = format!("refs/heads/{}.lock", self.branch);
        for lock in LOCKS.into_iter().chain([&branch[..]]) {
            let lock = self.dir.join(".git").join(lock);
            match tokio::fs::remove_file(&lock).await {
                Err(cause) if cause.kind() != ErrorKind::NotFound => {
                    return Err(self.file(&lock, cause));
                }
                _ => {}
            }
        }
        self.git(&["init", "--quiet"]).await?;
        self.git(&["config", "remote.origin.url", &self.remote])
            .await?;
        if !self.remote_has(&self.branch).await? {
            // Drop any ref left over from a previous remote.
            let _ = self.git(&["update-ref", "-d", MAIN]).await;
            return Ok(());
        }
        let refs = format!("+refs/heads/{}:{MAIN}", self.branch);
        self.git(&["fetch", "--quiet", "--no-tags", "origin", &refs])
            .await?;
        Ok(())
    }

    async fn remote_has(&self, branch: &str) -> Result<bool, GitError> {
        let name = format!("refs/heads/{branch}");
        let heads = self.git(&["ls-remote", "--heads", "origin", &name]).await?;
        // `ls-remote` also matches refs that only end with this name.
        let mut names = heads.lines().filter_map(|line| line.split('\t').nth(1));
        Ok(names.any(|found| found == name))
    }

    /// Checks the remote's main branch out as `branch`, or an empty one where it has none.
    async fn start_from_main(&self, branch: &str) -> Result<(), GitError> {
        // Discard anything the last job left behind.
        let name = format!("refs/heads/{branch}");
        self.git(&["symbolic-ref", "HEAD", &name]).await?;
        match self.tip().await? {
            Some(main) => {
                self.git(&["update-ref", &name, &main]).await?;
                self.git(&["reset", "--quiet", "--hard"]).await?;
            }
            None => {
                let _ = self.git(&["update-ref", "-d", &name]).await;
                self.git(&["read-tree", "--empty"]).await?;
            }
        }
        self.git(&["clean", "--quiet", "-d", "--force", "-x"])
            .await?;
        Ok(())
    }

    /// Writes a file. Anyone with write access to the repository could have replaced the file or its folder
    /// with a symlink to any path, so links are removed first.
    async fn write(&self, name: &str, text: &str) -> Result<(), GitError> {
        let path = self.dir.join(name);
        let mut at = self.dir.clone();
        for part in Path::new(name) {
            at.push(part);
            let removed = match tokio::fs::symlink_metadata(&at).await {
                Ok(found) if found.is_dir() && at == path => tokio::fs::remove_dir_all(&at).await,
                Ok(found) if !found.is_dir() => tokio::fs::remove_file(&at).await,
                _ => Ok(()),
            };
            removed.map_err(|cause| self.file(&at, cause))?;
        }
        if let Some(folder) = path.parent() {
            let made = tokio::fs::create_dir_all(folder).await;
            made.map_err(|cause| self.file(folder, cause))?;
        }
        let written = tokio::fs::write(&path, text).await;
        written.map_err(|cause| self.file(&path, cause))
    }

    /// Commits what was written. Returns whether anything differs.
    async fn commit(&self, message: &str) -> Result<bool, GitError> {
        // The tree holds only the repository's files and those just written, so bypass ignore rules.
        self.git(&["add", "--all", "--force", "."]).await?;
        if self
            .git(&["status", "--porcelain"])
            .await?
            .trim()
            .is_empty()
        {
            return Ok(false);
        }
        self.git(&["commit", "--quiet", "--no-verify", "-m", message])
            .await?;
        Ok(true)
    }

    async fn push(&self, branch: &str) -> Result<(), GitError> {
        let refs = format!("HEAD:refs/heads/{branch}");
        let pushed = self
            .git(&["push", "--quiet", "--no-verify", "origin", &refs])
            .await;
        if let Err(GitError::Git { .. }) = pushed {
            for (end, _) in branch.match_indices('/') {
                let above = branch.get(..end).unwrap_or_default();
                if self.remote_has(above).await? {
                    return Err(GitError::InTheWay(above.to_owned()));
                }
            }
        }
        pushed.map(drop)
    }

    /// Runs `git` and returns its stdout.
    async fn git(&self, args: &[&str]) -> Result<String, GitError> {
        let what = args.first().copied().unwrap_or_default().to_owned();
        let settings = [
            "core.hooksPath=/dev/null",
            "commit.gpgSign=false",
            "protocol.ext.allow=never",
            "core.autocrlf=false",
            "log.showSignature=false",
            "log.mailmap=false",
            "gc.auto=0",
        ];
        let mut command = Command::new(&self.program);
        // Git's hooks and helpers must not see the node's secrets.
        let secrets = std::env::vars_os().filter(|(name, _)| {
            let name = name.to_string_lossy();
            name.starts_with("PAGI_") || name.starts_with("OPENAI_")
        });
        for (name, _) in secrets {
            command.env_remove(name);
        }
        command
            .args(settings.iter().flat_map(|setting| ["-c", setting]))
            .args(args)
            .current_dir(&self.dir)
            // Do not use the repository that the node was started in.
            .env_remove("GIT_DIR")
            .env_remove("GIT_WORK_TREE")
            .env_remove("GIT_INDEX_FILE")
            .env(
                "GIT_CEILING_DIRECTORIES",
                self.dir.parent().unwrap_or(&self.dir),
            )
            .envs([("GIT_AUTHOR_NAME", "pagi"), ("GIT_COMMITTER_NAME", "pagi")])
            .envs([("GIT_AUTHOR_EMAIL", EMAIL), ("GIT_COMMITTER_EMAIL", EMAIL)])
            .env("GIT_TERMINAL_PROMPT", "0")
            .env("GIT_SSH_COMMAND", "ssh -oBatchMode=yes")
            .stdin(Stdio::null())
            .kill_on_drop(true);
        let output = match tokio::time::timeout(PATIENCE, command.output()).await {
            Err(_) => return Err(GitError::Slow(what)),
            Ok(Err(cause)) => {
                let program = self.program.display().to_string();
                return Err(GitError::NoGit { program, cause });
            }
            Ok(Ok(output)) => output,
        };
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = reason(&String::from_utf8_lossy(&output.stderr));
        Err(GitError::Git {
            what,
            said: without_password(&said, &self.remote),
        })
    }

    fn file(&self, path: &Path, cause: std::io::Error) -> GitError {
        GitError::File {
            path: path.to_owned(),
            cause,
        }
    }
}

/// The last lines of a failed `git` call's stderr, joined into one. The very last is often only advice.
pub(super) fn reason(stderr: &str) -> String {
    let lines: Vec<&str> = stderr
        .lines()
        .map(|line| line.trim_start_matches("remote:").trim())
        .filter(|line| line.contains(char::is_alphanumeric) && !line.starts_with("hint:"))
        .collect();
    match lines.rchunks(REASON_LINES).next() {
        Some(last) => last.join(" "),
        None => "it gave no reason".to_owned(),
    }
}

/// `text` without the credentials in the remote's URL.
pub(super) fn without_password(text: &str, remote: &str) -> String {
    let login = remote
        .split_once("://")
        .and_then(|(_, rest)| rest.split('/').next())
        .and_then(|host| host.rsplit_once('@'))
        .map(|(login, _)| login);
    let text = match login {
        Some(login) if !login.is_empty() => text.replace(login, "…"),
        _ => text.to_owned(),
    };
    // Git names the cause last.
    let surplus = text.chars().count().saturating_sub(500);
    text.chars().skip(surplus).collect()
}
