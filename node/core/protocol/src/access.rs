//! Authorization rules, shared by the REST API, the WebSocket gateway, search and exports.
//!
//! The rules are pure functions of an [`Identity`] and a [`ConversationView`]. Every route and frame has a
//! [`Requirement`], which [`Identity::check`] enforces. An [`Action`] on a conversation has two checks:
//!
//! 1. [`permit`] checks whether the caller's permissions allow the action at all. A failure is reported as `forbidden`.
//! 2. [`permit_on`] also checks the specific conversation.
//!
//! Customers can access only their own conversations. People with `conversations:handle` can access those that they are
//! involved in, and can read or self-assign those waiting in their queues. They can also triage the unassigned
//! asynchronous conversations of those queues, and keep access to the ones that they resolved. With the role
//! `shared_inbox_agent` they also [cover](Identity::covers) for their colleagues in those queues. The other
//! `conversations:` permissions apply to every conversation in the caller's [`QueueScope`]. An inaccessible conversation
//! is reported as `unknown_conversation`, so that callers cannot probe for IDs.
//!
//! An agent's command carries an *epoch*, a number that identifies the agent's offer or assignment. Such a command is
//! *fenced*: it skips the second check, and the state machine verifies the agent and epoch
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
use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, CustomerId, Epoch, TenantId};
use routing::settings::AgentSettings;
use routing::settings::roles::API_KEY_PREFIX;

mod audit;
mod permission;
mod requirement;
mod rights;
mod visibility;

pub use routing::ids::SessionId;

pub use self::audit::Audit;
pub use self::permission::{
    BUILT_IN_ROLES, Permission, Permissions, QueueScope, UnknownPermission, built_in_role, needed_to_grant,
};
pub use self::requirement::Requirement;
pub use self::rights::RightsVersion;
pub use self::visibility::{MessageAuthor, Viewer, changes_assignee};

/// An authenticated caller in one tenant: a customer, a member of the workspace, an API key or the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The tenant of the caller's credential or, for the operator, the one in the request path.
    pub tenant: TenantId,
    /// The caller's kind and ID.
    pub who: IdentityKind,
    /// Trusted attributes from the caller's signed token. See [`crate::attribute::origin`].
    pub signed: Arc<BTreeMap<String, Value>>,
    /// What the caller may do. Customers have no permissions.
    pub permissions: Permissions,
    /// The queues that the caller's teams limit them to.
    pub queues: QueueScope,
    /// The session that the caller's credential belongs to, if any.
    pub session: Option<SessionId>,
    /// A hash of the versions of the custom role and teams that `permissions` and `queues` came from, or 0 if there are
    /// none. An open connection compares it to detect a change.
    pub fingerprint: u64,
}

/// The kind and ID of an authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdentityKind {
    /// A customer, identified by the subject of their token.
    Customer(CustomerId),
    /// A member of the workspace, in any role.
    Agent {
        /// The person's agent ID.
        agent: AgentId,
        /// The person's agent settings at the time of authentication.
        settings: Arc<AgentSettings>,
    },
    /// One of the tenant's API keys, identified by its name.
    ApiKey(String),
    /// The cluster's operator, identified by the name of their admin key, or a component of the node itself.
    Operator(String),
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
    /// Add or remove the customer's push subscriptions.
    SetPushSubscription,
    /// Change the conversation's status, assignee, team, queue or priority, mark it as spam, or merge it.
    Update,
}

impl Action {
    /// All actions, in declaration order.
    pub const ALL: [Self; 35] = [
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
        Self::Update,
    ];

    /// Returns what a caller needs in order to perform the action on at least some conversations.
    pub const fn requirement(self) -> Requirement {
        use Action::*;
        use Permission::{
            ConversationsHandle as Handle, ConversationsManage as Manage, ConversationsRead,
            ConversationsWrite as Write,
        };
        match self {
            Read => Requirement::customer_or(&[Handle, ConversationsRead]),
            Why => Requirement::any_of(&[Handle, ConversationsRead]),
            PostMessage | SetAttributes => Requirement::customer_or(&[Handle, Write]),
            PostNote | Tag => Requirement::any_of(&[Handle, Write]),
            MarkRead | Typing => Requirement::customer_or(&[Handle]),
            Close | Reopen | Resume | Schedule | CancelSchedule => Requirement::customer_or(&[Handle, Manage]),
            BringIn | Update => Requirement::any_of(&[Handle, Manage]),
            Pause | Transfer | Pull | AcceptOffer | DeclineOffer | FinishWrapUp | ExtendWrapUp | Invite
            | AnswerInvitation | Leave | RemoveParticipant | CompleteTransfer | Whisper => {
                Requirement::any_of(&[Handle])
            }
            Override | AssignByHand | JoinAs => Requirement::any_of(&[Manage]),
            RequestCallback => Requirement::customer_or(&[Manage]),
            WantPerson | Rate | SetPushSubscription => Requirement::customer_or(&[]),
        }
    }

