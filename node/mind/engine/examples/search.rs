//! How long a search of 10,000 notes takes once the question is embedded.
//!
//! `cargo run -p pagi-model --features examples --example search`

use std::time::Instant;

use pagi_model::{TextIndex, Vector};

const NOTES: u64 = 10_000;
/// Numbers in a vector of the model for notes.
const WIDTH: usize = 768;

fn main() {
    let mut state = 1_u64;
    let mut next = || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        state >> 40
    };
    let mut text = || {
        let words: Vec<u64> = (0..8).map(|_| next() % 3000).collect();
        let numbers: Vec<f32> = (0..WIDTH).map(|_| (next() % 201) as f32 - 100.0).collect();
        (words, Vector::new(&numbers))
    };
    let mut index = TextIndex::default();
    for number in 0..NOTES {
        let (words, meaning) = text();
        index.add(number, words);
        index.means(number, vec![meaning]);
    }
    let mut times: Vec<_> = (0..101)
        .map(|_| {
            let ((words, meaning), start) = (text(), Instant::now());
            std::hint::black_box(index.search(&words, Some(&meaning), 5));
            start.elapsed()
        })
        .collect();
    times.sort();
    println!(
        "{NOTES} notes: {:?} (median), {:?} at most",
        times[50], times[100]
    );
}
