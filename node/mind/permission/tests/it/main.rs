//! Rules and approvals over a real store.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use pagi_api::approvals::{
    Answer, AnswerApproval, Approval, ApprovalState, Effect, Origin, Question, ToolRule,
};
use pagi_permission::{CallFacts, Mode, Permission, PermissionError, Permissions, Risk, draft};
use pagi_store::{Batch, EventFilter, Store};
use serde_json::{Value, json};

fn open(mode: Mode) -> (Permissions, Store, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    (Permissions::new(store.clone(), mode, [].into()), store, dir)
}

fn facts(tool: &str, risk: Risk) -> CallFacts {
    CallFacts {
        tool: tool.into(),
        risk,
        effect: Effect::default(),
        returns_outside_text: false,
    }
}

fn call(path: &str) -> Approval {
    draft("ada", "write", &json!({"path": path}), None).0
}

fn rule(tool: &str, allowed: bool) -> ToolRule {
    ToolRule {
        tool: tool.into(),
        allowed,
        ..ToolRule::default()
    }
}

fn answer(decision: Answer) -> AnswerApproval {
    AnswerApproval {
        decision,
        values: Default::default(),
    }
}

/// Answers a call, with the check that nothing has come to forbid it.
async fn decide(
    permissions: &Permissions,
    id: u64,
    decision: Answer,
) -> Result<Approval, PermissionError> {
    let check = |call: Approval| std::future::ready(permissions.recheck(&call, None));
    permissions.decide(id, answer(decision), check).await
}

#[tokio::test]
async fn a_call_waits_once_is_approved_once_and_its_result_reaches_the_waiter() {
    let (permissions, _store, _dir) = open(Mode::Ask);
    let asked = permissions.ask_user(call("a")).await.unwrap();
    assert_eq!(permissions.ask_user(call("a")).await.unwrap(), asked);
    assert_ne!(permissions.ask_user(call("b")).await.unwrap().id, asked.id);
    let user = async {
        let approve = || decide(&permissions, asked.id, Answer::Once);
        let (first, second) = tokio::join!(approve(), approve());
        assert!(
            matches!(second, Err(PermissionError::Answered(_))),
            "{second:?}"
        );
        let begun = first.unwrap();
        assert_eq!(begun.state, ApprovalState::Begun);
        permissions
            .finish(begun, Ok(json!("written")))
            .await
            .unwrap();
    };
    let (done, ()) = tokio::join!(permissions.await_approval(asked.id), user);
    let done = done.unwrap();
    assert_eq!(
        (done.state, done.result),
        (ApprovalState::Done, json!("written"))
    );
    let unknown = decide(&permissions, 99, Answer::Once).await;
    assert!(matches!(unknown, Err(PermissionError::NoApproval(99))));
}

#[tokio::test]
async fn a_restart_keeps_pending_calls_and_fails_those_that_were_running() {
    let (permissions, store, _dir) = open(Mode::Ask);
    let running = permissions.ask_user(call("a")).await.unwrap().id;
    let pending = permissions.ask_user(call("b")).await.unwrap().id;
    decide(&permissions, running, Answer::Once).await.unwrap();
    let permissions = Permissions::new(store, Mode::Ask, [].into());
    permissions.fail_interrupted_calls().await.unwrap();
    let states = [running, pending].map(|id| permissions.approval(id).unwrap().state);
    assert_eq!(states, [ApprovalState::Failed, ApprovalState::Waiting]);
}

#[tokio::test]
async fn a_call_past_its_deadline_cannot_be_approved() {
    let (permissions, store, _dir) = open(Mode::Ask);
    let mut asked = permissions.ask_user(call("a")).await.unwrap();
    asked.expires_at = "2020-01-01T00:00:00Z".into();
    let (name, _) = store.documents("approvals/").unwrap().remove(0);
    store
        .write(Batch::new().document(name, json!(asked)))
        .await
        .unwrap();
    let settled = permissions.await_approval(asked.id).await.unwrap();
    assert_eq!(settled.state, ApprovalState::Expired);
    let late = decide(&permissions, asked.id, Answer::Once).await;
    assert!(matches!(late, Err(PermissionError::Answered(_))));
}

