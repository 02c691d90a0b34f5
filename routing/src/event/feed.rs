//! A tenant's event feed: a gapless, numbered sequence of changes that consumers read at their own pace.
//!
//! Feed items are derived from [`Event`]s. They refer to transcript entries and resources instead of copying them. The
//! replicated state holds only the number of items, not the items themselves.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::event::{AgentItem, AgentItemKind, ConversationChange, Entry, EntryKind, Event};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, Seq};
use crate::limits;
use crate::payload::Principal;
use crate::platform::contacts::{ContactUpdate, FeedbackKind};
use crate::platform::keys::CustomerNumber;
use crate::settings::resources::ResourceId;
use crate::view::Presence;

/// An item in a tenant's event feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedItem {
    /// A new conversation was created.
    Started {
        /// The ID of the new conversation.
        conversation: ConversationId,
        /// The customer to be served.
        customer: CustomerId,
        /// The channel that the conversation takes place on.
        channel: Channel,
    },
    /// An entry, such as a message, was appended to a conversation's transcript.
    Entry {
        /// The conversation that the entry belongs to.
        conversation: ConversationId,
        /// The entry's sequence number in the transcript.
        seq: Seq,
    },
    /// An agent's presence status changed.
    Presence {
        /// The agent whose status changed.
        agent: AgentId,
        /// The agent's new presence status.
        presence: Presence,
    },
    /// A configuration resource was created, replaced or deleted.
    Resource {
        /// The kind and name of the resource that changed.
        resource: ResourceId,
        /// The version number that the change created.
        version: u64,
    },
    /// A new version of the routing policy took effect.
    Policy {
        /// The number of the new policy version.
        version: u64,
    },
    /// A customer's contact record was updated.
    Customer {
        /// The customer whose contact record changed.
        customer: CustomerId,
    },
    /// A conversation's content was permanently erased. Consumers should delete their own copies of it.
    Erased {
        /// The conversation whose content was erased.
        conversation: ConversationId,
    },
    /// A transcript entry was redacted. Consumers should replace their own copies of it.
    Redacted {
        /// The conversation that the entry belongs to.
        conversation: ConversationId,
        /// The sequence number of the redacted entry.
        seq: Seq,
    },
    /// Fields of a conversation changed, such as its status, assignee, tags or attributes.
    Updated {
        /// The conversation that changed.
        conversation: ConversationId,
        /// The new values. A reader gets none if the conversation has since been erased.
        changes: Vec<ConversationChange>,
    },
    /// A customer answered a survey.
    Survey {
        /// The conversation that the survey is about.
        conversation: ConversationId,
    },
    /// An order was attributed to a conversation.
    Order {
        /// The conversation that led to the order.
        conversation: ConversationId,
    },
    /// A customer's contact record was permanently erased. Consumers should delete their own copies of it.
    CustomerErased {
        /// The hash under which the record was stored.
        number: CustomerNumber,
    },
    /// A conversation was imported. This is the only item for its transcript.
    Imported {
        /// The imported conversation.
        conversation: ConversationId,
    },
    /// Another system posted an event. A reader gets `None` if its contact or conversation has since been erased.
    External(Option<std::sync::Arc<crate::platform::automation::ExternalEvent>>),
    /// A conversation's quality review was submitted, changed or deleted.
    Review {
        /// The reviewed conversation.
        conversation: ConversationId,
    },
    /// An import created or completed a contact or company.
    CustomerImported {
        /// The ID of the contact or company.
        customer: CustomerId,
    },
    /// A feature published an event.
    Feature(std::sync::Arc<crate::platform::feature_history::FeatureEvent>),
}

impl FeedItem {
    /// Returns the conversation that the item reports a change of, if any.
    pub fn conversation(&self) -> Option<ConversationId> {
        match self {
            Self::Started { conversation, .. }
            | Self::Entry { conversation, .. }
            | Self::Erased { conversation }
            | Self::Redacted { conversation, .. }
            | Self::Updated { conversation, .. }
            | Self::Survey { conversation }
            | Self::Imported { conversation }
            | Self::Review { conversation }
            | Self::Order { conversation } => Some(*conversation),
            Self::Feature(event) => event.conversation,
            Self::Presence { .. }
            | Self::Resource { .. }
            | Self::Policy { .. }
            | Self::External(_)
            | Self::Customer { .. }
            | Self::CustomerImported { .. }
            | Self::CustomerErased { .. } => None,
        }
    }

    /// Returns whether an event appears in the feed. Unlike [`Self::of`], this does not copy the frequent items' data.
    pub fn exists_for(event: &Event) -> bool {
        matches!(event, Event::Started { .. } | Event::Updated { .. }) || Self::of(event).is_some()
    }

