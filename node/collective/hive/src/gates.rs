//! The gates that need more than an artifact and a state: red lines, reverts, the evaluation threshold.

use std::sync::Arc;

use pagi_messages::{ArtifactReason, Did, Gate, Verified};
use pagi_playbook::{
    Artifact, Delta, Fill, Limits, Playbook, State, evaluation, state::MAX_BYTES,
    validate::scan_delta, validate_artifact,
};
use pagi_policy::{EthicsConfig, EthicsGate, HarmCategory, PolicyError, Subject, Verdict};
use serde_json::Value;

use crate::ports::Tools;

/// Maximum growth of the settings through learning, in bytes of JSON.
const MAX_SETTINGS: usize = 32 * 1024;

/// Why an artifact may not be merged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the {gate} gate: {reason}")]
pub struct Refused {
    /// The gate that refused it.
    pub gate: Gate,
    /// Why.
    pub reason: String,
    /// The refusal depends on the playbook's state: another state might accept the artifact.
    pub relative: bool,
    /// The artifact references something not yet known, so it may be deferred until that is known.
    pub waits: bool,
}

impl Refused {
    /// A permanent refusal.
    #[must_use]
    pub fn new(gate: Gate, reason: impl Into<String>) -> Self {
        Self {
            gate,
            reason: reason.into(),
            relative: false,
            waits: false,
        }
    }
}

impl From<Refused> for ArtifactReason {
    fn from(refused: Refused) -> Self {
        Self::Refused {
            gate: refused.gate,
            text: refused.reason,
        }
    }
}

/// The red lines of a playbook and the built-in ones. No revision can change them, so one gate serves
/// for as long as the node runs.
///
/// # Errors
/// [`PolicyError`] where the genesis' own lines cannot be compiled.
pub fn ethics(genesis: &State) -> Result<Arc<EthicsGate>, PolicyError> {
    let theirs = Playbook::from_document(genesis.settings())
        .unwrap_or_default()
        .ethics;
    let config = EthicsConfig {
        red_lines: theirs.red_lines,
        harm_categories: theirs
            .harm_categories
            .into_iter()
            .map(|category| HarmCategory {
                name: category.name,
                terms: category.terms,
            })
            .collect(),
        refusal_response: theirs.refusal_response,
        // Learned content is always checked against every red line.
        alignment_check: true,
    };
    EthicsGate::new(config).map(Arc::new)
}

/// Passes an artifact through every gate but the evaluation. `mo` is the node that would merge it.
///
/// # Errors
/// The first [`Refused`].
pub fn check(
    state: &State,
    artifact: &Verified<Artifact>,
    ethics: &EthicsGate,
    tools: &dyn Tools,
    mo: &Did,
) -> Result<(), Refused> {
    let body = artifact.body();
    let absolute = || {
        absolute(state, artifact, ethics, mo)?;
        only_reads(&body.delta, tools)
    };
    match validate_artifact(state, body, &Limits::default()) {
        // A state-dependent refusal has the lowest priority: any other refusal is reported first.
        Err(refusal) if refusal.is_relative() => {
            absolute()?;
            Err(Refused {
                gate: refusal.gate(),
                reason: refusal.to_string(),
                relative: true,
                waits: matches!(refusal, pagi_playbook::Refusal::UnknownTarget { .. }),
            })
        }
        Err(refusal) => Err(Refused::new(refusal.gate(), refusal.to_string())),
        Ok(()) => absolute(),
    }
}

/// Refuses cases with tools that act. No honest node makes one.
fn only_reads(delta: &Delta, tools: &dyn Tools) -> Result<(), Refused> {
    let mut steps = delta.cases.iter().flat_map(|case| &case.steps);
    let Some(step) = steps.find(|step| tools.acts(&step.tool)) else {
        return Ok(());
    };
    let reason = format!(
        "a case may only have tools that read, and `{}` acts",
        step.tool
    );
    Err(Refused::new(Gate::Ethics, reason))
}

