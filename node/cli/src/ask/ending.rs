//! What `pagi ask` prints when a goal has ended.

use pagi_api::{
    goal::{GoalStatus, Interaction},
    sources,
};

use crate::render;

/// The goal's output, its sources and a summary of the run. `is_brief` leaves out the summary of a goal that needs
/// nothing from the user; `is_quiet` gives the output alone.
pub(super) fn ending(outcome: &Interaction, is_brief: bool, is_quiet: bool) -> String {
    let output = render::clean_text(&outcome.output);
    if is_quiet {
        return output;
    }
    let status = match outcome.status {
        GoalStatus::Completed => render::good("completed"),
        GoalStatus::Refused => render::warn("refused"),
        GoalStatus::Waiting if outcome.approvals.is_empty() => {
            render::warn("not finished: the other agent waits")
        }
        GoalStatus::Waiting => render::warn("waits for you"),
        GoalStatus::Unsure => render::warn("unsure"),
        GoalStatus::Failed => render::bad("failed"),
    };
    let mut lines = vec![output.trim_end().to_owned()];
    let sources = sources::describe(&outcome.sources, day);
    lines.extend(sources.map(|line| render::dim(&render::clean_line(&line))));
    if is_brief {
        let is_open = matches!(outcome.status, GoalStatus::Waiting | GoalStatus::Unsure);
        lines.extend(is_open.then_some(status));
        return lines.join("\n");
    }
    let mut facts = vec![
        format!("{status} in {}", render::millis(outcome.duration_ms)),
        render::clean_line(&outcome.engine),
    ];
    if let Some(why) = &outcome.fallback {
        facts.push(format!(
            "instead of the configured model: {}",
            render::clean_line(why)
        ));
    }
    if let Some(cid) = &outcome.artifact_cid {
        facts.push(format!("learned {}", render::clean_line(cid)));
    }
    format!("\n{}\n\n{}", lines.join("\n"), facts.join(" · "))
}

/// The command that answers the outcome's question. It repeats `--twin` if the user named one.
pub(super) fn how_to_answer(outcome: &Interaction, named_twin: Option<&str>) -> String {
    let twin = named_twin.map(|id| format!(" --twin {}", render::clean_line(id)));
    let twin = twin.unwrap_or_default();
    if outcome.choices.is_empty() {
        format!("`pagi ask \"YOUR ANSWER\"{twin}` answers it")
    } else {
        format!("`pagi ask \"1\"{twin}` answers it with the first choice, and \"none\" declines")
    }
}

/// The local day of an RFC 3339 time, such as "3 May"; with its year unless that is this one.
fn day(ts: &str) -> Option<String> {
    let now = jiff::ZonedDateTime::now();
    let then = ts
        .parse::<jiff::Timestamp>()
        .ok()?
        .to_zoned_datetime(now.time_zone().clone());
    let format = if then.year() == now.year() {
        "%-d %B"
    } else {
        "%-d %B %Y"
    };
    Some(then.strftime(format).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn outcome(status: &str, more: Value) -> Interaction {
        let mut all = json!({"twin_id": "t", "goal": "g", "status": status, "output": "Text\u{1b}[2J\n",
            "steps": [], "engine": "planner", "playbook": "p", "duration_ms": 1234});
        all.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        serde_json::from_value(all).unwrap()
    }

    fn plain(outcome: &Interaction, is_brief: bool) -> String {
        anstream::adapter::strip_str(&ending(outcome, is_brief, false)).to_string()
    }

    #[test]
    fn the_ending_names_sources_status_time_and_artifact_and_quiet_gives_the_output_alone() {
        let sources = json!([{"type": "tool", "name": "clock"}]);
        let done = outcome(
            "completed",
            json!({"artifact_cid": "bafy", "sources": sources}),
        );
        assert_eq!(
            plain(&done, false),
            "\nText[2J\nfrom the tool clock\n\ncompleted in 1.23 s · planner · learned bafy"
        );
        assert_eq!(plain(&done, true), "Text[2J\nfrom the tool clock");
        assert_eq!(ending(&done, true, true), "Text[2J\n");
    }

    #[test]
    fn a_goal_that_needs_the_user_says_so_in_a_conversation_too() {
        let asked = json!({"approvals": [pagi_api::approvals::Approval::default()]});
        for (status, more, shown) in [
            ("unsure", json!({}), "unsure"),
            ("waiting", asked, "waits for you"),
            ("waiting", json!({}), "not finished"),
        ] {
            for is_brief in [true, false] {
                let text = plain(&outcome(status, more.clone()), is_brief);
                assert!(text.lines().last().unwrap().starts_with(shown), "{text}");
            }
        }
    }

    #[test]
    fn the_next_step_suits_the_question_and_goes_to_the_same_twin() {
        let choices = json!([{"tool": "clock", "parameters": {}, "label": "Tell the time"}]);
        let pick = outcome("unsure", json!({"choices": choices}));
        assert!(how_to_answer(&pick, None).starts_with("`pagi ask \"1\"`"));
        let value = outcome("unsure", json!({"missing": ["when"]}));
        assert!(how_to_answer(&value, Some("t")).contains("ANSWER\" --twin t`"));
    }

    #[test]
    fn a_note_of_another_year_shows_that_year() {
        assert!(day("2001-05-15T12:00:00Z").unwrap().ends_with(" May 2001"));
        assert_eq!(day("soon"), None);
    }
}
