//! The checks of the disk's reserve and of the storage budgets.

use pagi_api::budget::{DiskView, Kind, Overrun};

use super::Check;
use crate::{ipfs::progress::bytes, render};

const NAME: &str = "budgets";
/// Maximum number of parties of one kind that are named.
const NAMED: usize = 3;

pub(super) fn checks(disk: &DiskView) -> Vec<Check> {
    let mut checks: Vec<Check> = reserve(disk).into_iter().collect();
    if disk.over_budget.is_empty() {
        checks.push(Check::ok(
            NAME,
            "no peer or token is over its storage budget",
        ));
    }
    for kind in [Kind::Peer, Kind::Contact, Kind::Lessons, Kind::Token] {
        let of_kind = disk.over_budget.iter().filter(|it| it.party.kind == kind);
        checks.extend(of_kind.clone().take(NAMED).map(overrun));
        if let count @ 2.. = of_kind.count() {
            checks.push(Check::warn(
                NAME,
                format!("{count} were refused, and they share twice one budget: those that sent little may be blameless"),
                "begin with the one that was refused most; `pagi status --json` lists all",
            ));
        }
    }
    checks
}

fn reserve(disk: &DiskView) -> Option<Check> {
    let free = disk.free_bytes.filter(|free| *free < disk.reserve_bytes)?;
    Some(Check::warn(
        "reserve",
        format!(
            "{} are free, less than the reserve of {}: nothing of other nodes or tokens is stored, and no files",
            bytes(free),
            bytes(disk.reserve_bytes)
        ),
        "make room on the disk, or lower reserve_mib under [storage] in config.toml",
    ))
}

fn overrun(overrun: &Overrun) -> Check {
    let detail = format!(
        "{} is over its storage budget: {} refused, last {} ago",
        overrun.party,
        bytes(overrun.refused_bytes),
        render::seconds(overrun.seconds_ago)
    );
    let (setting, otherwise) = match overrun.party.kind {
        Kind::Peer => ("peer_mib_per_hour", "pagi peers ban"),
        Kind::Contact => ("peer_mib_per_hour", "pagi msg block"),
        Kind::Lessons => ("lessons_mib_per_hour", "pagi peers ban"),
        Kind::Token => ("token_mib_per_hour", "pagi token revoke"),
    };
    let fix = format!(
        "if you trust it, raise {setting} under [storage] in config.toml and restart; if not, see `{otherwise} --help`"
    );
    Check::warn(NAME, detail, fix)
}
