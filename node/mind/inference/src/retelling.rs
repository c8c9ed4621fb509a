//! Avoids showing streamed text twice when an answer restarts. No I/O.

/// The text of the answer that has been shown so far.
#[derive(Default)]
pub(super) struct Retelling {
    seen: String,
    /// How many bytes of `seen` the current answer has repeated.
    repeated: usize,
}

impl Retelling {
    /// The answer starts again.
    pub(super) fn restart(&mut self) {
        self.repeated = 0;
    }

    /// Returns what to show for the next `text`. Repeated text is skipped; an answer that diverges is shown in
    /// full on a new line.
    pub(super) fn take(&mut self, text: &str) -> String {
        let ahead = self.seen.get(self.repeated..).unwrap_or_default();
        if ahead.starts_with(text) {
            self.repeated += text.len();
            return String::new();
        }
        let new = text.strip_prefix(ahead).map(str::to_owned);
        self.seen.truncate(self.repeated);
        self.seen.push_str(text);
        self.repeated = self.seen.len();
        new.unwrap_or_else(|| format!("\n{}", self.seen))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_shown_twice_and_nothing_is_patched_together() {
        for (again, expected) in [
            (["It ", "is fi", "ne today."], "It is fine today."),
            (["It is", " fine", ""], "It is fine"),
            (["It ", "rains", " today."], "It is fine\nIt rains today."),
        ] {
            let mut told = Retelling::default();
            let mut shown = told.take("It is ") + &told.take("fine");
            told.restart();
            shown.extend(again.map(|text| told.take(text)));
            assert_eq!(shown, expected);
        }
    }
}