    /// Returns the permission that allows the action on conversations that the caller is not involved in.
    const fn authority(self) -> Permission {
        use Action::*;
        match self {
            Read | Why => Permission::ConversationsRead,
            PostMessage | PostNote | SetAttributes | Tag | MarkRead | Typing => Permission::ConversationsWrite,
            _ => Permission::ConversationsManage,
        }
    }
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
    /// The caller may not write a reserved attribute. Contains a human-readable reason.
    #[error("{0}")]
    ReservedAttribute(String),
    /// An agent's request lacks the required epoch, the number that identifies their current offer or assignment.
    #[error("`epoch` is missing: agents must send the `epoch` value that they received with the offer or assignment")]
    EpochMissing,
}

impl Identity {
    /// Creates an identity with `permissions` in all queues, and no session or signed attributes.
    pub fn new(tenant: TenantId, who: IdentityKind, permissions: Permissions) -> Self {
        Self {
            tenant,
            who,
            signed: Arc::default(),
            permissions,
            queues: QueueScope::All,
            session: None,
            fingerprint: 0,
        }
    }

    /// Creates the identity of a customer who has no signed attributes.
    pub fn for_customer(tenant: TenantId, customer: CustomerId) -> Self {
        Self::new(tenant, IdentityKind::Customer(customer), Permissions::NONE)
    }

    /// Creates the identity of the operator, or of a component that acts on its own. It has all permissions.
    pub fn operator(tenant: TenantId, name: impl Into<String>) -> Self {
        Self::new(tenant, IdentityKind::Operator(name.into()), Permissions::ALL)
    }

    /// Returns whether the caller has `permission`.
    pub fn has(&self, permission: Permission) -> bool {
        self.permissions.contains(permission)
    }

    /// Checks that the caller has `permission`.
    ///
    /// # Errors
    /// Returns [`Denied::Forbidden`], which names the permission, if they do not.
    pub fn require(&self, permission: Permission) -> Result<(), Denied> {
        match self.has(permission) {
            true => Ok(()),
            false => Err(Denied::Forbidden(permission.denial())),
        }
    }

    /// Checks that the caller meets the requirement of a route or frame. Only people can handle conversations, so
    /// `conversations:handle` does not count for an API key.
    ///
    /// # Errors
    /// Returns [`Denied::Forbidden`] if they do not.
    pub fn check(&self, requirement: Requirement) -> Result<(), Denied> {
        let reason = match (requirement, &self.who) {
            (Requirement::Public | Requirement::Authenticated, _)
            | (Requirement::Staff, IdentityKind::Agent { .. })
            | (Requirement::Operator, IdentityKind::Operator(_))
            | (Requirement::AnyOf { customer: true, .. }, IdentityKind::Customer(_)) => return Ok(()),
            (Requirement::Staff, _) => PEOPLE_ONLY,
            (Requirement::Operator, _) => "only the cluster's operator can perform this action",
            (Requirement::AnyOf { .. }, IdentityKind::Customer(_)) => "customers cannot perform this action",
            (Requirement::AnyOf { permissions, .. }, who) => {
                let usable = match who {
                    IdentityKind::Agent { .. } => permissions,
                    _ => permissions.without(Permission::ConversationsHandle),
                };
                if !usable.intersection(self.permissions).is_empty() {
                    return Ok(());
                }
                match usable.iter().next() {
                    Some(permission) => permission.denial(),
                    None if permissions.is_empty() => "only customers can perform this action",
                    None => PEOPLE_ONLY,
                }
            }
        };
        Err(Denied::Forbidden(reason))
    }

    /// Returns whether the caller has all of `permissions` in all of `queues`, and so gains nothing by acting as someone
    /// who has them.
    pub fn includes(&self, permissions: Permissions, queues: &QueueScope) -> bool {
        permissions.is_subset(self.permissions) && queues.is_subset(&self.queues)
    }

    /// Returns whether the caller may read every conversation of the tenant.
    pub fn sees_all_conversations(&self) -> bool {
        self.has(Permission::ConversationsRead) && self.queues.is_all()
    }

    /// Returns whether the caller may perform `action` on conversations in their [`QueueScope`] without being involved
    /// in them.
    pub fn has_authority(&self, action: Action) -> bool {
        self.has(action.authority())
    }

    /// Returns whether the caller may perform `action` on this conversation without being involved in it.
    pub fn has_authority_over(&self, action: Action, view: &ConversationView) -> bool {
        self.has_authority(action) && self.queues.covers(view.queue)
    }

