//! Generators of random commands for participants, snoozes, callbacks and ratings, for tests with a queue manager.

use proptest::prelude::*;
use routing::command::{Author, Command, Principal, Role, Schedule, ScheduleUntil};
use routing::event::Phase;
use routing::helpdesk::{Editor, StatusChange, Update};
use routing::ids::Millis;
use routing::state::Tenant;

use super::{agent, body, hold, pick, queue};

/// A template for a random participant, snooze, callback or rating command. Its numeric fields pick one of the existing
/// conversations or agents.
#[derive(Clone, Debug)]
pub(crate) enum Part {
    Invite(u8, u8, bool),
    Answer(u8, bool),
    Leave(u8),
    Complete(u8),
    Speak(u8),
    /// Snoozes a conversation: (conversation, duration in milliseconds, agent to wait for, `keep_age`).
    Snooze(u8, u16, Option<u8>, bool),
    Begin(u8),
    Callback(u8),
    Rate(u8, u8),
    /// Updates a conversation: (conversation, status, assignee, other fields).
    Update(u8, u8, Option<u8>, u8),
    Merge(u8, u8),
    SetDisabled(u8, bool),
}

pub(super) fn part() -> impl Strategy<Value = Part> {
    let any = any::<u8>;
    prop_oneof![
        4 => (any(), any(), prop::bool::ANY).prop_map(|(c, a, confer)| Part::Invite(c, a, confer)),
        5 => (any(), prop::bool::weighted(0.8)).prop_map(|(c, yes)| Part::Answer(c, yes)),
        1 => any().prop_map(Part::Leave),
        2 => any().prop_map(Part::Complete),
        1 => any().prop_map(Part::Speak),
        3 => (any(), 1..3_000u16, prop::option::of(any()), prop::bool::ANY)
            .prop_map(|(c, ms, whose, keep_age)| Part::Snooze(c, ms, whose, keep_age)),
        1 => any().prop_map(Part::Begin),
        2 => any().prop_map(Part::Callback),
        1 => (any(), 1..6u8).prop_map(|(c, rating)| Part::Rate(c, rating)),
        12 => (any(), any(), prop::option::of(any()), any()).prop_map(|(c, s, a, rest)| Part::Update(c, s, a, rest)),
        2 => (any(), any()).prop_map(|(c, source)| Part::Merge(c, source)),
        1 => (any(), prop::bool::ANY).prop_map(|(a, disabled)| Part::SetDisabled(a, disabled)),
    ]
}

impl Part {
    pub(crate) fn command(&self, tenant: &Tenant, now_ms: Millis) -> Option<Command> {
        let owned = [Phase::Assigned, Phase::Paused];
        let editor = || Editor {
            by: Principal::Agent(agent(0)),
            supervising: true,
        };
        Some(match self {
            Self::Update(c, status, assignee, rest) => {
                let snoozed = StatusChange::SnoozedUntil(now_ms + 10 * u64::from(*rest));
                let statuses = [
                    StatusChange::Open,
                    StatusChange::Pending,
                    snoozed,
                    StatusChange::Resolved,
                ];
                Command::UpdateConversation {
                    conversation: pick(tenant, *c, &[])?.conversation,
                    editor: editor(),
                    update: Box::new(Update {
                        status: statuses.get(usize::from(status % 6)).copied(),
                        assignee: assignee.map(|a| (a < 200).then(|| agent(a))),
                        queue: (rest % 5 == 1).then(|| queue(*rest)),
                        priority: (rest % 4 == 1).then_some(rest % 10),
                        spam: (rest % 7 == 1).then_some(true),
                        ..Update::default()
                    }),
                }
            }
            Self::Merge(c, source) => Command::MergeConversations {
                conversation: pick(tenant, *c, &[])?.conversation,
                source: pick(tenant, *source, &[])?.conversation,
                editor: editor(),
            },
            Self::SetDisabled(a, disabled) => Command::SetAgentDisabled {
                agent: agent(*a),
                disabled: *disabled,
            },
            Self::Invite(c, a, confer) => {
                let (conversation, by, epoch) = hold(pick(tenant, *c, &owned)?)?;
                let role = if *confer { Role::Conference } else { Role::Consult };
                Command::Invite {
                    conversation,
                    by,
                    epoch,
                    agent: agent(*a),
                    role,
                }
            }
            Self::Answer(c, accept) => {
                let all: Vec<_> = tenant.conversations(None).filter(|c| !c.invited.is_empty()).collect();
                let view = all.get(usize::from(*c) % all.len().max(1))?;
                Command::AnswerInvitation {
                    conversation: view.conversation,
                    agent: view.invited.first()?.0,
                    accept: *accept,
                }
            }
            Self::Leave(c) => {
                let view = pick(tenant, *c, &owned)?;
                Command::LeaveConversation {
                    conversation: view.conversation,
                    agent: view.participants.first()?.0,
                }
            }
            Self::Complete(c) => {
                let view = pick(tenant, *c, &owned)?;
                let to = view.participants.first()?.0;
                let (conversation, by, epoch) = hold(view)?;
                Command::CompleteTransfer {
                    conversation,
                    by,
                    epoch,
                    to,
                }
            }
            Self::Speak(c) => {
                let view = pick(tenant, *c, &owned)?;
                let author = Author::Participant {
                    agent: view.participants.first()?.0,
                };
                Command::PostMessage {
                    conversation: view.conversation,
                    author,
                    body: body(),
                }
            }
            Self::Snooze(c, ms, whose, keep_age) => {
                let latest_ms = now_ms + u64::from(*ms);
                let until = match whose {
                    Some(whose) => ScheduleUntil::AgentReturns {
                        agent: agent(*whose),
                        latest_ms,
                    },
                    None => ScheduleUntil::At { at_ms: latest_ms },
                };
                Command::Schedule {
                    conversation: pick(tenant, *c, &[])?.conversation,
                    by: Author::System,
                    schedule: Schedule {
                        until,
                        keep_age: *keep_age,
                    },
                }
            }
            Self::Begin(c) => Command::CancelSchedule {
                conversation: pick(tenant, *c, &[Phase::Scheduled])?.conversation,
                by: Author::Customer,
            },
            Self::Callback(c) => Command::RequestCallback {
                conversation: pick(tenant, *c, &[Phase::Waiting, Phase::Offered])?.conversation,
                by: Author::System,
                contact: "+81".into(),
            },
            Self::Rate(c, rating) => Command::Rate {
                conversation: pick(tenant, *c, &[])?.conversation,
                rating: *rating,
                comment: None,
            },
        })
    }
}
