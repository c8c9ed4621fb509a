//! Which tools a model is shown when all of them would fill its context.

use std::collections::BTreeMap;

use pagi_api::tools::ToolInfo;
use pagi_inference::offered_tokens;
use pagi_memory::lexical::{Bm25, term_set};
use pagi_model::{ModelFault, Vector};
use pagi_planner::{describe, literals_in_words};
use serde_json::{Value, json};

use crate::{embeddings::Embeddings, vocabulary::parameter_words};

/// The tool with which a model finds the others.
pub(crate) const SEARCH: &str = "search_tools";
/// Number of top-ranked tools that are offered with full descriptions. A search returns a multiple of it.
pub(crate) const FOUND: usize = 3;
/// Budget for all offered tools, in estimated tokens. The estimate is high: this is under 2,000 real tokens.
const BUDGET: usize = 2_100;
/// Maximum size of one shortened tool, in estimated tokens.
const LARGEST: usize = 300;
/// Number of top-ranked tools that are offered with at least their required parameters.
const READY: usize = 6;
/// Room for the names of tools that are not offered, bytes.
const INDEX_BYTES: usize = 2_800;
/// Score of the best keyword match, relative to 1 for identical meaning.
const WORDS: f64 = 0.2;
/// Fraction of the best score on its server that a tool gains: a goal often names the subject
/// but not the operation.
const SIBLING: f64 = 0.5;

/// `goal` with addresses and file names replaced by their kinds, which is how tool descriptions refer to them.
fn plain(goal: &str) -> String {
    let kind = |word: &str| match word.trim_end_matches(['.', ',', '?', '!']).rsplit_once('.') {
        _ if word.contains("://") => "a web page URL".to_owned(),
        Some((_, ending)) if ending.contains('/') || ["com", "org", "net"].contains(&ending) => {
            "a web page URL".to_owned()
        }
        Some((_, ending)) if literals_in_words(word) != word => format!("a {ending} file"),
        _ => word.to_owned(),
    };
    literals_in_words(
        &goal
            .split_whitespace()
            .map(kind)
            .collect::<Vec<_>>()
            .join(" "),
    )
}

/// `tools`, the best for `goal` first: ranked by words, and by meaning if an embedding model is installed.
pub(crate) async fn ranked<'a>(
    embeddings: &Embeddings,
    goal: &str,
    tools: &'a [ToolInfo],
) -> Vec<&'a ToolInfo> {
    let likeness = async {
        embeddings.model().ok_or(None)?;
        let descriptions: Vec<String> = tools
            .iter()
            .map(|tool| describe(&tool.name, &tool.description))
            .collect();
        let descriptions = embeddings.cached(&descriptions).await?;
        let wanted = embeddings.uncached(&[goal.to_owned(), plain(goal)]).await?;
        let closest = |own: &Vector| {
            wanted
                .iter()
                .map(|one| own.likeness(one))
                .fold(-1.0, f32::max)
        };
        Ok::<Vec<f32>, Option<ModelFault>>(descriptions.iter().map(closest).collect())
    };
    let likeness = likeness.await;
    if let Err(Some(error)) = &likeness {
        tracing::warn!(%error, "tools are chosen by their words alone");
    }
    rank(goal, tools, &likeness.unwrap_or_default())
}

fn server(tool: &ToolInfo) -> Option<&str> {
    Some(tool.name.split_once("__")?.0)
}

/// `tools`, the best for `goal` first. `likeness` is each tool's similarity in meaning, or
/// empty without an embedding model.
pub(crate) fn rank<'a>(goal: &str, tools: &'a [ToolInfo], likeness: &[f32]) -> Vec<&'a ToolInfo> {
    let parameters: Vec<String> = tools
        .iter()
        .map(|tool| parameter_words(&tool.parameters))
        .collect();
    let index = Bm25::new(tools.iter().zip(&parameters).map(|(tool, parameters)| {
        let examples = tool.examples.iter().map(|one| (one.request.as_str(), 0.05));
        [
            (tool.name.as_str(), 3.0),
            (&tool.description, 1.0),
            (parameters, 0.5),
        ]
        .into_iter()
        .chain(examples)
    }));
    let query = term_set(&format!("{goal} {}", plain(goal)));
    let best = index.rank(&query).first().map_or(1.0, |(_, score)| *score);
    let own = |at: usize| {
        WORDS * index.score(at, &query) / best
            + f64::from(likeness.get(at).copied().unwrap_or_default())
    };
    let mut scored: Vec<(f64, &ToolInfo)> = tools
        .iter()
        .enumerate()
        .map(|(at, tool)| (own(at), tool))
        .collect();
    let group = |tool: &'a ToolInfo| server(tool).unwrap_or(&tool.name);
    let mut tops = BTreeMap::new();
    for (score, tool) in &scored {
        let top = tops.entry(group(tool)).or_insert(*score);
        *top = score.max(*top);
    }
    for (score, tool) in &mut scored {
        let is_named = tool.name.contains('_') && goal.contains(&tool.name);
        *score += SIBLING * tops[group(tool)] + f64::from(is_named);
    }
    scored.sort_by(|a, b| b.0.total_cmp(&a.0));
    scored.into_iter().map(|(_, tool)| tool).collect()
}

