//! Asks the linker for a smaller program, as far as this machine's linker and C library can.

use std::{env, fs, path::PathBuf, process::Command};

const LINKER_FLAGS: [&str; 2] = [
    // Generic code often comes out the same for several types: one copy is kept.
    "-Wl,--icf=all",
    // Relocations as bitmaps, which glibc reads since 2.36 and musl since 1.2.4.
    "-Wl,-z,pack-relative-relocs",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |variable, wanted| env::var(variable).is_ok_and(|value| value == wanted);
    // A debug build is linked after every edit, and folding code makes that slower.
    if is("CARGO_CFG_TARGET_OS", "linux") && is("PROFILE", "release") {
        for flag in LINKER_FLAGS {
            if works(flag) == Some(true) {
                println!("cargo::rustc-link-arg-bins={flag}");
            }
        }
    }
}

/// Whether a small program links with `flag` and then runs.
fn works(flag: &str) -> Option<bool> {
    let program = PathBuf::from(env::var_os("OUT_DIR")?).join("probe");
    let source = program.with_extension("rs");
    fs::write(&source, "fn main() { println!(); }").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.args(["--target", &env::var("TARGET").ok()?]);
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").ok()?;
    rustc.args(flags.split('\x1f').filter(|flag| !flag.is_empty()));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.arg(format!("-Clink-arg={flag}"));
    let built = rustc.arg("-o").arg(&program).arg(source).output().ok()?;
    Some(built.status.success() && Command::new(program).output().ok()?.status.success())
}
