use std::collections::{BTreeMap, BTreeSet};

use routing::ids::QueueId;
use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Campaign, Resource, id_of};

/// Questions to customers whom somebody has answered: in the chat when it has ended, or later by a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Survey {
    /// In the order in which they are asked. Customers may leave any of them out.
    #[schema(min_items = 1, max_items = 16)]
    pub questions: Vec<SurveyQuestion>,
    /// After conversations of these queues; of all, if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub queues: Vec<QueueId>,
    /// It is not asked in the chat, but by a message with a link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delayed: Option<SurveyDelay>,
}

/// One question of a survey.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SurveyQuestion {
    /// What reports call it.
    #[schema(min_length = 1, max_length = 64, example = "recommend")]
    pub name: String,
    /// The question, by language; the usual words for its kind, if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub label: BTreeMap<String, String>,
    /// What kind of answer it has.
    #[serde(default)]
    pub r#type: SurveyQuestionType,
    /// Of a text: only these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub choices: Vec<String>,
}

/// What kind of answer a question has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SurveyQuestionType {
    /// Words.
    #[default]
    Text,
    /// 1 to 5; it counts as a rating.
    Satisfaction,
    /// 0 to 10: how likely they would recommend you.
    Nps,
}

/// How a survey is sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SurveyDelay {
    /// So long after the end of the conversation; five days at most.
    // The feed, which tells of ends, is kept for seven.
    #[schema(minimum = 0, maximum = 432_000_000)]
    pub after_ms: u64,
    /// A resource of the kind `campaign`, whose text may have `{{ link }}` and `{{ name }}`. Its consent, hours and pace hold.
    #[schema(min_length = 1, max_length = 64, example = "how was it")]
    pub campaign: String,
    /// Where customers reach the cluster; the first node's `api_advertise` unless given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 200, pattern = "^https?://[^/ ]+$", example = "https://chat.example")]
    pub base_url: Option<String>,
}

impl Resource for Survey {
    const KIND: &'static str = "survey";

    fn needs(&self) -> Vec<Needed> {
        let campaign = self.delayed.iter().map(|delay| id_of::<Campaign>(&delay.campaign));
        let queues = self.queues.iter().copied().map(Needed::Queue);
        campaign.map(Needed::Resource).chain(queues).collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let mut names = BTreeSet::new();
        let wrong = self.questions.iter().find_map(|question| {
            let (name, is_number) = (&question.name, question.r#type != SurveyQuestionType::Text);
            let alike = self.questions.iter().filter(|other| other.r#type == question.r#type);
            if !names.insert(name) {
                Some(format!("two questions are called `{name}`"))
            } else if is_number && alike.count() > 1 {
                Some(format!(
                    "`{name}`: a survey asks once for `satisfaction`, and once for `nps`"
                ))
            } else if is_number && !question.choices.is_empty() {
                Some(format!("`{name}` asks for a number; only a `text` has choices"))
            } else {
                None
            }
        });
        wrong.map(|wrong| ("questions", wrong))
    }
}

impl Survey {
    /// Whether it is asked after a conversation that ended in this queue.
    pub fn is_for(&self, queue: Option<QueueId>) -> bool {
        self.queues.is_empty() || queue.is_some_and(|queue| self.queues.contains(&queue))
    }
}
