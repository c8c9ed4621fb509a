//! Countries, states, cities and time zones by name.

use std::{collections::HashMap, sync::LazyLock};

use jiff::tz::TimeZone;

use crate::{Language, tokens::Words};

/// Maximum tokens in the name of a place.
const MAX_NAME_TOKENS: usize = 6;
/// Time zones by their names before "time", and by their abbreviations.
const ZONES: [(&str, &str, &str); 10] = [
    ("central european", "cet|cest", "Europe/Berlin"),
    ("eastern european", "eet|eest", "Europe/Athens"),
    (
        "eastern|east coast",
        "est|edt|east coast",
        "America/New_York",
    ),
    ("central", "cst|cdt", "America/Chicago"),
    ("mountain", "mst|mdt", "America/Denver"),
    (
        "pacific|west coast",
        "pst|pdt|west coast|pacific coast",
        "America/Los_Angeles",
    ),
    ("british summer|british", "bst", "Europe/London"),
    ("australian eastern", "aest|aedt", "Australia/Sydney"),
    ("japanese", "jst", "Asia/Tokyo"),
    (
        "greenwich mean|greenwich|coordinated universal|universal",
        "utc|gmt",
        "UTC",
    ),
];

/// A place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// Its name; [`place`] reads it back as the same place.
    pub name: String,
    /// Its IANA time zone. `None` if it spans several, or if places in several have this name.
    pub zone: Option<String>,
    /// What kind of place it is.
    pub kind: PlaceKind,
}

/// What kind of place a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PlaceKind {
    /// A city, perhaps followed by its state or country.
    City,
    /// A state or province.
    State,
    /// A country.
    Country,
    /// A time zone.
    Zone,
}

#[derive(Clone, Copy)]
struct Entry {
    name: &'static str,
    /// The country, and for some countries the state: `DE`, `US.TX`.
    area: &'static str,
    zone: Option<&'static str>,
    is_region: bool,
    /// The name is also an ordinary word or a first name.
    is_word: bool,
}

static TABLE: LazyLock<HashMap<String, Entry>> = LazyLock::new(|| {
    let mut table = HashMap::new();
    for line in include_str!("places.tsv").lines() {
        let [kind, area, zone, names] = line.split('\t').collect::<Vec<_>>()[..] else {
            continue;
        };
        for name in names.split('|') {
            let entry = Entry {
                name: name.trim_start_matches('?'),
                area,
                zone: (zone != "-").then_some(zone),
                is_region: kind == "region",
                is_word: name.starts_with('?'),
            };
            table.entry(key(entry.name)).or_insert(entry);
        }
    }
    table
});

fn key(name: &str) -> String {
    let name = name.to_lowercase().replace(['.', '\'', '’'], "");
    name.replace(['-', '_'], " ").replace("saint ", "st ")
}

/// The longest name of the table at `at`.
fn entry(words: &Words, at: usize) -> Option<(Entry, usize)> {
    if words.is_break(at) {
        return None;
    }
    let ends = (at + 1..=words.len().min(at + MAX_NAME_TOKENS)).rev();
    ends.filter(|end| !words.is_break(end - 1)).find_map(|end| {
        let name = words.written(at..end);
        let entry = TABLE
            .get(&key(name))
            .or_else(|| TABLE.get(&key(name.strip_suffix("'s")?)))?;
        Some((*entry, end))
    })
}

/// The country or state after a city: "Paris, Texas", "Orlando FL".
fn region(words: &Words, at: usize) -> Option<(Entry, usize)> {
    let start = words.skip(at, ",");
    let code = words.get(start).to_uppercase();
    let is_code = code.len() == 2
        && (words.written(start..start + 1) == code
            || words.is_break(start + 1) && !words.is(start, "in|me|ok|or|hi|oh"));
    let state = || {
        let area = format!("US.{code}");
        let names = TABLE
            .values()
            .filter(|entry| entry.is_region && entry.area == area);
        Some((*names.min_by_key(|entry| entry.name.len())?, start + 1))
    };
    let named = entry(words, start).filter(|(entry, _)| entry.is_region);
    named.or_else(|| is_code.then(state)?)
}