    /// Returns the feed item for an event, or `None` if the event does not appear in the feed.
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
            Event::Redacted { entry, .. } | Event::Edited { entry, .. } => Self::Redacted {
                conversation: entry.conversation,
                seq: entry.seq,
            },
            // The item above already reports it, and archived conversations have no such entry.
            Event::Entry(Entry {
                kind: EntryKind::Redacted { .. },
                ..
            }) => return None,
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
            Event::Resource(saved) => Self::Resource {
                resource: saved.resource.clone(),
                version: saved.version,
            },
            Event::PolicyActivated { version } => Self::Policy { version: *version },
            Event::Customer(fact) => match &fact.update {
                ContactUpdate::Feedback(feedback) => {
                    let conversation = feedback.conversation;
                    match feedback.kind {
                        FeedbackKind::Survey { .. } => Self::Survey { conversation },
                        FeedbackKind::Order { .. } => Self::Order { conversation },
                        FeedbackKind::Review(_) => Self::Review { conversation },
                    }
                }
                _ => Self::Customer {
                    customer: fact.customer.clone(),
                },
            },
            Event::Imported {
                closed: Some(closed), ..
            } => Self::Imported {
                conversation: closed.view.conversation,
            },
            Event::ImportedOpen { conversation, .. } => Self::Imported {
                conversation: *conversation,
            },
            // The unverified fields of an imported contact are a second record.
            Event::ContactImported(record)
                if matches!(record.update, ContactUpdate::Fields(_))
                    && !matches!(record.by, Principal::Customer(_)) =>
            {
                Self::CustomerImported {
                    customer: record.customer.clone(),
                }
            }
            Event::External(event) => Self::External(Some(event.clone())),
            Event::Feature(event) => Self::Feature(event.clone()),
            Event::CustomerErased { number } => Self::CustomerErased { number: *number },
            Event::Updated { conversation, changes } => Self::Updated {
                conversation: *conversation,
                changes: changes.clone(),
            },
            Event::Erased { conversation } => Self::Erased {
                conversation: *conversation,
            },
            _ => return None,
        })
    }
}

/// The range of item numbers that a feed or audit log currently retains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FeedCount {
    pub last: u64,
    /// The time segments of the feed or audit log, as (start time, number of the first item), oldest first. All items
    /// in a segment expire together.
    parts: VecDeque<(Millis, u64)>,
}

impl FeedCount {
    pub(crate) fn grow(&mut self, items: u64, at_ms: Millis) {
        self.grow_with_retention(items, at_ms, (limits::FEED_RETENTION_MS, limits::FEED_PART_MS));
    }

    /// Adds `items` to the item count and discards expired items. Items are grouped into time segments of `part_ms`
    /// milliseconds, and a segment expires once all of its items are older than `kept_ms`.
    pub(crate) fn grow_with_retention(&mut self, items: u64, at_ms: Millis, (kept_ms, part_ms): (u64, u64)) {
        let after = |began: Millis, length: u64| began.saturating_add(length) <= at_ms;
        if self.parts.back().is_none_or(|(began, _)| after(*began, part_ms)) {
            self.parts.push_back((at_ms, self.last + 1));
        }
        // A segment expires once its successor is older than the retention period.
        while self.parts.get(1).is_some_and(|(began, _)| after(*began, kept_ms)) {
            self.parts.pop_front();
        }
        self.last += items;
    }

    /// Returns the sequence number of the oldest retained item. If there are no items, returns the number that the next
    /// one will get.
    pub(crate) fn first(&self) -> u64 {
        self.parts.front().map_or(self.last + 1, |(_, first)| *first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn feed_drops_segments_after_retention() {
        let mut feed = FeedCount::default();
        assert_eq!((feed.first(), feed.last), (1, 0));
        let minute = 60_000_usize;
        for at_ms in (0..=limits::FEED_RETENTION_MS).step_by(minute) {
            feed.grow(2, at_ms);
        }
        assert_eq!(feed.first(), 1, "no segment has expired yet");
        let later = limits::FEED_RETENTION_MS + 3 * limits::FEED_PART_MS;
        feed.grow(1, later);
        let before = 2 * 3 * limits::FEED_PART_MS / minute as u64;
        assert_eq!(feed.first(), 1 + before, "segments are dropped whole");
        feed.grow(1, later + 2 * limits::FEED_RETENTION_MS);
        feed.grow(1, later + 3 * limits::FEED_RETENTION_MS);
        assert_eq!(
            feed.first(),
            feed.last - 1,
            "a segment is retained until its successor is old enough"
        );
    }
}
