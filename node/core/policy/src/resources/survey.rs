use std::collections::{BTreeMap, BTreeSet};

use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A customer feedback survey for conversations that were answered. It appears in the chat when the conversation ends,
/// or is sent later as a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Survey {
    /// The questions, in display order. Customers can skip any of them.
    #[schema(min_items = 1, max_items = 16)]
    pub questions: Vec<SurveyQuestion>,
    /// Limits the survey to conversations that end in these queues. Empty means all queues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
    /// If set, the survey is sent later as a link instead of being shown in the chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delayed: Option<SurveyDelay>,
}

/// One question of a survey.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SurveyQuestion {
    /// The question's name in reports. Must be unique within the survey.
    #[schema(min_length = 1, max_length = 64, example = "recommend")]
    pub name: String,
    /// The question text, by language code. Defaults to the standard wording for the question's type.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub label: BTreeMap<String, String>,
    /// The type of answer that the question expects.
    #[serde(default)]
    pub r#type: SurveyQuestionType,
    /// The allowed answers to a `text` question. Empty allows any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub choices: Vec<String>,
}

/// The type of answer that a survey question expects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SurveyQuestionType {
    /// Free text, or one of the question's `choices`.
    #[default]
    Text,
    /// A customer satisfaction (CSAT) score from 1 to 5, which counts as the conversation's rating.
    Satisfaction,
    /// A Net Promoter Score (NPS) answer from 0 to 10: how likely the customer is to recommend you.
    Nps,
}

/// Settings for sending a survey as a link after the conversation has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SurveyDelay {
    /// The delay between the end of the conversation and the survey message, in milliseconds. The maximum is five days.
    // The event feed that triggers surveys is retained for seven days.
    #[schema(minimum = 0, maximum = 432_000_000)]
    pub after_ms: u64,
    /// The name of the outbound campaign that sends the survey link. The campaign's text can use `{{ link }}` and
    /// `{{ name }}`, and its consent field, sending hours and rate limits apply.
    #[schema(min_length = 1, max_length = 64, example = "satisfaction survey")]
    pub campaign: String,
    /// The public base URL for survey links. Defaults to the node setting `auth.public_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 200, pattern = "^https?://[^/ ]+$", example = "https://chat.example")]
    pub base_url: Option<String>,
}

impl Resource for Survey {
    const KIND: &'static str = "survey";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn nested_error(&self) -> Option<(String, String)> {
        let mut names = BTreeSet::new();
        self.questions.iter().enumerate().find_map(|(index, question)| {
            let (name, is_number) = (&question.name, question.r#type != SurveyQuestionType::Text);
            let alike = self.questions.iter().filter(|other| other.r#type == question.r#type);
            let (field, message) = if !names.insert(name) {
                ("name", format!("duplicate question name `{name}`"))
            } else if is_number && alike.count() > 1 {
                (
                    "type",
                    format!("question `{name}`: a survey can have at most one `satisfaction` and one `nps` question"),
                )
            } else if is_number && !question.choices.is_empty() {
                (
                    "choices",
                    format!("question `{name}`: only `text` questions can have `choices`"),
                )
            } else {
                return None;
            };
            Some((format!("questions/{index}/{field}"), message))
        })
    }
}

impl Survey {
    /// Returns whether the survey applies to a conversation that ended in `queue`.
    pub fn is_for(&self, queue: Option<QueueId>) -> bool {
        self.queues.is_empty() || queue.is_some_and(|queue| self.queues.contains(&queue))
    }
}
