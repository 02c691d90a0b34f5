//! Authorization rules for conversations, shared by the REST API and the WebSocket gateway.
//!
//! The rules are pure functions of an [`Identity`] and a [`ConversationView`]. There are two checks:
//!
//! 1. [`permit`] checks whether the caller's role allows the action at all. A failure is reported as `forbidden`.
//! 2. [`permit_on`] also checks the specific conversation.
//!
//! Customers can access only their own conversations. Agents can access those that they are involved in, and can read
//! or self-assign those waiting in their queues. Supervisors can access all of the tenant's conversations. An
//! inaccessible conversation is reported as `unknown_conversation`, so that callers cannot probe for IDs.
//!
//! An agent's command carries an *epoch*, a number that identifies the agent's offer or assignment. Such a command is
//! *fenced* ([`Identity::is_fenced`]): it skips the second check, and the state machine verifies the agent and epoch
//! instead. This allows an agent to retry a close, transfer or decline after the first attempt has ended their access.
//!
//! The second check is also skipped when a participant answers an invitation, whispers, leaves or ends a snooze. The
//! service layer filters the state machine's rejections so that they do not reveal inaccessible conversations.
//! Customers are never fenced, so their commands always need the second check.
//!
//! Every query and command runs in the identity's tenant. [`Viewer`] decides which parts of an accessible conversation
//! are shown.

use std::collections::BTreeMap;
use std::sync::Arc;

use routing::command::{Author, IdempotencyKey, Principal, Reader, Role, Schedule, ScheduleUntil, Value};
use routing::event::{ConversationView, Entry, EntryKind, Phase};
use routing::ids::{AgentId, CustomerId, Epoch, TenantId};
use routing::settings::AgentSettings;

mod permission;
mod rights;
mod visibility;

pub use routing::ids::SessionId;

pub use self::permission::{BUILT_IN_ROLES, Permission, Permissions, QueueScope, UnknownPermission, built_in_role};
pub use self::rights::RightsVersion;
pub use self::visibility::{MessageAuthor, Viewer, changes_assignee};

/// An authenticated caller: a customer, agent, supervisor or administrator of one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The tenant from the caller's token or, for an administrator, from the request path.
    pub tenant: TenantId,
    /// The caller's role and ID.
    pub who: IdentityKind,
    /// Trusted attributes from the caller's signed token. See [`crate::attribute::origin`].
    pub signed: Arc<BTreeMap<String, Value>>,
}

/// The role and ID of an authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdentityKind {
    /// A customer, identified by the subject of their token.
    Customer(CustomerId),
    /// An agent without supervisor permissions.
    Agent {
        /// The agent's ID.
        agent: AgentId,
        /// The agent's settings, including queues and permissions, at the time of authentication.
        settings: Arc<AgentSettings>,
    },
    /// An agent who has the supervisor role in both their token and their settings.
    Supervisor {
        /// The supervisor's agent ID.
        agent: AgentId,
        /// The supervisor's agent settings at the time of authentication.
        settings: Arc<AgentSettings>,
    },
    /// An administrator, identified by the name of their API key.
    Admin(String),
}

