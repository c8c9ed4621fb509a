//! 4-bit quantisation: blocks of 32 weights with one scale each, the format of ONNX Runtime's `MatMulNBits`.

use std::array::from_fn;

/// Number of weights that share one scale.
pub(crate) const BLOCK: usize = 32;
/// Number of candidate scales tried per block on each side of the default scale.
const TRIED: i32 = 9;

/// A 4-bit matrix, stored row by row in blocks. Each byte holds two weights, the first in the low nibble.
pub(crate) struct Blocks {
    pub(crate) rows: usize,
    pub(crate) columns: usize,
    /// `rows * columns / 2` bytes.
    pub(crate) packed: Vec<u8>,
    /// `rows * columns / 32` scales.
    pub(crate) scales: Vec<f32>,
}

impl Blocks {
    /// Quantises `data`, which has rows of `columns` weights. `None` if a row is not a whole number of blocks.
    pub(crate) fn new(data: &[f32], columns: usize) -> Option<Self> {
        if columns == 0 || !columns.is_multiple_of(BLOCK) || !data.len().is_multiple_of(columns) {
            return None;
        }
        let (blocks, _) = data.as_chunks::<BLOCK>();
        let mut packed = Vec::with_capacity(data.len() / 2);
        let mut scales = Vec::with_capacity(blocks.len());
        for block in blocks {
            let (scale, steps) = rounded(block);
            scales.push(scale);
            let (pairs, _) = steps.as_chunks::<2>();
            packed.extend(pairs.iter().map(|[low, high]| low | high << 4));
        }
        Some(Self {
            rows: data.len() / columns,
            columns,
            packed,
            scales,
        })
    }

    /// The quantisation error: `data` minus the quantised weights.
    pub(crate) fn rest(&self, data: &[f32]) -> Vec<f32> {
        let rounded = self.packed.iter().enumerate().flat_map(|(at, byte)| {
            let scale = self.scales.get(2 * at / BLOCK).copied().unwrap_or_default();
            [byte & 15, byte >> 4].map(|step| (f32::from(step) - 8.0) * scale)
        });
        data.iter()
            .zip(rounded)
            .map(|(one, other)| one - other)
            .collect()
    }
}

/// The scale and quantised values (0 to 15, 8 is zero) that best approximate a block. Large weights count more.
fn rounded(block: &[f32; BLOCK]) -> (f32, [u8; BLOCK]) {
    let largest =
        block.iter().copied().fold(
            0.0_f32,
            |most, one| if one.abs() > most.abs() { one } else { most },
        );
    if largest == 0.0 || !largest.is_finite() {
        return (0.0, [8; BLOCK]);
    }
    let (mut best, mut scale, mut chosen) = (0.0, 0.0, 0.0);
    for tried in -TRIED..=TRIED {
        let per_step = (-8.0 + 0.1 * tried as f32) / largest;
        // Four independent sums, so that the processor can use SIMD.
        let (mut with, mut of) = ([0.0_f32; 4], [0.0_f32; 4]);
        for four in block.as_chunks::<4>().0 {
            let whole: [f32; 4] = from_fn(|at| step(four[at] * per_step));
            with = from_fn(|at| with[at] + four[at] * four[at] * four[at] * whole[at]);
            of = from_fn(|at| of[at] + four[at] * four[at] * whole[at] * whole[at]);
        }
        let (with, of): (f32, f32) = (with.iter().sum(), of.iter().sum());
        // The scale with the least error is `with / of`; it reduces the error by `with² / of`.
        if of > 0.0 && with * with > best * of {
            (best, scale, chosen) = (with * with / of, with / of, per_step);
        }
    }
    (scale, block.map(|one| (step(one * chosen) + 8.0) as u8))
}

/// The nearest whole number from -8 to 7.
fn step(value: f32) -> f32 {
    /// A float this large has no fractional bits. Adding it rounds much faster than `round` on baseline x86-64.
    const NO_FRACTION: f32 = 12_582_912.0;
    (value.clamp(-8.0, 7.0) + NO_FRACTION) - NO_FRACTION
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounding_stays_near_and_twice_is_nearer() {
        let data: Vec<f32> = (0..256)
            .map(|n| ((n * 37 % 101) as f32 - 50.0) / 80.0)
            .collect();
        let size = |data: &[f32]| data.iter().map(|one| one * one).sum::<f32>();
        let first = Blocks::new(&data, 64).unwrap();
        assert_eq!((first.rows, first.columns), (4, 64));
        assert_eq!((first.packed.len(), first.scales.len()), (128, 8));
        let rest = first.rest(&data);
        assert!(size(&rest) < 0.01 * size(&data));
        let second = Blocks::new(&rest, 64).unwrap().rest(&rest);
        assert!(size(&second) < 0.01 * size(&rest));
    }

    #[test]
    fn a_row_is_whole_blocks() {
        assert!(Blocks::new(&[0.0; 64], 48).is_none() && Blocks::new(&[], 0).is_none());
        let zeros = Blocks::new(&[0.0; 32], 32).unwrap();
        assert_eq!(zeros.rest(&[1.0; 32]), [1.0; 32]);
    }
}
