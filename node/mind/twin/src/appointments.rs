//! How the planner makes appointments: with the user's calendar tool if there is one, else as
//! a note and a reminder.

use jiff::{Span, Timestamp, ZonedDateTime, tz::TimeZone};
use pagi_api::{goal::Source, tools::ToolInfo};
use pagi_memory::lexical::terms;
use pagi_planner::{Call, user_schema};
use serde_json::{Map, Value, json};

use crate::{
    TwinError,
    execution::Execution,
    outcome::{Outcome, Stop},
    ports::{REMEMBER, SET_REMINDER},
};

/// Maximum number of related notes searched for a preferred time of day.
const NOTES: usize = 5;

/// A date and time as in RFC 3339.
const MOMENT: &str = "%Y-%m-%dT%H:%M:%S%:z";

/// The hour that `note` gives as its writer's preference for `what`.
fn liked_hour(note: &str, what: &str) -> Option<i8> {
    let lower = note.to_lowercase();
    let (_, liked) = lower
        .split_once("i prefer ")
        .or_else(|| lower.split_once("i like "))?;
    let liked = liked.split(['.', ';', ',']).next()?;
    let parts = [("morning", 9), ("afternoon", 15), ("evening", 18)].into_iter();
    let (end, hour) = parts
        .filter_map(|(part, hour)| Some((liked.find(part)?, hour)))
        .min()?;
    // The subject may follow, as in "morning meetings".
    let lower: String = liked[..end]
        .split(' ')
        .chain(liked[end..].split(' ').take(2))
        .collect::<Vec<_>>()
        .join(" ");
    let denials = ["not", "no", "never", "avoid", "without", "except"];
    let is_denied = lower.split(' ').any(|word| denials.contains(&word));
    // Ignore "with Anna": it may appear in a note on any subject.
    let kind = terms(what.split(" with ").next().unwrap_or(what));
    let is_about_it = terms(&lower).iter().any(|term| kind.contains(term));
    (is_about_it && !is_denied).then_some(hour)
}

/// Whether `tool` enters an event into a calendar, given a title and a time.
pub(crate) fn is_calendar(tool: &ToolInfo) -> bool {
    entry(
        tool,
        "",
        &Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::UTC),
    )
    .is_some()
}

/// The parameters for `tool` to enter `what` at `start`; `None` if it is not a calendar tool
/// or needs other parameters.
fn entry(tool: &ToolInfo, what: &str, start: &ZonedDateTime) -> Option<Value> {
    let has = |words: &str| {
        terms(words)
            .iter()
            .any(|word| terms(&tool.name).contains(word))
    };
    if tool.read_only
        || !has("calendar event meeting appointment")
        || !has("add create new insert schedule book")
    {
        return None;
    }
    let end = start.checked_add(Span::new().hours(1)).ok()?;
    let properties = user_schema(tool)["properties"].as_object()?.clone();
    let plain = |name: &str| name.to_lowercase().replace('_', "");
    let is_day = |name: &str| ["date", "day", "startdate", "enddate"].contains(&name);
    let has_day = properties.keys().any(|name| is_day(&plain(name)));
    let (mut parameters, mut has_title, mut has_start) = (Map::new(), false, false);
    for (name, property) in properties.iter().filter(|(_, it)| it["type"] == "string") {
        let plain = plain(name);
        let form = match plain.as_str() {
            "title" | "summary" | "subject" | "name" => {
                has_title = true;
                parameters.insert(name.clone(), what.into());
                continue;
            }
            _ if property["format"] == "date-time"
                && (is_day(&plain) || plain.ends_with("time")) =>
            {
                MOMENT
            }
            day if is_day(day) => "%Y-%m-%d",
            "time" | "starttime" | "endtime" if has_day => "%H:%M",
            "time" | "starttime" | "endtime" | "when" | "datetime" | "start" | "end" => MOMENT,
            _ => continue,
        };
        let is_end = plain.starts_with("end");
        has_start |= !is_end && form.contains("%H");
        let at = if is_end { &end } else { start };
        parameters.insert(name.clone(), at.strftime(form).to_string().into());
    }
    let mut required = tool.parameters["required"].as_array().into_iter().flatten();
    let is_filled = required.all(|name| {
        name.as_str()
            .is_some_and(|name| parameters.contains_key(name))
    });
    (has_title && has_start && is_filled).then(|| parameters.into())
}

fn call(tool: &str, parameters: &Value) -> Call {
    Call::new(tool, parameters.as_object().cloned().unwrap_or_default())
}

