//! Landlock for files and signals, seccomp for sockets and kernel interfaces.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreated,
    RulesetCreatedAttr, RulesetError, Scope, path_beneath_rules,
};
use rustix::{
    fs::Mode,
    process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit, umask},
};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule,
};
use tokio::process::Command;

use crate::{Modes, Sandbox};

/// The Landlock ABI requested. Older kernels enforce the part that they support.
const LANDLOCK_ABI: ABI = ABI::V9;

/// System calls that no tool needs. `io_uring` could open sockets past this filter.
const DENIED_CALLS: [i64; 16] = [
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_delete_module,
    libc::SYS_finit_module,
    libc::SYS_init_module,
    libc::SYS_io_uring_setup,
    libc::SYS_kexec_load,
    libc::SYS_keyctl,
    libc::SYS_mount,
    libc::SYS_open_by_handle_at,
    libc::SYS_perf_event_open,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_ptrace,
    libc::SYS_reboot,
    libc::SYS_request_key,
];

fn enforces(access: AccessFs) -> bool {
    Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(access)
        .is_ok()
}

pub(crate) fn is_available() -> bool {
    enforces(AccessFs::WriteFile)
}

#[allow(unsafe_code, reason = "limits must be set between fork and exec")]
pub(crate) fn apply(sandbox: &Sandbox, command: &mut Command) -> io::Result<()> {
    let mut files = Some(file_rules(sandbox).map_err(io::Error::other)?);
    let calls = call_filter(sandbox).map_err(io::Error::other)?;
    let (memory, modes) = (sandbox.max_memory_bytes, sandbox.modes);
    let restrict = move || {
        let denied = io::ErrorKind::PermissionDenied;
        drop_capabilities()?;
        set_parent_process_death_signal(Some(Signal::KILL))?;
        if modes == Modes::Private {
            // Programs derive the modes that they set from the umask.
            umask(Mode::RWXG | Mode::RWXO);
        }
        if memory.is_some() {
            setrlimit(
                Resource::Data,
                Rlimit {
                    current: memory,
                    maximum: memory,
                },
            )?;
        }
        files
            .take()
            .ok_or(denied)?
            .restrict_self()
            .map_err(|_| denied)?;
        Ok(seccompiler::apply_filter(&calls).map_err(|_| denied)?)
    };
    // SAFETY: the rules were built above; the closure only makes system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(restrict) };
    Ok(())
}

