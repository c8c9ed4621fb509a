//! The one rule for which tools and which memories a goal gets. Pure.
//!
//! The owner gets everything. Any other caller gets [`HARMLESS_TOOLS`] and what the owner opened to it by name.
//! Whether an open tool needs approval is decided afterwards, in `policy.rs`.

use pagi_api::{
    approvals::Origin,
    callers::{CallerId, MemoryScope, Opened},
};
use wildmatch::WildMatch;

/// Tools that compute, or read what every node knows.
pub const HARMLESS_TOOLS: [&str; 6] = [
    "calculator",
    "clock",
    "did_verify_artifact",
    "hive_pull",
    "list_known_twins",
    "vc_verify",
];
/// Tools with which tokens and chats keep notes and schedules of their own.
pub(crate) const PERSONAL_TOOLS: [&str; 4] = [RECALL, "remember", SCHEDULE_GOAL, SET_REMINDER];
/// The name under which passing an A2A task on to another node is approved. No tool has it.
pub const FORWARD_TASK: &str = "forward_task";

const RECALL: &str = "recall";
const SCHEDULE_GOAL: &str = "schedule_goal";
const SET_REMINDER: &str = "set_reminder";

/// What one goal may use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    origin: Origin,
    caller: Option<CallerId>,
    opened: Opened,
}

impl Access {
    /// The access of `caller`, with what the owner has `opened` to it; without a caller, the owner's.
    #[must_use]
    pub fn new(origin: Origin, caller: Option<CallerId>, opened: Opened) -> Self {
        let is_owner = opened.is_owner && matches!(origin, Origin::User | Origin::Schedule);
        Self {
            origin,
            caller: caller.filter(|_| !is_owner),
            opened,
        }
    }

    /// Whose goal it is; `None` for the owner's.
    #[must_use]
    pub fn caller(&self) -> Option<&CallerId> {
        self.caller.as_ref()
    }

    /// Whether the owner opened `tool` to this caller by name.
    #[must_use]
    pub fn names(&self, tool: &str) -> bool {
        let mut patterns = self.opened.tools.iter();
        patterns.any(|pattern| WildMatch::new(pattern).matches(tool))
    }

    /// Whether the goal may cause a call of `tool`, which `acts` unless it only reads. The twin's own grants are
    /// checked elsewhere.
    #[must_use]
    pub fn may_call(&self, tool: &str, acts: bool) -> bool {
        let is_open = match &self.caller {
            None => true,
            Some(CallerId::Task(_)) => self.names(tool),
            Some(CallerId::Contact(_)) => self.names(tool) || HARMLESS_TOOLS.contains(&tool),
            Some(CallerId::Token(_) | CallerId::Chat(_)) => {
                self.names(tool)
                    || HARMLESS_TOOLS.contains(&tool)
                    || PERSONAL_TOOLS.contains(&tool)
                    // Each act of a visitor waits for somebody else's yes.
                    || acts && self.origin == Origin::Visitor
            }
        };
        is_open && self.suits_origin(tool)
    }

    /// The limits that no name lifts.
    fn suits_origin(&self, tool: &str) -> bool {
        let is_user = matches!(self.origin, Origin::User | Origin::Mcp);
        match tool {
            SCHEDULE_GOAL | SET_REMINDER => is_user || self.origin == Origin::Visitor,
            "cancel_reminder" => is_user,
            // Their results quote the owner's private texts.
            "list_reminders" | "didcomm_get_inbox" | "forget" => {
                is_user || self.origin == Origin::Schedule
            }
            _ => true,
        }
    }

    /// The memories that the goal is shown, in a prompt or by a tool.
    #[must_use]
    pub fn memories(&self) -> MemoryScope {
        MemoryScope {
            reader: self.caller.clone(),
            owners_notes: self.names(RECALL),
        }
    }

    /// Why `tool` is closed to the goal, and what opens it.
    #[must_use]
    pub fn denial(&self, tool: &str) -> String {
        let next = match self.caller.as_ref().filter(|_| self.suits_origin(tool)) {
            None => return format!("`{tool}` is never open to a goal of this origin"),
            Some(CallerId::Task(_)) => "`[work] tools` in config.toml".to_owned(),
            Some(caller) => format!("`pagi caller allow {caller} {tool}`"),
        };
        format!("`{tool}` is not open to this caller; the node's owner opens it with {next}")
    }
}

#[cfg(test)]
mod tests {
    use pagi_api::callers::{Mark, Provenance};

    use super::*;

    fn callers() -> [(Origin, CallerId); 6] {
        [
            (Origin::Peer, CallerId::Contact("c".into())),
            (Origin::Peer, CallerId::Task("n".into())),
            (Origin::Visitor, CallerId::Token("t".into())),
            (Origin::User, CallerId::Token("t".into())),
            (Origin::Schedule, CallerId::Token("t".into())),
            (Origin::User, CallerId::Chat("p".into())),
        ]
    }

    fn opened(tool: &str) -> Opened {
        Opened {
            tools: [tool.to_owned()].into(),
            is_owner: false,
        }
    }

    #[test]
    fn a_tool_that_reads_is_open_only_by_name() {
        for (origin, caller) in callers() {
            let with = |name| Access::new(origin, Some(caller.clone()), opened(name));
            for tool in ["read_file", "fetch_url", "list_processes", "a_new_tool"] {
                assert!(!with("other").may_call(tool, false), "{caller} {tool}");
                assert!(with(tool).may_call(tool, false), "{caller} {tool}");
            }
            let may_request = with("other").may_call("write_file", true);
            assert_eq!(may_request, origin == Origin::Visitor, "{caller}");
            let may_read_mail = with("*").may_call("didcomm_get_inbox", false);
            assert_eq!(
                may_read_mail,
                matches!(origin, Origin::User | Origin::Schedule)
            );
        }
    }

    #[test]
    fn a_caller_gets_its_own_memories_and_by_name_the_owners_unmarked_notes() {
        let owners = Provenance::default();
        let marked = Provenance {
            caller: None,
            marks: [Mark::Lesson].into(),
        };
        let others = Provenance::of(Some(CallerId::Token("other".into())));
        for (origin, caller) in callers() {
            let own = Provenance::of(Some(caller.clone()));
            for name in ["other", RECALL] {
                let scope = Access::new(origin, Some(caller.clone()), opened(name)).memories();
                assert!(scope.shows_note(&own) && scope.shows_history(&own));
                assert_eq!(scope.shows_note(&owners), name == RECALL);
                assert!(!scope.shows_note(&marked) && !scope.shows_note(&others));
                assert!(!scope.shows_history(&owners) && !scope.shows_history(&others));
            }
        }
    }

    #[test]
    fn a_visitor_never_counts_as_the_owner() {
        let opened = Opened {
            is_owner: true,
            ..Opened::default()
        };
        for (origin, is_owner) in [(Origin::User, true), (Origin::Visitor, false)] {
            let access = Access::new(origin, Some(CallerId::Token("t".into())), opened.clone());
            assert_eq!(access.may_call("read_file", false), is_owner);
        }
    }
}
