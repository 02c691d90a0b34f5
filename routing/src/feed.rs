//! The feed of a tenant: what happened in it, numbered without gap, for whoever reads it later. It refers to entries and resources, and does
//! not repeat them. The state counts; the items themselves are told as [`Event`]s.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::contacts::ContactUpdate;
use crate::event::{AgentItem, AgentItemKind, Entry, Event};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, Seq};
use crate::limits;
use crate::resources::ResourceId;
use crate::view::Presence;

/// What an item of the feed tells.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum FeedItem {
    /// A conversation began.
    Started {
        conversation: ConversationId,
        customer: CustomerId,
        channel: Channel,
    },
    /// A conversation has an entry more.
    Entry { conversation: ConversationId, seq: Seq },
    /// An agent is there, or not any more.
    Presence { agent: AgentId, presence: Presence },
    /// A resource changed, or was removed.
    Resource { resource: ResourceId, version: u64 },
    /// Another version of the policy is in force.
    Policy { version: u64 },
    /// Something else is known of a customer.
    Customer { customer: CustomerId },
    /// What was said in a conversation is forgotten, for good: whoever has copies of it should do the same.
    Erased { conversation: ConversationId },
}

impl FeedItem {
    /// What the feed has of an event, if anything.
    pub fn of(event: &Event) -> Option<Self> {
        Some(match event {
            Event::Started {
                conversation,
                customer,
                channel,
                ..
            } => Self::Started {
                conversation: *conversation,
                customer: customer.clone(),
                channel: channel.clone(),
            },
            Event::Entry(Entry { conversation, seq, .. }) => Self::Entry {
                conversation: *conversation,
                seq: *seq,
            },
            Event::Agent(AgentItem {
                agent,
                kind: AgentItemKind::Presence { presence },
                ..
            }) => Self::Presence {
                agent: *agent,
                presence: presence.clone(),
            },
            Event::Resource(said) => Self::Resource {
                resource: said.resource.clone(),
                version: said.version,
            },
            Event::PolicyActivated { version } => Self::Policy { version: *version },
            Event::Customer(fact) if !matches!(fact.update, ContactUpdate::Feedback(_)) => Self::Customer {
                customer: fact.customer.clone(),
            },
            Event::Erased { conversation } => Self::Erased {
                conversation: *conversation,
            },
            _ => return None,
        })
    }
}

/// How far a feed goes, and since when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FeedCount {
    pub last: u64,
    /// With which number each part began: so it is known what is too old.
    parts: VecDeque<(Millis, u64)>,
}

impl FeedCount {
    pub(crate) fn grow(&mut self, items: u64, at_ms: Millis) {
        self.grow_with_retention(items, at_ms, (limits::FEED_RETENTION_MS, limits::FEED_PART_MS));
    }

    /// The same of what is kept for another time, and dropped in other parts.
    pub(crate) fn grow_with_retention(&mut self, items: u64, at_ms: Millis, (kept_ms, part_ms): (u64, u64)) {
        let after = |began: Millis, length: u64| began.saturating_add(length) <= at_ms;
        if self.parts.back().is_none_or(|(began, _)| after(*began, part_ms)) {
            self.parts.push_back((at_ms, self.last + 1));
        }
        // A part is too old when the next has been there for so long.
        while self.parts.get(1).is_some_and(|(began, _)| after(*began, kept_ms)) {
            self.parts.pop_front();
        }
        self.last += items;
    }

    /// The oldest that is kept, or the next when there is none.
    pub(crate) fn first(&self) -> u64 {
        self.parts.front().map_or(self.last + 1, |(_, first)| *first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feed_is_kept_for_its_time_and_not_much_longer() {
        let mut feed = FeedCount::default();
        assert_eq!((feed.first(), feed.last), (1, 0));
        let minute = 60_000_usize;
        for at_ms in (0..=limits::FEED_RETENTION_MS).step_by(minute) {
            feed.grow(2, at_ms);
        }
        assert_eq!(feed.first(), 1, "all of it has been there for less");
        let later = limits::FEED_RETENTION_MS + 3 * limits::FEED_PART_MS;
        feed.grow(1, later);
        let before = 2 * 3 * limits::FEED_PART_MS / minute as u64;
        assert_eq!(feed.first(), 1 + before, "parts are dropped whole");
        feed.grow(1, later + 2 * limits::FEED_RETENTION_MS);
        feed.grow(1, later + 3 * limits::FEED_RETENTION_MS);
        assert_eq!(
            feed.first(),
            feed.last - 1,
            "the newest of what is too old goes with the next"
        );
    }
}
