//! Reads customer feedback (ratings, survey answers and orders) from the row store.

use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use protocol::attribute::origin::for_rules;
use protocol::limits::PAGE_MAX;
use routing::command::Value;
use routing::contacts::{Feedback, FeedbackKind};
use routing::event::ConversationView;
use routing::ids::{Channel, ConversationId, Millis, QueueId, TenantId};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::{Paged, internal, page_read};
use crate::store::tables::{Decryptor, FEEDBACK, feedback_key};

/// The name of the conversation attribute that holds a topic. Feedback reports treat its value like one of the
/// conversation's tags.
const TOPIC: &str = "topic";

/// The position of a feedback row, as `(conversation, number)`. The number identifies the rating, survey or order.
pub type Position = (ConversationId, u64);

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

/// A page of feedback rows, ordered by position. An erased row is `None`, and an empty page marks the end.
pub type FeedbackPage = Vec<(Position, Option<FeedbackRow>)>;

impl Paged for (Position, Option<FeedbackRow>) {
    fn text_bytes(&self) -> usize {
        match self.1.as_ref().map(|heard| &heard.feedback.kind) {
            Some(FeedbackKind::Survey { comments: words, .. }) => words.values().map(String::len).sum(),
            _ => 0,
        }
    }
}

impl FeedbackRow {
    fn of(feedback: Feedback, view: ConversationView) -> Self {
        let mut topics: Vec<String> = view.features.tags.iter().cloned().collect();
        let (said, trusted) = for_rules(&view.attributes);
        if let Some(Value::Text(topic)) = trusted.get(TOPIC).or(said.get(TOPIC))
            && !topics.contains(topic)
        {
            topics.push(topic.clone());
        }
        Self {
            feedback,
            started_at_ms: view.started_at_ms,
            queue: view.queue,
            channel: view.channel,
            topics,
        }
    }
}

/// Executes the [`super::Feedback`] query.
pub(crate) fn page(
    (rows, decryptor): (&dyn RowStore, &Decryptor),
    (shard, tenant): (ShardId, TenantId),
    (from, until): (Position, ConversationId),
    view_of: impl Fn(ConversationId) -> Result<Option<ConversationView>, EngineError>,
) -> Result<FeedbackPage, EngineError> {
    let (from, until) = (feedback_key(tenant, from), feedback_key(tenant, (until, 0)));
    let found = rows.scan(shard, FEEDBACK, &from, &until, PAGE_MAX).map_err(internal)?;
    let read = found.iter().map(|(key, row)| {
        let (rest, number) = key.split_last_chunk().unwrap_or((&[], &[0; 8]));
        let id = ConversationId(rest.last_chunk().copied().map_or(0, u128::from_be_bytes));
        let heard = match decryptor.decrypt_for(id, row).map_err(internal)? {
            Some(feedback) => view_of(id)?.map(|view| FeedbackRow::of(feedback, view)),
            None => None,
        };
        Ok(((id, u64::from_be_bytes(*number)), heard))
    });
    page_read(read, PAGE_MAX)
}

/// The attribute that marks an outbound message as a survey invitation and names the survey. Such messages are exempt
/// from redaction, because a rule could mistake the link for a secret.
pub const SURVEY_INVITATION: &str = "staff.asks.survey";
