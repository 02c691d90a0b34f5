//! What every feature needs to reach a person who is not looking.
//!
//! Staff and customers share one [`escalation`] rule. To notify staff, a feature stores a [`Notice`]. The
//! `notifications` feature then resolves the recipients, checks their access and applies their preferences.
//!
//! ```no_run
//! use engine::notifications::{Notice, NotificationKind, Recipients, send};
//! use protocol::access::Permission;
//!
//! # async fn example(state: &engine::AppState, tenant: routing::ids::TenantId) -> Result<(), runtime::problem::Problem> {
//! let administrators = Recipients::Permission(Permission::SettingsWrite);
//! let notice = Notice {
//!     reference: "channel/support".to_owned(),
//!     detail: Some("The mailbox `support` cannot sign in.".to_owned()),
//!     path: Some("/settings/channels".to_owned()),
//!     ..Notice::new(administrators, NotificationKind::Alert)
//! };
//! send(state, tenant, &notice).await
//! # }
//! ```

pub mod escalation;

use std::cmp::Reverse;
use std::time::Duration;

use protocol::access::Permission;
use routing::ids::{AgentId, ConversationId, Millis, QueueId, TenantId};
use routing::platform::records::MARKS_COLLECTION;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::AppState;
use crate::service::records::{Batch, Collection, KeyRange};

/// The notices that have not reached their recipients yet. A key starts with the [`outbox_time`] at which it is due.
pub const OUTBOX: Collection<Notice> = Collection::new("notifications.outbox");
/// Each member's marks, by [`Mark::key`]. A write updates the member's views. The `notifications` feature writes it.
pub const MARKS: Collection<()> = Collection::new(MARKS_COLLECTION);

/// A member's mark on a conversation. It grants no access.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// They are notified of its activity, and their colleagues see that.
    Follow,
    /// They want to find it again. Only they see it.
    Star,
}

impl Mark {
    /// Returns the name that stands for it in keys.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Follow => "follow",
            Self::Star => "star",
        }
    }

    /// Returns the key in [`MARKS`] that exists while `agent` has this mark on `conversation`.
    pub fn key(self, agent: AgentId, conversation: ConversationId) -> String {
        format!("{}{conversation}", self.prefix(agent))
    }

    fn prefix(self, agent: AgentId) -> String {
        format!("{agent}/{}/", self.as_str())
    }
}

/// What a member of staff is notified of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NotificationKind {
    /// A conversation is waiting in one of their queues.
    Waiting,
    /// A conversation is waiting, and nobody in its queue is available.
    Unattended,
    /// A conversation was assigned to them.
    Assigned,
    /// The snooze of their conversation ended.
    SnoozeEnded,
    /// The time of a reminder that they set has come.
    Reminder,
    /// A note mentions them.
    Mention,
    /// The customer or a third party wrote in their conversation.
    Reply,
    /// A conversation that they follow has a new message or note.
    Followed,
    /// A colleague added them to the followers of a conversation.
    FollowerAdded,
    /// A message could not be delivered.
    DeliveryFailed,
    /// A scheduled reply was held or has failed.
    ScheduledReplyStopped,
    /// An action of an automation rule failed in their conversation.
    AutomationFailed,
    /// An SLA deadline is near.
    SlaWarning,
    /// An SLA deadline has passed.
    SlaBreach,
    /// A request for time off awaits their decision.
    TimeOffRequested,
    /// A shift swap awaits their decision.
    SwapRequested,
    /// A colleague asks them to swap a shift.
    SwapProposed,
    /// An action of an AI agent awaits their decision.
    AiApproval,
    /// A disputed quality review awaits their decision.
    ReviewDisputed,
    /// A colleague's draft of an article awaits their review.
    ArticleSuggested,
    /// A quality review of their work was submitted or edited.
    Reviewed,
    /// Their dispute of a quality review was decided.
    DisputeResolved,
    /// Their request for time off or a swap was approved.
    RequestApproved,
    /// Their request for time off or a swap was denied, declined or canceled.
    RequestDenied,
    /// Their published shifts changed.
    ScheduleChanged,
    /// A supervisor changed their status, or signed them out.
    StatusChanged,
    /// A supervisor gave their open conversations to others.
    WorkReassigned,
    /// An automation rule notifies them.
    Rule,
    /// The workspace has a problem that they can fix.
    Alert,
    /// A push notification could not be sent to them.
    PushFailed,
    /// A notification could not be sent to them by email.
    EmailFailed,
    /// A chat, a call or an invitation is ringing for them. It is only pushed, and never listed.
    Offer,
}