/// The tools to offer: all in full if they fit, else the first of `ranked` in less and less detail, and [`SEARCH`].
///
/// A ranking by words alone misses too often, so unless `by_meaning` is set, the search tool's
/// description lists the other tools.
pub(crate) fn shortlist(ranked: &[&ToolInfo], by_meaning: bool) -> Vec<ToolInfo> {
    let cost = |tools: &[ToolInfo]| tools.iter().map(offered_tokens).sum::<usize>();
    let mut shown: Vec<ToolInfo> = ranked.iter().map(|tool| (*tool).clone()).collect();
    if cost(&shown) > BUDGET {
        let least = |at| match at {
            ..FOUND => Detail::Described,
            FOUND..READY => Detail::Required,
            _ => Detail::Named,
        };
        let search = |offered: usize| {
            search_tool(
                ranked,
                if by_meaning || offered < READY {
                    &[]
                } else {
                    &ranked[offered..]
                },
            )
        };
        shown.clear();
        let mut used = 0;
        for (at, tool) in ranked.iter().enumerate() {
            let short = at_most(tool, least(at));
            used += offered_tokens(&short);
            if used + offered_tokens(&search(at + 1)) > BUDGET {
                break;
            }
            shown.push(short);
        }
        let search = search(shown.len());
        let mut left = BUDGET.saturating_sub(cost(&shown) + offered_tokens(&search));
        for detail in [Detail::Required, Detail::Typed, Detail::Described] {
            for (short, tool) in shown.iter_mut().zip(ranked).skip(FOUND) {
                let longer = at_most(tool, detail);
                if let Some(rest) =
                    (left + offered_tokens(short)).checked_sub(offered_tokens(&longer))
                {
                    (*short, left) = (longer, rest);
                }
            }
        }
        shown.push(search);
    }
    // A stable order lets the server reuse its prompt cache.
    shown.sort_by(|a, b| a.name.cmp(&b.name));
    shown
}

/// How much of a tool is shown. Calls are checked against the whole schema in any case.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Detail {
    /// The name alone. A model that calls it wrongly is shown the rest.
    Named,
    /// With a line of description, and the types of required parameters.
    Required,
    /// With the types of all parameters.
    Typed,
    /// With descriptions.
    Described,
}

fn at_most(tool: &ToolInfo, most: Detail) -> ToolInfo {
    let details = [Detail::Described, Detail::Typed, Detail::Required]
        .into_iter()
        .filter(|detail| *detail <= most);
    details
        .map(|detail| shortened(tool, detail))
        .find(|short| offered_tokens(short) <= LARGEST)
        .unwrap_or_else(|| shortened(tool, Detail::Named))
}

fn shortened(tool: &ToolInfo, detail: Detail) -> ToolInfo {
    let description = match detail {
        Detail::Named => String::new(),
        Detail::Described => clipped(&tool.description, 300),
        _ => clipped(
            (tool
                .description
                .trim()
                .split("\n\n")
                .flat_map(|paragraph| paragraph.split(". "))
                .next())
            .unwrap_or_default(),
            70,
        ),
    };
    let parameters = match detail {
        Detail::Named => json!({}),
        _ => pruned(&tool.parameters, detail),
    };
    ToolInfo {
        name: tool.name.clone(),
        description,
        parameters,
        read_only: tool.read_only,
        examples: Default::default(),
    }
}

/// `text` on one line of about `most` bytes.
fn clipped(text: &str, most: usize) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.len() <= most {
        return line;
    }
    let start = &line[..line.floor_char_boundary(most)];
    format!(
        "{}…",
        start.rsplit_once(' ').map_or(start, |(words, _)| words)
    )
}

/// A JSON Schema with only what a model needs to write a call.
fn pruned(schema: &Value, detail: Detail) -> Value {
    let Some(keywords) = schema.as_object() else {
        return schema.clone();
    };
    let is_shown = |name: &str| {
        detail > Detail::Required
            || schema["required"]
                .as_array()
                .is_some_and(|names| names.iter().any(|one| one == name))
    };
    let keep = |(keyword, value): (&String, &Value)| {
        let kept = match keyword.as_str() {
            "type" | "enum" | "const" | "required" | "$ref" => value.clone(),
            "default" | "format" | "minimum" | "maximum" if detail == Detail::Described => {
                value.clone()
            }
            "description" if detail == Detail::Described => clipped(value.as_str()?, 120).into(),
            "items" => pruned(value, detail),
            "anyOf" | "oneOf" | "allOf" => value
                .as_array()?
                .iter()
                .map(|one| pruned(one, detail))
                .collect(),
            "properties" | "$defs" | "definitions" => value
                .as_object()?
                .iter()
                .filter(|(name, _)| keyword != "properties" || is_shown(name))
                .map(|(name, one)| (name, pruned(one, detail)))
                .collect(),
            _ => return None,
        };
        Some((keyword.clone(), kept))
    };
    keywords.iter().filter_map(keep).collect()
}

fn search_tool(tools: &[&ToolInfo], named: &[&ToolInfo]) -> ToolInfo {
    let names = clipped(
        &named
            .iter()
            .map(|tool| tool.name.as_str())
            .collect::<Vec<_>>()
            .join(" "),
        INDEX_BYTES,
    );
    let servers: std::collections::BTreeSet<&str> =
        tools.iter().filter_map(|tool| server(tool)).collect();
    let servers = clipped(
        &["pagi"]
            .into_iter()
            .chain(servers)
            .collect::<Vec<_>>()
            .join(", "),
        300,
    );
    ToolInfo {
        name: SEARCH.to_owned(),
        description: format!(
            "Finds more tools, or all parameters of one, among the {} of: {servers}. {names}",
            tools.len()
        ),
        parameters: json!({"type": "object", "required": ["query"], "properties": {"query": {"type": "string"}}}),
        read_only: true,
        examples: Default::default(),
    }
}