    /// Returns whether the caller handles conversations in a shared inbox.
    pub fn shares_inbox(&self) -> bool {
        matches!(&self.who, IdentityKind::Agent { settings, .. } if settings.shares_inbox())
            && self.has(Permission::ConversationsHandle)
    }

    /// Returns the permissions with which another caller gains nothing by acting as this one. See [`needed_to_grant`].
    pub fn needed_to_act_as(&self) -> Permissions {
        match &self.who {
            IdentityKind::Agent { settings, .. } => needed_to_grant(&settings.role, self.permissions),
            _ => self.permissions,
        }
    }

    /// Returns whether the caller reads whole queues, by permission or in a shared inbox.
    pub fn reads_queues(&self) -> bool {
        self.has(Permission::ConversationsRead) || self.shares_inbox()
    }

    /// Returns whether the conversation is in the caller's shared inbox, which has their own queues and those of their
    /// teams. They may read it, and add notes and tags.
    pub fn covers(&self, view: &ConversationView) -> bool {
        let (IdentityKind::Agent { settings, .. }, Some(queue)) = (&self.who, view.queue) else {
            return false;
        };
        let is_served = settings.queues.contains_key(&queue) || (!self.queues.is_all() && self.queues.contains(queue));
        is_served && self.shares_inbox()
    }

    /// Returns whether the caller may update the conversation in place of a colleague, which includes taking it over.
    ///
    /// That excludes a call in progress. A conversation that waits for routing needs `can_self_assign`.
    pub fn may_take_over(&self, view: &ConversationView) -> bool {
        let may_pick = matches!(&self.who, IdentityKind::Agent { settings, .. } if settings.can_self_assign);
        let is_available = !view.channel.is_spoken() && (may_pick || view.assignee.is_some());
        self.covers(view) && (view.phase == Phase::Closed || is_available)
    }

