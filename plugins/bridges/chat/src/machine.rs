//! The bridge's decisions: what is run, and what is said where. No input or output, and no clock.
//!
//! The whole machine is written to disk after each input, before anything is done about it. So the sync token
//! moves together with the requests it brought, a job is marked before it starts and never starts twice, and a
//! message keeps its transaction id until the homeserver has it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use pagi_api::{
    approvals::{Answer, Approval, ApprovalState},
    schedules::{Run, RunStatus},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    rooms::{self, Audience, Closed, Said, Sync},
    words::{self, Wish},
};

/// A message older than this is not acted on, milliseconds.
const STALE_MS: u64 = 24 * 3_600_000;
/// Goals that wait or run at the most.
const MAX_GOALS: usize = 100;
/// Messages kept for a person who has no private room.
const MAX_HELD: usize = 200;
/// Event ids remembered, in case the homeserver gives an event twice.
const MAX_SEEN: usize = 500;

/// A message of an allowed person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Its event id; none for the greeting after an invite.
    pub event: Option<String>,
    /// Where it was written.
    pub room: String,
    /// Who wrote it.
    pub person: String,
    /// What it asks for.
    pub wish: Wish,
}

impl Request {
    /// Names its conversation, so that only the same person in the same room answers the twin's question.
    pub fn conversation(&self) -> String {
        format!("matrix/{}/{}", self.room, self.person)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Job {
    request: Request,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Stage {
    Queued,
    Started,
    /// Its goal waits for an approval.
    Waits,
}

/// A message that the homeserver has not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// Its transaction id ("Transaction identifiers").
    pub id: String,
    /// The only person who must be able to read it; none if anybody may.
    pub person: Option<String>,
    /// Its room; without one it goes where the person last wrote.
    room: Option<String>,
    /// The event in that room that it answers.
    pub answers: Option<String>,
    /// Nobody asked for it, so the person's client should notify them.
    pub is_news: bool,
    /// The text.
    pub text: String,
}

/// A room that the bot is to enter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visit {
    /// The allowed person it is for.
    pub person: String,
    /// The room they invited the bot to; without one, the bot makes a room and invites them.
    pub room: Option<String>,
}

/// The bridge at a glance.
#[derive(Debug, Serialize)]
pub struct Status {
    /// The bot's Matrix id.
    pub account: String,
    /// Each allowed person, and where news for them go.
    pub rooms: BTreeMap<String, Option<String>>,
    /// Requests that wait or run.
    pub requests: usize,
    /// Messages that wait.
    pub unsent: usize,
}

/// All that the bridge knows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Machine {
    account: String,
    people: BTreeSet<String>,
    installed_ms: u64,
    /// The sync token.
    since: String,
    /// The last result of a schedule that was taken, as its place in the node's event log.
    last_run: u64,
    seen: VecDeque<String>,
    /// Rooms to join, and who invited.
    invites: BTreeMap<String, String>,
    /// People who have or had a room. Nobody is invited twice.
    met: BTreeSet<String>,
    /// Each person's last private room.
    homes: BTreeMap<String, String>,
    /// Rooms that were told why the bot is silent.
    warned: BTreeMap<String, Closed>,
    /// Requests whose room has not been checked yet.
    inbox: VecDeque<Request>,
    jobs: Vec<Job>,
    /// Waiting approvals that were announced, and whether in full.
    shown: BTreeMap<u64, bool>,
    outbox: Vec<Message>,
    messages_made: u64,
}

impl Machine {
    /// Whether this state is that of the bot `account`.
    pub fn serves(&self, account: &str) -> bool {
        self.account == account
    }

    /// The bridge begins with a new account: nothing before the sync token `since` counts.
    pub fn installed(&mut self, account: &str, since: String, now_ms: u64) {
        let old = std::mem::take(self);
        *self = Self {
            account: account.to_owned(),
            installed_ms: now_ms,
            since,
            // Results outlast a change of account; they go to the new rooms.
            jobs: old.jobs,
            outbox: old.outbox,
            messages_made: old.messages_made,
            ..Self::default()
        };
    }