/// An operation on a conversation that requires authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Read or follow the conversation and its transcript.
    Read,
    /// Send a message that the customer can see.
    PostMessage,
    /// Add an internal note.
    PostNote,
    /// Mark the conversation's messages as read.
    MarkRead,
    /// Send a typing indicator.
    Typing,
    /// Set or remove the conversation's attributes.
    SetAttributes,
    /// Add or remove the conversation's tags.
    Tag,
    /// Add or remove an external participant, such as a courier.
    BringIn,
    /// Close the conversation.
    Close,
    /// Reopen a closed conversation.
    Reopen,
    /// Pause an assigned conversation.
    Pause,
    /// Resume a paused conversation.
    Resume,
    /// Transfer the conversation to a queue or another agent.
    Transfer,
    /// Override routing by changing the conversation's priority, queue or skills, or by moving it to the front.
    Override,
    /// Self-assign a waiting conversation.
    Pull,
    /// Manually assign the conversation to an agent.
    AssignByHand,
    /// Read the explanation of how the conversation was routed.
    Why,
    /// Accept an offer of the conversation.
    AcceptOffer,
    /// Decline an offer of the conversation.
    DeclineOffer,
    /// End the wrap-up period that follows the conversation.
    FinishWrapUp,
    /// Extend the wrap-up period that follows the conversation.
    ExtendWrapUp,
    /// Invite another agent to consult or to join a conference.
    Invite,
    /// Accept or decline an invitation to the conversation.
    AnswerInvitation,
    /// Join the conversation as a supervisor, to monitor, whisper or barge in.
    JoinAs,
    /// Leave a conversation that the caller joined as a participant.
    Leave,
    /// Remove a participant from the conversation, or cancel an agent's pending invitation.
    RemoveParticipant,
    /// Complete a warm transfer by making a participant the assignee.
    CompleteTransfer,
    /// Send a message that only the staff in the conversation can see.
    Whisper,
    /// Snooze the conversation.
    Schedule,
    /// Wake a snoozed conversation before its scheduled time.
    CancelSchedule,
    /// Request a callback for a waiting customer.
    RequestCallback,
    /// Request a handoff from a bot to a human agent.
    WantPerson,
    /// Submit the customer's satisfaction rating.
    Rate,
    /// Set or remove the customer's Web Push subscription.
    SetPushSubscription,
}

impl Action {
    /// All actions, in declaration order.
    pub const ALL: [Self; 34] = [
        Self::Read,
        Self::PostMessage,
        Self::PostNote,
        Self::MarkRead,
        Self::Typing,
        Self::SetAttributes,
        Self::Tag,
        Self::BringIn,
        Self::Close,
        Self::Reopen,
        Self::Pause,
        Self::Resume,
        Self::Transfer,
        Self::Override,
        Self::Pull,
        Self::AssignByHand,
        Self::Why,
        Self::AcceptOffer,
        Self::DeclineOffer,
        Self::FinishWrapUp,
        Self::ExtendWrapUp,
        Self::Invite,
        Self::AnswerInvitation,
        Self::JoinAs,
        Self::Leave,
        Self::RemoveParticipant,
        Self::CompleteTransfer,
        Self::Whisper,
        Self::Schedule,
        Self::CancelSchedule,
        Self::RequestCallback,
        Self::WantPerson,
        Self::Rate,
        Self::SetPushSubscription,
    ];
}

/// The reason why an action on a conversation was not authorized.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The caller may not see the conversation. The response must be the same as for one that does not exist.
    #[error("the conversation was not found")]
    Hidden,
    /// The caller lacks permission for the action. Contains a human-readable reason.
    #[error("not permitted: {0}")]
    Forbidden(&'static str),
    /// An agent's request lacks the required epoch, the number that identifies their current offer or assignment.
    #[error("`epoch` is missing: agents must send the `epoch` value that they received with the offer or assignment")]
    EpochMissing,
}

impl Identity {
    /// Returns the user or API key to record as the source of the caller's commands. Supervisors are recorded as
    /// agents.
    pub fn principal(&self) -> Principal {
        match &self.who {
            IdentityKind::Customer(customer) => Principal::Customer(customer.clone()),
            IdentityKind::Agent { agent, .. } | IdentityKind::Supervisor { agent, .. } => Principal::Agent(*agent),
            IdentityKind::Admin(name) => Principal::Admin(name.clone()),
        }
    }

    /// Builds the idempotency key for one of the caller's commands. `instance` identifies the client instance, and
    /// `number` identifies the command within it.
    pub fn key(&self, instance: u64, number: u64) -> IdempotencyKey {
        IdempotencyKey {
            principal: self.principal(),
            instance,
            number,
        }
    }

