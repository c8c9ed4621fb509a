//! The `clock` tool: the date and the time of day, here or elsewhere.

use jiff::{
    Timestamp, ZonedDateTime,
    tz::{self, TimeZone},
};
use pagi_macros::dyn_async;
use pagi_plugin_host::{Caller, NativeTool, ToolError, ToolSpec};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::HARMLESS;

/// Stands for the time zone of this machine.
const HERE: &str = "here";

/// Tells the date and time: `{text, date, weekday, time, utc_offset}`, such as `2026-03-01`, `Sunday`, `09:05` and
/// `+01:00`, with the `time_zone` where a place was named.
#[derive(Debug, Clone, Copy, Default)]
pub struct Clock;

#[derive(Deserialize)]
struct Parameters {
    place: Option<String>,
}

#[dyn_async]
impl NativeTool for Clock {
    fn spec(&self) -> ToolSpec {
        ToolSpec::native(
            "clock",
            "Tells the current date and time: the weekday, the day, month and year, the hour and minute.",
            json!({"type": "object", "additionalProperties": false, "properties": {
                "place": {"type": "string", "maxLength": 64, "default": HERE,
                    "description": "a large city or a time zone, such as Tokyo or Europe/Berlin"}}}),
        )
        .with_annotations(HARMLESS)
        .with_examples(crate::REQUESTS)
    }

    async fn call(&self, _caller: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let asked: Parameters = serde_json::from_value(parameters)
            .map_err(|error| ToolError::failed(error.to_string()))?;
        let place = asked.place.unwrap_or_default();
        let place = place.trim();
        if place.is_empty() || place.eq_ignore_ascii_case(HERE) {
            return Ok(told(&ZonedDateTime::now(), None));
        }
        // Time zone names are read from disk, which blocks.
        let sought = place.to_owned();
        let zone = tokio::task::spawn_blocking(move || zone(&sought)).await;
        let zone = zone.ok().flatten().ok_or_else(|| {
            ToolError::failed(format!(
                "no time zone is named after `{place}`: name a larger city nearby, or a zone such as Europe/Berlin"
            ))
        })?;
        let name = zone.iana_name().map(str::to_owned);
        Ok(told(
            &Timestamp::now().to_zoned_datetime(zone),
            name.as_deref(),
        ))
    }
}

/// The time zone with this name, or the one that is named after this city.
fn zone(place: &str) -> Option<TimeZone> {
    let plain = |name: &str| name.to_lowercase().replace(['_', '-'], " ");
    let sought = plain(place);
    if let Ok(zone) = TimeZone::get(place) {
        return Some(zone);
    }
    let named = tz::db().available().find(|name| {
        let city = name.as_str().rsplit('/').next();
        city.is_some_and(|city| plain(city) == sought)
    })?;
    TimeZone::get(named.as_str()).ok()
}

/// The date and time; `zone` is the name of the place's time zone, where one was asked for.
fn told(now: &ZonedDateTime, zone: Option<&str>) -> Value {
    let text = |format: &str| now.strftime(format).to_string();
    let (moment, offset) = (text("%H:%M on %A, %-d %B %Y"), text("%:z"));
    let place = zone.map_or_else(String::new, |zone| format!(" in {zone}"));
    let mut told = json!({
        "text": format!("It is {moment}{place} (UTC{offset})."),
        "date": text("%Y-%m-%d"),
        "weekday": text("%A"),
        "time": text("%H:%M"),
        "utc_offset": offset,
    });
    if let (Some(told), Some(zone)) = (told.as_object_mut(), zone) {
        told.insert("time_zone".to_owned(), json!(zone));
    }
    told
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_date_is_that_of_the_place() {
        let moment: Timestamp = "2026-02-28T18:35:00Z".parse().unwrap();
        let at = |place: &str| told(&moment.to_zoned_datetime(zone(place).unwrap()), None);
        let kolkata = json!({"text": "It is 00:05 on Sunday, 1 March 2026 (UTC+05:30).", "date": "2026-03-01", "weekday": "Sunday", "time": "00:05", "utc_offset": "+05:30"});
        assert_eq!(at("Kolkata"), kolkata);
        assert_eq!(at("new york")["time"], "13:35");
        assert_eq!(at("Europe/Berlin")["utc_offset"], "+01:00");
        assert_eq!(at("UTC")["time"], "18:35");
        assert!(zone("Atlantis").is_none());
    }
}
