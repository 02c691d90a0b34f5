//! Customer feedback in the forms that reports read.

use protocol::attribute::origin::for_rules;
use routing::command::Value;
use routing::contacts::{Feedback, FeedbackKind};
use routing::event::ConversationView;
use routing::ids::{Channel, Millis, QueueId};
use serde::{Deserialize, Serialize};

/// The name of the conversation attribute that holds a topic. Feedback reports treat its value like one of the
/// conversation's tags.
const TOPIC: &str = "topic";

/// A rating, survey response or order, together with the details of its conversation that reports use for grouping.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedbackRow {
    /// The rating, survey response or order.
    pub feedback: Feedback,
    /// The time at which the conversation started, in Unix milliseconds.
    pub started_at_ms: Millis,
    /// The conversation's last queue, if it had one.
    pub queue: Option<QueueId>,
    /// The conversation's channel.
    pub channel: Channel,
    /// The conversation's tags and the value of its `topic` attribute.
    pub topics: Vec<String>,
}

impl FeedbackRow {
    pub(crate) fn of(feedback: Feedback, view: &ConversationView) -> Self {
        let mut topics: Vec<String> = view.features.tags.iter().cloned().collect();
        let (claimed, trusted) = for_rules(&view.attributes);
        if let Some(Value::Text(topic)) = trusted.get(TOPIC).or(claimed.get(TOPIC))
            && !topics.contains(topic)
        {
            topics.push(topic.clone());
        }
        Self {
            feedback,
            started_at_ms: view.started_at_ms,
            queue: view.queue,
            channel: view.channel.clone(),
            topics,
        }
    }
}

/// The part of a [`FeedbackRow`] that reports add up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedbackScore {
    /// The number that identifies the feedback within its conversation.
    pub number: u64,
    /// The row without comments, survey name and order ID.
    pub row: FeedbackRow,
    /// Whether the full row has comments.
    pub has_comments: bool,
}

impl FeedbackScore {
    pub(crate) fn of((number, mut feedback): (u64, Feedback), view: &ConversationView) -> Self {
        let has_comments = match &mut feedback.kind {
            FeedbackKind::Survey { survey, comments, .. } => {
                *survey = None;
                !std::mem::take(comments).is_empty()
            }
            FeedbackKind::Order { id, .. } => {
                id.clear();
                false
            }
        };
        Self {
            number,
            row: FeedbackRow::of(feedback, view),
            has_comments,
        }
    }
}
