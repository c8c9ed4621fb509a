//! The `clock` tool: the date and the time of day, here or elsewhere, and the weekday of any date.

use jiff::{ZonedDateTime, civil::Date, tz::TimeZone};
use pagi_macros::dyn_async;
use pagi_plugin_host::{Caller, NativeTool, ToolError, ToolSpec};
use pagi_readers::day_in_words;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::HARMLESS;

/// Tells the date and time: `{text, date, weekday, time, utc_offset}`, such as `2026-03-01`, `Sunday`, `09:05` and
/// `+01:00`, with the `time_zone` where a place was named. For another day than today it gives
/// `{text, date, weekday, days_away}`; `days_away` is negative for the past.
#[derive(Debug, Clone, Copy, Default)]
pub struct Clock;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Parameters {
    place: Option<String>,
    date: Option<String>,
}

#[dyn_async]
impl NativeTool for Clock {
    fn spec(&self) -> ToolSpec {
        ToolSpec::native(
            "clock",
            "Tells the current date and time, here or at another place, or the weekday of a date and how many days away it is.",
            json!({"type": "object", "additionalProperties": false, "properties": {
                "place": {"type": "string", "format": "place", "maxLength": 64,
                    "description": "a city, country or time zone, such as Tokyo or Europe/Berlin; here if absent"},
                "date": {"type": "string", "format": "date", "maxLength": 64,
                    "description": "a day, such as 2027-05-01; today if absent"}}}),
        )
        .with_annotations(HARMLESS)
        .with_examples(crate::REQUESTS)
    }

    async fn call(&self, _caller: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let asked: Parameters = serde_json::from_value(parameters)
            .map_err(|error| ToolError::failed(error.to_string()))?;
        // Time zones are read from disk, which blocks.
        crate::blocking(move || answer(&asked, &ZonedDateTime::now())).await
    }
}

/// The value of a parameter, unless it is empty or says the default.
fn given<'a>(value: Option<&'a String>, default: &str) -> Option<&'a str> {
    let value = value?.trim();
    (!value.is_empty() && !value.eq_ignore_ascii_case(default)).then_some(value)
}

fn answer(asked: &Parameters, now: &ZonedDateTime) -> Result<Value, ToolError> {
    let place = given(asked.place.as_ref(), "here").map(zone).transpose()?;
    let date = given(asked.date.as_ref(), "now").map(|text| {
        pagi_readers::date(text, now).map_err(|_| {
            ToolError::failed(format!(
                "`{text}` is not one day: try `tomorrow` or a date such as 2027-05-01"
            ))
        })
    });
    let current = match &place {
        Some((name, zone)) => current(&now.timestamp().to_zoned_datetime(zone.clone()), Some(name)),
        None => current(now, None),
    };
    let Some(date) = date.transpose()?.filter(|date| *date != now.date()) else {
        return Ok(current);
    };
    let (mut text, days_away) = other_day(date, now.date());
    // The days are counted from here, and the place may be a day ahead or behind.
    if let (Some(_), Some(there)) = (place, current["text"].as_str()) {
        text = format!("{there} Counted from here: {text}");
    }
    let weekday = date.strftime("%A").to_string();
    Ok(json!({"text": text, "date": date.to_string(), "weekday": weekday, "days_away": days_away}))
}

/// The name and time zone of a place.
fn zone(name: &str) -> Result<(String, TimeZone), ToolError> {
    let (name, zone) = match pagi_readers::place(name) {
        Some(place) => (place.name, place.zone),
        None => (name.to_owned(), Some(name.to_owned())),
    };
    let zone = zone.ok_or_else(|| {
        ToolError::failed(format!("{name} has no single time zone: name a city with its state, or a zone such as America/Chicago"))
    })?;
    match TimeZone::get(&zone) {
        Ok(zone) => Ok((name, zone)),
        Err(_) => Err(ToolError::failed(format!(
            "the time zone of `{name}` is not known: name a larger city nearby, or a zone such as Europe/Berlin"
        ))),
    }
}

fn other_day(date: Date, today: Date) -> (String, i64) {
    let (day, days_away) = (
        day_in_words(date),
        date.duration_since(today).as_hours() / 24,
    );
    let text = match days_away {
        1 => format!("Tomorrow is {day}."),
        -1 => format!("Yesterday was {day}."),
        ..=-2 => format!("{day} was {} days ago.", -days_away),
        _ => format!("{day} is in {days_away} days."),
    };
    (text, days_away)
}

fn current(now: &ZonedDateTime, place: Option<&str>) -> Value {
    let text = |format: &str| now.strftime(format).to_string();
    let (moment, offset) = (text("%H:%M on %A, %-d %B %Y"), text("%:z"));
    let zone = now.time_zone().iana_name().unwrap_or_default();
    let suffix = match place {
        Some(place) if place != zone => format!("in {place} ({zone}, UTC{offset})"),
        Some(place) => format!("in {place} (UTC{offset})"),
        None => format!("(UTC{offset})"),
    };
    let mut answer = json!({
        "text": format!("It is {moment} {suffix}."),
        "date": text("%Y-%m-%d"),
        "weekday": text("%A"),
        "time": text("%H:%M"),
        "utc_offset": offset,
    });
    if place.is_some() {
        answer["time_zone"] = json!(zone);
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(parameters: Value) -> Result<Value, ToolError> {
        let now = "2026-02-28T18:35[UTC]".parse().unwrap();
        answer(&serde_json::from_value(parameters).unwrap(), &now)
    }

    #[test]
    fn the_date_is_that_of_the_place() {
        let at = |place: &str| ask(json!({"place": place}));
        let kolkata = json!({"text": "It is 00:05 on Sunday, 1 March 2026 in Kolkata (Asia/Kolkata, UTC+05:30).",
            "date": "2026-03-01", "weekday": "Sunday", "time": "00:05", "utc_offset": "+05:30", "time_zone": "Asia/Kolkata"});
        assert_eq!(at("Kolkata").unwrap(), kolkata);
        for (place, time) in [
            ("new york", "13:35"),
            ("Beijing", "02:35"),
            ("Germany", "19:35"),
            ("Europe/Berlin", "19:35"),
            ("GMT+2", "20:35"),
            ("UTC", "18:35"),
        ] {
            assert_eq!(at(place).unwrap()["time"], time, "{place}");
        }
        assert!(at("Lilliput").is_err() && at("Russia").is_err());
    }

    #[test]
    fn another_day_gets_its_weekday_and_distance() {
        for (date, weekday, days_away) in [
            ("tomorrow", "Sunday", 1),
            ("the first of May", "Friday", 62),
            ("2026-02-02", "Monday", -26),
        ] {
            let answer = ask(json!({"date": date})).unwrap();
            assert_eq!(
                (&answer["weekday"], &answer["days_away"]),
                (&json!(weekday), &json!(days_away))
            );
        }
        assert_eq!(
            ask(json!({"date": "2026-02-28"})).unwrap(),
            ask(json!({})).unwrap()
        );
        assert!(ask(json!({"date": "next month"})).is_err());
    }
}