    /// The program started, with these people allowed.
    pub fn restarted(&mut self, people: &BTreeSet<String>) {
        if !people.is_subset(&self.people) {
            self.shown.clear();
        }
        self.people.clone_from(people);
        self.invites.retain(|_, person| people.contains(person));
        self.homes.retain(|person, _| people.contains(person));
        self.met.retain(|person| people.contains(person));
        self.inbox.retain(|asked| people.contains(&asked.person));
        self.jobs.retain(|job| people.contains(&job.request.person));
        self.outbox
            .retain(|message| message.person.iter().all(|to| people.contains(to)));
        let cut_off = self.jobs.extract_if(.., |job| job.stage != Stage::Queued);
        for job in cut_off.collect::<Vec<_>>() {
            self.reply(&job.request, words::INTERRUPTED);
        }
    }

    /// Where the next sync begins.
    pub fn since(&self) -> String {
        self.since.clone()
    }

    /// The homeserver told what is new.
    pub fn synced(&mut self, sync: &Sync, now_ms: u64) {
        self.since.clone_from(&sync.next_batch);
        self.invited(sync);
        for (room, joined) in &sync.rooms.join {
            let events = &joined.timeline.events;
            // A room that was just joined comes with its history, which was not said to the bot.
            let is_entry = |event: &Value| rooms::is_entry(event, &self.account);
            let first = events.iter().rposition(is_entry).unwrap_or(0);
            for event in events.iter().skip(first) {
                let request = self.read(room, event, now_ms);
                self.inbox.extend(request);
            }
        }
    }

    /// Takes the invites of allowed people from a sync.
    pub fn invited(&mut self, sync: &Sync) {
        for (room, invite) in &sync.rooms.invite {
            let inviter = rooms::inviter(invite, &self.account);
            if let Some(person) = inviter.filter(|person| self.people.contains(*person)) {
                self.invites.insert(room.clone(), person.to_owned());
            }
        }
    }

    fn read(&mut self, room: &str, event: &Value, now_ms: u64) -> Option<Request> {
        let person = self.people.get(event["sender"].as_str()?)?.clone();
        let (id, said) = (event["event_id"].as_str()?.to_owned(), rooms::said(event)?);
        if self.seen.contains(&id) {
            return None;
        }
        if self.seen.len() >= MAX_SEEN {
            self.seen.pop_front();
        }
        self.seen.push_back(id.clone());
        let age_ms = now_ms.saturating_sub(event["origin_server_ts"].as_u64()?);
        let wish = match said {
            _ if age_ms > STALE_MS => Wish::Reply(words::TOO_OLD.into()),
            Said::Text(text) => words::wish(&text),
            // The check of the room says it, if the whole room is encrypted.
            Said::File | Said::Encrypted => Wish::Reply(words::ONLY_TEXT.into()),
        };
        Some(Request {
            event: Some(id),
            room: room.to_owned(),
            person,
            wish,
        })
    }

    /// The next room to join or to make. Most clients encrypt the direct chats they make, so the bot makes one.
    pub fn next_visit(&self) -> Option<Visit> {
        if let Some((room, person)) = self.invites.first_key_value() {
            let (person, room) = (person.clone(), Some(room.clone()));
            return Some(Visit { person, room });
        }
        let mut new = self.people.difference(&self.met);
        let person = new.next().filter(|_| self.inbox.is_empty())?.clone();
        Some(Visit { person, room: None })
    }

    /// The bot has `entered` the room of a visit, or gave up.
    pub fn visited(&mut self, visit: Visit, entered: Option<String>) {
        match &visit.room {
            Some(room) => drop(self.invites.remove(room)),
            None => drop(self.met.insert(visit.person.clone())),
        }
        self.inbox.extend(entered.map(|room| Request {
            event: None,
            room,
            person: visit.person,
            wish: Wish::Reply(words::HELP.into()),
        }));
    }

