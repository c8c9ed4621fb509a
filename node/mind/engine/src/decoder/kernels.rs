//! The decoder's two hot loops, for x86 processors with AVX2.

use crate::convert::{BLOCK, Blocks};

/// The length of a matrix row must be a multiple of this number of weights.
pub(super) const WEIGHTS_PER_VECTOR: usize = 2 * BLOCK;

/// Proof that the processor has AVX2 and FMA.
#[cfg(target_arch = "x86_64")]
pub(super) struct Kernels(());

/// Never constructed: on other processors the engine is fast enough.
#[cfg(not(target_arch = "x86_64"))]
pub(super) enum Kernels {}

#[cfg(not(target_arch = "x86_64"))]
impl Kernels {
    pub(super) fn detect() -> Option<Self> {
        None
    }

    pub(super) fn times(&self, _: &Blocks, _: &[f32]) -> Vec<f32> {
        match *self {}
    }

    pub(super) fn attend(&self, _: &[f32], _: &[f32], _: &[f32]) -> Vec<f32> {
        match *self {}
    }
}

#[cfg(target_arch = "x86_64")]
#[allow(
    unsafe_code,
    reason = "the instructions are chosen while the program runs"
)]
impl Kernels {
    pub(super) fn detect() -> Option<Self> {
        (is_x86_feature_detected!("avx2") && is_x86_feature_detected!("fma")).then_some(Self(()))
    }

    /// The product of `matrix` and `vector`. The vector is first quantised to eight bits, block by block.
    pub(super) fn times(&self, matrix: &Blocks, vector: &[f32]) -> Vec<f32> {
        // SAFETY: `detect` found the instructions.
        unsafe { avx2::times(matrix, vector) }
    }

    /// Attention for one head's `query`. `keys` and `values` hold one row of the query's length per token.
    pub(super) fn attend(&self, query: &[f32], keys: &[f32], values: &[f32]) -> Vec<f32> {
        // SAFETY: `detect` found the instructions.
        unsafe { avx2::attend(query, keys, values) }
    }
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use std::{arch::x86_64::*, array::from_fn};

    use bytemuck::cast;
    use rayon::prelude::*;

    use super::{BLOCK, Blocks, WEIGHTS_PER_VECTOR};

    /// Number of matrix rows in one parallel task.
    const ROWS_PER_TASK: usize = 128;
    /// Prefetch distance in bytes. The processor does not prefetch across page boundaries by itself.
    const PREFETCH_BYTES: usize = 2048;
    const LANES: usize = 8;

    /// Two blocks of an 8-bit vector, in the same layout as two unpacked blocks of weights.
    struct Rounded {
        even: __m256i,
        odd: __m256i,
        /// The amount that the weights' zero point (stored as 8) adds to the products.
        offset: __m256i,
        scales: __m256,
    }

    #[target_feature(enable = "avx2,fma")]
    fn rounded(numbers: &[f32; WEIGHTS_PER_VECTOR]) -> Rounded {
        let (blocks, _) = numbers.as_chunks::<BLOCK>();
        let largest = |block: &[f32]| {
            block
                .iter()
                .fold(f32::MIN_POSITIVE, |most, one| most.max(one.abs()))
        };
        let scales: [f32; 2] = from_fn(|at| largest(&blocks[at]) / 127.0);
        let step = |at: usize| (numbers[at] / scales[at / BLOCK]).round_ties_even() as i8;
        let even = cast::<[i8; 32], _>(from_fn(|at| step(2 * at)));
        let odd = cast::<[i8; 32], _>(from_fn(|at| step(2 * at + 1)));
        let zero = _mm256_set1_epi8(8);
        Rounded {
            even,
            odd,
            offset: _mm256_add_epi16(
                _mm256_maddubs_epi16(zero, even),
                _mm256_maddubs_epi16(zero, odd),
            ),
            scales: cast::<[f32; LANES], _>(from_fn(|at| scales[at / 4])),
        }
    }

