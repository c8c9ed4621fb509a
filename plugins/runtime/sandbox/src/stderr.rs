//! The last lines that a program wrote to standard error.

use std::{collections::VecDeque, time::Duration};

use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    process::ChildStderr,
    sync::watch,
};

const KEPT_LINES: usize = 8;
const MAX_LINE_BYTES: u64 = 400;
/// How long to wait for late text. Standard error is a separate pipe, so it can lag behind the failure it
/// explains.
const LATE_TEXT_WAIT: Duration = Duration::from_millis(200);

/// Reads a program's standard error in the background, in bounded memory.
#[derive(Clone, Debug)]
pub struct StderrTail(watch::Receiver<(usize, VecDeque<String>)>);

impl StderrTail {
    /// Starts reading; without a pipe it stays empty.
    #[must_use]
    pub fn follow(stderr: Option<ChildStderr>) -> Self {
        let (sender, receiver) = watch::channel((0, VecDeque::new()));
        if let Some(mut stderr) = stderr.map(BufReader::new) {
            tokio::spawn(async move {
                let mut line = Vec::new();
                while let Ok(1..) = (&mut stderr)
                    .take(MAX_LINE_BYTES)
                    .read_until(b'\n', &mut line)
                    .await
                {
                    sender.send_modify(|(count, lines)| {
                        *count += 1;
                        lines.push_back(String::from_utf8_lossy(&line).trim().to_owned());
                        if lines.len() > KEPT_LINES {
                            lines.pop_front();
                        }
                    });
                    line.clear();
                    tokio::task::consume_budget().await;
                }
            });
        }
        Self(receiver)
    }

    /// How many lines the program has written.
    #[must_use]
    pub fn position(&self) -> usize {
        self.0.borrow().0
    }

    /// `reason`, followed by the last lines written after `position`.
    pub async fn explain(&self, reason: impl std::fmt::Display, position: usize) -> String {
        let _ = tokio::time::timeout(LATE_TEXT_WAIT, self.0.clone().wait_for(|_| false)).await;
        let reason = reason.to_string();
        let (count, lines) = &*self.0.borrow();
        let old = lines.len().saturating_sub(count.saturating_sub(position));
        let new = lines
            .iter()
            .skip(old)
            .map(String::as_str)
            .filter(|line| !reason.contains(line));
        match new.collect::<Vec<_>>().join(" / ").as_str() {
            "" => reason,
            said => format!("{reason}; it said: {said}"),
        }
    }
}