    /// The room of the oldest request, to be checked.
    pub fn next_check(&self) -> Option<String> {
        Some(self.inbox.front()?.room.clone())
    }

    /// The room of the oldest request has this audience now.
    pub fn checked(&mut self, audience: &Audience) {
        let Some(request) = self.inbox.pop_front() else {
            return;
        };
        let people = match audience {
            Ok(people) => people,
            Err(why) => return self.close(&request.room, *why),
        };
        self.warned.remove(&request.room);
        if people.contains(&request.person) {
            self.met.insert(request.person.clone());
            self.homes
                .insert(request.person.clone(), request.room.clone());
        }
        let is_goal = |job: &Job| matches!(job.request.wish, Wish::Goal(_));
        match &request.wish {
            Wish::Reply(text) => return self.reply(&request, text),
            Wish::Goal(_) if self.jobs.len() >= MAX_GOALS => {
                return self.reply(&request, words::TOO_MANY);
            }
            Wish::Decide(id, Answer::Once | Answer::Always)
                if self.shown.get(id) != Some(&true) =>
            {
                return self.reply(&request, words::NOT_SHOWN);
            }
            Wish::Stop => self
                .jobs
                .retain(|job| !is_goal(job) || job.stage != Stage::Queued),
            _ => {}
        }
        let stage = Stage::Queued;
        self.jobs.push(Job { request, stage });
    }

    /// Goals run one after the other, as in a conversation. One that waits for approval lets the next pass.
    fn startable(&self) -> Option<usize> {
        let holds_up = |job: &Job| {
            job.stage == Stage::Started && matches!(job.request.wish, Wish::Goal(_) | Wish::Stop)
        };
        let is_busy = self.jobs.iter().any(holds_up);
        self.jobs.iter().position(|job| {
            job.stage == Stage::Queued && !(is_busy && matches!(job.request.wish, Wish::Goal(_)))
        })
    }

    /// Whether [`Machine::start`] has something.
    pub fn can_start(&self) -> bool {
        self.startable().is_some()
    }

    /// The next request to bring to the node. It is never given again.
    pub fn start(&mut self) -> Option<Request> {
        let at = self.startable()?;
        let job = self.jobs.get_mut(at)?;
        job.stage = Stage::Started;
        Some(job.request.clone())
    }

    /// The goal of `request` waits for an approval.
    pub fn waits(&mut self, request: &Request) {
        if let Some(job) = self.jobs.iter_mut().find(|job| job.request == *request) {
            job.stage = Stage::Waits;
        }
    }

    /// The node has done `request`, with these answers.
    pub fn ended(&mut self, request: &Request, answers: &[String]) {
        self.jobs.retain(|job| job.request != *request);
        for text in answers {
            self.reply(request, text);
        }
    }

    /// These are the node's approvals now, the newest first. Each that waits is announced once.
    pub fn approvals(&mut self, calls: &[Approval]) {
        let known = std::mem::take(&mut self.shown);
        let waiting = calls.iter().rev();
        for call in waiting.filter(|call| call.state == ApprovalState::Waiting) {
            let (text, is_whole) = words::approval(call);
            self.shown.insert(call.id, is_whole);
            if !known.contains_key(&call.id) {
                self.announce(&text);
            }
        }
    }

    /// The place in the node's event log after which results of schedules are new.
    pub fn last_run(&self) -> u64 {
        self.last_run
    }

    /// A run of a schedule ended at `at_ms`; `seq` is its place in the node's event log.
    pub fn ran(&mut self, seq: u64, at_ms: u64, run: &Run) {
        if seq == self.last_run || at_ms < self.installed_ms {
            return;
        }
        self.last_run = seq;
        if !matches!(run.status, RunStatus::Quiet | RunStatus::Skipped) {
            self.announce(&words::run(run));
        }
    }

