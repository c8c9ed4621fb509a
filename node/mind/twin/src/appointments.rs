//! How the planner makes appointments: with the user's calendar tool if there is one, else as
//! a note and a reminder.

use std::sync::LazyLock;

use jiff::{Span, ZonedDateTime};
use pagi_api::schedules::Appointment;
use regex::Regex;
use serde_json::{Map, Value, json};

use crate::{
    Mind, TwinError,
    executive::{Outcome, Stop},
    lexical::terms,
    planner::{REMEMBER, ToolInfo, filling::told_by_user, slots::pattern},
    ports::Adopted,
    trace::Trace,
};

/// Maximum number of related notes searched for a preferred time of day.
const NOTES: usize = 5;

/// A date and time as in RFC 3339.
const MOMENT: &str = "%Y-%m-%dT%H:%M:%S%:z";

static LIKING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?i)\bI (?:prefer|like)\b[^.;,]*?\b(morning|afternoon|evening)s?\b")
});

/// The hour that `note` gives as its writer's preference for `what`.
fn liked_hour(note: &str, what: &str) -> Option<i8> {
    let found = LIKING.captures(note)?;
    let lower = found[0].to_lowercase();
    let denials = ["not", "no", "never", "avoid", "without", "except"];
    let is_denied = lower.split(' ').any(|word| denials.contains(&word));
    // Ignore "with Anna": it may appear in a note on any subject.
    let kind = terms(what.split(" with ").next().unwrap_or(what));
    let is_about_it = terms(&lower).iter().any(|term| kind.contains(term));
    let hour = match found[1].to_lowercase().as_str() {
        "morning" => 9,
        "afternoon" => 15,
        _ => 18,
    };
    (is_about_it && !is_denied).then_some(hour)
}

/// The parameters for `tool` to enter `what` at `start`; `None` if it is not a calendar tool
/// or needs other parameters.
fn entry(tool: &ToolInfo, what: &str, start: &ZonedDateTime) -> Option<Value> {
    let has = |text: &str, words: &str| terms(words).iter().any(|word| terms(text).contains(word));
    let is_calendar = !tool.read_only
        && has(&tool.name, "add create new insert schedule book")
        && has(&tool.name, "calendar event meeting appointment");
    let end = start.checked_add(Span::new().hours(1)).ok()?;
    let properties = told_by_user(tool);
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
    (is_calendar && has_title && has_start && is_filled).then(|| parameters.into())
}

impl Mind {
    /// When `appointment` begins, and the note that chose the hour where the goal names none.
    async fn start_of(
        &self,
        twin_id: &str,
        appointment: &Appointment,
    ) -> Result<(ZonedDateTime, Option<String>), TwinError> {
        let start = jiff::Timestamp::from_second(appointment.start_s)
            .map_err(|error| TwinError::Invalid(error.to_string()))?
            .to_zoned_datetime(jiff::tz::TimeZone::system());
        if appointment.has_hour {
            return Ok((start, None));
        }
        let notes = self
            .memory()
            .search_notes(twin_id, &appointment.what, NOTES)
            .await?;
        let liked = notes.into_iter().find_map(|note| {
            let hour = liked_hour(&note.content, &appointment.what)?;
            Some((start.with().hour(hour).build().ok()?, Some(note.content)))
        });
        Ok(liked.unwrap_or((start, None)))
    }

    /// Records an appointment for the user.
    pub(crate) async fn keep_appointment(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tools: &[ToolInfo],
        appointment: &Appointment,
    ) -> Result<Outcome, Stop> {
        let (start, note) = self.start_of(&trace.twin.twin_id, appointment).await?;
        // The answer may quote a note, and the quote must not outlive the note.
        trace.only_repeats = true;
        let what = &appointment.what;
        let said = format!("{what} on {}", start.strftime("%A, %-d %B %Y at %H:%M"));
        let why = match (note, appointment.has_hour) {
            (Some(note), _) => format!(" The hour follows your note \u{201c}{note}\u{201d}."),
            (None, false) => " You named no hour, so I chose this one.".to_owned(),
            (None, true) => String::new(),
        };
        let calendar = tools
            .iter()
            .find_map(|tool| Some((&tool.name, entry(tool, what, &start)?)));
        if let Some((tool, parameters)) = calendar {
            let called = self.call_tool(trace, playbook, tool, parameters).await?;
            let output = match &called {
                Ok(_) => format!("`{tool}` has entered {said}.{why}"),
                Err(failure) => format!("Not entered yet: {said}.{why}\n{failure}"),
            };
            return Ok(Outcome {
                whole: false,
                ..Outcome::in_words(called.is_ok(), output)
            });
        }
        let reminder =
            json!({"when": start.datetime().to_string(), "goal": format!("Remind me of {what}")});
        let mut outcome = self.make_schedule(trace, playbook, reminder).await?;
        if outcome.judged.reached {
            if tools.iter().any(|tool| tool.name == REMEMBER) {
                let note = json!({"content": format!("I have {said}")});
                // A failure to save the note shows as a step of the goal; the reminder stays valid.
                let _ = self.call_tool(trace, playbook, REMEMBER, note).await?;
            }
            outcome.judged.output = format!(
                "I will remind you of {said}.{why} I have no calendar tool, so nobody is invited.\n{}",
                outcome.judged.output
            );
        }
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
