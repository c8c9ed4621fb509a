//! The `fetch_url` tool: a web page as readable text.

use pagi_macros::dyn_async;
use pagi_plugin_host::{Annotations, Caller, NativeTool, ToolError, ToolSpec, Web};
use serde_json::{Value, json};

use crate::{HARMLESS, REQUESTS, blocking, part_of};

const LINE_WIDTH: usize = 200;

/// Takes `{url, offset?}` and returns `{url, text, next_offset?}`.
#[derive(Debug)]
pub struct FetchUrl(pub Web);

#[dyn_async]
impl NativeTool for FetchUrl {
    fn spec(&self) -> ToolSpec {
        let parameters = json!({"type": "object", "required": ["url"], "properties": {
            "url": {"type": "string"}, "offset": {"type": "integer", "minimum": 0}}});
        ToolSpec::native("fetch_url", "Fetches a web page and reads it", parameters)
            .with_annotations(Annotations {
                open_world: true,
                ..HARMLESS
            })
            .with_examples(REQUESTS)
    }

    async fn call(&self, _: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let page = self
            .0
            .get(parameters["url"].as_str().unwrap_or_default(), None)
            .await?;
        blocking(move || {
            if page.body.contains(&0) {
                return Err(ToolError::failed(format!(
                    "{} is no text but {}",
                    page.url, page.media_type
                )));
            }
            let text = if page.media_type.contains("html") {
                let reader = html2text::config::plain()
                    .raw_mode(true)
                    .allow_width_overflow();
                reader
                    .string_from_read(&page.body[..], LINE_WIDTH)
                    .map_err(|error| {
                        ToolError::failed(format!("the page cannot be read: {error}"))
                    })?
            } else {
                String::from_utf8_lossy(&page.body).into_owned()
            };
            let mut part = part_of(&text, &parameters["offset"]);
            part["url"] = page.url.into();
            Ok(part)
        })
        .await
    }
}
