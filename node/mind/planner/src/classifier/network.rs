//! The calibration: a small neural network that turns a tool's features into the log odds that it is meant.

use std::sync::LazyLock;

use serde::Deserialize;

/// One network for each kind of evidence, fitted by `scripts/models/calibrate.py`.
#[derive(Default, Deserialize)]
pub(crate) struct Networks {
    pub(crate) words: Network,
    pub(crate) words_and_meaning: Network,
    /// For a request in another language than the examples.
    pub(crate) meaning: Network,
}

/// The weights are part of the program, and a test reads them.
pub(crate) static NETWORKS: LazyLock<Networks> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../data/calibration.json")).unwrap_or_default()
});

/// One hidden layer of rectified linear units.
#[derive(Default, Deserialize)]
pub(crate) struct Network {
    /// For each unit: its weight in the output, its bias, and a weight for each feature.
    units: Vec<Vec<f32>>,
    bias: f32,
}

impl Network {
    pub(crate) fn log_odds(&self, features: &[f32]) -> f32 {
        let unit = |weights: &Vec<f32>| match weights.as_slice() {
            [output, bias, inputs @ ..] if inputs.len() == features.len() => {
                let sum: f32 = inputs.iter().zip(features).map(|(a, b)| a * b).sum();
                output * (bias + sum).max(0.0)
            }
            _ => 0.0,
        };
        self.bias + self.units.iter().map(unit).sum::<f32>()
    }
}
