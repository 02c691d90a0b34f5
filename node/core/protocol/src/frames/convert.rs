//! Conversions between frames and the corresponding types of the `routing` crate.

use routing::command::{Body, PresenceChange, Schedule, ScheduleUntil, TransferTarget};
use routing::event::{AgentItem, AgentItemKind, Receipt};

use super::{Ack, LeftReason, RequestedPresence, ScheduledFor, ServerFrame, Target, Text};

impl ServerFrame {
    /// Converts an item of an agent's notification stream to the frame that delivers it.
    pub fn of_item(item: &AgentItem) -> Self {
        let (agent_seq, at_ms) = (item.agent_seq, item.at_ms);
        match item.kind.clone() {
            AgentItemKind::Offered {
                conversation,
                epoch,
                deadline_ms,
                queue,
                channel,
                customer,
            } => Self::Offered {
                agent_seq,
                at_ms,
                conversation,
                epoch,
                deadline_ms,
                queue,
                channel,
                customer: customer.0,
            },
            AgentItemKind::OfferEnded {
                conversation,
                epoch,
                outcome,
            } => Self::OfferEnded {
                agent_seq,
                at_ms,
                conversation,
                epoch,
                outcome,
            },
            AgentItemKind::Assigned {
                conversation,
                epoch,
                queue,
                channel,
                customer,
            } => Self::Assigned {
                agent_seq,
                at_ms,
                conversation,
                epoch,
                queue,
                channel,
                customer: customer.0,
            },
            AgentItemKind::Unassigned {
                conversation,
                epoch,
                reason,
            } => Self::Unassigned {
                agent_seq,
                at_ms,
                conversation,
                epoch,
                reason,
            },
            AgentItemKind::WrapUp {
                conversation,
                epoch,
                deadline_ms,
            } => Self::WrapUp {
                agent_seq,
                at_ms,
                conversation,
                epoch,
                deadline_ms,
            },
            AgentItemKind::WrapUpEnded { conversation, epoch } => Self::WrapUpEnded {
                agent_seq,
                at_ms,
                conversation,
                epoch,
            },
            AgentItemKind::Presence { presence } => Self::Presence {
                agent_seq,
                at_ms,
                presence,
            },
            AgentItemKind::Invited {
                conversation,
                role,
                by,
                deadline_ms,
            } => Self::Invited {
                agent_seq,
                at_ms,
                conversation,
                role,
                by,
                deadline_ms,
            },
            AgentItemKind::InvitationEnded { conversation, outcome } => Self::InvitationEnded {
                agent_seq,
                at_ms,
                conversation,
                outcome,
            },
            AgentItemKind::Joined { conversation, role } => Self::JoinedAs {
                agent_seq,
                at_ms,
                conversation,
                role,
            },
            AgentItemKind::Left {
                conversation,
                role,
                why,
            } => Self::LeftAs {
                agent_seq,
                at_ms,
                conversation,
                role,
                reason: match why.as_str() {
                    AgentItemKind::BECAME_ASSIGNEE => LeftReason::BecameAssignee,
                    AgentItemKind::REMOVED => LeftReason::Removed,
                    _ => LeftReason::Other,
                },
                why,
            },
            AgentItemKind::Mentioned { conversation, seq, by } => Self::Mentioned {
                agent_seq,
                at_ms,
                conversation,
                seq,
                by,
            },
        }
    }
}

impl Ack {
    /// Creates the acknowledgment for the client frame `id` from its command's receipt.
    pub fn of(id: u64, receipt: &Receipt) -> Self {
        Self {
            id,
            conversation: receipt.conversation,
            seq: receipt.seq,
            epoch: receipt.epoch,
            at_ms: receipt.at_ms,
            repeated: receipt.repeated,
        }
    }
}
impl From<Text> for Body {
    fn from(text: Text) -> Self {
        Self {
            media_type: text.media_type,
            text: text.text,
        }
    }
}

impl From<Target> for TransferTarget {
    fn from(target: Target) -> Self {
        match target {
            Target::Queue { queue } => Self::Queue(queue),
            Target::Agent { agent, wait_ms } => Self::Agent { agent, wait_ms },
        }
    }
}

impl From<RequestedPresence> for PresenceChange {
    fn from(wanted: RequestedPresence) -> Self {
        match wanted {
            RequestedPresence::Available => Self::Available,
            RequestedPresence::Away { reason } => Self::Away(reason),
            RequestedPresence::Draining => Self::Draining,
        }
    }
}

impl From<ScheduledFor> for Schedule {
    fn from(later: ScheduledFor) -> Self {
        let until = match later.agent {
            None => ScheduleUntil::At { at_ms: later.at_ms },
            Some(agent) => ScheduleUntil::AgentReturns {
                agent,
                latest_ms: later.at_ms,
            },
        };
        Self {
            until,
            keep_age: later.keep_age,
        }
    }
}

impl From<Schedule> for ScheduledFor {
    fn from(schedule: Schedule) -> Self {
        let (at_ms, agent) = match schedule.until {
            ScheduleUntil::At { at_ms } => (at_ms, None),
            ScheduleUntil::AgentReturns { agent, latest_ms } => (latest_ms, Some(agent)),
        };
        Self {
            at_ms,
            agent,
            keep_age: schedule.keep_age,
        }
    }
}

#[cfg(test)]
mod tests {
    use routing::command::Role;
    use routing::ids::{AgentId, ConversationId};

    use super::*;

    #[test]
    fn the_stored_text_of_a_departure_has_a_stable_reason() {
        for (why, reason) in [
            ("became the assignee", "became_assignee"),
            ("removed", "removed"),
            ("closed", "other"),
        ] {
            let item = AgentItem {
                agent: AgentId(1),
                agent_seq: 1,
                at_ms: 1,
                kind: AgentItemKind::Left {
                    conversation: ConversationId(1),
                    role: Role::Consult,
                    why: why.to_owned(),
                },
            };
            assert_eq!(serde_json::json!(ServerFrame::of_item(&item))["reason"], reason);
        }
    }
}
