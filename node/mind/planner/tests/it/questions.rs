//! The next sentence answers a question.

use pagi_api::goal::Choice;
use pagi_planner::Reply;

use super::*;

fn reply(question: &Question, text: &str) -> Reply {
    PLANNER.reply(question, text, &Context::at(&NOW))
}

fn answered(question: &Question, text: &str) -> Call {
    match reply(question, text) {
        Reply::Answer(Understanding::Sure(plan)) => plan.only_call().unwrap().clone(),
        other => panic!("{text}: {other:?}"),
    }
}

#[test]
fn a_missing_value_comes_with_the_next_sentence() {
    let call = answered(&unsure("Set a reminder to feed the hens"), "tomorrow at 7");
    assert_eq!(
        call.time.as_deref(),
        Some("Saturday, 16 January 2027 at 07:00")
    );
    assert_eq!(call.parameters["text"], "feed the hens");
    let call = answered(&unsure("Remind me tomorrow at 9"), "to call Ines");
    assert_eq!(call.parameters["text"], "call Ines");
    assert_eq!(
        answered(&unsure("What is the weather forecast?"), "in Turku").parameters["city"],
        "Turku"
    );
}

#[test]
fn an_unreadable_value_leaves_the_question_open() {
    let question = unsure("Set a reminder to feed the hens");
    assert_eq!(
        reply(&question, "soon"),
        Reply::Answer(Understanding::Unsure(question.clone()))
    );
}

#[test]
fn a_new_request_is_never_taken_as_a_value() {
    for asked in [
        "Set a reminder to feed the hens",
        "Remind me tomorrow at 9",
        "What is the weather forecast?",
    ] {
        for text in [
            "what is 6 * 7",
            "Will the shop be open tomorrow?",
            "how do i get a stain out of a woollen carpet",
        ] {
            let read = reply(&unsure(asked), text);
            assert!(
                !matches!(read, Reply::Answer(Understanding::Sure(_))),
                "{asked}, {text}: {read:?}"
            );
        }
    }
}

#[test]
fn a_choice_is_picked_by_its_number_or_its_words() {
    let choice = |tool: &str, label: &str| Choice {
        tool: tool.into(),
        parameters: json!({}),
        label: label.into(),
    };
    let question = Question::of_tool(
        "Which?".into(),
        &[
            choice("a", "Cancel the dentist"),
            choice("b", "Cancel the piano lesson"),
        ],
    );
    for (text, tool) in [
        ("1", "a"),
        ("2.", "b"),
        ("the second one", "b"),
        ("number one", "a"),
        ("the piano lesson", "b"),
    ] {
        let call = answered(&question, text);
        assert!(call.tool == tool && call.is_ordered, "{text}");
    }
    assert_eq!(reply(&question, "None of these"), Reply::No);
    assert_eq!(
        reply(&question, "yes"),
        Reply::Answer(Understanding::Unsure(question.clone()))
    );
    for text in ["3", "1 + 1", "buy 2 lemons", "what is 2"] {
        assert_eq!(reply(&question, text), Reply::Unrelated, "{text}");
    }
}

#[test]
fn each_reading_of_a_time_is_a_choice() {
    let question = unsure("Remind me on 3/4 to renew the lease");
    assert_eq!(question.choices().len(), 2, "{}", question.text);
    assert_ne!(
        answered(&question, "1").parameters["when"],
        answered(&question, "2").parameters["when"]
    );
}
