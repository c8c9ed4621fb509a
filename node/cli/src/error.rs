//! How a command fails: one line with the cause, one line with the next step.

use std::process::ExitCode;

use pagi_api::{Code, Thing};

use crate::render;

/// A failure a user can act on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct CliError {
    /// What went wrong, one line.
    pub cause: String,
    /// What to do about it, one line.
    pub next: String,
    /// The HTTP status, where the node answered with a problem document.
    pub status: Option<u16>,
    /// The error code that the node reported.
    pub problem: Option<Code>,
    /// The kind of thing that the node did not find.
    pub missing: Option<Thing>,
    /// The exit code: 1, or 2 for bad usage.
    pub code: u8,
    /// Whether the command already printed its document to stdout. If so, the error must not print another.
    pub reported: bool,
    /// No node runs on the data directory.
    pub is_node_down: bool,
}

impl CliError {
    /// A failure with `cause` and what to do `next`.
    pub fn new(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            cause: cause.into(),
            next: next.into(),
            status: None,
            problem: None,
            missing: None,
            code: 1,
            reported: false,
            is_node_down: false,
        }
    }

    /// Bad usage found after the arguments were parsed: exit code 2.
    pub fn usage(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            code: 2,
            ..Self::new(cause, next)
        }
    }

    /// A failure of a command that has printed its result already.
    pub fn after_output(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            reported: true,
            ..Self::new(cause, next)
        }
    }

    /// The error for a response that has an HTTP status but no problem document.
    pub fn from_status(status: u16, cause: impl Into<String>) -> Self {
        let code = Code::of_status(status);
        Self {
            status: Some(status),
            problem: Some(code),
            ..Self::new(cause, code.next())
        }
    }

    /// Whether a retry cannot help, because the node rejected the request itself.
    pub fn is_final(&self) -> bool {
        self.status.is_some_and(|status| status < 500)
    }
}

/// Standard output was closed by its reader. The command ends quietly and successfully.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("standard output is closed")]
pub struct OutputClosed;

/// Reports `error` to the user (as a JSON document on stdout if `json`) and gives the exit code.
pub fn report(error: &anyhow::Error, json: bool) -> ExitCode {
    if error.chain().any(|cause| cause.is::<OutputClosed>()) {
        return ExitCode::SUCCESS;
    }
    let error = explain(error);
    if json && !error.reported {
        // Ignore a closed stdout: the command has failed anyway.
        let _ = super::context::write_stdout(&document(&error).to_string());
    } else {
        super::context::write_stderr(&lines(&error));
    }
    ExitCode::from(error.code)
}

/// The [`CliError`] in `error`, with the context that was added as it propagated.
fn explain(error: &anyhow::Error) -> CliError {
    let mut said = Vec::new();
    for cause in error.chain() {
        if let Some(known) = cause.downcast_ref::<CliError>() {
            let mut known = known.clone();
            if !said.is_empty() {
                known.cause = format!("{} ({})", known.cause, said.join("; "));
            }
            return known;
        }
        said.push(cause.to_string());
    }
    CliError::new(
        format!("{error:#}"),
        "`pagi doctor` checks the node and says how to mend it",
    )
}

/// The error as two lines for a person.
fn lines(error: &CliError) -> String {
    format!(
        "{} {}\n{} {}",
        render::bad("error:"),
        render::clean_line(&error.cause),
        render::bold("next:"),
        render::clean_line(&error.next),
    )
}

/// The error as a JSON document.
fn document(error: &CliError) -> serde_json::Value {
    let mut inner = serde_json::json!({ "cause": error.cause, "next": error.next });
    if let Some(status) = error.status {
        inner["status"] = status.into();
    }
    if let Some(code) = error.problem {
        inner["code"] = serde_json::json!(code);
    }
    serde_json::json!({ "error": inner })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_two_lines_whatever_it_holds() {
        let error = CliError::new("first\nsecond\u{1b}[31m", "do\nthis");
        let text = lines(&error);
        assert_eq!(text.lines().count(), 2, "{text:?}");
        let plain = anstream::adapter::strip_str(&text).to_string();
        assert!(plain.starts_with("error: first second"), "{plain:?}");
        assert!(plain.contains("\nnext: do this"), "{plain:?}");
    }

    #[test]
    fn the_json_form_has_cause_next_and_what_the_node_said() {
        let json = document(&CliError::from_status(404, "nothing here"));
        assert_eq!(json["error"]["cause"], "nothing here");
        assert_eq!(json["error"]["status"], 404);
        assert_eq!(json["error"]["code"], "not-found");
        let own = document(&CliError::new("a", "b"));
        assert_eq!(
            own,
            serde_json::json!({"error": {"cause": "a", "next": "b"}})
        );
    }

    #[test]
    fn the_kind_survives_context_added_on_the_way_up() {
        let error = anyhow::Error::from(CliError::usage("a", "b")).context("while testing");
        let found = explain(&error);
        assert_eq!((found.cause.as_str(), found.code), ("a (while testing)", 2));
        let other = explain(&anyhow::anyhow!("x").context("y"));
        assert_eq!((other.cause.as_str(), other.code), ("y: x", 1));
    }
}
