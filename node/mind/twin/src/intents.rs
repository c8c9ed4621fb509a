//! Requests that a twin serves by itself, without a tool of its own for them. The planner learns them from examples,
//! as it does tools.

use std::sync::LazyLock;

use pagi_api::tools::{Examples, ToolInfo};
use pagi_planner::{Role, Tool};
use serde_json::{Value, json};

const REQUESTS: &str = include_str!("requests.tsv");
/// Maximum number of further tools that "What can you do?" lists.
const MAX_LISTED: usize = 20;

/// What a request asks of the twin itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    Hello,
    HowAreYou,
    WhoAreYou,
    Abilities,
    Thanks,
    Goodbye,
    BadNews,
    GoodNews,
    /// "Don't remember this: …"
    OffTheRecord,
    /// A calendar entry, or else a note and a reminder.
    Appointment,
    /// "Answer my messages", which takes a language model.
    AnswerMessages,
}

/// Each intent's name, which no tool can have, and its description.
const INTENTS: [(Intent, &str, &str); 11] = [
    (Intent::Hello, "@hello", "Hello, good morning"),
    (Intent::HowAreYou, "@how_are_you", "How are you doing"),
    (Intent::WhoAreYou, "@who_are_you", "Who and what you are"),
    (
        Intent::Abilities,
        "@abilities",
        "What you can do and help with",
    ),
    (Intent::Thanks, "@thanks", "Thank you"),
    (Intent::Goodbye, "@goodbye", "Goodbye, good night"),
    (Intent::BadNews, "@bad_news", "I feel bad, I had a bad day"),
    (
        Intent::GoodNews,
        "@good_news",
        "I feel great, something good happened",
    ),
    (
        Intent::OffTheRecord,
        "@off_the_record",
        "Keep nothing of this",
    ),
    (
        Intent::Appointment,
        "@appointment",
        "Schedules a meeting or an appointment",
    ),
    (
        Intent::AnswerMessages,
        "@answer_messages",
        "Reads the new messages and replies to them",
    ),
];

/// The intents as the planner takes them.
pub(crate) static AS_TOOLS: LazyLock<Vec<Tool>> = LazyLock::new(|| {
    let tool = |(intent, name, description): (Intent, &str, &str)| {
        let text = json!({"type": "string"});
        let (role, parameters) = match intent {
            Intent::OffTheRecord => (Role::Ordinary, json!({"properties": {"content": text}})),
            Intent::AnswerMessages => (
                Role::Ordinary,
                json!({"properties": {"sender": text, "reply": text}}),
            ),
            Intent::Appointment => {
                let start = json!({"type": "string", "format": "date-time"});
                (
                    Role::Ordinary,
                    json!({"required": ["what", "start"], "properties": {"what": text, "start": start}}),
                )
            }
            Intent::BadNews | Intent::GoodNews => (Role::Remark, json!({})),
            _ => (Role::SmallTalk, json!({})),
        };
        let info = ToolInfo {
            name: name.to_owned(),
            description: description.to_owned(),
            parameters,
            read_only: role.is_small_talk(),
            examples: Examples::in_table(REQUESTS, name),
        };
        Tool { info, role }
    };
    INTENTS.map(tool).into()
});

impl Intent {
    /// The intent that the planner calls `name`.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let found = INTENTS.iter().find(|(_, own, _)| *own == name);
        found.map(|(intent, ..)| *intent)
    }

    /// The answer of a twin with this `state` and these `tools`; `None` for an intent that takes more than words.
    pub(crate) fn answer(self, state: &Value, tools: &[ToolInfo]) -> Option<String> {
        let said = |key: &str| {
            state[key]
                .as_str()
                .map(str::trim)
                .filter(|text| !text.is_empty())
        };
        let name = format!("{:.80}", said("name").unwrap_or("pagi"));
        Some(match self {
            Self::Hello => {
                format!("Hello! I am {name}. Ask “What can you do?” to see how I can help.")
            }
            Self::HowAreYou => "I am running well, thank you. How are you?".to_owned(),
            Self::WhoAreYou => {
                let role = said("role").map(|role| format!(" My role: {role:.300}."));
                format!(
                    "I am {name}, a twin: an AI agent of the program pagi, which runs on this computer.{} I use tools \
                     and notes, and I ask when I am not sure what you mean.",
                    role.unwrap_or_default()
                )
            }
            Self::Abilities => abilities(tools),
            Self::Thanks => "You are welcome.".to_owned(),
            Self::Goodbye => "Goodbye!".to_owned(),
            Self::BadNews => {
                "I am sorry to hear that. That sounds hard. I hope things get easier for you soon."
                    .to_owned()
            }
            Self::GoodNews => "That is good to hear. I am glad for you!".to_owned(),
            Self::OffTheRecord => "Nothing of this was kept, as you ask.".to_owned(),
            Self::Appointment | Self::AnswerMessages => return None,
        })
    }
}

/// What a twin with `tools` can do: the everyday things with an example each, then the names of the others.
fn abilities(tools: &[ToolInfo]) -> String {
    const EVERYDAY: [(&str, &str); 6] = [
        (
            "set_reminder",
            "set, list and cancel reminders: “Remind me tomorrow at 9 to call Anna”",
        ),
        (
            "remember",
            "keep, find and forget notes: “Remember that the spare key is in the shed”",
        ),
        ("calculator", "calculate: “What is 15% of 80?”"),
        (
            "clock",
            "tell the time and date: “What time is it in Tokyo?”",
        ),
        (
            "system_monitor",
            "check this computer: “How full is the disk?”",
        ),
        (
            "didcomm_send_message",
            "write to other twins: “Send Bob a message: dinner is ready”",
        ),
    ];
    let has = |name: &str| tools.iter().any(|tool| tool.name == name);
    let lines = EVERYDAY.iter().filter(|(name, _)| has(name));
    let lines: String = lines.map(|(_, line)| format!("\n- {line}")).collect();
    // The user's own tools, which have the fewest examples, come first.
    let mut others: Vec<&ToolInfo> = tools
        .iter()
        .filter(|tool| EVERYDAY.iter().all(|(name, _)| *name != tool.name))
        .collect();
    others.sort_by_key(|tool| tool.examples.len());
    let names: Vec<&str> = others
        .iter()
        .take(MAX_LISTED)
        .map(|tool| tool.name.as_str())
        .collect();
    match (lines.is_empty(), names.join(", ")) {
        (true, names) if names.is_empty() => {
            "I may call no tool yet; `pagi tool allow` changes that.".to_owned()
        }
        (true, names) => format!("I can use these tools: {names}."),
        (false, names) if names.is_empty() => format!("I can:{lines}"),
        (false, names) => format!(
            "I can:{lines}\nFurther tools include: {names}. `pagi tool list` describes them all."
        ),
    }
}