/// "Europe/Berlin", "pacific time", "EST", "GMT+2".
fn zone(words: &Words, at: usize) -> Option<(Place, usize)> {
    let written = words.written(at..at + 1);
    let (zone, end) = if written.contains('/')
        && written.starts_with(char::is_alphabetic)
        && !written.contains('.')
    {
        (
            Some(TimeZone::get(written).ok()?.iana_name()?.to_owned()),
            at + 1,
        )
    } else if words.is(at, "utc|gmt") && words.is(at + 1, "+|-") {
        // The signs in the names of these zones are reversed.
        let sign = if words.is(at + 1, "+") { '-' } else { '+' };
        let hours = words.get(at + 2).trim_end_matches(":00").parse::<u8>().ok();
        (
            hours
                .filter(|hours| *hours <= 12)
                .map(|hours| format!("Etc/GMT{sign}{hours}")),
            at + 3,
        )
    } else {
        ZONES.iter().find_map(|(names, short, zone)| {
            let named = words.take(at, names).and_then(|end| {
                let kind = words.take(end, "standard|daylight");
                words
                    .take(kind.unwrap_or(end), "time zone|timezone|time|zone")
                    .or(kind)
            });
            let end =
                named.or_else(|| Some(words.skip(words.take(at, short)?, "time zone|timezone")))?;
            Some((Some((*zone).to_owned()), end))
        })?
    };
    let name = words.written(at..end).to_owned();
    Some((
        Place {
            name,
            zone,
            kind: PlaceKind::Zone,
        },
        end,
    ))
}

/// Whether a time zone is named at `at`: "EST", "eastern", "London time".
pub(crate) fn is_zone(words: &Words, at: usize) -> bool {
    zone(words, at).is_some()
        || words.is(at, "eastern|pacific|central|et|pt|ct")
            && (words.is_break(at + 1) || words.is(at + 1, "to"))
        || (at + 1..at + 4).any(|end| {
            words.is(end, "time") && entry(words, at).is_some_and(|found| found.1 == end)
        })
}

fn named(words: &Words, at: usize, is_expected: bool) -> Option<(Place, usize)> {
    if let Some(found) = zone(words, at) {
        return Some(found);
    }
    let (city, end) = entry(words, at).filter(|(entry, _)| is_expected || !entry.is_word)?;
    let (name, zone, end) = match region(words, end)
        .filter(|(region, _)| !city.is_region || city.area.starts_with(region.area))
    {
        Some((region, end)) => {
            // The table has only the largest city of each name; a smaller one goes by its region.
            let is_inside = city.area.starts_with(region.area)
                && (!region.area.is_empty() || city.area == "US.GA");
            let zone = city.zone.filter(|_| is_inside).or(region.zone);
            (format!("{}, {}", city.name, region.name), zone, end)
        }
        None => (city.name.to_owned(), city.zone, end),
    };
    let zone = zone.map(str::to_owned);
    let kind = match (city.is_region, city.area.contains('.')) {
        (false, _) => PlaceKind::City,
        (true, true) => PlaceKind::State,
        (true, false) => PlaceKind::Country,
    };
    Some((Place { name, zone, kind }, end))
}

/// The place that begins at `at`, and the position after it.
pub(crate) fn read(words: &Words, at: usize, language: Language) -> Option<(Place, usize)> {
    let is_expected = match language {
        Language::English | Language::Chinese => {
            words.follows(at, "in")
                || words.is(at, "us") && words.take(at.saturating_sub(2), "in the").is_some()
        }
        // The table marks only English words, so in other languages every place needs its preposition.
        _ if words.follows(at, "in|nach|für|à|en|au|aux") => true,
        _ => return None,
    };
    named(words, at, is_expected)
}

/// The country, state, city or time zone with this name, in any case.
#[must_use]
pub fn place(name: &str) -> Option<Place> {
    let words = Words::new(name.get(..name.len().min(crate::MAX_TEXT_BYTES))?);
    [0, words.skip(0, "the")].into_iter().find_map(|at| {
        let (place, end) = named(&words, at, true)?;
        words
            .is_all(0..words.skip(end, "time zone|timezone|time"))
            .then_some(place)
    })
}
