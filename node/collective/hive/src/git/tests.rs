use tokio::process::Command;

use super::{
    copy::{LOCKS, reason, without_password},
    *,
};

#[test]
fn branches_and_times_are_names_git_takes() {
    assert_eq!(stamp(1_700_000_000_123), "20231114T221320Z");
    for good in ["main", "swarm/improvement/20231114T221320Z-x", "v1.2"] {
        assert!(is_branch(good), "{good}");
    }
    for bad in ["", "-f", "a..b", "/a", "a/", "a b", "a.lock", "a//b", "a:b"] {
        assert!(!is_branch(bad), "{bad}");
    }
}

async fn git(dir: &Path, args: &[&str]) -> String {
    let identity = ["-c", "user.name=a", "-c", "user.email=a@localhost"];
    let mut command = Command::new("git");
    let command = command.current_dir(dir).args(identity).args(args);
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

async fn offer(copy: &Copy, branch: &str, artifact: &str) -> Result<(), GitError> {
    let lesson = Lesson {
        branch: branch.into(),
        uuid: Uuid::nil(),
        title: "why".into(),
        toml: artifact.into(),
        merged: Merged {
            artifact: pagi_messages::cid_of(b"x"),
            author: pagi_messages::SigningIdentity::from_seed(&[1; 32])
                .did()
                .clone(),
            delta: Default::default(),
        },
    };
    copy.prepare().await?;
    copy.put_lesson(&lesson, "as it would be").await
}

async fn write(copy: &Copy, toml: &str) -> Result<(), GitError> {
    copy.prepare().await?;
    copy.put_playbook(pagi_messages::cid_of(b"x"), toml).await
}

#[tokio::test]
async fn what_else_is_in_the_repository_is_no_hindrance_or_is_told() {
    if Command::new("git").arg("--version").output().await.is_err() {
        eprintln!("SKIPPED: there is no `git` program on this machine");
        return;
    }
    let root = tempfile::tempdir().unwrap();
    let remote = root.path().join("remote");
    git(root.path(), &["init", "--quiet", "--bare", "remote"]).await;
    let copy = Copy {
        program: "git".into(),
        remote: remote.display().to_string(),
        branch: "main".into(),
        dir: root.path().join("copy"),
    };
    write(&copy, "old").await.unwrap();
    // A branch whose name only ends like that of the main one.
    git(&remote, &["branch", "--move", "main", "release/main"]).await;
    write(&copy, "new").await.unwrap();
    assert_eq!(git(&remote, &["show", "main:playbook.toml"]).await, "new");

    // The files are ignored, by the repository or by the machine.
    let exclude = copy.dir.join(".git/info/exclude");
    std::fs::create_dir_all(exclude.parent().unwrap()).unwrap();
    std::fs::write(exclude, "*.toml\n").unwrap();
    offer(&copy, "one", "an artifact").await.unwrap();
    let file = format!("one:hive_artifacts/{}.toml", Uuid::nil());
    assert_eq!(git(&remote, &["show", &file]).await, "an artifact");

    // Merged on the forge, there is nothing left to show.
    git(&remote, &["branch", "--force", "main", "one"]).await;
    let again = offer(&copy, "two", "an artifact").await;
    assert!(matches!(again, Err(GitError::NothingNew)), "{again:?}");

    // What was merged there since the last fetch is not written over.
    offer(&copy, "three", "a third").await.unwrap();
    git(&remote, &["branch", "--force", "main", "three"]).await;
    let over = copy
        .put_playbook(pagi_messages::cid_of(b"x"), "newer")
        .await;
    assert!(matches!(over, Err(GitError::Git { .. })), "{over:?}");
    let kept = git(&remote, &["show", "main:playbook.toml"]).await;
    assert_eq!(kept, "as it would be");

    git(&remote, &["branch", "swarm", "main"]).await;
    let below = offer(&copy, "swarm/improvement/x", "another").await;
    let why = below.unwrap_err().to_string();
    assert!(why.contains("a branch `swarm`"), "{why}");
}

#[cfg(unix)]
#[tokio::test]
async fn links_in_the_repository_lead_nowhere_and_old_locks_hold_nothing_up() {
    use std::os::unix::fs::symlink;
    if Command::new("git").arg("--version").output().await.is_err() {
        eprintln!("SKIPPED: there is no `git` program on this machine");
        return;
    }
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let (profile, outside) = (root.join("profile"), root.join("outside"));
    std::fs::write(&profile, "mine").unwrap();
    std::fs::create_dir(&outside).unwrap();
    git(root, &["init", "--quiet", "--bare", "remote"]).await;
    let theirs = root.join("theirs");
    git(
        root,
        &["init", "--quiet", "--initial-branch=main", "theirs"],
    )
    .await;
    symlink(&profile, theirs.join("playbook.toml")).unwrap();
    symlink(&outside, theirs.join("hive_artifacts")).unwrap();
    git(&theirs, &["add", "."]).await;
    git(&theirs, &["commit", "--quiet", "-m", "links"]).await;
    git(&theirs, &["push", "--quiet", "../remote", "main"]).await;

    let copy = Copy {
        program: "git".into(),
        remote: root.join("remote").display().to_string(),
        branch: "main".into(),
        dir: root.join("copy"),
    };
    let uuid = Uuid::nil();
    offer(&copy, "one", "an artifact").await.unwrap();
    for lock in LOCKS {
        std::fs::write(copy.dir.join(".git").join(lock), "").unwrap();
    }
    write(&copy, "the playbook").await.unwrap();
    assert_eq!(std::fs::read_to_string(&profile).unwrap(), "mine");
    assert_eq!(std::fs::read_dir(&outside).unwrap().count(), 0);
    let file = format!("one:hive_artifacts/{uuid}.toml");
    for (name, text) in [
        ("main:playbook.toml", "the playbook"),
        ("one:playbook.toml", "as it would be"),
        (&file, "an artifact"),
    ] {
        assert_eq!(git(&root.join("remote"), &["show", name]).await, text);
    }
}

#[test]
fn the_reason_is_kept_and_banners_and_hints_are_not() {
    let said = "remote: \nremote: =====\nremote: main is protected  \n\n\
                error: failed to push\nhint: pull first\n";
    assert_eq!(reason(said), "main is protected error: failed to push");
    let long = reason(&("Welcome to the forge\n".repeat(100) + said));
    assert!(long.len() < 200 && long.contains("protected"), "{long}");
    assert!(!reason("\n").is_empty());
}

#[test]
fn no_password_is_told() {
    let remote = "https://ada:secret@forge.example/playbooks.git";
    let said = format!("fatal: unable to access '{remote}'");
    let told = without_password(&said, remote);
    assert!(
        !told.contains("secret") && told.contains("forge.example"),
        "{told}"
    );
}