    /// Returns the identity used for the caller's read receipts and typing indicators. Returns `None` for an
    /// administrator, who has neither.
    pub fn reader(&self) -> Option<Reader> {
        match &self.who {
            IdentityKind::Customer(_) => Some(Reader::Customer),
            IdentityKind::Agent { agent, .. } | IdentityKind::Supervisor { agent, .. } => Some(Reader::Agent(*agent)),
            IdentityKind::Admin(_) => None,
        }
    }

    /// Returns the caller's agent ID if they are an agent or a supervisor.
    pub fn agent(&self) -> Option<AgentId> {
        match &self.who {
            IdentityKind::Agent { agent, .. } | IdentityKind::Supervisor { agent, .. } => Some(*agent),
            IdentityKind::Customer(_) | IdentityKind::Admin(_) => None,
        }
    }

    /// Returns the caller's customer ID if they are a customer.
    pub fn customer(&self) -> Option<&CustomerId> {
        match &self.who {
            IdentityKind::Customer(customer) => Some(customer),
            _ => None,
        }
    }

    /// Returns whether the caller is a supervisor or an administrator, and can therefore see the whole tenant.
    pub fn oversees(&self) -> bool {
        matches!(self.who, IdentityKind::Supervisor { .. } | IdentityKind::Admin(_))
    }

    /// Returns whether the caller's command can skip the per-conversation access check.
    ///
    /// This is true for agents, and for supervisors who supply an `epoch`, the number that identifies an assignment.
    /// The state machine then checks that the assignment is theirs.
    pub fn is_fenced(&self, epoch: Option<Epoch>) -> bool {
        match &self.who {
            IdentityKind::Agent { .. } => true,
            IdentityKind::Supervisor { .. } => epoch.is_some(),
            IdentityKind::Customer(_) | IdentityKind::Admin(_) => false,
        }
    }

    /// Returns the author to record for the caller's command.
    ///
    /// `epoch` is the number that identifies an assignment. An agent or supervisor who supplies it acts as the
    /// assignee. Administrators, and supervisors without an `epoch`, act with supervisor authority. It is ignored for
    /// customers.
    ///
    /// # Errors
    /// Returns [`Denied::EpochMissing`] if the caller is an agent and `epoch` is `None`.
    pub fn author(&self, epoch: Option<Epoch>) -> Result<Author, Denied> {
        match (&self.who, epoch) {
            (IdentityKind::Customer(_), _) => Ok(Author::Customer),
            (IdentityKind::Agent { agent, .. } | IdentityKind::Supervisor { agent, .. }, Some(epoch)) => {
                Ok(Author::Agent { agent: *agent, epoch })
            }
            (IdentityKind::Agent { .. }, None) => Err(Denied::EpochMissing),
            (IdentityKind::Supervisor { .. } | IdentityKind::Admin(_), None) | (IdentityKind::Admin(_), Some(_)) => {
                Ok(Author::Supervisor(self.principal()))
            }
        }
    }

    /// Returns the author to record for a message that the customer can see.
    ///
    /// This is the same as [`Self::author`], except that staff who joined the conversation as participants can write
    /// without an assignment `epoch`.
    ///
    /// Pass `None` as `view` if the caller cannot see the conversation. An agent is then assumed to be a former
    /// participant who may be retrying a message, which the state machine verifies.
    ///
    /// # Errors
    /// Returns [`Denied::EpochMissing`] if an agent who is not a participant gives no `epoch`.
    pub fn speaker(&self, epoch: Option<Epoch>, view: Option<&ConversationView>) -> Result<Author, Denied> {
        let takes_part = |agent: AgentId| match view {
            Some(view) => view.agent != Some(agent) && role_in(agent, view).is_some(),
            None => matches!(self.who, IdentityKind::Agent { .. }),
        };
        match (self.agent(), epoch) {
            (Some(agent), None) if takes_part(agent) => Ok(Author::Participant { agent }),
            _ => self.author(epoch),
        }
    }

