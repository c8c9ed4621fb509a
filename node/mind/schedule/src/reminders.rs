//! What the tools for reminders do and say. Finding and wording are pure; the scheduler's methods store the result.

use jiff::{Timestamp, ZonedDateTime, civil::Date, tz::TimeZone};
use pagi_api::{
    ApiError,
    callers::{Marks, Provenance},
    goal::{Choice, GoalStatus, ToolReply},
    schedules::{NewSchedule, Schedule, ScheduleState},
};
use pagi_readers::{day_in_words, time_in_words};
use serde::Deserialize;
use serde_json::json;

use crate::{Scheduler, scheduler::Entry, trigger::Trigger};

/// The tool that sets a reminder.
pub const SET_REMINDER: &str = "set_reminder";
/// The tool that lists reminders and schedules.
pub const LIST_REMINDERS: &str = "list_reminders";
/// The tool that cancels reminders and schedules.
pub const CANCEL_REMINDER: &str = "cancel_reminder";

/// Maximum choices in a question.
const MAX_CHOICES: usize = 3;
/// Maximum schedules named in an answer.
const MAX_LISTED: usize = 20;
/// Words that do not tell one reminder from another.
const STOP_WORDS: &str = "a an the my me i our your to of for about on at in with and that this it s \
    reminder reminders remind reminding schedule";

/// Which of a twin's active schedules a call is for. Without any member it is for all of them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Selection {
    /// Words of the text.
    pub about: Option<String>,
    /// A day on which it runs, as an ISO 8601 date or in words.
    pub date: Option<String>,
    /// Its number.
    pub id: Option<u64>,
    /// Their numbers, as the user confirmed them.
    pub ids: Vec<u64>,
    /// Every match is to be cancelled, not just one.
    pub all: bool,
}

/// The words of a text that carry meaning, cut to their stems. Each Chinese character is a word.
fn stems(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    for c in text.to_lowercase().chars() {
        spaced.push(c);
        spaced.extend((c >= '\u{2e80}').then_some(' '));
    }
    let stem = |word: &str| {
        let cut = |ending| word.strip_suffix(ending).filter(|stem| stem.len() > 2);
        let stem = ["ing", "ed", "es", "s", "e"].into_iter().find_map(cut);
        stem.unwrap_or(word).to_owned()
    };
    spaced
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty() && !STOP_WORDS.split(' ').any(|stop| stop == *word))
        .map(stem)
        .collect()
}

impl Entry {
    fn text(&self) -> &str {
        self.reminder.as_deref().unwrap_or(&self.spec.goal)
    }

    fn repeats(&self) -> bool {
        !matches!(self.trigger, Trigger::Once(_))
    }

    fn runs_on(&self, date: Date) -> bool {
        let zone = self.zone();
        let next = || {
            let start = date
                .to_zoned_datetime(zone.clone())
                .ok()?
                .timestamp()
                .as_second();
            let next = self
                .due
                .filter(|due| *due >= start)
                .or_else(|| self.trigger.next(start - 1, &zone))?;
            Some(zone.to_datetime(Timestamp::from_second(next).ok()?).date())
        };
        self.due.is_some()
            && next() == Some(date)
            && self.due_time().is_some_and(|due| due.date() <= date)
    }

    fn due_time(&self) -> Option<ZonedDateTime> {
        Some(
            Timestamp::from_second(self.due?)
                .ok()?
                .to_zoned_datetime(self.zone()),
        )
    }

    /// "On Monday, 4 January 2027 at 09:00", or a repetition with its next run.
    fn time(&self) -> String {
        match self.due_time().as_ref().map(time_in_words) {
            None => self.spec.when.clone(),
            Some(next) if self.repeats() => format!("{}, next on {next}", self.spec.when),
            Some(time) => format!("on {time}"),
        }
    }

    fn label(&self) -> String {
        format!("\"{:.200}\" {}", self.text(), self.time())
    }
}

fn reply(status: Option<GoalStatus>, text: String, choices: Vec<Choice>) -> ToolReply {
    ToolReply {
        text,
        status,
        choices,
        sources: Vec::new(),
        marks: Marks::new(),
    }
}

fn lines(entries: &[&Entry]) -> String {
    let listed = entries.iter().take(MAX_LISTED);
    let mut text: String = listed
        .map(|entry| format!("\n- {}", entry.label()))
        .collect();
    if entries.len() > MAX_LISTED {
        text += &format!(
            "\n… and {} more; `pagi schedule list` shows all.",
            entries.len() - MAX_LISTED
        );
    }
    text
}

