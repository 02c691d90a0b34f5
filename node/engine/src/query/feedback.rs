//! Reads ratings, survey answers and orders from their rows.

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

/// The attribute that says what a conversation is about, beside its tags.
const TOPIC: &str = "topic";

/// Where a row is: its conversation, and a number that follows from what it is.
pub type Position = (ConversationId, u64);

/// A row, with what reports tell lines apart by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedbackRow {
    /// What.
    pub feedback: Feedback,
    /// When its conversation began.
    pub started_at_ms: Millis,
    /// Where that was last.
    pub queue: Option<QueueId>,
    /// Its channel.
    pub channel: Channel,
    /// Its tags, and its attribute `topic`.
    pub topics: Vec<String>,
}

/// Rows in the order of their positions; `None`: it is forgotten. Empty: there are no more.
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

/// Answers [`super::Feedback`].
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

/// The attribute of such a message that names its survey. Masks leave the message alone: they would take its link for a secret.
pub const SURVEY_INVITATION: &str = "staff.asks.survey";