#[tokio::test]
async fn always_holds_for_one_twin_and_origin_and_never_for_every_origin() {
    let (permissions, _store, _dir) = open(Mode::Ask);
    let others = [
        call("b"),
        Approval {
            origin: Origin::Mcp,
            ..call("a")
        },
        Approval {
            after_outside_text: true,
            ..call("a")
        },
        Approval {
            twin_id: "bob".into(),
            ..call("a")
        },
    ];
    for (decision, expected) in [
        (Answer::Always, [Some(true), None, None, None]),
        (Answer::Never, [Some(false), Some(false), Some(false), None]),
    ] {
        let asked = permissions.ask_user(call("a")).await.unwrap();
        decide(&permissions, asked.id, decision).await.unwrap();
        let found = others
            .each_ref()
            .map(|call| permissions.tool_rule(call).unwrap());
        assert_eq!(found, expected, "{decision:?}");
    }
    assert_eq!(permissions.forget_rules("write").await.unwrap().len(), 2);
    assert_eq!(permissions.tool_rule(&call("a")).unwrap(), None);
}

#[tokio::test]
async fn a_rule_replaces_the_one_for_the_same_calls() {
    let (permissions, _store, _dir) = open(Mode::Ask);
    assert!(!permissions.schedules_may_act());
    let allowing = permissions.add_rule(rule("wr*", true)).await.unwrap();
    assert!(permissions.schedules_may_act());
    let denying = permissions.add_rule(rule("wr*", false)).await.unwrap();
    assert_eq!(allowing.id, denying.id);
    assert_eq!(permissions.approvals().unwrap().rules, [denying]);
    assert_eq!(permissions.tool_rule(&call("a")).unwrap(), Some(false));
}

#[tokio::test]
async fn a_call_that_has_changed_or_is_now_forbidden_stays_pending() {
    let (permissions, _store, _dir) = open(Mode::Ask);
    let asked = permissions.ask_user(call("a")).await.unwrap();
    let mut changed = facts("write", Risk::Acts);
    changed.effect.touches.push("/etc".into());
    let checked = permissions.recheck(&asked, Some(changed));
    assert!(matches!(checked, Err(PermissionError::ToolChanged)));
    permissions.add_rule(rule("write", false)).await.unwrap();
    let denied = decide(&permissions, asked.id, Answer::Once).await;
    assert!(matches!(denied, Err(PermissionError::Denied(_))));
    assert_eq!(permissions.approval(asked.id).unwrap(), asked);
    let refused = decide(&permissions, asked.id, Answer::No).await.unwrap();
    assert_eq!(refused.state, ApprovalState::Refused);
}

#[tokio::test]
async fn only_a_rule_grants_a_guess() {
    let (permissions, _store, _dir) = open(Mode::Auto);
    let (call, wanted) = draft("ada", "write", &json!({}), None);
    assert_eq!(permissions.evaluate(None, wanted), Permission::Granted);
    let guess = || permissions.evaluate_guess(&call, wanted).unwrap();
    assert_eq!(guess(), Permission::Ask);
    permissions.add_rule(rule("write", true)).await.unwrap();
    assert_eq!(guess(), Permission::Granted);
}

#[tokio::test]
async fn a_client_that_has_read_the_inbox_needs_approval_to_act() {
    let (permissions, _store, _dir) = open(Mode::Auto);
    for (tool, risk, expected) in [
        ("write", Risk::Acts, Permission::Granted),
        ("didcomm_get_inbox", Risk::Reads, Permission::Granted),
        ("search", Risk::Queries, Permission::Granted),
        ("write", Risk::Acts, Permission::Ask),
    ] {
        let facts = Some(facts(tool, risk));
        let evaluated = permissions.evaluate_client_call("ada", tool, &Value::Null, facts);
        let (call, decision) = evaluated.unwrap();
        assert_eq!((call.origin, decision), (Origin::Mcp, expected), "{tool}");
    }
}

#[tokio::test]
async fn a_server_gets_the_answer_with_its_defaults_and_the_store_does_not() {
    let (permissions, store, _dir) = open(Mode::Ask);
    let question = Question {
        message: "Who are you?".into(),
        schema: json!({"properties": {"name": {}, "city": {"default": "Oslo"}}}),
    };
    let user = async {
        store
            .follow(0, EventFilter::default())
            .next()
            .await
            .unwrap();
        let mut answer = answer(Answer::Once);
        answer.values.insert("name".into(), json!("Lovelace"));
        let unchecked = |_| std::future::ready(Err(PermissionError::ToolChanged));
        permissions.decide(1, answer, unchecked).await.unwrap()
    };
    let (values, decided) = tokio::join!(permissions.ask_question("crm", question), user);
    assert_eq!(values, Some(json!({"name": "Lovelace", "city": "Oslo"})));
    assert_eq!(decided.state, ApprovalState::Done);
    let stored = (
        store.documents("").unwrap(),
        store.audit_after(0, 99).unwrap(),
    );
    assert!(!format!("{stored:?}").contains("Lovelace"));
}
