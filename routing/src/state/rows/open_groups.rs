//! An index of the conversations that are not closed, from which a page of a list is read without a scan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::conversation::Conversation;
use crate::event::Phase;
use crate::helpdesk::ConversationStatus;
use crate::ids::{Channel, ConversationId, Millis, QueueId};

/// The values that a group of conversations has in common. They are those that most lists filter by, and mean the same
/// as in [`crate::event::ConversationView`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenGroup {
    /// The queue.
    pub queue: Option<QueueId>,
    /// The phase, which is never [`Phase::Closed`].
    pub phase: Phase,
    /// The help desk status.
    pub status: ConversationStatus,
    /// The channel.
    pub channel: Arc<Channel>,
    /// The team's name.
    pub team: Option<String>,
    /// Whether the conversations are chats or calls.
    pub is_live: bool,
    /// Whether they have an assignee.
    pub is_assigned: bool,
    /// Whether they may name an agent for whom `Tenant::conversations_of_agent` omits them, such as a mentioned one.
    pub has_other_agents: bool,
    /// Whether they are marked as spam.
    pub is_spam: bool,
    /// Whether they are in quarantine.
    pub is_quarantined: bool,
    /// Whether an SLA clock has passed its warning threshold or its deadline.
    pub is_sla_at_risk: bool,
}

/// The start times and IDs of a group's conversations.
pub type OpenMembers = BTreeSet<(Millis, ConversationId)>;

/// A conversation's group, and its key in that group.
pub(crate) type Placement = (OpenGroup, (Millis, ConversationId));

/// Returns where a conversation belongs, or `None` if it is closed.
pub(crate) fn placement(row: &Conversation) -> Option<Placement> {
    let phase = row.stage.phase();
    if phase == Phase::Closed {
        return None;
    }
    let (triage, assignee) = (row.triage(), row.assignee());
    let group = OpenGroup {
        queue: row.queue,
        phase,
        status: row.status(),
        channel: Arc::clone(&row.channel),
        team: triage.team.clone(),
        is_live: row.is_live(),
        is_assigned: assignee.is_some(),
        has_other_agents: !row.features().mentioned.is_empty()
            || assignee.is_some_and(|assignee| row.involved().all(|agent| agent != assignee)),
        is_spam: triage.spam,
        is_quarantined: triage.quarantine.is_some(),
        is_sla_at_risk: !triage.spam && row.sla().is_some_and(|sla| sla.is_at_risk()),
    };
    Some((group, (row.started_at_ms, row.id)))
}

/// The groups that have a conversation.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenGroups(pub BTreeMap<OpenGroup, OpenMembers>);

impl OpenGroups {
    pub(crate) fn update(&mut self, before: Option<Placement>, after: Option<Placement>) {
        if before == after {
            return;
        }
        if let Some((group, key)) = before
            && let Some(members) = self.0.get_mut(&group)
        {
            members.remove(&key);
            if members.is_empty() {
                self.0.remove(&group);
            }
        }
        if let Some((group, key)) = after {
            self.0.entry(group).or_default().insert(key);
        }
    }
}
