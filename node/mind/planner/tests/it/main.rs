//! The planner alone, by words, with a user's tools and a few of a node's own.
#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod answers;
mod arguments;
mod questions;
mod tools;

use std::sync::LazyLock;

use jiff::ZonedDateTime;
use pagi_api::tools::{Examples, ToolInfo};
use pagi_planner::{Call, Context, Planner, Question, Role, Tool, Understanding};
use serde_json::{Value, json};

const BUILT_IN: &str = include_str!("../../../../../plugins/tools/builtin/src/requests.tsv");
const OF_NODE: &str = include_str!("../../../../daemon/src/adapters/requests.tsv");

/// A Friday morning.
static NOW: LazyLock<ZonedDateTime> =
    LazyLock::new(|| "2027-01-15T10:00[Europe/Berlin]".parse().unwrap());

/// A tool by its description alone. Its `required` parameters are texts, unless `more` says otherwise.
fn tool(name: &str, description: &str, read_only: bool, required: &[&str], more: Value) -> Tool {
    let mut parameters = json!({"required": required, "properties": more});
    for name in required {
        parameters["properties"]
            .as_object_mut()
            .unwrap()
            .entry(*name)
            .or_insert(json!({"type": "string"}));
    }
    let table = if BUILT_IN.contains(&format!("{name}\t")) {
        BUILT_IN
    } else {
        OF_NODE
    };
    let info = ToolInfo {
        name: name.to_owned(),
        description: description.to_owned(),
        parameters,
        read_only,
        examples: Examples::in_table(table, name),
    };
    Tool {
        info,
        role: Role::Ordinary,
    }
}

fn tools() -> Vec<Tool> {
    let format = |format: &str| json!({"type": "string", "format": format});
    let parts =
        json!({"include": {"type": "array", "items": {"enum": ["cpu", "memory", "disk", "load"]}}});
    let guests = json!({"guests": {"type": "integer", "description": "number of people"}, "seating": {"enum": ["indoors", "terrace"]}});
    let sign = tool(
        "did_sign_artifact",
        "Signs an artifact with the key of a twin's DID",
        false,
        &["artifact"],
        json!({}),
    );
    vec![
        tool(
            "calculator",
            "Calculates a sum",
            true,
            &["expression"],
            json!({"expression": format("arithmetic")}),
        ),
        tool(
            "clock",
            "Tells the date and time",
            true,
            &[],
            json!({"place": format("place"), "date": format("date")}),
        ),
        tool(
            "system_monitor",
            "Monitors the health of this machine",
            true,
            &[],
            parts,
        ),
        tool(
            "set_reminder",
            "Sets a reminder",
            false,
            &["when", "text"],
            json!({"when": format("when")}),
        ),
        tool(
            "schedule_goal",
            "Schedules a goal for later",
            false,
            &["when", "goal"],
            json!({"when": format("when")}),
        ),
        tool(
            "remember",
            "Keeps a text as a note",
            false,
            &["content"],
            json!({}),
        ),
        Tool {
            role: Role::Outright,
            ..sign
        },
        tool(
            "weather_forecast",
            "The weather forecast for a city",
            true,
            &["city"],
            json!({}),
        ),
        tool(
            "web_search",
            "Searches the web",
            true,
            &["query"],
            json!({}),
        ),
        tool(
            "book_table",
            "Books a table in a restaurant",
            false,
            &[],
            guests,
        ),
        tool(
            "send_alert",
            "Sends an alert",
            false,
            &["message"],
            json!({}),
        ),
    ]
}

static PLANNER: LazyLock<Planner> = LazyLock::new(|| Planner::new(tools(), None));

fn understand(text: &str) -> Understanding {
    PLANNER.understand(text, &Context::at(&NOW))
}

/// The one call that the planner is sure of.
fn sure(text: &str) -> Call {
    match understand(text) {
        Understanding::Sure(plan) => plan.only_call().unwrap().clone(),
        other => panic!("{text}: {other:?}"),
    }
}

fn unsure(text: &str) -> Question {
    match understand(text) {
        Understanding::Unsure(question) => question,
        other => panic!("{text}: {other:?}"),
    }
}

fn assert_not_sure(text: &str) {
    let read = understand(text);
    assert!(!matches!(read, Understanding::Sure(_)), "{text}: {read:?}");
}
