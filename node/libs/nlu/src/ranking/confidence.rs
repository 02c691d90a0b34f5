//! Turns scores into confidences with a logistic model (Platt, 1999).
//!
//! The weights were fitted to tell right answers from answers to questions that no article covers.
//! `benches/RESULTS.md` says on which data. Measure again with `kaiwa-bench retrieval accuracy` after any change to
//! the ranking.

/// The number of other documents whose mean score counts against a match.
const RIVALS: usize = 5;

pub(super) struct Calibration {
    intercept: f32,
    similarity: f32,
    keywords: f32,
    /// A question that resembles many documents is about the collection's general subject, not about one of them.
    rivals: f32,
    /// The lowest score that a rival counts with, so that a collection of three documents is not overconfident.
    rival_min: f32,
}

pub(super) const HYBRID: Calibration = Calibration {
    intercept: -4.0,
    similarity: 9.4,
    keywords: 9.4,
    rivals: -5.9,
    rival_min: 0.3,
};
pub(super) const KEYWORDS: Calibration = Calibration {
    intercept: -3.4,
    similarity: 0.0,
    keywords: 15.7,
    rivals: -6.6,
    rival_min: 0.0,
};

impl Calibration {
    /// Returns the confidence in a document, from 0 to 1. `others` are the other documents' scores, best first.
    pub(super) fn confidence(&self, similarity: f32, keywords: f32, others: impl Iterator<Item = f32>) -> f32 {
        let rivals = others
            .chain([0.0; RIVALS])
            .take(RIVALS)
            .map(|score| score.max(self.rival_min));
        let rivals = rivals.sum::<f32>() / RIVALS as f32;
        let logit = self.intercept + self.similarity * similarity + self.keywords * keywords + self.rivals * rivals;
        1.0 / (1.0 + (-logit).exp())
    }
}
