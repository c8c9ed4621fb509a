//! Which tool a request is for, and whether it orders an act.

use pagi_planner::{Decline, Need, Step};

use super::*;

#[test]
fn a_request_near_a_tool_is_not_taken_for_it() {
    for text in [
        "What time does the ferry leave?",
        "How much space is left in my suitcase?",
        "How full is the rain barrel?",
        "What is 12 miles in kilometres?",
        "How full was the disk yesterday?",
        "What time is it in Lower Slobbovia?",
        "in slobbovia what time is it",
    ] {
        assert_not_sure(text);
    }
}

#[test]
fn a_declined_request_says_what_it_would_take() {
    for (text, why) in [
        (
            "Who painted the Mona Lisa?",
            Decline::Needs(Need::Knowledge),
        ),
        ("What is the latest news?", Decline::Needs(Need::Lookup)),
        ("Turn off the kitchen lights", Decline::Needs(Need::Act)),
        ("Wie spät ist es gerade?", Decline::Language),
        ("现在几点了", Decline::Language),
    ] {
        assert_eq!(understand(text), Understanding::NoTool(why), "{text}");
    }
}

#[test]
fn a_tool_that_signs_is_chosen_only_when_asked_for_outright() {
    assert_eq!(
        sure(r#"Sign the artifact {"vote": 1} with your DID"#).parameters["artifact"],
        json!({"vote": 1})
    );
    for text in [
        "Sign me up for the choir",
        r#"Don't sign the artifact {"vote": 1}"#,
    ] {
        let read = format!("{:?}", understand(text));
        assert!(!read.contains("did_sign_artifact"), "{text}: {read}");
    }
}

#[test]
fn the_request_for_an_unavailable_tool_goes_to_no_other() {
    let unavailable = ["clock".to_owned()];
    let context = Context {
        unavailable: &unavailable,
        ..Context::at(&NOW)
    };
    let read = PLANNER.understand("What time is it?", &context);
    assert_eq!(
        read,
        Understanding::NoTool(Decline::Unavailable("clock".into()))
    );
}

#[test]
fn a_wrong_lesson_makes_no_tool_certain() {
    let learned = ["clock".to_owned()];
    let context = Context {
        learned: &learned,
        ..Context::at(&NOW)
    };
    let Understanding::Sure(plan) =
        PLANNER.understand("How many times does 8 go into 96?", &context)
    else {
        panic!("not sure");
    };
    assert_eq!(plan.only_call().unwrap().tool, "calculator");
}

#[test]
fn only_a_plain_order_orders_a_call() {
    let parameters = json!({"message": "the boiler leaks"});
    for (text, expected) in [
        ("Please send an alert: the boiler leaks", true),
        ("What time is it? Send an alert: the boiler leaks", true),
        ("Never send an alert that the boiler leaks", false),
        ("Don't send an alert that the boiler leaks", false),
        ("Did you send an alert that the boiler leaks", false),
        ("Send an alert if the boiler leaks", false),
        ("Tomorrow send an alert: the boiler leaks", false),
        (
            "Wait until I say go. Send an alert: the boiler leaks",
            false,
        ),
        ("Send an alert in 5m: the boiler leaks", false),
        ("the boiler leaks", false),
    ] {
        assert_eq!(
            PLANNER.orders(text, "send_alert", &parameters, &NOW),
            expected,
            "{text}"
        );
    }
}

#[test]
fn a_model_cannot_hide_a_condition_in_an_unmarked_text() {
    let orders = |text: &str, message| {
        PLANNER.orders(text, "send_alert", &json!({"message": message}), &NOW)
    };
    for message in [
        "the boiler leaks tomorrow at 9",
        "tomorrow",
        "the boiler leaks unless it stops",
        "if the boiler leaks",
        "when I say go",
        "the boiler leaks once I confirm",
    ] {
        let unmarked = format!("Send an alert {message}");
        assert!(!orders(&unmarked, message), "{unmarked}");
        for marked in [
            format!("Send an alert: {message}"),
            format!("Send an alert \"{message}\""),
        ] {
            assert!(orders(&marked, message), "{marked}");
        }
    }
}

#[test]
fn no_act_is_ordered_by_words_that_may_be_a_condition() {
    for text in [
        "Send alert in an hour",
        "Send alert after lunch",
        "Send an alert? No, don't.",
        "Check whether memory is above 99%. Only then send an alert: hi",
        "If the fridge is above 5%, send an alert",
    ] {
        if let Understanding::Sure(plan) = understand(text) {
            assert!(
                plan.calls()
                    .all(|call| call.tool != "send_alert" || !call.is_ordered),
                "{text}: {plan:?}"
            );
        }
    }
}

#[test]
fn a_denied_request_is_not_done() {
    for text in [
        "Don't remind me tomorrow at 9 to ring Uli",
        "Do not book a table on the terrace",
        "Book a table, anywhere but indoors",
    ] {
        assert_not_sure(text);
    }
    assert_eq!(
        sure("Remind me tomorrow at 8 not to water the cactus").parameters["text"],
        "not to water the cactus"
    );
    assert_eq!(
        sure("Don't let me forget to ring Uli tomorrow at 9").tool,
        "set_reminder"
    );
}

#[test]
fn each_part_of_a_request_is_done_or_named() {
    let steps = |text: &str| match understand(text) {
        Understanding::Sure(plan) => plan.steps,
        other => panic!("{text}: {other:?}"),
    };
    let both = steps("What is 6 * 7 and what time is it?");
    assert!(
        matches!(&both[..], [Step::Call(a), Step::Call(b)] if a.tool == "calculator" && b.tool == "clock")
    );
    for text in [
        "What is 6 * 7 and feed the cat",
        "Calculate 6 * 7 and remember the result",
    ] {
        assert!(
            matches!(&steps(text)[..], [Step::Call(_), Step::Undone(_)]),
            "{text}"
        );
    }
    assert_eq!(
        sure("Remind me at 5 pm to buy salt and pepper").parameters["text"],
        "buy salt and pepper"
    );
    let conditional = steps("If the disk is above 90%, send an alert");
    assert!(
        matches!(&conditional[..], [Step::Conditional { act, .. }] if act.tool == "send_alert")
    );
}

#[test]
fn an_order_with_a_later_time_becomes_a_schedule_and_a_question_does_not() {
    let call = sure("Every Monday at 9 check the disk");
    assert_eq!(
        (call.tool.as_str(), &call.parameters["goal"]),
        ("schedule_goal", &json!("check the disk"))
    );
    assert_not_sure("How full will the disk be tomorrow at 9?");
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(200))]
    #[test]
    fn any_text_is_read(text in "(remind me |if |and |above |at 5 |80% |in Oslo |\"|: |\\. |é|备|[a-z]{1,6} ){0,12}") {
        let _ = understand(&text);
        let _ = PLANNER.reply(&unsure("Remind me tomorrow at 9"), &text, &Context::at(&NOW));
    }
}
