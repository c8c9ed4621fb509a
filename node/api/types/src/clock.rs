//! What the machine's clock says.

use std::time::{SystemTime, UNIX_EPOCH};

use pagi_messages::event::{from_unix_ms, rfc3339};

/// Milliseconds since the Unix epoch; 0 where the clock is set before it.
#[must_use]
pub fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |now| u64::try_from(now.as_millis()).unwrap_or(u64::MAX))
}

/// Now, RFC 3339.
#[must_use]
pub fn now_text() -> String {
    rfc3339(from_unix_ms(now_ms()))
}
