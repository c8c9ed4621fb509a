//! What people ask for that no built-in tool does. Knowing these topics lets the classifier decline them, and
//! relate other words for the same thing to a user's tool.

/// What it takes to serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// General knowledge or a chat, which a language model can give.
    Knowledge,
    /// Current or private data, such as the weather.
    Lookup,
    /// An act.
    Act,
}

/// Each topic is a line `# name, need, description` with tabs between them, then its requests.
pub const TOPICS: &str = include_str!("../data/topics.tsv");

/// Each topic's need, and its texts with the description first.
pub(crate) fn parse(table: &str) -> Vec<(Need, Vec<String>)> {
    let mut topics: Vec<(Need, Vec<String>)> = Vec::new();
    for line in table.lines().filter(|line| !line.is_empty()) {
        let heading = line
            .strip_prefix("# ")
            .map(|cells| cells.split('\t').collect::<Vec<_>>());
        match (heading.as_deref(), topics.last_mut()) {
            (Some([name, need, description]), _) => {
                let need = match *need {
                    "knowledge" => Need::Knowledge,
                    "lookup" => Need::Lookup,
                    _ => Need::Act,
                };
                topics.push((need, vec![crate::tool::describe(name, description)]));
            }
            (None, Some((_, texts))) => texts.push(line.to_owned()),
            _ => {}
        }
    }
    topics
}