impl Execution<'_> {
    /// The hour that a note prefers for `what`, and that note.
    async fn preferred_hour(
        &self,
        what: &str,
    ) -> Result<Option<(i8, pagi_api::twins::Memory)>, TwinError> {
        let notes = self
            .memory()
            .search_notes(&self.trace.twin.twin_id, what, NOTES)
            .await?;
        Ok(notes
            .into_iter()
            .find_map(|note| Some((liked_hour(&note.content, what)?, note))))
    }

    /// Records the appointment `{what, start}` for the user.
    pub(crate) async fn make_appointment(&mut self, wanted: &Call) -> Result<Outcome, Stop> {
        let text = |name: &str| {
            wanted
                .parameters
                .get(name)
                .and_then(Value::as_str)
                .unwrap_or_default()
        };
        let (what, Ok(start), true) = (
            text("what"),
            text("start").parse::<Timestamp>(),
            self.trace.is_remembered(),
        ) else {
            return Ok(Outcome::failed(
                "I cannot do this: only the twin's user can make appointments.",
            ));
        };
        let (mut start, mut why, mut notes) = (
            start.to_zoned_datetime(TimeZone::system()),
            String::new(),
            Vec::new(),
        );
        if !wanted.has_hour {
            why = " You named no hour, so I chose this one.".to_owned();
            if let Some((hour, note)) = self.preferred_hour(what).await? {
                start = start.with().hour(hour).build().unwrap_or(start);
                why = format!(
                    " The hour follows your note \u{201c}{}\u{201d}.",
                    note.content
                );
                self.trace.read(note.provenance.all_marks());
                notes.push(Source::Note {
                    id: note.id,
                    ts: note.ts,
                });
            }
        }
        let said = format!("{what} on {}", start.strftime("%A, %-d %B %Y at %H:%M"));
        let tools = &self.analysis.tools;
        let calendar = tools
            .iter()
            .find_map(|tool| Some(call(&tool.name, &entry(tool, what, &start)?)));
        let reminder = call(
            SET_REMINDER,
            &json!({"when": start.datetime().to_string(), "text": what}),
        );
        let mut outcome = self
            .call_tool(calendar.as_ref().unwrap_or(&reminder))
            .await?;
        outcome.output = match (calendar, outcome.is_completed()) {
            (_, false) => format!("Not entered yet: {said}.{why}\n{}", outcome.output),
            (Some(calendar), true) => format!("`{}` has entered {said}.{why}", calendar.tool),
            (None, true) => {
                // A failure to save the note shows as a step of the goal; the reminder stays valid.
                self.call_tool(&call(
                    REMEMBER,
                    &json!({"content": format!("I have {said}")}),
                ))
                .await?;
                format!(
                    "I will remind you of {said}.{why} I have no calendar tool, so nobody is invited."
                )
            }
        };
        outcome.sources.extend(notes);
        Ok(outcome)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_liking_chooses_the_hour() {
        for (note, hour) in [
            ("I prefer meetings in the morning", Some(9)),
            ("I like meetings on afternoons, not mornings", Some(15)),
            ("I don't like meetings in the morning", None),
            ("I prefer not to meet in the evening", None),
            ("I prefer to avoid meetings in the morning", None),
            ("I like to walk with Anna in the evening", None),
            ("The morning meeting was long", None),
        ] {
            assert_eq!(liked_hour(note, "a meeting with Anna"), hour, "{note}");
        }
    }

    #[test]
    fn a_calendar_gets_the_time_in_the_form_it_takes() {
        let start = jiff::civil::date(2027, 3, 1).at(9, 0, 0, 0);
        let start = start.to_zoned_datetime(jiff::tz::TimeZone::UTC).unwrap();
        let entered = |name: &str, required: &[&str]| {
            let text = |name: &&str| ((*name).to_owned(), json!({"type": "string"}));
            let properties: Map<String, Value> = required.iter().map(text).collect();
            let tool = ToolInfo {
                name: name.into(),
                description: String::new(),
                parameters: json!({"properties": properties, "required": required}),
                read_only: false,
                examples: Default::default(),
            };
            entry(&tool, "a call", &start)
        };
        assert_eq!(
            entered("calendar__create_event", &["summary", "start", "end"]),
            Some(json!({"summary": "a call",
                "start": "2027-03-01T09:00:00+00:00", "end": "2027-03-01T10:00:00+00:00"}))
        );
        assert_eq!(
            entered("add_appointment", &["title", "date", "start_time"]),
            Some(json!({"title": "a call", "date": "2027-03-01", "start_time": "09:00"}))
        );
        assert_eq!(entered("delete_event", &["title", "start"]), None);
        assert_eq!(entered("create_invoice", &["title", "start"]), None);
        assert_eq!(entered("create_event", &["title", "start", "room"]), None);
        assert_eq!(entered("create_event", &["name", "summary"]), None);
    }
}