/// Keeps only the capabilities over file ownership and modes (capabilities(7)), for a node that runs as root.
#[allow(unsafe_code, reason = "the C library has no wrapper for these calls")]
fn drop_capabilities() -> io::Result<()> {
    const VERSION_3: u32 = 0x2008_0522;
    /// `CAP_CHOWN`, `CAP_DAC_OVERRIDE` and `CAP_FOWNER`.
    const KEPT: u32 = 0b1011;
    let call = |number, sets: &mut [u32; 6]| {
        let mut header = [VERSION_3, 0];
        // SAFETY: both arrays have the layout that capget(2) gives for version 3.
        match unsafe { libc::syscall(number, header.as_mut_ptr(), sets.as_mut_ptr()) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    };
    let mut sets = [0; 6];
    call(libc::SYS_capget, &mut sets)?;
    let [effective, permitted, ..] = sets;
    call(
        libc::SYS_capset,
        &mut [effective & KEPT, permitted & KEPT, 0, 0, 0, 0],
    )
}

fn file_rules(sandbox: &Sandbox) -> Result<RulesetCreated, RulesetError> {
    let real = |paths: &[PathBuf]| -> Vec<PathBuf> {
        paths
            .iter()
            .filter_map(|path| path.canonicalize().ok())
            .collect()
    };
    let hidden = real(&sandbox.hidden);
    let visible = |paths: &[PathBuf]| -> Vec<PathBuf> {
        real(paths)
            .iter()
            .flat_map(|path| without(path, &hidden))
            .collect()
    };
    let (read, all) = (
        AccessFs::from_read(LANDLOCK_ABI),
        AccessFs::from_all(LANDLOCK_ABI),
    );
    let write = all & !(AccessFs::MakeBlock | AccessFs::MakeChar);
    let rules = Ruleset::default()
        .handle_access(all)?
        .scope(Scope::from_all(LANDLOCK_ABI))?
        .create()?
        .add_rules(path_beneath_rules(visible(&sandbox.read), read))?
        .add_rules(path_beneath_rules(visible(&sandbox.write), write))?
        .add_rules(path_beneath_rules(["/dev/null"], write))?;
    if !sandbox.shares_temp {
        return Ok(rules);
    }
    let temp = [std::env::temp_dir(), "/dev/shm".into()];
    rules
        .add_rules(path_beneath_rules(["/"], AccessFs::ReadDir))?
        .add_rules(path_beneath_rules(visible(&temp), write))?
        .add_rules(path_beneath_rules(
            &temp,
            write & !read & !AccessFs::ResolveUnix,
        ))
}

/// The largest subtrees of `path` that contain no `hidden` path.
fn without(path: &Path, hidden: &[PathBuf]) -> Vec<PathBuf> {
    if path.is_symlink() || hidden.iter().any(|one| one == path) {
        return Vec::new();
    }
    if !hidden.iter().any(|one| one.starts_with(path)) {
        return vec![path.to_owned()];
    }
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries
        .flat_map(|entry| without(&entry.path(), hidden))
        .collect()
}

/// The denied calls that change who may use a file. A call without rules is always denied.
fn mode_rules(modes: Modes) -> Result<Vec<(i64, Vec<SeccompRule>)>, BackendError> {
    const FCHMODAT2: i64 = 452;
    const SETXATTRAT: i64 = 463;
    /// Reading and writing by group and others, and running with the owner's user or group id.
    const OPENING_BITS: [u64; 6] = [0o40, 0o20, 0o4, 0o2, 0o4000, 0o2000];
    // Each with the index of its argument `mode`.
    let chmod = [
        (libc::SYS_fchmod, 1),
        (libc::SYS_fchmodat, 2),
        (FCHMODAT2, 2),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_chmod, 1),
    ];
    let owners_and_lists = [
        libc::SYS_fchown,
        libc::SYS_fchownat,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_chown,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_lchown,
        libc::SYS_setxattr,
        libc::SYS_lsetxattr,
        libc::SYS_fsetxattr,
        SETXATTRAT,
    ];
    let denied_bits: &[u64] = match modes {
        Modes::Any => return Ok(Vec::new()),
        Modes::Private => &OPENING_BITS,
        Modes::Unchanged => &[],
    };
    let mut rules = Vec::from(owners_and_lists.map(|call| (call, Vec::new())));
    for (call, index) in chmod {
        let has = |&bit| {
            let is_set = SeccompCmpOp::MaskedEq(bit);
            let condition = SeccompCondition::new(index, SeccompCmpArgLen::Dword, is_set, bit)?;
            SeccompRule::new(vec![condition])
        };
        rules.push((call, denied_bits.iter().map(has).collect::<Result<_, _>>()?));
    }
    Ok(rules)
}

fn call_filter(sandbox: &Sandbox) -> Result<BpfProgram, BackendError> {
    let argument_is = |index, value| {
        SeccompRule::new(vec![SeccompCondition::new(
            index,
            SeccompCmpArgLen::Dword,
            SeccompCmpOp::Eq,
            value,
        )?])
    };
    let mut rules = BTreeMap::from(DENIED_CALLS.map(|call| (call, Vec::new())));
    rules.extend(mode_rules(sandbox.modes)?);
    // The program must not inject input into the user's terminal.
    rules.insert(libc::SYS_ioctl, vec![argument_is(1, libc::TIOCSTI as _)?]);
    if !sandbox.network {
        rules.insert(libc::SYS_socket, Vec::new());
    } else if !enforces(AccessFs::ResolveUnix) {
        // The node's control socket needs no token, and this kernel cannot block just that one Unix socket.
        rules.insert(
            libc::SYS_socket,
            vec![argument_is(0, libc::AF_UNIX as u64)?],
        );
    }
    let denied = SeccompAction::Errno(libc::EPERM as u32);
    SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        denied,
        std::env::consts::ARCH.try_into()?,
    )?
    .try_into()
}