fn counted(count: usize) -> String {
    match count {
        0 => "no reminders".into(),
        1 => "1 reminder".into(),
        count => format!("{count} reminders"),
    }
}

/// The schedules that a [`Selection`] finds among a twin's active ones, the soonest first.
pub(crate) struct Search<'a> {
    active: Vec<&'a Entry>,
    selection: &'a Selection,
    date: Option<Date>,
    /// Those that have every word that was asked for; failing that, those that have some.
    found: Vec<&'a Entry>,
    is_weak: bool,
}

impl<'a> Search<'a> {
    pub(crate) fn new(entries: &'a [Entry], selection: &'a Selection, date: Option<Date>) -> Self {
        let mut active: Vec<&Entry> = entries.iter().collect();
        active.sort_by_key(|entry| entry.due.unwrap_or(i64::MAX));
        let sought = stems(selection.about.as_deref().unwrap_or_default());
        let having = |count: usize| -> Vec<&Entry> {
            let matches = |entry: &&Entry| {
                let words = stems(entry.text());
                selection.id.is_none_or(|id| id == entry.id)
                    && (selection.ids.is_empty() || selection.ids.contains(&entry.id))
                    && date.is_none_or(|date| entry.runs_on(date))
                    && sought.iter().filter(|word| words.contains(word)).count() >= count
            };
            active.iter().copied().filter(matches).collect()
        };
        let complete = having(sought.len());
        let is_weak = complete.is_empty();
        let found = if is_weak { having(1) } else { complete };
        Self {
            active,
            selection,
            date,
            found,
            is_weak,
        }
    }

    /// " about …" and " for …", as far as they were asked for.
    fn criteria(&self) -> String {
        let about = self
            .selection
            .about
            .as_deref()
            .filter(|about| !stems(about).is_empty());
        let parts = [
            self.selection.id.map(|id| format!(" with the number {id}")),
            about.map(|about| format!(" about \"{about:.200}\"")),
            self.date.map(|date| format!(" for {}", day_in_words(date))),
        ];
        parts.into_iter().flatten().collect()
    }

    /// `reply` with the marks of the schedules that it may quote.
    fn marked(&self, reply: ToolReply) -> ToolReply {
        let quoted = match self.is_weak {
            true => &self.active,
            false => &self.found,
        };
        let provenances = quoted.iter().map(|entry| &entry.spec.provenance);
        ToolReply {
            marks: provenances.flat_map(Provenance::all_marks).collect(),
            ..reply
        }
    }

    fn nothing(&self) -> String {
        match self.active.len() {
            0 => "You have no reminders.".into(),
            count => format!(
                "You have no such reminder{}. In all you have {}:{}",
                self.criteria(),
                counted(count),
                lines(&self.active)
            ),
        }
    }

    pub(crate) fn list(&self) -> ToolReply {
        let text = match self.is_weak {
            true => self.nothing(),
            false => format!(
                "You have {}{}:{}",
                counted(self.found.len()),
                self.criteria(),
                lines(&self.found)
            ),
        };
        reply(None, text, Vec::new())
    }

    /// The numbers of the schedules to remove, and what to say once they are gone.
    pub(crate) fn cancel(&self) -> (Vec<u64>, ToolReply) {
        let (found, selection) = (&self.found[..], self.selection);
        let ids: Vec<u64> = found.iter().map(|entry| entry.id).collect();
        let choice = |parameters, label| Choice {
            tool: CANCEL_REMINDER.into(),
            parameters,
            label,
        };
        let ask = |text, choices| (Vec::new(), reply(Some(GoalStatus::Unsure), text, choices));
        // A day names one run, but cancelling ends them all.
        let is_clear = |entry: &Entry| !self.is_weak && (self.date.is_none() || !entry.repeats());
        match found {
            [] => (
                Vec::new(),
                reply(Some(GoalStatus::Failed), self.nothing(), Vec::new()),
            ),
            _ if selection.all => ask(
                format!("Shall I cancel {}?{}", counted(found.len()), lines(found)),
                vec![choice(
                    json!({"ids": ids}),
                    format!("Cancel {}", counted(found.len())),
                )],
            ),
            [entry] if is_clear(entry) => (
                ids,
                reply(None, format!("Cancelled: {}.", entry.label()), Vec::new()),
            ),
            _ if !selection.ids.is_empty() => (
                ids,
                reply(
                    None,
                    format!("Cancelled {}:{}", counted(found.len()), lines(found)),
                    Vec::new(),
                ),
            ),
            _ => {
                let text = match found.len() {
                    1 => "Shall I cancel this reminder for good?".into(),
                    ..=MAX_CHOICES => "Which reminder shall I cancel?".into(),
                    count => format!(
                        "Which reminder shall I cancel? These are the next {MAX_CHOICES} of {count}."
                    ),
                };
                let one = |entry: &&Entry| {
                    choice(json!({"id": entry.id}), format!("Cancel {}", entry.label()))
                };
                ask(text, found.iter().take(MAX_CHOICES).map(one).collect())
            }
        }
    }
}

