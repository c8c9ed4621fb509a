//! When each queue is worked on, and what an answer means, without I/O. Times are seconds since 1970.

use std::collections::{BTreeSet, HashMap};

const FIRST_PAUSE_S: u64 = 5;
const LONGEST_PAUSE_S: u64 = 3600;
/// Queues that are worked on at once.
const AT_ONCE: usize = 16;

/// What came of one try at the first job of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// There was no job.
    Empty,
    /// The job is settled, for better or worse.
    Settled,
    /// It is tried again, after so many seconds at the earliest.
    Later(u64),
}

#[derive(Debug, Default)]
struct Queue {
    failures: u32,
    /// A job came since the last try began.
    added: bool,
}

/// Each queue delivers one job at a time, in order, and a server that is down holds up its own queue alone.
/// Pauses are not stored: after a start, all that waits is tried at once.
#[derive(Debug, Default)]
pub struct Schedule {
    queues: HashMap<String, Queue>,
    /// The queues that are not being worked on, by when they are due.
    waiting: BTreeSet<(u64, String)>,
}

impl Schedule {
    /// A job was stored in `queue`.
    pub fn add(&mut self, queue: &str, now_s: u64) {
        if !self.queues.contains_key(queue) {
            self.waiting.insert((now_s, queue.to_owned()));
        }
        self.queues.entry(queue.to_owned()).or_default().added = true;
    }

    /// When [`Schedule::take`] will next give a queue, unless something else happens first.
    pub fn next_due_s(&self) -> Option<u64> {
        let has_room = self.queues.len() - self.waiting.len() < AT_ONCE;
        let (due_s, _) = self.waiting.first().filter(|_| has_room)?;
        Some(*due_s)
    }

    /// A queue to try now. It is not given again before [`Schedule::finish`].
    pub fn take(&mut self, now_s: u64) -> Option<String> {
        self.next_due_s().filter(|due_s| *due_s <= now_s)?;
        let (_, queue) = self.waiting.pop_first()?;
        self.queues.get_mut(&queue)?.added = false;
        Some(queue)
    }

    /// A try has ended.
    pub fn finish(&mut self, name: String, step: Step, now_s: u64) {
        let Some(queue) = self.queues.get_mut(&name) else {
            return;
        };
        let pause_s = match step {
            Step::Empty if !queue.added => {
                self.queues.remove(&name);
                return;
            }
            Step::Empty | Step::Settled => {
                queue.failures = 0;
                0
            }
            Step::Later(at_least_s) => {
                let pause_s = FIRST_PAUSE_S << queue.failures.min(16);
                queue.failures += 1;
                pause_s.max(at_least_s).min(LONGEST_PAUSE_S)
            }
        };
        self.waiting.insert((now_s + pause_s, name));
    }
}

/// Whether a delivery that was answered with this status may succeed later. A server answers 401 when it
/// could not fetch our key just then.
pub fn is_passing(status: u16) -> bool {
    matches!(status, 401 | 408 | 425 | 429 | 500 | 502..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_an_hour_and_hold_up_nobody_else() {
        let (mut schedule, mut now, mut pauses) = (Schedule::default(), 0, Vec::new());
        schedule.add("down", now);
        for _ in 0..100 {
            let queue = schedule.take(now).unwrap();
            schedule.finish(queue, Step::Later(0), now);
            schedule.add("down", now);
            schedule.add("up", now);
            assert_eq!(schedule.take(now).as_deref(), Some("up"));
            schedule.finish("up".into(), Step::Empty, now);
            pauses.push(schedule.next_due_s().unwrap() - now);
            now = schedule.next_due_s().unwrap();
        }
        assert_eq!(pauses[..3], [5, 10, 20]);
        assert_eq!(pauses.iter().max(), Some(&LONGEST_PAUSE_S));
    }

    #[test]
    fn a_job_that_comes_during_a_try_is_neither_lost_nor_sent_out_of_turn() {
        let mut schedule = Schedule::default();
        schedule.add("a", 0);
        let queue = schedule.take(0).unwrap();
        schedule.add("a", 0);
        assert_eq!(schedule.take(0), None);
        schedule.finish(queue, Step::Empty, 0);
        let queue = schedule.take(0).unwrap();
        schedule.finish(queue, Step::Later(60), 0);
        assert_eq!(schedule.next_due_s(), Some(60));
    }

    #[test]
    fn only_so_many_are_tried_at_once() {
        let mut schedule = Schedule::default();
        (0..100).for_each(|n| schedule.add(&n.to_string(), 0));
        assert_eq!(std::iter::from_fn(|| schedule.take(0)).count(), AT_ONCE);
        assert_eq!(schedule.next_due_s(), None);
    }
}