    #[target_feature(enable = "avx2,fma")]
    pub(super) fn times(matrix: &Blocks, vector: &[f32]) -> Vec<f32> {
        let vector: Vec<Rounded> = vector
            .as_chunks()
            .0
            .iter()
            .map(|two| rounded(two))
            .collect();
        let (bytes, blocks) = (matrix.columns / 2, matrix.columns / BLOCK);
        let mut product = vec![0.0; matrix.rows];
        let packed = matrix.packed.par_chunks(ROWS_PER_TASK * bytes);
        let scales = matrix.scales.par_chunks(ROWS_PER_TASK * blocks);
        let tasks = product
            .par_chunks_mut(ROWS_PER_TASK)
            .zip(packed.zip(scales));
        tasks.for_each(|(product, (packed, scales))| {
            let rows = packed.chunks_exact(bytes).zip(scales.chunks_exact(blocks));
            for (product, (packed, scales)) in product.iter_mut().zip(rows) {
                *product = dot(packed, scales, &vector);
            }
        });
        product
    }

    #[target_feature(enable = "avx2,fma")]
    #[inline]
    fn dot(packed: &[u8], scales: &[f32], vector: &[Rounded]) -> f32 {
        let (nibble, ones) = (_mm256_set1_epi8(15), _mm256_set1_epi16(1));
        let spread = _mm256_setr_epi32(0, 0, 0, 0, 1, 1, 1, 1);
        let mut sum = _mm256_setzero_ps();
        let weights = packed
            .as_chunks::<32>()
            .0
            .iter()
            .zip(scales.as_chunks::<2>().0);
        for ((packed, scales), numbers) in weights.zip(vector) {
            _mm_prefetch::<_MM_HINT_T0>(packed.as_ptr().wrapping_add(PREFETCH_BYTES).cast());
            _mm_prefetch::<_MM_HINT_T0>(
                scales.as_ptr().wrapping_byte_add(PREFETCH_BYTES / 4).cast(),
            );
            let packed: __m256i = cast(*packed);
            let even = _mm256_and_si256(packed, nibble);
            let odd = _mm256_and_si256(_mm256_srli_epi16::<4>(packed), nibble);
            // Four products of at most 15 * 127 fit into 16 bits.
            let products = _mm256_add_epi16(
                _mm256_maddubs_epi16(even, numbers.even),
                _mm256_maddubs_epi16(odd, numbers.odd),
            );
            let products = _mm256_madd_epi16(_mm256_sub_epi16(products, numbers.offset), ones);
            let scales = _mm256_castpd_ps(_mm256_set1_pd(cast(*scales)));
            let scales = _mm256_mul_ps(_mm256_permutevar_ps(scales, spread), numbers.scales);
            sum = _mm256_fmadd_ps(_mm256_cvtepi32_ps(products), scales, sum);
        }
        total(sum)
    }

    #[target_feature(enable = "avx2,fma")]
    #[inline]
    fn total(lanes: __m256) -> f32 {
        let four = _mm_add_ps(
            _mm256_castps256_ps128(lanes),
            _mm256_extractf128_ps::<1>(lanes),
        );
        let two = _mm_add_ps(four, _mm_movehl_ps(four, four));
        _mm_cvtss_f32(_mm_add_ss(two, _mm_movehdup_ps(two)))
    }

    #[target_feature(enable = "avx2,fma")]
    pub(super) fn attend(query: &[f32], keys: &[f32], values: &[f32]) -> Vec<f32> {
        let size = query.len();
        let scale = (size as f32).sqrt().recip();
        let mut scores = Vec::with_capacity(keys.len() / size);
        let (lanes, rest) = query.as_chunks::<LANES>();
        for key in keys.chunks_exact(size) {
            let (key_lanes, key_rest) = key.as_chunks::<LANES>();
            let mut sum = _mm256_setzero_ps();
            for (query, key) in lanes.iter().zip(key_lanes) {
                _mm_prefetch::<_MM_HINT_T0>(key.as_ptr().wrapping_byte_add(PREFETCH_BYTES).cast());
                sum = _mm256_fmadd_ps(cast(*query), cast(*key), sum);
            }
            let rest: f32 = rest.iter().zip(key_rest).map(|(a, b)| a * b).sum();
            scores.push((total(sum) + rest) * scale);
        }
        let best = scores.iter().copied().fold(f32::MIN, f32::max);
        let (mut taken, mut whole) = (vec![0.0_f32; size], 0.0);
        for (score, value) in scores.iter().zip(values.chunks_exact(size)) {
            let weight = (score - best).exp();
            whole += weight;
            for (taken, value) in taken.iter_mut().zip(value) {
                *taken = weight.mul_add(*value, *taken);
            }
        }
        taken.iter().map(|one| one / whole).collect()
    }
}