    /// The oldest message that has somewhere to go, and that room.
    pub fn next_message(&self) -> Option<(Message, String)> {
        self.outbox.iter().find_map(|message| {
            let home = || self.homes.get(message.person.as_ref()?);
            let room = message.room.as_ref().or_else(home)?;
            Some((message.clone(), room.clone()))
        })
    }

    /// Whether a private message may be sent to `room`, which has this audience now. If not, it waits for its
    /// person's next private room.
    pub fn clear(&mut self, message: &Message, room: &str, audience: &Audience) -> bool {
        let Some(person) = &message.person else {
            return true;
        };
        match audience {
            Ok(people) if people.contains(person) => {
                // A second try must go to the same room, or its transaction id protects nothing.
                if let Some(kept) = self.outbox.iter_mut().find(|kept| kept.id == message.id) {
                    kept.room = Some(room.to_owned());
                }
                return true;
            }
            Ok(_) => self.move_out(room, |who| who == person),
            Err(why) => self.close(room, *why),
        }
        false
    }

    /// The homeserver has the message with this id, or will never take it.
    pub fn sent(&mut self, id: &str) {
        self.outbox.retain(|message| message.id != id);
    }

    /// Nothing private goes to `room` any more. It gets the reason once.
    pub fn close(&mut self, room: &str, why: Closed) {
        self.move_out(room, |_| true);
        let Some(text) = words::closed(why) else {
            self.warned.remove(room);
            self.outbox
                .retain(|message| message.room.as_deref() != Some(room));
            return;
        };
        if self.warned.insert(room.to_owned(), why) != Some(why) {
            self.say(None, Some(room), None, &text);
        }
    }

    fn move_out(&mut self, room: &str, leaves: impl Fn(&str) -> bool) {
        self.homes
            .retain(|person, home| home != room || !leaves(person));
        for message in &mut self.outbox {
            if message.room.as_deref() == Some(room)
                && message.person.as_deref().is_some_and(&leaves)
            {
                (message.room, message.answers) = (None, None);
            }
        }
    }

    fn reply(&mut self, request: &Request, text: &str) {
        let (person, event) = (&request.person, request.event.as_deref());
        self.say(Some(person), Some(&request.room), event, text);
    }

    /// Tells every allowed person; those who share a room are told together.
    fn announce(&mut self, text: &str) {
        let mut rooms = BTreeSet::new();
        for person in self.people.clone() {
            let home = self.homes.get(&person).cloned();
            if home.is_none_or(|home| rooms.insert(home)) {
                self.say(Some(&person), None, None, text);
            }
            if !self.homes.contains_key(&person) {
                self.trim(&person);
            }
        }
    }

    /// Drops the oldest news for a person who does not come for them. The node still has them.
    fn trim(&mut self, person: &str) {
        let is_held = |one: &Message| one.is_news && one.person.as_deref() == Some(person);
        let held = self.outbox.iter().filter(|one| is_held(one)).count();
        let mut excess = held.saturating_sub(MAX_HELD);
        self.outbox.retain(|one| {
            let goes = excess > 0 && is_held(one);
            excess -= usize::from(goes);
            !goes
        });
    }

    fn say(&mut self, person: Option<&str>, room: Option<&str>, answers: Option<&str>, text: &str) {
        for text in words::parts(text) {
            self.messages_made += 1;
            self.outbox.push(Message {
                id: format!("pagi-{}-{}", self.installed_ms, self.messages_made),
                person: person.map(str::to_owned),
                room: room.map(str::to_owned),
                answers: answers.map(str::to_owned),
                is_news: room.is_none(),
                text,
            });
        }
    }

    /// The bridge at a glance.
    pub fn status(&self) -> Status {
        let home = |person: &String| (person.clone(), self.homes.get(person).cloned());
        Status {
            account: self.account.clone(),
            rooms: self.people.iter().map(home).collect(),
            requests: self.inbox.len() + self.jobs.len(),
            unsent: self.outbox.len(),
        }
    }
}

#[cfg(test)]
mod tests;
