//! The names under which tools are offered to a model. OpenAI and others refuse a whole request for one name
//! with other characters than letters, digits, `_` and `-`, or with more than 64.

use std::collections::BTreeMap;

/// Maximum length of an offered name, in characters.
const LONGEST: usize = 64;

/// Unique tool names that every server accepts.
#[derive(Clone, Debug, Default)]
pub(super) struct ToolNames {
    /// Maps each offered name to the tool's real name.
    own: BTreeMap<String, String>,
}

impl ToolNames {
    /// For tools of these names.
    pub(super) fn new<'a>(tools: impl Iterator<Item = &'a str> + Clone) -> Self {
        let mut names = Self::default();
        // Valid names are assigned first, so that a renamed tool never takes one of them.
        let (plain, others): (Vec<&str>, Vec<&str>) =
            tools.partition(|name| plain_name(name) == *name);
        for name in plain.into_iter().chain(others) {
            let offered = names.free(plain_name(name));
            names.own.insert(offered, name.to_owned());
        }
        names
    }

    /// `wanted`, or the next name like it that no tool has yet.
    fn free(&self, wanted: String) -> String {
        let mut name = wanted.clone();
        let mut number = 2;
        while self.own.contains_key(&name) {
            let end = format!("_{number}");
            let kept: String = wanted.chars().take(LONGEST - end.len()).collect();
            name = kept + &end;
            number += 1;
        }
        name
    }

    /// Whether no tool is offered.
    pub(super) fn is_empty(&self) -> bool {
        self.own.is_empty()
    }

    /// Whether a tool is offered under this name.
    pub(super) fn is_offered(&self, name: &str) -> bool {
        self.own.contains_key(name)
    }

    /// The name under which `tool` is offered.
    pub(super) fn offered<'a>(&'a self, tool: &'a str) -> &'a str {
        let mut names = self.own.iter();
        let found = names.find(|(_, own)| own.as_str() == tool);
        found.map_or(tool, |(offered, _)| offered)
    }

    /// The tool that is offered under `name`; the name itself where there is none.
    pub(super) fn own<'a>(&'a self, name: &'a str) -> &'a str {
        self.own.get(name).map_or(name, String::as_str)
    }
}

fn plain_name(name: &str) -> String {
    let sound = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    let plain = name.chars().map(|c| if sound(c) { c } else { '_' });
    plain.take(LONGEST).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_tool_has_a_name_of_its_own_that_servers_take() {
        let long = "x".repeat(80);
        let tools = [
            "calendar.list",
            "calendar_list",
            "größe",
            &long,
            "calculator",
        ];
        let names = ToolNames::new(tools.into_iter());
        assert_eq!(names.offered("calculator"), "calculator");
        assert_eq!(names.offered("calendar_list"), "calendar_list");
        assert_eq!(names.offered("calendar.list"), "calendar_list_2");
        for tool in tools {
            let offered = names.offered(tool);
            assert!(offered.len() <= LONGEST && plain_name(offered) == offered);
            assert_eq!(names.own(offered), tool);
        }
        assert_eq!(names.own("no_such_tool"), "no_such_tool");
    }
}