/// Who gets a notice. Bots and disabled members never do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Recipients {
    /// These members.
    Agents(Vec<AgentId>),
    /// The members of a queue.
    Queue(QueueId),
    /// The members of the team with this name.
    Team(String),
    /// The members who have a permission. They stop seeing the notification if they lose it.
    Permission(Permission),
    /// The assignee of the notice's conversation. Without one, the members of its queue, or the supervisors of a queue
    /// that is large or empty.
    Responsible,
}

/// Something to notify staff of. It is not erased or redacted, so it must contain no personal data of customers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Notice {
    /// Who gets it.
    pub recipients: Recipients,
    /// What happened.
    pub kind: NotificationKind,
    /// The conversation that it is about. Only recipients who may see that are notified.
    pub conversation: Option<ConversationId>,
    /// The member who caused it, who is not notified.
    pub by: Option<AgentId>,
    /// The members whom it is about. A recipient who is limited to some queues must cover each of them.
    pub about: Vec<AgentId>,
    /// An ID of its cause. A notice replaces an earlier one with the same kind, conversation and reference.
    pub reference: String,
    /// A text to show as it is, such as a date or the name of a setting.
    pub detail: Option<String>,
    /// The page of the web application to open, such as `/workforce/requests`. Defaults to the conversation.
    pub path: Option<String>,
    /// Whether this only marks the notice that it would replace as read, because its cause is gone.
    pub is_withdrawal: bool,
}

impl Notice {
    /// Creates a notice without details.
    pub fn new(recipients: Recipients, kind: NotificationKind) -> Self {
        Self {
            recipients,
            kind,
            conversation: None,
            by: None,
            about: Vec::new(),
            reference: String::new(),
            detail: None,
            path: None,
            is_withdrawal: false,
        }
    }

    /// Adds the notice to the write that causes it, so that neither takes effect without the other.
    pub fn add_to(&self, batch: &mut Batch) {
        self.add_delayed(batch, Duration::ZERO);
    }

    /// Like [`Self::add_to`], for a notice whose recipients depend on a command that follows within `delay`.
    pub fn add_delayed(&self, batch: &mut Batch, delay: Duration) {
        let due = outbox_time(now_ms() + delay.as_millis() as u64);
        batch.put(OUTBOX, &format!("{due}/{:016x}", rand::random::<u64>()), self);
    }
}

/// Returns a time in Unix milliseconds as the start of a key in [`OUTBOX`].
pub fn outbox_time(at_ms: Millis) -> String {
    format!("{at_ms:020}")
}

/// Stores a notice, which is then delivered even after a failover.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn send(state: &AppState, tenant: TenantId, notice: &Notice) -> Result<(), Problem> {
    let mut batch = Batch::default();
    notice.add_to(&mut batch);
    state.records(tenant).commit(batch).await.map(drop)
}

/// Returns the conversations on which `agent` has `mark`, most recently marked first. It reads only keys, which are in
/// memory.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn marked_by(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    mark: Mark,
) -> Result<Vec<ConversationId>, Problem> {
    let prefix = mark.prefix(agent);
    let (store, range) = (state.records(tenant), KeyRange::prefix(prefix.clone()));
    let mut keys = store.keys(MARKS, range).await?;
    keys.sort_unstable_by_key(|(_, version)| Reverse(*version));
    let ids = keys
        .iter()
        .filter_map(|(key, _)| key.strip_prefix(prefix.as_str())?.parse().ok());
    Ok(ids.collect())
}