    /// Returns whether the caller is directly involved in the conversation. Reads by staff who are not involved are
    /// recorded in the audit log.
    ///
    /// The customer is always involved. An agent is involved if they are assigned, participating, invited or mentioned,
    /// or have been offered the conversation. So is an agent that a snoozed conversation is waiting for.
    pub fn is_party_to(&self, view: &ConversationView) -> bool {
        match &self.who {
            IdentityKind::Customer(customer) => *customer == view.customer,
            IdentityKind::Agent { agent, .. } | IdentityKind::Supervisor { agent, .. } => {
                owns(*agent, view)
                    || view.also_offered.contains(agent)
                    || role_in(*agent, view).is_some()
                    || view.invited.iter().any(|(invited, _, _)| invited == agent)
                    || view.schedule.is_some_and(|schedule| waits_for(*agent, &schedule))
                    || is_mentioned(*agent, view)
            }
            IdentityKind::Admin(_) => false,
        }
    }

    /// Returns whether the caller may see the conversation, or even know that it exists.
    pub fn may_see(&self, view: &ConversationView) -> bool {
        match &self.who {
            IdentityKind::Customer(_) => self.is_party_to(view),
            IdentityKind::Agent { settings, .. } => {
                self.is_party_to(view)
                    || (matches!(view.phase, Phase::Waiting | Phase::Scheduled)
                        && view.queue.is_some_and(|queue| settings.queues.contains_key(&queue)))
            }
            IdentityKind::Supervisor { .. } | IdentityKind::Admin(_) => true,
        }
    }
}

/// Returns whether the conversation is offered or assigned to `agent`, including while paused or in wrap-up.
fn owns(agent: AgentId, view: &ConversationView) -> bool {
    view.agent == Some(agent)
}

/// Returns the recipient of a WebRTC signaling message sent by `from`.
///
/// Browser calls run only between the customer and the current assignee. Returns `None` for any other sender, or if
/// there is no assignee.
pub fn other_end(from: Reader, view: &ConversationView) -> Option<Reader> {
    let owner = view
        .agent
        .filter(|_| matches!(view.phase, Phase::Assigned | Phase::Paused))?;
    match from {
        Reader::Customer => Some(Reader::Agent(owner)),
        Reader::Agent(agent) if agent == owner => Some(Reader::Customer),
        _ => None,
    }
}

/// Returns whether a note in the conversation mentions `agent`.
fn is_mentioned(agent: AgentId, view: &ConversationView) -> bool {
    view.features.mentioned.contains(&agent)
}

/// Returns the assignee according to the most recent assignment change in the transcript `entries`.
///
/// Returns `Some(None)` if that change left the conversation unassigned, and `None` if the entries contain no such
/// change.
pub fn last_assignee(entries: &[Entry]) -> Option<Option<AgentId>> {
    entries.iter().rev().find_map(|entry| match entry.kind {
        EntryKind::Joined { agent } | EntryKind::TookOver { agent } => Some(Some(agent)),
        EntryKind::Left { .. } => Some(None),
        _ => None,
    })
}

fn waits_for(agent: AgentId, schedule: &Schedule) -> bool {
    matches!(schedule.until, ScheduleUntil::AgentReturns { agent: whom, .. } if whom == agent)
}

/// Returns the role in which `agent` has joined the conversation, or `None` if they have not. The assignee is not
/// considered a participant and has no role.
pub fn role_in(agent: AgentId, view: &ConversationView) -> Option<Role> {
    let found = view.participants.iter().find(|(participant, _)| *participant == agent);
    found.map(|(_, role)| *role)
}

/// Returns whether a participant with `role` may perform `action`.
fn role_permits(role: Role, action: Action) -> bool {
    match action {
        Action::Read | Action::Why | Action::MarkRead | Action::Leave | Action::AnswerInvitation => true,
        Action::PostMessage | Action::Typing => role.speaks(),
        Action::PostNote | Action::Whisper => role.whispers(),
        _ => false,
    }
}

