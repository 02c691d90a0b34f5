use std::ops::RangeInclusive;

use protocol::access::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// The questions by which reviewers score a conversation. A review keeps the version that it was scored with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Scorecard {
    /// The title that reviewers and agents see.
    #[schema(min_length = 1, max_length = 120, example = "Support quality")]
    pub title: String,
    /// The lowest score that passes, in percent.
    #[serde(default = "default_passing_score")]
    #[schema(minimum = 1, maximum = 100, default = 80)]
    pub passing_score: u8,
    /// The questions, in display order.
    #[schema(min_items = 1, max_items = 40)]
    pub questions: Vec<ScorecardQuestion>,
}

fn default_passing_score() -> u8 {
    80
}

/// One question of a scorecard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScorecardQuestion {
    /// The question, worded so that "yes" or a high rating is good.
    #[schema(min_length = 1, max_length = 200, example = "Did the agent solve the problem?")]
    pub text: String,
    /// Advice on how to answer it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 500)]
    pub guidance: String,
    /// The possible answers.
    #[serde(default)]
    pub scale: RatingScale,
    /// How much the question counts, relative to the others. With 0, it earns no points.
    #[serde(default = "default_weight")]
    #[schema(maximum = 100, default = 1)]
    pub weight: u8,
    /// Whether the lowest answer fails the review with a score of 0.
    #[serde(default)]
    pub critical: bool,
    /// Whether a reviewer may mark the question as not applicable, which leaves it out of the score.
    #[serde(default)]
    pub allow_not_applicable: bool,
}

fn default_weight() -> u8 {
    1
}

/// The possible answers to a question of a scorecard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RatingScale {
    /// 0 for no and 1 for yes.
    #[default]
    YesNo,
    /// 0 for no, 1 for partly and 2 for yes.
    YesPartlyNo,
    /// From 1 to 5.
    FivePoint,
}

impl RatingScale {
    /// Returns the valid ratings. The lowest earns none of the question's weight, and the highest all of it.
    pub fn ratings(self) -> RangeInclusive<u8> {
        match self {
            Self::YesNo => 0..=1,
            Self::YesPartlyNo => 0..=2,
            Self::FivePoint => 1..=5,
        }
    }
}

impl Resource for Scorecard {
    const KIND: &'static str = "scorecard";
    const WRITE_PERMISSION: Permission = Permission::QualityManage;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let has_no_weight = self.questions.iter().all(|question| question.weight == 0);
        has_no_weight.then(|| ("questions", "at least one question needs a weight above 0".to_owned()))
    }
}
