use super::*;

/// Of a request that offered two tools.
fn assembly() -> Assembly {
    let tools = ["calc", "calendar.list"];
    Assembly::new(false, ToolNames::new(tools.into_iter()))
}

#[test]
fn a_call_is_put_together_from_its_parts() {
    let mut assembly = assembly();
    let mut seen = String::new();
    let mut on_text = |text: &str| seen.push_str(text);
    for delta in [
        json!({"content": "Let me "}),
        json!({"content": "look."}),
        json!({"tool_calls": [{"index": 0, "id": "c1", "function": {"name": "calc", "arguments": "{\"a\""}}]}),
        json!({"tool_calls": [{"index": 0, "function": {"arguments": ": 1}"}}]}),
    ] {
        assembly.add(&json!({"choices": [{"delta": delta}]}), &mut on_text);
    }
    let turn = assembly.finish(&mut on_text);
    assert_eq!(turn.text, "Let me look.");
    assert_eq!(seen, "Let me look.");
    let [call] = &turn.calls[..] else {
        panic!("{turn:?}")
    };
    assert_eq!((&*call.id, &*call.name), ("c1", "calc"));
    assert_eq!(call.arguments, "{\"a\": 1}");
}

fn calls(parts: &[Value]) -> Vec<(String, String, String)> {
    let mut assembly = assembly();
    for part in parts {
        let chunk = json!({"choices": [{"delta": {"tool_calls": [part]}}]});
        assembly.add(&chunk, &mut |_| {});
    }
    let calls = assembly.finish(&mut |_| {}).calls.into_iter();
    calls
        .map(|call| (call.id, call.name, call.arguments))
        .collect()
}

#[test]
fn calls_with_one_index_are_told_apart() {
    let whole = |id: &str, name: &str, arguments: &str| {
        let function = json!({"name": name, "arguments": arguments});
        json!({"index": 0, "id": id, "function": function})
    };
    let call = |id: &str, name: &str, arguments: &str| {
        (id.to_owned(), name.to_owned(), arguments.to_owned())
    };
    // By their ids, as of Ollama.
    assert_eq!(
        calls(&[whole("a", "calc", "{}"), whole("b", "calc", r#"{"x":1}"#)]),
        [call("a", "calc", "{}"), call("b", "calc", r#"{"x":1}"#)]
    );
    // Without ids, by a name after whole parameters.
    assert_eq!(
        calls(&[whole("", "calc", r#"{"x":1}"#), whole("", "time", "{}")]),
        [
            call("call_0", "calc", r#"{"x":1}"#),
            call("call_1", "time", "{}")
        ]
    );
    // One call whose id and name stand on each part is one.
    assert_eq!(
        calls(&[whole("a", "calc", r#"{"x""#), whole("a", "calc", ":1}")]),
        [call("a", "calc", r#"{"x":1}"#)]
    );
}

#[test]
fn no_more_calls_are_taken_than_allowed_and_none_is_spoilt_by_the_rest() {
    let parts: Vec<Value> = (0..=MAX_CALLS)
        .flat_map(|at| {
            [
                json!({"index": 0, "id": at.to_string(), "function": {"name": "calc"}}),
                json!({"index": 0, "function": {"arguments": "{}"}}),
            ]
        })
        .collect();
    let calls = calls(&parts);
    assert_eq!(calls.len(), MAX_CALLS);
    assert!(calls.iter().all(|(_, _, arguments)| arguments == "{}"));
}

#[test]
fn an_answer_that_was_cut_off_is_known() {
    for part in ["delta", "message"] {
        let mut assembly = assembly();
        let choice = json!({part: {"content": "It is"}, "finish_reason": "length"});
        assembly.add(&json!({ "choices": [choice] }), &mut |_| {});
        let turn = assembly.finish(&mut |_| {});
        assert_eq!((turn.broken, &*turn.text), (Some(Broken::Limit), "It is"));
    }
}

/// The turn of a whole answer, and what was shown of it meanwhile.
fn answered(parts: &[Value]) -> (Turn, String) {
    let (mut assembly, mut shown) = (assembly(), String::new());
    for part in parts {
        let chunk = json!({"choices": [{"delta": part}]});
        assembly.add(&chunk, &mut |text| shown.push_str(text));
    }
    assembly.done();
    let turn = assembly.finish(&mut |text| shown.push_str(text));
    (turn, shown)
}

#[test]
fn what_a_server_wants_back_goes_back() {
    let call = json!({"index": 0, "id": "c1", "type": "function",
        "extra_content": {"google": {"thought_signature": "c2ln"}},
        "function": {"name": "calendar_list", "arguments": "{\"day\": "}});
    let (turn, _) = answered(&[
        json!({"reasoning_content": "They want "}),
        json!({"reasoning_content": "a list."}),
        json!({ "tool_calls": [call] }),
        json!({"tool_calls": [{"index": 0, "function": {"arguments": "1}"}}]}),
    ]);
    assert_eq!(turn.calls[0].name, "calendar.list", "the tool's own name");
    let message = turn.message();
    assert_eq!(message["reasoning_content"], "They want a list.");
    let call = &message["tool_calls"][0];
    let signature = &call["extra_content"]["google"]["thought_signature"];
    assert_eq!((signature, &call["id"]), (&json!("c2ln"), &json!("c1")));
    let function = json!({"name": "calendar_list", "arguments": "{\"day\": 1}"});
    assert_eq!(call["function"], function);
}

#[test]
fn only_objects_go_back_as_parameters() {
    for (arguments, expected) in [
        (r#"{"a": 1}"#, r#"{"a": 1}"#),
        ("", "{}"),
        (r#"{"a": "#, "{}"),
        ("[1]", "{}"),
    ] {
        let call = WantedCall {
            arguments: arguments.into(),
            ..WantedCall::default()
        };
        assert_eq!(call.echoed()["function"]["arguments"], expected);
    }
}

#[test]
fn calls_that_the_server_did_not_read_are_made_and_not_shown() {
    let (turn, shown) = answered(&[
        json!({"content": "<tool_"}),
        json!({"content": "call>{\"name\": \"calc\", "}),
        json!({"content": "\"arguments\": {\"a\": 1}}</tool_call>"}),
    ]);
    assert_eq!((&*turn.text, &*shown), ("", ""));
    assert_eq!(turn.calls[0].name, "calc");
    // What only looks like it is an answer.
    let json = json!({"content": "{\"name\": \"Anna\"}"});
    let (turn, shown) = answered(&[json]);
    assert!(turn.calls.is_empty() && turn.text == shown && shown.contains("Anna"));
}

#[test]
fn an_answer_whose_server_went_away_is_not_whole() {
    let mut assembly = assembly();
    let chunk = json!({"choices": [{"delta": {"content": "Do not take these pills with"}}]});
    assembly.add(&chunk, &mut |_| {});
    let turn = assembly.finish(&mut |_| {});
    assert_eq!(turn.broken, Some(Broken::Connection));
}
