//! The query of `GET /pins`.

use serde_json::{Map, Value};

use super::Pin;
use crate::{canonical, nanoseconds};

const STATUSES: [&str; 4] = ["queued", "pinning", "pinned", "failed"];
/// Bounds and the default of the specification.
const MAX_CIDS: usize = 10;
const MAX_LIMIT: usize = 1000;
const LIMIT: usize = 10;

#[derive(Default)]
pub(super) struct Filter {
    pub(super) limit: usize,
    roots: Vec<String>,
    statuses: Vec<String>,
    name: Option<String>,
    partial: bool,
    any_case: bool,
    before: Option<i128>,
    after: Option<i128>,
    meta: Map<String, Value>,
}

impl Filter {
    /// The error names the parameter that is wrong.
    pub(super) fn read(query: &[(String, String)]) -> Result<Self, String> {
        let mut filter = Self {
            limit: LIMIT,
            ..Self::default()
        };
        for (key, value) in query {
            if filter.take(key, value).is_none() {
                return Err(format!("the value of `{key}` is not valid"));
            }
        }
        if filter.statuses.is_empty() {
            filter.statuses.push("pinned".into());
        }
        Ok(filter)
    }

    fn take(&mut self, key: &str, value: &str) -> Option<()> {
        match key {
            "cid" => {
                for cid in value.split(',') {
                    (self.roots.len() < MAX_CIDS).then_some(())?;
                    self.roots.push(canonical(cid).ok()?);
                }
            }
            "status" => {
                for status in value.split(',') {
                    STATUSES.contains(&status).then_some(())?;
                    self.statuses.push(status.to_owned());
                }
            }
            "name" => self.name = Some(value.to_owned()),
            "match" => {
                let known = ["exact", "iexact", "partial", "ipartial"].contains(&value);
                known.then_some(())?;
                (self.any_case, self.partial) = (value.starts_with('i'), value.ends_with('l'));
            }
            "before" => self.before = Some(nanoseconds(value)?),
            "after" => self.after = Some(nanoseconds(value)?),
            "limit" => self.limit = value.parse().ok().filter(|n| (1..=MAX_LIMIT).contains(n))?,
            "meta" => {
                let meta: Value = serde_json::from_slice(value.as_bytes()).ok()?;
                self.meta = meta.as_object()?.clone();
            }
            // Generated clients write an object as `meta[KEY]=VALUE`.
            _ => {
                if let Some(key) = key
                    .strip_prefix("meta[")
                    .and_then(|it| it.strip_suffix(']'))
                {
                    self.meta.insert(key.to_owned(), value.into());
                }
            }
        }
        Some(())
    }

    pub(super) fn matches(&self, pin: &Pin) -> bool {
        let created = i128::from(pin.created_ms) * 1_000_000;
        let mut meta = self.meta.iter();
        self.statuses.iter().any(|status| status == pin.status())
            && (self.roots.is_empty() || self.roots.contains(&pin.root))
            && self.before.is_none_or(|before| created < before)
            && self.after.is_none_or(|after| created > after)
            && meta.all(|(key, value)| pin.pin["meta"].get(key) == Some(value))
            && self.has_name(pin.pin["name"].as_str().unwrap_or_default())
    }

    fn has_name(&self, name: &str) -> bool {
        let fold = |text: &str| match self.any_case {
            true => text.to_lowercase(),
            false => text.to_owned(),
        };
        self.name.as_ref().is_none_or(|wanted| match self.partial {
            true => fold(name).contains(&fold(wanted)),
            false => fold(name) == fold(wanted),
        })
    }
}
