//! Arithmetic on embeddings. The loops are written so that the compiler can vectorize them.

/// With fewer lanes, the loop is vectorized only at the highest optimization level.
const LANES: usize = 32;

/// Returns the dot product of two vectors of equal length. For unit vectors, this is their cosine.
pub fn dot(a: &[f32], b: &[f32]) -> f32 {
    let ((a_chunks, a_rest), (b_chunks, b_rest)) = (a.as_chunks::<LANES>(), b.as_chunks::<LANES>());
    let mut sums = [0.0_f32; LANES];
    for (a, b) in a_chunks.iter().zip(b_chunks) {
        for lane in 0..LANES {
            sums[lane] += a[lane] * b[lane];
        }
    }
    sums.iter().sum::<f32>() + a_rest.iter().zip(b_rest).map(|(a, b)| a * b).sum::<f32>()
}

/// Scales a vector to unit length. A zero vector stays as it is.
pub fn normalized(mut vector: Vec<f32>) -> Vec<f32> {
    let length = dot(&vector, &vector).sqrt().max(f32::MIN_POSITIVE);
    vector.iter_mut().for_each(|value| *value /= length);
    vector
}

/// Returns the mean cosine over all pairs of unit vectors, or 0 if there is no pair.
pub fn mean_cosine(vectors: &[Vec<f32>]) -> f32 {
    let pairs = vectors
        .iter()
        .enumerate()
        .flat_map(|(index, a)| vectors[..index].iter().map(move |b| dot(a, b)));
    let cosines: Vec<f32> = pairs.collect();
    cosines.iter().sum::<f32>() / cosines.len().max(1) as f32
}

pub(crate) fn add_scaled(sum: &mut [f32], vector: &[f32], factor: f32) {
    for (sum, value) in sum.iter_mut().zip(vector) {
        *sum += value * factor;
    }
}

/// The direction of a vector, in one byte per dimension. Cosines are off by about 0.001.
#[derive(Clone, Debug, PartialEq)]
pub struct Quantized {
    values: Box<[i8]>,
    /// The reciprocal of the length of `values`.
    scale: f32,
}

impl Quantized {
    /// Quantizes a vector of any length.
    pub fn new(vector: &[f32]) -> Self {
        let largest = vector
            .iter()
            .fold(f32::MIN_POSITIVE, |largest, value| largest.max(value.abs()));
        Self::from_values(
            vector
                .iter()
                .map(|value| (value / largest * 127.0).round() as i8)
                .collect(),
        )
    }

    /// Reads the result of [`Self::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self::from_values(bytes.iter().map(|byte| *byte as i8).collect())
    }

    /// Returns one byte per dimension.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.values.iter().map(|value| *value as u8).collect()
    }

    fn from_values(values: Box<[i8]>) -> Self {
        let scale = (integer_dot(&values, &values).max(1) as f32).sqrt().recip();
        Self { values, scale }
    }

    /// Returns the direction of the mean of `vectors`.
    pub(crate) fn centroid<'a>(vectors: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Vec::<f32>::new();
        for vector in vectors {
            sum.resize(vector.values.len(), 0.0);
            for (sum, value) in sum.iter_mut().zip(&vector.values) {
                *sum += f32::from(*value) * vector.scale;
            }
        }
        Self::new(&sum)
    }

    pub(crate) fn to_unit(&self) -> Vec<f32> {
        self.values.iter().map(|value| f32::from(*value) * self.scale).collect()
    }

    /// Returns the vector with the highest cosine, and that cosine.
    pub(crate) fn nearest<'a>(&self, vectors: &'a [Self]) -> Option<(&'a Self, f32)> {
        vectors
            .iter()
            .map(|vector| (vector, self.cosine(vector)))
            .max_by(|a, b| a.1.total_cmp(&b.1))
    }

    pub(crate) fn cosine(&self, other: &Self) -> f32 {
        integer_dot(&self.values, &other.values) as f32 * self.scale * other.scale
    }
}

/// Numbered vectors of equal length in one allocation. Scanning separate allocations is dominated by cache misses.
#[derive(Default)]
pub(crate) struct Table {
    values: Vec<i8>,
    /// Each vector's number and scale.
    rows: Vec<(usize, f32)>,
}

impl Table {
    pub(crate) fn push(&mut self, number: usize, vector: &Quantized) {
        self.values.extend_from_slice(&vector.values);
        self.rows.push((number, vector.scale));
    }

    /// Returns, for each number below `count`, the highest cosine between `query` and the vectors with that number.
    pub(crate) fn best_cosines(&self, query: &Quantized, count: usize) -> Vec<f32> {
        let mut best = vec![-1.0_f32; count];
        for (values, (number, scale)) in self.values.chunks_exact(query.values.len()).zip(&self.rows) {
            best[*number] = best[*number].max(integer_dot(values, &query.values) as f32 * scale * query.scale);
        }
        best
    }
}

fn integer_dot(a: &[i8], b: &[i8]) -> i32 {
    // The sum cannot overflow below 131,072 dimensions, and an overflow check would prevent vectorization.
    a.iter().zip(b).fold(0, |sum: i32, (a, b)| {
        sum.wrapping_add(i32::from(*a).wrapping_mul(i32::from(*b)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantization_preserves_the_cosine() {
        let wave = |phase: f32| normalized((0..390_u16).map(|index| (f32::from(index) + phase).sin()).collect());
        let (a, b) = (wave(0.0), wave(1.0));
        assert!((dot(&a, &b) - 1.0_f32.cos()).abs() < 0.01);
        assert!((Quantized::new(&a).cosine(&Quantized::new(&b)) - dot(&a, &b)).abs() < 0.002);
        assert_eq!(Quantized::new(&[0.0; 390]).cosine(&Quantized::new(&a)), 0.0);
    }
}
