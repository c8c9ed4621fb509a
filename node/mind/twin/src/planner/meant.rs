//! Chooses a tool by what a goal means. Pure: the tools' scores are computed beforehand.

use pagi_playbook::CaseStep;
use serde_json::{Value, json};

use super::{
    By, Drafted, Fits, Knowledge, RECALL, ToolInfo,
    filling::{choose, fill},
    is_personal, is_question, look_back, needs, nothing_fits,
    ordered::{Says, says},
    orders,
    slots::Slots,
    words_of_tool,
};

use crate::lexical::terms;

/// The minimum score at which a tool counts as a match.
const FITS: f32 = 0.6;

/// The best-matching tool and its score, if it scores at least as well as answering in words.
#[must_use]
pub fn best<'a>(goal: &str, fits: &Fits, tools: &'a [ToolInfo]) -> Option<(&'a ToolInfo, f32)> {
    // A question asks for information, not for an action. But "can you …" and the like are orders.
    let order = goal.split(": ").next().unwrap_or(goal).to_lowercase();
    let polite = ["can ", "could ", "will ", "would "];
    let wants = |start: &&str| order.trim_start().starts_with(start);
    let asks = match order.trim_end().ends_with('?') {
        true => is_question(&order) && !polite.iter().any(wants),
        false => ["what", "when", "where", "who", "which", "why", "how"]
            .iter()
            .any(wants),
    };
    let score = |tool: &ToolInfo| fits.tools.get(&tool.name).copied().unwrap_or_default();
    // A read-only tool matches a verb of change only if the tool mentions that verb. This rules out "restart", but
    // not "add up".
    let change = orders::change(goal).map(|verb| terms(&verb));
    let does = |tool: &&ToolInfo| {
        let verb = change.as_ref().filter(|_| tool.read_only);
        verb.is_none_or(|verb| {
            let examples = tool.examples.iter().flat_map(|one| terms(&one.request));
            let said: Vec<String> = words_of_tool(tool).into_iter().chain(examples).collect();
            verb.iter().all(|term| said.contains(term))
        })
    };
    let able = tools
        .iter()
        .filter(|tool| tool.read_only || !asks)
        .filter(does);
    let scored = able.map(|tool| (tool, score(tool)));
    let best = scored.max_by(|a, b| a.1.total_cmp(&b.1));
    best.filter(|(_, score)| *score >= FITS && *score >= fits.talk)
}

/// Drafts the call of the tool that fits best, if any does.
pub(super) fn choose_by_meaning(
    goal: &str,
    fits: &Fits,
    slots: &Slots,
    knowledge: &Knowledge<'_>,
    drafted: &mut Drafted,
) {
    let Some((tool, score)) = best(goal, fits, knowledge.tools) else {
        drafted.by = By::Talk;
        drafted.plan.missing.push(nothing_fits(knowledge));
        return;
    };
    let how = match tool.read_only {
        true => Says::Ordered,
        false => says(goal, &tool.name),
    };
    if how == Says::Against {
        let why = format!("`{}` was not called, as the goal says", tool.name);
        drafted.plan.missing.push(why);
        return;
    }
    let written = fits.parameters.as_ref();
    let written = written.filter(|(name, _)| *name == tool.name && tool.name != RECALL);
    let (template, parameters) = match (written, choose(tool, slots, goal)) {
        (Some((_, parameters)), _) => (Default::default(), parameters.clone()),
        (None, Ok(template)) => {
            let step = CaseStep {
                tool: tool.name.clone(),
                parameters: template,
            };
            let parameters = fill(&step, slots).unwrap_or_else(|_| json!({}));
            (step.parameters, parameters)
        }
        (None, Err(missing)) => {
            drafted.plan.missing.push(needs(&tool.name, &missing));
            return;
        }
    };
    drafted.by = match how {
        Says::Ordered => By::Meaning,
        _ => By::MeaningHeld,
    };
    let why = match how {
        Says::Ordered => "fits what the goal means",
        _ => "fits what the goal means; it changes things, so it waits for your word",
    };
    let step = CaseStep {
        tool: tool.name.clone(),
        parameters: template,
    };
    let parameters: Value = parameters;
    drafted.push(step, parameters, why.to_owned(), score.into(), true);
}

/// Drafts a search of the notes for a question about the user that no tool matches. A model would invent an
/// answer.
#[must_use]
pub fn look_first(goal: &str, knowledge: &Knowledge<'_>) -> Option<Drafted> {
    let lower = goal.to_lowercase();
    let asks_advice = lower
        .split(|c: char| !c.is_alphabetic())
        .any(|word| ["you", "your", "should", "can", "how"].contains(&word));
    if !knowledge.has_memories || !is_question(goal) || !is_personal(goal) || asks_advice {
        return None;
    }
    let (step, parameters) = look_back(goal, &Slots::parse(goal), knowledge)?;
    let mut drafted = Drafted::of(goal);
    drafted.by = By::Meaning;
    drafted.push(
        step,
        parameters,
        "it is about you: looking for it in memory".to_owned(),
        0.0,
        true,
    );
    Some(drafted)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::planner::plan;

    fn tool(name: &str, read_only: bool) -> ToolInfo {
        ToolInfo {
            name: name.into(),
            description: String::new(),
            parameters: json!({"type": "object", "required": ["text"],
                "properties": {"text": {"type": "string"}}}),
            read_only,
            examples: Default::default(),
        }
    }

    fn drafted(goal: &str, scores: [f32; 3], written: Option<Value>) -> Drafted {
        let tools = [tool("look_up", true), tool("send_alert", false)];
        let fits = Fits {
            tools: BTreeMap::from([
                ("look_up".to_owned(), scores[0]),
                ("send_alert".to_owned(), scores[1]),
            ]),
            talk: scores[2],
            parameters: written.map(|parameters| ("look_up".to_owned(), parameters)),
        };
        let knowledge = Knowledge {
            tools: &tools,
            cases: &[],
            tool_tally: &|_| (0, 0),
            has_memories: false,
            fits: Some(&fits),
        };
        plan(goal, &knowledge)
    }

    #[test]
    fn what_fits_best_is_called_with_what_was_written_for_it() {
        let parameters = json!({"text": "Ada"});
        let drafted = drafted(
            "Who might Ada be?",
            [1.7, 0.2, 0.3],
            Some(parameters.clone()),
        );
        assert_eq!(drafted.by, By::Meaning);
        assert_eq!(drafted.plan.steps[0].tool, "look_up");
        assert_eq!(drafted.plan.steps[0].parameters, parameters);
    }

    #[test]
    fn a_tool_that_acts_waits_unless_it_is_ordered() {
        let by = |goal: &str| drafted(goal, [0.2, 1.7, 0.3], None).by;
        assert_eq!(by("Send an alert: the cellar is wet"), By::Meaning);
        assert_eq!(by("Everybody should hear of the flood"), By::MeaningHeld);
        let against = drafted("Never send an alert", [0.2, 1.7, 0.3], None);
        assert!(against.plan.steps.is_empty() && against.by == By::Words);
    }

    #[test]
    fn what_no_tool_is_for_is_answered_in_words() {
        for scores in [[0.2, 0.1, 0.1], [0.8, 0.1, 0.9]] {
            let drafted = drafted("Write a poem", scores, None);
            assert!(drafted.by == By::Talk && drafted.plan.steps.is_empty());
        }
    }
}
