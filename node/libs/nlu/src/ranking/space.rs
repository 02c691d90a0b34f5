//! Adapts cosines to a model and to a collection.
//!
//! The passages of one document differ in wording but share a subject, so the directions in which they vary say little
//! about which document is right. Within-class covariance normalization (Hatch, Kajarekar and Stolcke, 2006) shrinks
//! those directions. It needs no training data besides the documents.

use super::document::Vectors;
use crate::vector::{Quantized, add_scaled, dot, mean_cosine, normalized};

/// The weight of the identity matrix, relative to the covariance. A few passages per document estimate it poorly.
const SHRINKAGE: f32 = 5.0;
/// The number of passages at which the covariance gets half of its weight.
const PRIOR_PASSAGES: f32 = 50.0;
/// The approximate number of passages from which the covariance is estimated.
const SAMPLE_PASSAGES: usize = 2_000;
/// Longer vectors are compared as they are, because the factorization takes cubic time.
const DIMENSIONS_MAX: usize = 1_024;

/// A measure of similarity that is 0 for unrelated texts and 1 for equal ones.
pub(super) struct Space {
    /// The Cholesky factor of the covariance. Row `i` has `i + 1` values. Empty if vectors are not transformed.
    factor: Vec<Vec<f32>>,
    /// The mean cosine of unrelated texts, before and after the transformation.
    plain_baseline: f32,
    baseline: f32,
}

impl Space {
    pub(super) fn fit(documents: &[&Vectors], unrelated: &[Vec<f32>]) -> Self {
        let dimensions = unrelated.first().map_or(0, Vec::len);
        let factor = if dimensions <= DIMENSIONS_MAX {
            cholesky(covariance(documents, dimensions))
        } else {
            Vec::new()
        };
        let baseline_of = |vectors: &[Vec<f32>]| mean_cosine(vectors).clamp(0.0, 0.95);
        let space = Self {
            factor,
            plain_baseline: baseline_of(unrelated),
            baseline: 0.0,
        };
        let transformed = Vec::from_iter(unrelated.iter().map(|vector| space.transform(vector.clone())));
        Self {
            baseline: baseline_of(&transformed),
            ..space
        }
    }

    /// Multiplies a vector by the inverse of the factor, and returns its direction.
    pub(super) fn transform(&self, mut vector: Vec<f32>) -> Vec<f32> {
        for (index, row) in self.factor.iter().enumerate() {
            vector[index] = (vector[index] - dot(&row[..index], &vector[..index])) / row[index];
        }
        normalized(vector)
    }

    /// Compares a transformed question with a document's vector. This takes quadratic time.
    pub(super) fn similarity(&self, question: &[f32], vector: &Quantized) -> f32 {
        (dot(question, &self.transform(vector.to_unit())) - self.baseline) / (1.0 - self.baseline)
    }

    /// Estimates [`Self::similarity`] from a plain cosine.
    pub(super) fn estimate(&self, cosine: f32) -> f32 {
        (cosine - self.plain_baseline) / (1.0 - self.plain_baseline)
    }
}

/// Returns the lower triangle of the regularized covariance of passages around their document's mean.
fn covariance(documents: &[&Vectors], dimensions: usize) -> Vec<Vec<f32>> {
    let passages: usize = documents.iter().map(|document| document.passages.len()).sum();
    let mut rows = Vec::from_iter((1..=dimensions).map(|length| vec![0.0_f32; length]));
    let mut samples = 0.0_f32;
    for document in documents.iter().step_by(passages.div_ceil(SAMPLE_PASSAGES).max(1)) {
        let vectors = Vec::from_iter(document.passages.iter().map(Quantized::to_unit));
        let mut mean = vec![0.0; dimensions];
        for vector in &vectors {
            add_scaled(&mut mean, vector, 1.0 / vectors.len() as f32);
        }
        for mut deviation in vectors {
            add_scaled(&mut deviation, &mean, -1.0);
            for (row, value) in rows.iter_mut().zip(&deviation) {
                add_scaled(row, &deviation, *value);
            }
            samples += 1.0;
        }
    }
    let trace: f32 = rows.iter().filter_map(|row| row.last()).sum();
    // The lower bound keeps rounding errors from being magnified if all passages equal their means.
    let scale = dimensions as f32 / trace.max(0.01) * samples / (samples + PRIOR_PASSAGES);
    for (index, row) in rows.iter_mut().enumerate() {
        row.iter_mut().for_each(|value| *value *= scale);
        row[index] += SHRINKAGE;
    }
    rows
}

/// Factorizes a positive definite matrix, given as its lower triangle.
fn cholesky(rows: Vec<Vec<f32>>) -> Vec<Vec<f32>> {
    let mut factor: Vec<Vec<f32>> = Vec::with_capacity(rows.len());
    for (index, mut row) in rows.into_iter().enumerate() {
        for (column, above) in factor.iter().enumerate() {
            row[column] = (row[column] - dot(&row[..column], &above[..column])) / above[column];
        }
        row[index] = (row[index] - dot(&row[..index], &row[..index])).sqrt();
        factor.push(row);
    }
    factor
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn factorizes_a_known_matrix() {
        let factor = cholesky(vec![vec![4.0], vec![12.0, 37.0], vec![-16.0, -43.0, 98.0]]);
        assert_eq!(factor, [vec![2.0], vec![6.0, 1.0], vec![-8.0, 5.0, 3.0]]);
    }

    #[test]
    fn a_direction_that_varies_within_documents_counts_less() {
        let passages = [1.0, -1.0]
            .repeat(100)
            .into_iter()
            .map(|wording| Quantized::new(&[1.0, wording, 0.0]))
            .collect();
        let space = Space::fit(
            &[&Vectors {
                passages,
                centroids: Vec::new(),
            }],
            &[vec![0.0, 0.0, 1.0]],
        );
        let question = space.transform(vec![1.0, 0.0, 0.0]);
        let [reworded, other] =
            [[1.0, 1.0, 0.0], [1.0, 0.0, 1.0]].map(|vector| space.similarity(&question, &Quantized::new(&vector)));
        assert!(reworded > other + 0.05, "{reworded} {other}");
    }
}
