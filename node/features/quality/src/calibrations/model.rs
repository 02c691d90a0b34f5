//! A calibration, what a caller sees of it, and the comparison of its scores.

use routing::ids::AgentId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::ReviewedConversation;
use crate::evaluation::QualityEvaluation;
use crate::scorecards::ScorecardRef;

/// A reviewer's part in a calibration.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct CalibrationParticipant {
    /// The reviewer.
    pub reviewer: AgentId,
    /// When the reviewer last submitted their answers, in Unix milliseconds.
    pub submitted_at_ms: Option<u64>,
    /// The answers. Until the calibration is closed, only their author gets them. Lists omit them.
    pub evaluation: Option<QualityEvaluation>,
}

/// An exercise in which several reviewers score one conversation. It is hidden from the agent and from reports.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct Calibration {
    /// The conversation and its agent.
    pub conversation: ReviewedConversation,
    /// The version of the scorecard that all participants answer.
    pub scorecard: ScorecardRef,
    /// The invited reviewers.
    pub participants: Vec<CalibrationParticipant>,
    /// The comparison of the answers, or `null` until the calibration is closed.
    pub result: Option<CalibrationResult>,
}

/// How closely the reviewers of a calibration agree.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct CalibrationResult {
    /// The mean score, in percent.
    mean_percent: f64,
    /// The difference between the highest and the lowest score, in percentage points.
    spread_points: f64,
    /// For each question, the share of the pairs of reviewers who gave the same answer, from 0 to 1.
    question_agreement: Vec<f64>,
    /// The mean of `question_agreement`.
    agreement: f64,
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// Returns the observed agreement of Fleiss, "Measuring nominal scale agreement among many raters" (1971). One
/// conversation is too little data to correct it for chance, as kappa does.
fn agreement(evaluations: &[&QualityEvaluation], question: usize) -> f64 {
    let ratings: Vec<Option<u8>> = evaluations.iter().map(|one| one.answers[question].rating).collect();
    let others_alike = |rating: &Option<u8>| ratings.iter().filter(|other| *other == rating).count() - 1;
    ratings.iter().map(others_alike).sum::<usize>() as f64 / (ratings.len() * (ratings.len() - 1)) as f64
}

impl Calibration {
    /// Compares the submitted answers. Returns `None` if fewer than two reviewers have submitted theirs.
    pub(super) fn compare(&self) -> Option<CalibrationResult> {
        let evaluations: Vec<_> = self
            .participants
            .iter()
            .filter_map(|one| one.evaluation.as_ref())
            .collect();
        let questions = 0..evaluations.get(1)?.answers.len();
        let question_agreement: Vec<f64> = questions.map(|question| agreement(&evaluations, question)).collect();
        let mut scores: Vec<f64> = evaluations.iter().map(|one| one.score.percent).collect();
        scores.sort_by(f64::total_cmp);
        Some(CalibrationResult {
            mean_percent: mean(&scores),
            spread_points: scores.last()? - scores.first()?,
            agreement: mean(&question_agreement),
            question_agreement,
        })
    }

    /// Removes all answers except those of `reader`.
    pub(super) fn hide_answers(&mut self, reader: Option<AgentId>) {
        for other in self.participants.iter_mut().filter(|one| Some(one.reviewer) != reader) {
            other.evaluation = None;
        }
    }
}