/// Checks whether the caller's role allows `action`, regardless of the conversation.
///
/// # Errors
/// Returns [`Denied::Forbidden`] if the role, or the agent's settings, do not allow the action.
pub fn permit(identity: &Identity, action: Action) -> Result<(), Denied> {
    use Action::*;
    match (&identity.who, action) {
        (_, Read) => Ok(()),
        (IdentityKind::Customer(_), PostMessage | MarkRead | Typing | SetAttributes | Close | Reopen | Resume) => {
            Ok(())
        }
        (
            IdentityKind::Customer(_),
            Schedule | CancelSchedule | RequestCallback | WantPerson | Rate | SetPushSubscription,
        ) => Ok(()),
        (IdentityKind::Customer(_), _) => Err(Denied::Forbidden("customers cannot perform this action")),
        (_, WantPerson | SetPushSubscription) => Err(Denied::Forbidden("only customers can perform this action")),
        (_, Rate) => Err(Denied::Forbidden("only the customer can rate a conversation")),
        (IdentityKind::Agent { .. }, Override | AssignByHand | JoinAs | RequestCallback) => {
            Err(Denied::Forbidden("this action requires the supervisor role"))
        }
        (IdentityKind::Agent { settings, .. }, Pull) if !settings.can_self_assign => Err(Denied::Forbidden(
            "this agent is not allowed to self-assign conversations",
        )),
        (IdentityKind::Agent { .. } | IdentityKind::Supervisor { .. }, _) => Ok(()),
        (IdentityKind::Admin(_), Override | AssignByHand | Why | Close) => Ok(()),
        (IdentityKind::Admin(_), _) => Err(Denied::Forbidden("an API key cannot participate in conversations")),
    }
}

/// Checks whether the caller may set `keep_age` when snoozing, which preserves the conversation's queue position.
///
/// Only staff may set it. Customers keep their position by requesting a callback instead.
///
/// # Errors
/// Returns [`Denied::Forbidden`] if `keep_age` is set and the caller is a customer.
pub fn permit_keep_age(identity: &Identity, keep_age: bool) -> Result<(), Denied> {
    match identity.customer() {
        Some(_) if keep_age => Err(Denied::Forbidden("only staff can set `keep_age`")),
        _ => Ok(()),
    }
}

/// Checks whether the caller may perform `action` on this conversation, including the role check of [`permit`].
///
/// The conversation's phase and epoch are checked later, by the state machine.
///
/// # Errors
/// Returns [`Denied::Hidden`] if the caller may not see the conversation, and [`Denied::Forbidden`] if they may see it
/// but not perform the action.
pub fn permit_on(identity: &Identity, action: Action, view: &ConversationView) -> Result<(), Denied> {
    if !identity.may_see(view) {
        return Err(Denied::Hidden);
    }
    permit(identity, action)?;
    match &identity.who {
        IdentityKind::Agent { agent, .. } if owns(*agent, view) => Ok(()),
        IdentityKind::Agent { .. }
            if matches!(
                action,
                Action::Read | Action::Pull | Action::Why | Action::AnswerInvitation
            ) =>
        {
            Ok(())
        }
        // A mentioned agent may reply with a note.
        IdentityKind::Agent { agent, .. } if action == Action::PostNote && is_mentioned(*agent, view) => Ok(()),
        IdentityKind::Agent { agent, .. } => match role_in(*agent, view) {
            Some(role) if role_permits(role, action) => Ok(()),
            Some(_) => Err(Denied::Forbidden(
                "your role in the conversation does not allow this action",
            )),
            None => Err(Denied::Forbidden("the conversation is not assigned to you")),
        },
        // A typing indicator would reveal a supervisor who is hidden from the customer.
        IdentityKind::Supervisor { agent, .. } if action == Action::Typing && !owns(*agent, view) => {
            match role_in(*agent, view) {
                Some(role) if !role.speaks() => Err(Denied::Forbidden(
                    "your role in the conversation does not allow this action",
                )),
                _ => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;

pub(crate) const STAFF: &str = routing::command::STAFF_ATTRIBUTES;

/// Returns whether customers may see the attribute `name`. Attributes with the prefix `staff.` are hidden from them.
pub fn for_customers(name: &str) -> bool {
    !name.starts_with(STAFF)
}
