//! A network that loses, delays and duplicates messages, and so reorders them.

use crate::Random;

/// The faults of a network.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    /// The chance that one copy of a message is lost.
    pub loss_percent: u64,
    /// The chance that a message is sent twice.
    pub duplicate_percent: u64,
    /// The shortest and the longest delay.
    pub delay_ms: (u64, u64),
}

impl Network {
    /// Every message arrives once.
    pub const RELIABLE: Self = Self {
        loss_percent: 0,
        duplicate_percent: 0,
        delay_ms: (5, 60),
    };

    /// A network with this loss, some duplicates and longer delays.
    #[must_use]
    pub const fn with_loss(loss_percent: u64) -> Self {
        Self {
            loss_percent,
            duplicate_percent: 3,
            delay_ms: (5, 100),
        }
    }

    /// Sends one message: the delay of each copy that arrives, in milliseconds.
    pub fn delays(&self, random: &mut Random) -> Vec<u64> {
        let copies = 1 + u64::from(random.percent(self.duplicate_percent));
        let (shortest, longest) = self.delay_ms;
        let arrives =
            |_| (!random.percent(self.loss_percent)).then(|| random.between(shortest, longest));
        (0..copies).filter_map(arrives).collect()
    }
}