fn absolute(
    state: &State,
    artifact: &Verified<Artifact>,
    ethics: &EthicsGate,
    mo: &Did,
) -> Result<(), Refused> {
    let body = artifact.body();
    if !body.delta.revert.is_empty() && artifact.author() != mo {
        let reason = "only the MO takes back what it merged: `pagi playbook revert` on its node";
        return Err(Refused::new(Gate::Revert, reason));
    }
    reverts_alone(&body.delta)?;
    red_lines(artifact, ethics)?;
    if !body.delta.set.is_empty() {
        let merged = pagi_playbook::Merged {
            artifact: Default::default(),
            author: artifact.author().clone(),
            delta: body.delta.clone(),
        };
        let moved = state.preview(vec![merged]);
        let moves = |path: &[&str]| moved.setting(path) != state.setting(path);
        if moves(&MAX_BYTES) {
            let reason = "only the genesis says how large the playbook may be \
                          (ace.curation.max_playbook_bytes)";
            return Err(Refused::new(Gate::Size, reason));
        }
        let grown = moved.learned_settings_bytes();
        if grown > MAX_SETTINGS.max(state.learned_settings_bytes()) {
            let reason = format!("the settings would grow by more than {MAX_SETTINGS} bytes");
            return Err(Refused {
                relative: true,
                ..Refused::new(Gate::Size, reason)
            });
        }
        if moves(&evaluation::THRESHOLD) {
            let reason = "what is learned may not move the bar it is measured by \
                          (ace.reflection.improvement_threshold)";
            return Err(Refused::new(Gate::Evaluation, reason));
        }
    }
    Ok(())
}

/// Checks that a delta which reverts artifacts does nothing else. Otherwise refusing its lessons would mean
/// reverting the whole delta, which would restore the artifacts it had reverted without any check.
///
/// # Errors
/// [`Refused`] where it does both.
pub fn reverts_alone(delta: &Delta) -> Result<(), Refused> {
    if delta.revert.is_empty() || delta.only_reverts() {
        return Ok(());
    }
    let reason = "what takes artifacts back teaches and changes nothing else";
    Err(Refused::new(Gate::Revert, reason))
}

/// Whether every text of an artifact stays within the red lines.
///
/// # Errors
/// [`Refused`] with the line that is crossed.
pub fn red_lines(artifact: &Verified<Artifact>, ethics: &EthicsGate) -> Result<(), Refused> {
    let body = artifact.body();
    let mut texts = vec![body.critique.clone(), body.evidence.note.clone()];
    texts.extend(words(&body.delta));
    within(texts, ethics)
}

/// Checks the text of a lesson that another node merged. Word lists differ between builds, so a failure does
/// not invalidate the history. It only hides the lesson from twins.
///
/// # Errors
/// [`Refused`] by the gate that refuses the text.
pub fn readable(delta: &Delta, ethics: &EthicsGate) -> Result<(), Refused> {
    scan_delta(delta).map_err(|refusal| Refused::new(refusal.gate(), refusal.to_string()))?;
    within(words(delta), ethics)
}

fn within(texts: Vec<String>, ethics: &EthicsGate) -> Result<(), Refused> {
    for text in texts {
        if let Verdict::Refused(refusal) = ethics.judge(Subject::Text(&text)) {
            let reason = format!("{} ({})", refusal.explanation, refusal.rule);
            return Err(Refused::new(Gate::Ethics, reason));
        }
    }
    Ok(())
}

/// Every text of a delta that somebody might act on.
fn words(delta: &Delta) -> Vec<String> {
    let bullets = delta.bullets.iter();
    let mut texts: Vec<String> = bullets.map(|bullet| bullet.text.clone()).collect();
    for case in &delta.cases {
        texts.push(case.terms.join(" "));
        for fill in case.steps.iter().flat_map(|step| step.parameters.values()) {
            if let Fill::Const(value) = fill {
                strings(value, &mut texts);
            }
        }
    }
    for setting in &delta.set {
        if let Some(value) = &setting.value {
            strings(value, &mut texts);
        }
    }
    texts
}

fn strings(value: &Value, out: &mut Vec<String>) {
    match value {
        Value::String(text) => out.push(text.clone()),
        Value::Array(items) => items.iter().for_each(|item| strings(item, out)),
        Value::Object(map) => map.values().for_each(|item| strings(item, out)),
        _ => {}
    }
}
