//! The differences between two views of a conversation, which the event feed reports.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ConversationView, Phase};
use crate::command::Value;
use crate::conversation::features::Features;
use crate::helpdesk::ConversationStatus;
use crate::ids::{AgentId, ConversationId, CustomerId, Millis, QueueId};

/// The new value of a field of [`ConversationView`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConversationChange {
    /// The conversation's phase.
    Phase(Phase),
    /// The conversation's queue.
    Queue(Option<QueueId>),
    /// The agent who is assigned to the conversation, or to whom it is offered.
    Agent(Option<AgentId>),
    /// The conversation's priority.
    Priority(u8),
    /// Whether the customer is connected.
    CustomerPresent(bool),
    /// All of the conversation's tags.
    Tags(BTreeSet<String>),
    /// The attributes that changed. `None` means that the attribute was removed.
    Attributes(BTreeMap<String, Option<Value>>),
    /// The disposition code.
    Disposition(Option<String>),
    /// The customer's ID.
    Customer(CustomerId),
    /// The number at which the customer is called back.
    Callback(Option<String>),
    /// A routing detail, such as a deadline, an invitation or the required skills. It is reported only if the command
    /// has no other feed item for the conversation.
    Other,
    /// The conversation's number. It is reported only for a new conversation.
    Number(u64),
    /// The conversation's status.
    Status(ConversationStatus),
    /// The agent who owns the conversation.
    Assignee(Option<AgentId>),
    /// The name of the conversation's team.
    Team(Option<String>),
    /// Whether the conversation is spam.
    Spam(bool),
    /// The conversation that this one was merged into.
    MergedInto(Option<ConversationId>),
    /// The end of the snooze, in Unix milliseconds.
    SnoozedUntil(Option<Millis>),
    /// The reason why the conversation is in quarantine.
    Quarantine(Option<crate::conversation::quarantine::QuarantineReason>),
    /// The tags in the accompanying [`Self::Tags`] that are new.
    TagsAdded(BTreeSet<String>),
}

impl ConversationChange {
    /// Returns whether the value may be personal data, which must be stored encrypted.
    pub fn is_personal(&self) -> bool {
        match self {
            Self::Phase(_)
            | Self::Queue(_)
            | Self::Agent(_)
            | Self::Priority(_)
            | Self::CustomerPresent(_)
            | Self::Number(_)
            | Self::Status(_)
            | Self::Assignee(_)
            | Self::Team(_)
            | Self::Spam(_)
            | Self::Quarantine(_)
            | Self::MergedInto(_)
            | Self::SnoozedUntil(_)
            | Self::Other => false,
            Self::Tags(_)
            | Self::TagsAdded(_)
            | Self::Attributes(_)
            | Self::Disposition(_)
            | Self::Customer(_)
            | Self::Callback(_) => true,
        }
    }

    /// Returns the changes from `before` to `after`, except [`Self::Other`]. For a new conversation, `before` is `None`
    /// and the result has the initial values.
    pub(crate) fn between(before: Option<&ConversationView>, after: &ConversationView) -> Vec<Self> {
        let mut changes = Vec::new();
        if before.is_none_or(|before| before.phase != after.phase) {
            changes.push(Self::Phase(after.phase));
        }
        if before.and_then(|before| before.queue) != after.queue {
            changes.push(Self::Queue(after.queue));
        }
        if before.and_then(|before| before.agent) != after.agent {
            changes.push(Self::Agent(after.agent));
        }
        if before.is_none_or(|before| before.priority != after.priority) {
            changes.push(Self::Priority(after.priority));
        }
        if before.is_none_or(|before| before.customer_present != after.customer_present) {
            changes.push(Self::CustomerPresent(after.customer_present));
        }
        let (no_tags, no_attributes) = (BTreeSet::new(), BTreeMap::new());
        let old_tags = before.map_or(&no_tags, |before| &before.features.tags);
        if *old_tags != after.features.tags {
            changes.push(Self::Tags(after.features.tags.clone()));
            changes.push(Self::TagsAdded(&after.features.tags - old_tags));
        }
        if before.is_none_or(|before| before.attributes != after.attributes) {
            let old = before.map_or(&no_attributes, |before| &*before.attributes);
            let changed = changed_attributes(old, &after.attributes);
            if !changed.is_empty() {
                changes.push(Self::Attributes(changed));
            }
        }
        if before.and_then(|before| before.disposition.as_ref()) != after.disposition.as_ref() {
            changes.push(Self::Disposition(after.disposition.clone()));
        }
        if before.is_some_and(|before| before.customer != after.customer) {
            changes.push(Self::Customer(after.customer.clone()));
        }
        if before.and_then(|before| before.callback.as_ref()) != after.callback.as_ref() {
            changes.push(Self::Callback(after.callback.clone()));
        }
        if before.is_none() {
            changes.push(Self::Number(after.number));
        }
        if before.is_none_or(|before| before.status != after.status) {
            changes.push(Self::Status(after.status));
        }
        if before.and_then(|before| before.assignee) != after.assignee {
            changes.push(Self::Assignee(after.assignee));
        }
        if before.and_then(|before| before.team.as_ref()) != after.team.as_ref() {
            changes.push(Self::Team(after.team.clone()));
        }
        if before.is_some_and(|before| before.spam) != after.spam {
            changes.push(Self::Spam(after.spam));
        }
        if before.and_then(|before| before.quarantine) != after.quarantine {
            changes.push(Self::Quarantine(after.quarantine));
        }
        if before.and_then(|before| before.merged_into) != after.merged_into {
            changes.push(Self::MergedInto(after.merged_into));
        }
        if before.and_then(|before| before.snoozed_until_ms) != after.snoozed_until_ms {
            changes.push(Self::SnoozedUntil(after.snoozed_until_ms));
        }
        changes
    }

    /// Returns whether two views differ in more than read positions and the data that clients never see.
    pub(crate) fn any_between(before: ConversationView, after: ConversationView) -> bool {
        let (old, new) = (&before.features, &after.features);
        let features_differ = old.tags != new.tags
            || old.mentioned != new.mentioned
            || old.external_participants != new.external_participants
            || old.automated_attributes != new.automated_attributes;
        let rest = |view| ConversationView {
            read: Vec::new(),
            features: Features::NONE,
            ..view
        };
        features_differ || rest(before) != rest(after)
    }
}

fn changed_attributes(old: &BTreeMap<String, Value>, new: &BTreeMap<String, Value>) -> BTreeMap<String, Option<Value>> {
    let names = old.keys().chain(new.keys());
    names
        .filter(|name| old.get(*name) != new.get(*name))
        .map(|name| (name.clone(), new.get(name).cloned()))
        .collect()
}
