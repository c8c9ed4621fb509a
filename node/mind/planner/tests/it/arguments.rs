//! Every day, place, name and number reaches an argument, or the twin asks.

use pagi_api::tools::Example;

use super::*;

#[test]
fn typed_readers_fill_their_parameters() {
    for (text, parameters) in [
        ("what is nine times twelve", json!({"expression": "9 * 12"})),
        ("What time is it in Lima?", json!({"place": "Lima"})),
        (
            "Which weekday is the second of June?",
            json!({"date": "2027-06-02"}),
        ),
        ("How much RAM is free?", json!({"include": ["memory"]})),
        (
            "What is the weather forecast for Bergen?",
            json!({"city": "Bergen"}),
        ),
        (
            "Book a table for six people on the terrace",
            json!({"seating": "terrace", "guests": 6}),
        ),
        (
            "Search the web for tide tables",
            json!({"query": "tide tables"}),
        ),
    ] {
        assert_eq!(Value::from(sure(text).parameters), parameters, "{text}");
    }
}

#[test]
fn no_part_of_a_time_stays_in_a_text_and_the_time_is_said_back() {
    let call = sure("Remind me tonight to lock the shed at nine pm");
    assert_eq!(call.parameters["text"], "lock the shed");
    assert_eq!(
        call.time.as_deref(),
        Some("Friday, 15 January 2027 at 21:00")
    );
}

#[test]
fn a_note_keeps_the_signs_of_a_password() {
    assert_eq!(
        sure("Remember that the router password is #x7$!").parameters["content"],
        "the router password is #x7$!"
    );
}

#[test]
fn a_value_that_no_parameter_takes_is_asked_about() {
    for (text, value) in [
        (
            "What is the weather forecast for Bergen on Sunday?",
            "on Sunday",
        ),
        ("Book a table for six people for Maria", "Maria"),
    ] {
        assert!(unsure(text).text.contains(value), "{text}");
    }
    assert_eq!(unsure("What is the weather forecast?").missing(), ["city"]);
}

#[test]
fn examples_teach_which_words_are_which_argument() {
    let frames = [
        "Put {a} on the {b} shelf",
        "please shelve {a} under {b}",
        "File {a} on my {b} shelf",
        "{a} goes on the {b} shelf",
    ];
    let titles = [
        "Dune",
        "Moby Dick",
        "Emma",
        "Small Gods",
        "Walden",
        "Bleak House",
        "Ulysses",
    ];
    let shelves = ["top", "travel", "summer reading", "classics", "loan"];
    let example = |at: usize| {
        let (title, shelf) = (titles[at % titles.len()], shelves[at % shelves.len()]);
        Example {
            request: frames[at % frames.len()]
                .replace("{a}", title)
                .replace("{b}", shelf),
            parameters: Some(json!({"title": title, "shelf": shelf})),
        }
    };
    let mut shelve = tool(
        "shelve_book",
        "Puts a book on a shelf",
        false,
        &["title", "shelf"],
        json!({}),
    );
    shelve.info.examples = (0..24).map(example).collect();
    let planner = Planner::new([tools(), vec![shelve]].concat(), None);
    let Understanding::Sure(plan) =
        planner.understand("Put Silas Marner on the kitchen shelf", &Context::at(&NOW))
    else {
        panic!("not sure");
    };
    assert_eq!(
        Value::from(plan.only_call().unwrap().parameters.clone()),
        json!({"title": "Silas Marner", "shelf": "kitchen"})
    );
}

#[test]
fn a_guess_of_a_model_is_offered_only_if_it_is_a_part_of_the_request() {
    let question = unsure("What is the weather forecast?");
    let call = question.calls().next().unwrap();
    for city in ["Paris", "What is the weather forecast"] {
        assert_eq!(
            PLANNER.offer_guess(call, json!({"city": city}).as_object().unwrap()),
            None
        );
    }
}
