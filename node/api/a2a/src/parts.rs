//! From the parts of messages (section 4.1.6) to a goal, and from its outcome back. Pure.

use a2a::{A2AError, Artifact, Message, Part, PartContent, Role, error_code};
use base64::{Engine, engine::general_purpose::STANDARD};
use pagi_api::goal::{Attachment, Interaction, StepKind, StepStatus};

/// Longest text of one message, bytes.
const MAX_TEXT_BYTES: usize = 64 * 1024;
const MAX_PARTS: usize = 32;
const PICTURES: [&str; 4] = ["image/png", "image/jpeg", "image/gif", "image/webp"];
/// The id of the artifact that holds the answer.
pub(crate) const ANSWER: &str = "answer";

/// What a client's messages ask for.
#[derive(Debug, Default)]
pub(crate) struct Asked {
    /// The text parts that are not files, joined.
    pub(crate) goal: String,
    pub(crate) attachments: Vec<Attachment>,
}

/// Collects the attachments of all the client's messages, and as the goal its text since the agent last asked.
pub(crate) fn asked<'a>(
    messages: impl IntoIterator<Item = &'a Message>,
) -> Result<Asked, A2AError> {
    let (mut asked, mut count) = (Asked::default(), 0);
    for message in messages {
        if message.role != Role::User {
            asked.goal.clear();
            continue;
        }
        count += message.parts.len();
        if count > MAX_PARTS {
            return Err(A2AError::invalid_params(format!(
                "a task has at most {MAX_PARTS} parts"
            )));
        }
        for part in &message.parts {
            match (&part.content, &part.filename) {
                (PartContent::Text(text), None) => asked.goal.extend([text, "\n"]),
                _ => asked.attachments.push(attachment(part)?),
            }
        }
    }
    asked.goal = asked.goal.trim().to_owned();
    if asked.goal.len() > MAX_TEXT_BYTES {
        return Err(A2AError::invalid_params(format!(
            "the text is longer than {MAX_TEXT_BYTES} bytes; send what is long as a file"
        )));
    }
    Ok(asked)
}

fn attachment(part: &Part) -> Result<Attachment, A2AError> {
    let name = part
        .filename
        .clone()
        .unwrap_or_else(|| "attachment".to_owned());
    let media_type = part.media_type.as_deref().unwrap_or("text/plain");
    let media_type = media_type
        .split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase();
    let unsupported = || {
        A2AError::new(
            error_code::CONTENT_TYPE_NOT_SUPPORTED,
            format!(
                "a file of type {media_type:.64} cannot be read; send UTF-8 text, JSON or a picture"
            ),
        )
    };
    let is_text = media_type.starts_with("text/")
        || ["json", "xml", "yaml", "toml"]
            .iter()
            .any(|end| media_type.ends_with(end));
    let text = match &part.content {
        PartContent::Text(text) => text.clone(),
        PartContent::Data(data) => data.to_string(),
        // The URL is not fetched here: that takes an ordinary tool call, under the user's rules.
        PartContent::Url(url) => format!("This file was not sent. Its address is {url}"),
        PartContent::Raw(bytes) if PICTURES.contains(&media_type.as_str()) => {
            let data = STANDARD.encode(bytes);
            return Ok(Attachment::Image {
                name,
                media_type,
                data,
            });
        }
        PartContent::Raw(bytes) if is_text => {
            String::from_utf8(bytes.clone()).map_err(|_| unsupported())?
        }
        PartContent::Raw(_) => return Err(unsupported()),
    };
    Ok(Attachment::Text { name, text })
}

/// Replaces each file in a message with a one-line note, because files are not kept after their task ends.
pub(crate) fn forget_files(message: &mut Message) {
    for part in &mut message.parts {
        if part.filename.is_some() || part.as_text().is_none() {
            let name = part
                .filename
                .take()
                .unwrap_or_else(|| "attachment".to_owned());
            *part = Part::text(format!("(the file {name:.100} was not kept)"));
        }
    }
}

fn artifact(id: &str, parts: Vec<Part>) -> Artifact {
    Artifact {
        artifact_id: id.to_owned(),
        name: Some(id.to_owned()),
        description: None,
        parts,
        metadata: None,
        extensions: None,
    }
}

/// The answer, or a piece of it.
pub(crate) fn answer(text: &str) -> Artifact {
    artifact(ANSWER, vec![Part::text(text)])
}

/// The whole answer. Its metadata has the goal's `sources`, if there are any.
pub(crate) fn sourced_answer(text: &str, done: Option<&Interaction>) -> Artifact {
    let sources = done.map(|done| &done.sources).filter(|all| !all.is_empty());
    Artifact {
        metadata: sources.map(|all| [("sources".to_owned(), serde_json::json!(all))].into()),
        ..answer(text)
    }
}

/// The files that a goal's tools stored, by their CIDs.
pub(crate) fn files(done: &Interaction) -> Option<Artifact> {
    let calls = done
        .steps
        .iter()
        .filter(|step| step.kind == StepKind::Tool && step.status == StepStatus::Ok);
    let cids = calls.filter_map(|step| step.output["cid"].as_str());
    let parts: Vec<Part> = cids.map(|cid| Part::url(format!("ipfs://{cid}"))).collect();
    (!parts.is_empty()).then(|| artifact("files", parts))
}

/// The texts among `parts`, each on its own lines.
pub(crate) fn text<'a>(parts: impl IntoIterator<Item = &'a Part>) -> String {
    let texts: Vec<&str> = parts.into_iter().filter_map(Part::as_text).collect();
    texts.join("\n")
}
