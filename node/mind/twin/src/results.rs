//! Tool results as a model sees them: one page at a time, with a tool to read more. Pure.

use std::ops::Range;

use serde_json::{Value, json};

use pagi_api::tools::ToolInfo;

/// The tool that a model calls to read more of a result.
pub(crate) const READ_MORE: &str = "read_more";
/// The longest part of a result that a model is shown at once, bytes.
const PAGE_BYTES: usize = 16 * 1024;

/// The whole results of one goal, and which parts of them the conversation holds.
#[derive(Default)]
pub(crate) struct Results {
    whole: Vec<String>,
    pages: Vec<Page>,
}

/// A part of a result in a message.
struct Page {
    /// The place of the message in the conversation.
    message: usize,
    result: usize,
    bytes: Range<usize>,
}

impl Results {
    /// Adds the `result` of the call `id` to `messages`.
    pub(crate) fn add(&mut self, messages: &mut Vec<Value>, id: &str, result: String) {
        self.whole.push(result);
        self.show(messages, id, self.whole.len() - 1, 0);
    }

    /// Answers the call `id` of [`READ_MORE`].
    pub(crate) fn read_more(&mut self, messages: &mut Vec<Value>, id: &str, arguments: &Value) {
        // Some models write numbers as text.
        let number = |name: &str| {
            arguments[name]
                .to_string()
                .trim_matches('"')
                .parse::<usize>()
                .ok()
        };
        match (
            number("result").filter(|result| *result < self.whole.len()),
            number("from"),
        ) {
            (Some(result), Some(from)) => self.show(messages, id, result, from),
            _ => {
                let error =
                    json!({"error": "give `result` and `from` as a shortened result names them"});
                self.add(messages, id, error.to_string());
            }
        }
    }

    fn show(&mut self, messages: &mut Vec<Value>, id: &str, result: usize, from: usize) {
        let text = self.text(result);
        let from = text.floor_char_boundary(from);
        let page = Page {
            message: messages.len(),
            result,
            bytes: from..text.floor_char_boundary(from + PAGE_BYTES),
        };
        messages.push(json!({"role": "tool", "tool_call_id": id, "content": self.content(&page)}));
        self.pages.push(page);
    }

    /// Limits the results in `messages` to `room` bytes in total, truncating the oldest first.
    pub(crate) fn fit(&mut self, messages: &mut [Value], room: usize) {
        let mut pages = std::mem::take(&mut self.pages);
        let all: usize = pages.iter().map(|page| page.bytes.len()).sum();
        let mut over = all.saturating_sub(room);
        for page in &mut pages {
            let end = page.bytes.end - over.min(page.bytes.len());
            let end = self.text(page.result).floor_char_boundary(end);
            over = over.saturating_sub(page.bytes.end - end);
            if let Some(message) = messages
                .get_mut(page.message)
                .filter(|_| end < page.bytes.end)
            {
                page.bytes.end = end;
                message["content"] = self.content(page).into();
            }
        }
        self.pages = pages;
    }

    /// [`READ_MORE`], where there is more to read.
    pub(crate) fn tool(&self) -> Option<ToolInfo> {
        let is_cut = |page: &Page| page.bytes.end < self.text(page.result).len();
        self.pages.iter().any(is_cut).then(|| ToolInfo {
            name: READ_MORE.into(),
            description: "Reads on in a result that was shortened".into(),
            parameters: json!({"type": "object", "required": ["result", "from"],
                "properties": {"result": {"type": "integer"}, "from": {"type": "integer"}}}),
            read_only: true,
            examples: Default::default(),
        })
    }

    fn text(&self, result: usize) -> &str {
        self.whole.get(result).map_or("", String::as_str)
    }

    fn content(&self, page: &Page) -> String {
        let text = self.text(page.result);
        let shown = text.get(page.bytes.clone()).unwrap_or_default();
        match text.len() - page.bytes.end {
            0 => shown.to_owned(),
            left => {
                let next = json!({"result": page.result, "from": page.bytes.end});
                format!("{shown}… ({left} bytes are left out: {READ_MORE} {next} reads on)")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text of a message, and the arguments that read on.
    fn split(message: &Value) -> (&str, Option<Value>) {
        let content = message["content"].as_str().unwrap();
        let Some((shown, hint)) = content.split_once('…') else {
            return (content, None);
        };
        let next = &hint[hint.find('{').unwrap()..=hint.find('}').unwrap()];
        (shown, serde_json::from_str(next).ok())
    }

    #[test]
    fn a_long_result_can_be_read_to_its_end() {
        let (mut results, mut messages) = (Results::default(), Vec::new());
        results.add(&mut messages, "a", "short".into());
        assert!(results.tool().is_none());
        let long = format!("x{}", "ü".repeat(PAGE_BYTES));
        results.add(&mut messages, "b", long.clone());
        let mut read = String::new();
        loop {
            let (shown, next) = split(messages.last().unwrap());
            read.push_str(shown);
            let Some(next) = next else { break };
            results.read_more(&mut messages, "c", &next);
        }
        assert!(read == long && results.tool().is_some());
        for wrong in [
            json!({}),
            json!({"result": 9, "from": 0}),
            json!({"result": "1", "from": u64::MAX}),
        ] {
            results.read_more(&mut messages, "d", &wrong);
            assert!(split(messages.last().unwrap()).1.is_none());
        }
    }

    #[test]
    fn the_oldest_results_are_shortened_first() {
        let goal = json!({"role": "user", "content": "g".repeat(500)});
        let texts = ["a".repeat(100), "ü".repeat(50), "c".repeat(100)];
        let (mut results, mut messages) = (Results::default(), vec![goal.clone()]);
        for text in &texts {
            results.add(&mut messages, "c", text.clone());
        }
        results.fit(&mut messages, 300);
        assert!(results.tool().is_none(), "they fit");
        results.fit(&mut messages, 149);
        assert_eq!(
            split(&messages[1]),
            ("", Some(json!({"result": 0, "from": 0})))
        );
        assert_eq!(split(&messages[2]).0, "ü".repeat(24));
        assert_eq!(
            split(&messages[3]),
            (texts[2].as_str(), None),
            "the newest is whole"
        );
        assert_eq!(messages[0], goal);
    }
}
