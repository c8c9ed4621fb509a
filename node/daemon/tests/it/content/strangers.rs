//! Folders that a stranger made by hand.

use super::*;

fn varint(mut n: usize, out: &mut Vec<u8>) {
    while n >= 0x80 {
        out.push(n as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
}

fn field(number: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(number << 3 | 2);
    varint(bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// A folder as nobody of good will makes it.
fn folder_of(entries: &[(&str, Cid)]) -> (Cid, Vec<u8>) {
    let mut node = Vec::new();
    for (name, cid) in entries {
        let mut link = Vec::new();
        field(1, &cid.to_bytes(), &mut link);
        field(2, name.as_bytes(), &mut link);
        field(2, &link, &mut node);
    }
    field(1, &[8, 1], &mut node);
    sealed(0x70, node)
}

fn sealed(codec: u64, data: Vec<u8>) -> (Cid, Vec<u8>) {
    (Cid::new_v1(codec, *cid_of(&data).hash()), data)
}

fn car(blocks: &[&(Cid, Vec<u8>)]) -> Vec<u8> {
    let root = blocks[0].0.to_bytes();
    let mut header = vec![0xa2, 0x65];
    header.extend(b"roots");
    header.extend([0x81, 0xd8, 0x2a, 0x58, root.len() as u8 + 1, 0]);
    header.extend(root);
    header.push(0x67);
    header.extend(b"version");
    header.push(1);
    let mut out = Vec::new();
    varint(header.len(), &mut out);
    out.extend(header);
    for (cid, data) in blocks {
        let cid = cid.to_bytes();
        varint(cid.len() + data.len(), &mut out);
        out.extend(cid);
        out.extend_from_slice(data);
    }
    out
}

#[tokio::test]
async fn a_strangers_folder_writes_nothing_outside() {
    let home = Home::new();
    let _node = home.start().await;
    let file = sealed(0x55, b"evil".to_vec());
    let link = |target: &str| {
        let mut data = vec![8, 4];
        field(2, target.as_bytes(), &mut data);
        let mut node = Vec::new();
        field(1, &data, &mut node);
        sealed(0x70, node)
    };
    let (out, car_file) = (home.root().join("a/b/out"), home.root().join("evil.car"));
    fs::create_dir_all(out.parent().unwrap()).unwrap();
    let before = |home: &Home| {
        let entries = fs::read_dir(home.root().join("a")).unwrap().count();
        (
            entries,
            fs::read_dir(home.root().join("a/b")).unwrap().count(),
        )
    };
    let import = async |blocks: &[&(Cid, Vec<u8>)]| {
        fs::write(&car_file, car(blocks)).unwrap();
        let path = car_file.to_str().unwrap();
        fine(&home.pagi(&["ipfs", "import", path]).await);
    };
    let get = async |cid: &Cid| {
        let (cid, out) = (cid.to_string(), out.to_str().unwrap());
        home.pagi(&["ipfs", "get", &cid, "-o", out]).await
    };
    for name in [
        "../evil",
        "..",
        ".",
        "",
        "/tmp/evil",
        "a/../../evil",
        "a\0b",
    ] {
        let root = folder_of(&[(name, file.0)]);
        import(&[&root, &file]).await;
        let outcome = get(&root.0).await;
        assert_eq!(outcome.code, Some(1), "{name:?}: {outcome:?}");
        assert!(outcome.stderr.contains("the name"), "{outcome:?}");
        assert!(!out.exists(), "{name:?}");
        assert_eq!(before(&home), (1, 0), "{name:?}");
    }
    // The same name twice: first a link that leads out, then a folder that would go through it.
    let outward = link("../..");
    let inner = folder_of(&[("evil", file.0)]);
    let root = folder_of(&[("x", outward.0), ("x", inner.0)]);
    import(&[&root, &outward, &inner, &file]).await;
    let outcome = get(&root.0).await;
    assert!(outcome.complaint(1).contains("same name"), "{outcome:?}");
    assert_eq!(before(&home), (1, 0));
    // Links that lead out are left out, and it is said.
    let absolute = link("/etc/passwd");
    let root = folder_of(&[("abs", absolute.0), ("f", file.0), ("up", outward.0)]);
    import(&[&root, &absolute, &file, &outward]).await;
    let outcome = get(&root.0).await;
    fine(&outcome);
    assert!(outcome.stderr.contains("leads out"), "{outcome:?}");
    assert_eq!(
        tree(&out),
        BTreeMap::from([("f".to_owned(), b"evil".to_vec())])
    );
    // A link that is there already is not followed, even with --force.
    let (target, trap) = (home.root().join("target"), home.root().join("trap"));
    fs::create_dir(&target).unwrap();
    std::os::unix::fs::symlink(&target, &trap).unwrap();
    let (cid, path) = (root.0.to_string(), trap.to_str().unwrap());
    let refused = home
        .pagi(&["ipfs", "get", &cid, "-o", path, "--force"])
        .await;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert_eq!(fs::read_dir(&target).unwrap().count(), 0);
}