fn confirmation(entry: &Entry) -> (Schedule, ToolReply) {
    let (schedule, id) = (entry.view(), entry.id);
    let note = schedule
        .note
        .as_ref()
        .map(|note| format!(" Note: {note}."))
        .unwrap_or_default();
    let text = match &entry.reminder {
        Some(text) => format!("I will remind you {}: \"{text}\".{note}", entry.time()),
        None => format!(
            "Scheduled: {}.{note}\n`pagi schedule runs {id}` shows the results, `pagi schedule remove {id}` takes it back.",
            entry.label()
        ),
    };
    (schedule, reply(None, text, Vec::new()))
}

impl Scheduler {
    /// Adds a schedule as `POST /schedules` does, and says its time back.
    ///
    /// # Errors
    /// If the time is not understood or has passed, and those of the store.
    pub async fn schedule_goal(
        &self,
        spec: NewSchedule,
    ) -> Result<(Schedule, ToolReply), ApiError> {
        let reminder = crate::words::reminder(&spec.goal);
        Ok(confirmation(&self.insert(spec, reminder).await?))
    }

    /// Adds a reminder with a `text` such as "call Anna", and says its time back.
    ///
    /// # Errors
    /// As [`Self::schedule_goal`], and if the text is empty.
    pub async fn set_reminder(
        &self,
        twin_id: String,
        when: String,
        text: &str,
        provenance: Provenance,
    ) -> Result<(Schedule, ToolReply), ApiError> {
        let text = text.trim();
        if text.is_empty() {
            return Err(ApiError::invalid(
                "a reminder needs a text, such as \"call Anna\"",
            ));
        }
        let goal = format!("Remind me: {text}");
        let spec = NewSchedule {
            when,
            goal,
            twin_id,
            provenance,
            ..NewSchedule::default()
        };
        Ok(confirmation(
            &self.insert(spec, Some(text.to_owned())).await?,
        ))
    }

    /// The twin's active schedules that `selection` finds. Having none is a complete answer.
    ///
    /// # Errors
    /// If the date is not understood.
    pub async fn list_reminders(
        &self,
        twin_id: &str,
        selection: &Selection,
    ) -> Result<(Vec<Schedule>, ToolReply), ApiError> {
        let entries = self.active(twin_id).await;
        let search = Search::new(&entries, selection, self.date(selection)?);
        let found = search.found.iter().filter(|_| !search.is_weak);
        Ok((
            found.map(|entry| entry.view()).collect(),
            search.marked(search.list()),
        ))
    }

    /// Removes the twin's schedule that `selection` clearly names, and returns the numbers of those removed.
    /// The reply is `unsure` for several matches, a weak one or `all`, and `failed` for none.
    ///
    /// # Errors
    /// If the date is not understood, and those of the store.
    pub async fn cancel_reminder(
        &self,
        twin_id: &str,
        selection: &Selection,
    ) -> Result<(Vec<u64>, ToolReply), ApiError> {
        let entries = self.active(twin_id).await;
        let search = Search::new(&entries, selection, self.date(selection)?);
        let (ids, reply) = search.cancel();
        if !ids.is_empty() {
            self.remove_all(&ids).await?;
        }
        Ok((ids, search.marked(reply)))
    }

    async fn active(&self, twin_id: &str) -> Vec<Entry> {
        let is_own =
            |entry: &&Entry| entry.spec.twin_id == twin_id && entry.state == ScheduleState::Active;
        self.state
            .lock()
            .await
            .entries
            .values()
            .filter(is_own)
            .cloned()
            .collect()
    }

    fn date(&self, selection: &Selection) -> Result<Option<Date>, ApiError> {
        let now = self.host.now().to_zoned_datetime(TimeZone::system());
        let read = |text: &str| {
            pagi_readers::date(text, &now).map_err(|_| {
                ApiError::invalid(format!(
                    "\"{text:.100}\" is not one day; try \"tomorrow\" or 2027-03-01"
                ))
            })
        };
        selection
            .date
            .as_deref()
            .filter(|text| !text.is_empty())
            .map(read)
            .transpose()
    }
}
