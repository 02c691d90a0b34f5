//! Sample data for tests.

use routing::ids::{Channel, ConversationId, CustomerId};

use crate::document::{ConversationDocument, Position};

/// Returns an ID under the default retention rule whose timestamp is `number`.
pub(crate) fn id(number: u64) -> ConversationId {
    ConversationId((u128::from(number) << 80) | (0xabc << 24))
}

/// Returns a conversation that started at the time `number`.
pub(crate) fn conversation(number: u64, messages: &[&str]) -> ConversationDocument {
    let (channel, customer) = (Channel("web_chat".to_owned()), CustomerId(format!("customer-{number}")));
    ConversationDocument {
        started_at_ms: number,
        updated_at_ms: number,
        text: messages.iter().map(|&message| message.to_owned()).collect(),
        ..ConversationDocument::new(id(number), channel, customer)
    }
}

pub(crate) fn position(feed: u64) -> Position {
    Position { feed, rebuild: None }
}
