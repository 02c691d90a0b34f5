//! A reviewer's answers to a scorecard, and their score.

use policy::resources::{Redactor, Scorecard};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The size limit of a request with answers. It fits the longest comments in any script.
pub(crate) const ANSWERS_MAX_BYTES: usize = 256 << 10;
/// A multiple of the number of steps of every scale, so that points are integers.
const POINTS_PER_WEIGHT: u32 = 4;

/// The answer to one question of a scorecard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScorecardAnswer {
    /// The rating on the question's scale, or `null` if the question is not applicable.
    #[schema(maximum = 5)]
    pub rating: Option<u8>,
    /// The reason for the rating.
    #[serde(default)]
    #[schema(max_length = 1000)]
    pub comment: String,
}

/// The result of answering a scorecard.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct QualityScore {
    /// The weighted share of the possible points, from 0 to 100 with one decimal place.
    pub percent: f64,
    /// Whether `percent` reaches the scorecard's passing score.
    pub passed: bool,
    /// Whether a critical question got its lowest rating, which makes `percent` 0.
    pub critical_failure: bool,
}

/// A completed scorecard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct QualityEvaluation {
    /// One answer for each question, in the scorecard's order.
    pub answers: Vec<ScorecardAnswer>,
    /// The reviewer's overall feedback.
    pub comment: String,
    /// The score of the answers.
    pub score: QualityScore,
}

impl QualityEvaluation {
    /// Scores the answers, and applies the tenant's redaction rules to the comments.
    pub(crate) fn new(
        scorecard: &Scorecard,
        mut answers: Vec<ScorecardAnswer>,
        mut comment: String,
        redactor: &Redactor,
    ) -> Result<Self, Problem> {
        let score = score(scorecard, &answers)?;
        redactor.redact(&mut comment);
        for answer in &mut answers {
            redactor.redact(&mut answer.comment);
        }
        Ok(Self {
            answers,
            comment,
            score,
        })
    }
}

fn mismatch(pointer: &str, reason: &str) -> Problem {
    Problem::invalid(
        "invalid_value",
        pointer,
        format!("the answers do not fit the scorecard: {reason}"),
    )
}

fn score(scorecard: &Scorecard, answers: &[ScorecardAnswer]) -> Result<QualityScore, Problem> {
    let questions = &scorecard.questions;
    if answers.len() != questions.len() {
        return Err(mismatch("/answers", &format!("it has {} questions", questions.len())));
    }
    let (mut earned, mut possible, mut critical_failure) = (0, 0, false);
    for (index, (question, answer)) in questions.iter().zip(answers).enumerate() {
        let (lowest, highest) = question.scale.ratings().into_inner();
        match answer.rating {
            None if question.allow_not_applicable => {}
            Some(rating) if (lowest..=highest).contains(&rating) => {
                let points = u32::from(question.weight) * POINTS_PER_WEIGHT;
                earned += points * u32::from(rating - lowest) / u32::from(highest - lowest);
                possible += points;
                critical_failure |= question.critical && rating == lowest;
            }
            _ => {
                let reason = format!("question {} needs a rating from {lowest} to {highest}", index + 1);
                return Err(mismatch(&format!("/answers/{index}/rating"), &reason));
            }
        }
    }
    let percent = match possible {
        _ if critical_failure => 0.0,
        0 => return Err(mismatch("/answers", "at least one question with a weight must apply")),
        _ => (f64::from(earned * 1_000) / f64::from(possible)).round() / 10.0,
    };
    Ok(QualityScore {
        percent,
        passed: percent >= f64::from(scorecard.passing_score),
        critical_failure,
    })
}