    /// Returns the user or key to record as the source of the caller's commands.
    pub fn principal(&self) -> Principal {
        match &self.who {
            IdentityKind::Customer(customer) => Principal::Customer(customer.clone()),
            IdentityKind::Agent { agent, .. } => Principal::Agent(*agent),
            IdentityKind::ApiKey(name) => Principal::Admin(format!("{API_KEY_PREFIX}{name}")),
            IdentityKind::Operator(name) => Principal::Admin(name.clone()),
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

    /// Returns the identity used for the caller's read receipts and typing indicators. Returns `None` for a
    /// key, which has neither.
    pub fn reader(&self) -> Option<Reader> {
        match &self.who {
            IdentityKind::Customer(_) => Some(Reader::Customer),
            IdentityKind::Agent { agent, .. } => Some(Reader::Agent(*agent)),
            IdentityKind::ApiKey(_) | IdentityKind::Operator(_) => None,
        }
    }

    /// Returns the caller's agent ID if they are a member of the workspace.
    pub fn agent(&self) -> Option<AgentId> {
        match &self.who {
            IdentityKind::Agent { agent, .. } => Some(*agent),
            IdentityKind::Customer(_) | IdentityKind::ApiKey(_) | IdentityKind::Operator(_) => None,
        }
    }

    /// Returns the caller's customer ID if they are a customer.
    pub fn customer(&self) -> Option<&CustomerId> {
        match &self.who {
            IdentityKind::Customer(customer) => Some(customer),
            _ => None,
        }
    }

    /// Returns the author to record for the caller's command.
    ///
    /// `epoch` is the number that identifies an assignment. A person who supplies it acts as the assignee, which the
    /// state machine verifies. Keys, and people without an `epoch`, act on their own authority, so call [`permit_on`]
    /// first. It is ignored for customers.
    ///
    /// # Errors
    /// Returns [`Denied::EpochMissing`] if `epoch` is `None` and the person can act only as an assignee.
    pub fn author(&self, epoch: Option<Epoch>) -> Result<Author, Denied> {
        let has_authority = self.has(Permission::ConversationsWrite) || self.has(Permission::ConversationsManage);
        match (&self.who, epoch) {
            (IdentityKind::Customer(_), _) => Ok(Author::Customer),
            (IdentityKind::Agent { agent, .. }, Some(epoch)) => Ok(Author::Agent { agent: *agent, epoch }),
            (IdentityKind::Agent { .. }, None) if !has_authority => Err(Denied::EpochMissing),
            _ => Ok(Author::Supervisor(self.principal())),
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
            None => true,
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
            IdentityKind::Customer(customer) => *customer == view.customer && !view.is_internal(),
            IdentityKind::Agent { agent, .. } => {
                owns(*agent, view)
                    || view.assignee == Some(*agent)
                    || view.also_offered.contains(agent)
                    || role_in(*agent, view).is_some()
                    || view.invited.iter().any(|(invited, _, _)| invited == agent)
                    || view.schedule.is_some_and(|schedule| waits_for(*agent, &schedule))
                    || is_mentioned(*agent, view)
            }
            IdentityKind::ApiKey(_) | IdentityKind::Operator(_) => false,
        }
    }

    /// Returns whether the caller may see the conversation, or even know that it exists.
    pub fn may_see(&self, view: &ConversationView) -> bool {
        let handles = self.has(Permission::ConversationsHandle);
        match &self.who {
            IdentityKind::Customer(_) => self.is_party_to(view),
            _ if self.has_authority_over(Action::Read, view) || self.covers(view) => true,
            IdentityKind::Agent { settings, .. } => {
                let is_in_own_queue = (matches!(view.phase, Phase::Waiting | Phase::Scheduled)
                    || view.is_open_to_triage())
                    && view.queue.is_some_and(|queue| settings.queues.contains_key(&queue));
                (handles && is_in_own_queue)
                    || ((handles || self.has_authority(Action::Read)) && self.is_party_to(view))
            }
            IdentityKind::ApiKey(_) | IdentityKind::Operator(_) => false,
        }
    }
}

const PEOPLE_ONLY: &str = "only a signed-in member of the workspace can perform this action";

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

/// Checks whether the caller's permissions allow `action`, regardless of the conversation.
///
/// # Errors
/// Returns [`Denied::Forbidden`] if the permissions, or the agent's settings, do not allow the action.
pub fn permit(identity: &Identity, action: Action) -> Result<(), Denied> {
    identity.check(action.requirement())?;
    match (&identity.who, action) {
        (IdentityKind::Agent { settings, .. }, Action::Pull)
            if !settings.can_self_assign && !identity.has_authority(action) =>
        {
            Err(Denied::Forbidden(
                "this agent is not allowed to self-assign conversations",
            ))
        }
        (_, Action::JoinAs) => identity.check(Requirement::Staff),
        _ => Ok(()),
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

/// Checks whether the caller may perform `action` on this conversation, including the check of [`permit`].
///
/// The conversation's phase and epoch are checked later, by the state machine.
///
/// # Errors
/// Returns [`Denied::Hidden`] if the caller may not see the conversation, and [`Denied::Forbidden`] if they may see it
/// but not perform the action.
pub fn permit_on(identity: &Identity, action: Action, view: &ConversationView) -> Result<(), Denied> {
    // A key that can only write may do so without being able to read.
    let has_authority = identity.has_authority_over(action, view);
    // An agent who has just given a conversation away cannot read it, but can take it back.
    let may_undo = matches!(action, Action::Update) && view.undo_by.is_some() && view.undo_by == identity.agent();
    if !has_authority && !may_undo && !identity.may_see(view) {
        return Err(Denied::Hidden);
    }
    permit(identity, action)?;
    let IdentityKind::Agent { agent, settings } = &identity.who else {
        // `permit` has checked a key's permission, and `may_see` that the conversation is the customer's.
        return Ok(());
    };
    let role = role_in(*agent, view);
    let wrong_role = Denied::Forbidden("your role in the conversation does not allow this action");
    let is_member = view.queue.is_some_and(|queue| settings.queues.contains_key(&queue));
    let may_edit = may_undo || view.assignee == Some(*agent) || (is_member && view.is_open_to_triage());
    match action {
        Action::Update | Action::Tag | Action::SetAttributes | Action::PostNote | Action::MarkRead if may_edit => {
            Ok(())
        }
        Action::Tag | Action::PostNote | Action::MarkRead if identity.covers(view) => Ok(()),
        Action::Update | Action::SetAttributes if identity.may_take_over(view) => Ok(()),
        // An offer is not enough to give a conversation away or resolve it.
        _ if owns(*agent, view) && action != Action::Update => Ok(()),
        // A typing indicator would reveal a participant who is hidden from the customer.
        Action::Typing if role.is_some_and(|role| !role.speaks()) => Err(wrong_role),
        _ if has_authority => Ok(()),
        Action::Read | Action::Why | Action::AnswerInvitation => Ok(()),
        Action::Pull if is_member => Ok(()),
        // A mentioned agent may reply with a note.
        Action::PostNote | Action::MarkRead if is_mentioned(*agent, view) => Ok(()),
        Action::CancelSchedule if view.schedule.is_some_and(|schedule| waits_for(*agent, &schedule)) => Ok(()),
        _ => match role {
            Some(role) if role_permits(role, action) => Ok(()),
            Some(_) => Err(wrong_role),
            None => Err(Denied::Forbidden("the conversation is not assigned to you")),
        },
    }
}

#[cfg(test)]
mod tests;

pub(crate) const STAFF: &str = routing::command::STAFF_ATTRIBUTES;

/// Returns whether customers may see the attribute `name`. Attributes with the prefix `staff.` are hidden from them.
pub fn for_customers(name: &str) -> bool {
    !name.starts_with(STAFF)
}
