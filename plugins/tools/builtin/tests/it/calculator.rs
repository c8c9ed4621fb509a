//! `calculator` through the host.

use crate::{call, host};
use serde_json::json;

#[tokio::test]
async fn answers_with_the_result() {
    let answer = call("calculator", json!({"expression": "15% of 80"}))
        .await
        .unwrap();
    assert_eq!(answer, json!({"expression": "15% of 80", "result": 12}));
    let answer = call("calculator", json!({"expression": "1/4"}))
        .await
        .unwrap();
    assert_eq!(answer["result"], json!(0.25));
}

#[tokio::test]
async fn impossible_results_are_errors() {
    for expression in ["1/0", "sqrt(-1)", "10^400", "2 +"] {
        let error = call("calculator", json!({"expression": expression}))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), "failed", "{expression}: {error}");
    }
}

#[tokio::test]
async fn parameters_are_checked() {
    for parameters in [
        json!({}),
        json!({"expression": 3}),
        json!({"expression": ""}),
        json!([]),
    ] {
        let error = call("calculator", parameters).await.unwrap_err();
        assert_eq!(error.kind(), "invalid_parameters");
    }
}

#[tokio::test]
async fn tools_register_once() {
    let host = host();
    assert_eq!(host.list().len(), pagi_builtin_tools::all().len());
    assert!(host.list().iter().all(|spec| spec.annotations.read_only));
    assert_eq!(
        pagi_builtin_tools::register_all(&host).unwrap_err().kind(),
        "denied"
    );
}

#[test]
#[rustfmt::skip]
fn what_the_reader_finds_in_a_sentence_has_the_right_value() {
    for (text, value) in [
        ("What is 25% of $80?", 20.0), ("How many times does 7 go into 91?", 13.0), ("5 factorial", 120.0),
        ("the average of 3, 4 and 8", 5.0), ("What is 80 minus 20%?", 64.0), ("20% off 50", 40.0),
        ("what percent of 80 is 20", 25.0), ("two thirds of 90", 60.0), ("log base 2 of 8", 3.0),
        ("17 mod 5", 2.0), ("subtract -3 from 10", 13.0), ("2 to the 10th power", 1024.0), ("10 divided by 50%", 20.0),
    ] {
        let expression = pagi_readers::arithmetic(text).expect(text).expression;
        let result = pagi_builtin_tools::evaluate(&expression).expect(text);
        assert!((result - value).abs() < 1e-9, "{text}: {expression}");
    }
}
