//! Results in words, and claims of a language model.

use pagi_planner::{answer, check, claims_act, in_words};

use super::*;

#[test]
fn figures_are_checked_against_a_limit() {
    let result = json!({"cpu_percent": 12.0, "memory_percent": 93.5, "disks": [{"mount": "/", "used_percent": 40}]});
    let checked = |text: &str| check(text, &result, &sure(text).limit.unwrap()).unwrap();
    assert_eq!(
        checked("Check this machine's health and report anything above 80%"),
        (
            true,
            "Above 80 %: memory 93.5 %. The rest: cpu 12 %, disk / used 40 %.".to_owned()
        )
    );
    assert_eq!(
        checked("Is more than 50% of the memory free?"),
        (
            false,
            "Nothing is above 50 %. Measured: memory free 6.5 %.".to_owned()
        )
    );
}

#[test]
fn a_request_that_names_figures_gets_those() {
    let result = json!({"cpu_percent": 12.0, "memory_percent": 5, "memory_used_bytes": 2048});
    assert_eq!(
        answer("How much memory is in use?", &result).unwrap(),
        "memory 5 %, memory used 2 KiB"
    );
    assert!(
        answer("How is it?", &result)
            .unwrap()
            .contains("cpu percent: 12")
    );
}

#[test]
fn results_become_words() {
    assert_eq!(
        in_words(&json!({"expression": "6*7", "result": 42})).unwrap(),
        "6*7 = 42"
    );
    for (number, written) in [
        (96.0 * 1.19, "114.24"),
        (0.1 + 0.2, "0.3"),
        (0.125, "0.125"),
    ] {
        assert_eq!(in_words(&json!(number)).unwrap(), written);
    }
    assert_eq!(in_words(&json!({"twins": []})), None);
}

#[test]
fn a_claim_of_an_act_is_told_from_an_answer() {
    for text in [
        "Sure. I have set a reminder for 5 pm.",
        "I've sent the letter to Bob.",
        "Your table has been booked!",
        "I have reserved a table.",
        "I booked a table.",
        "I'll remind you at noon.",
    ] {
        assert!(claims_act(text, false, false), "{text}");
    }
    for text in [
        "Paris is the capital of France.",
        "I cannot send letters.",
        "You could set a reminder on your phone.",
        "I am sorry to hear that.",
        "It is 391.",
        "I have no way to do that.",
        "I have heard of it.",
        "I will explain how it works.",
        "I think so.",
        "Hello",
    ] {
        assert!(!claims_act(text, false, false), "{text}");
    }
}
