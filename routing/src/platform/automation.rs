//! Runs of automation rules and macros, and the events that other systems post to trigger rules.
//!
//! The shard's leader evaluates the rules and proposes a [`RuleRun`] for each match. The state remembers each run until
//! the leader moves the tenant's [`Cursor`] past its cause, and refuses causes behind the cursor. A new leader starts at
//! the cursor, so each run is applied exactly once.
//!
//! From [`STATE_RULES_SINCE`], a rule on elapsed time can run at any moment after its deadline, so no cursor can cover it.
//! The conversation instead remembers the last period in which each such rule ran, and the cursor's time stands still.
//! A new conversation is also *held*: it is not assigned automatically until the leader has evaluated the rules on it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::conversation::channels::ChannelAddress;
use crate::helpdesk::{Editor, Update};
use crate::ids::{Channel, ConversationId, CustomerId, Millis, QueueId};
use crate::payload::{Body, Principal};

/// The kind of the resources that define automation rules. The state reads only `enabled` and the [`RuleTraits`] in their bodies.
pub const RULE_KIND: &str = "automation_rule";
/// The log version from which rules hold on a state, and no longer only at a moment.
pub const STATE_RULES_SINCE: u16 = 2;
/// The longest time for which a new conversation waits for the rules before it is assigned, in milliseconds.
pub const HOLD_MAX_MS: u64 = 5_000;
/// The types of the actions that affect who gets a waiting conversation, or when.
const ROUTING_ACTIONS: [&str; 6] = [
    "assign_agent",
    "assign_team",
    "move_to_queue",
    "set_priority",
    "set_status",
    "snooze",
];
/// The name of the [`Principal::Admin`] that rules act as.
pub const ACTOR: &str = "Automation";
/// The maximum number of rules per tenant.
pub const RULES_MAX: usize = 500;
/// The maximum number of actions in a rule or macro.
pub const ACTIONS_MAX: usize = 20;
/// The maximum number of messages that rules send to one customer in 24 hours.
pub const MESSAGES_PER_DAY_MAX: u16 = 20;
/// The maximum size of an external event as JSON. CloudEvents 1.0 asks consumers to accept 64 KiB.
pub const EVENT_MAX_BYTES: usize = 96 << 10;
/// The maximum number of external events per tenant that are remembered in order to recognize duplicates.
pub const EVENT_IDS_MAX: usize = 200_000;

/// A command of the automation feature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AutomationCommand {
    /// Applies a rule's actions. An action that fails is recorded and skipped. A duplicate succeeds without effect.
    RunRule(RuleRun),
    /// Applies all of a macro's actions, or none.
    RunMacro(MacroRun),
    /// Records that the rules have been evaluated up to this position. The cursor never moves backward.
    Advance(Cursor),
    /// Appends an external event to the feed. A duplicate succeeds without effect.
    ReceiveEvent {
        /// The SHA-256 hash of the event's `source` and `id`, as text.
        key: String,
        /// The event.
        event: ExternalEvent,
    },
    /// Supplies the traits of a rule that was saved under log version 1. It has no effect on a rule that has them.
    AdoptRule {
        /// The name of the resource.
        name: String,
        /// The version that the traits describe. The command is rejected if the rule has changed since.
        version: u64,
        /// The traits.
        traits: RuleTraits,
    },
    /// Lets new conversations be assigned, because the rules have been evaluated on them.
    Release {
        /// The conversations. Those that are not held are ignored.
        conversations: Vec<ConversationId>,
    },
}

impl AutomationCommand {
    /// Returns the log version that introduced the command.
    pub(crate) fn since(&self) -> u16 {
        let is_unverified = |step: &Step| matches!(step.operation, Operation::UnverifiedUpdate(_));
        match self {
            Self::RunRule(run) if run.plan.steps.iter().any(is_unverified) => UNVERIFIED_UPDATES_SINCE,
            Self::RunMacro(run) if run.plan.steps.iter().any(is_unverified) => UNVERIFIED_UPDATES_SINCE,
            Self::RunRule(_) | Self::RunMacro(_) | Self::Advance(_) | Self::ReceiveEvent { .. } => 1,
            Self::AdoptRule { .. } | Self::Release { .. } => STATE_RULES_SINCE,
        }
    }
}

/// What the state knows about a rule from [`STATE_RULES_SINCE`]. It is stored as the checkpoint of the rule's resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleTraits {
    /// The rule's time in milliseconds, if it counts from the start of the conversation.
    pub age_ms: Option<u64>,
    /// Whether new conversations are held for the rule: it runs on their creation, or can route them by their first message.
    pub precedes_routing: bool,
    /// The rule does not run in periods that began before this time, because log version 1 has handled them. For that
    /// version, a period of [`ElapsedSince::CustomerMessage`] began with the customer's last message.
    pub handled_before_ms: Millis,
}

impl RuleTraits {
    /// Reads the traits from the JSON of a rule.
    pub fn of(body: &str, handled_before_ms: Millis) -> Self {
        let rule = serde_json::from_str::<serde_json::Value>(body).unwrap_or_default();
        let trigger = &rule["trigger"];
        let is_routing = |action: &serde_json::Value| ROUTING_ACTIONS.iter().any(|name| action["type"] == *name);
        let routes = rule["actions"]
            .as_array()
            .is_some_and(|actions| actions.iter().any(is_routing));
        Self {
            precedes_routing: trigger["type"] == "conversation_created"
                || (trigger["type"] == "message_received" && routes),
            age_ms: trigger["after_ms"].as_u64().filter(|_| trigger["since"] == "created"),
            handled_before_ms,
        }
    }
}

/// A position in both sources of triggers: the feed and the clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The number of a feed item.
    pub event: u64,
    /// A time in Unix milliseconds.
    pub at_ms: Millis,
}

impl Cursor {
    /// Returns whether `cause` is at or before this position.
    pub fn covers(self, cause: Cause) -> bool {
        match cause {
            Cause::Event(number) => number <= self.event,
            Cause::Elapsed { due_ms, .. } => due_ms <= self.at_ms,
        }
    }
}

/// The occurrence that triggers a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cause {
    /// The feed item with this number.
    Event(u64),
    /// A period has lasted long enough. The run is rejected if the period was interrupted.
    Elapsed {
        /// The end of the period, in Unix milliseconds.
        due_ms: Millis,
        /// The conversation.
        conversation: ConversationId,
        /// The kind of period.
        since: ElapsedSince,
        /// The start of the period, in Unix milliseconds.
        since_ms: Millis,
    },
}

/// The moment in an unresolved conversation from which time is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ElapsedSince {
    /// The start of the conversation.
    Created,
    /// The start of the customer's wait for a response: their oldest unanswered message, or a bot's handoff.
    CustomerMessage,
    /// The last reply of a person or a bot, while the customer is not waiting for a response.
    AgentReply,
    /// The last change of status.
    StatusChange,
}

impl ElapsedSince {
    /// All values, in the order of their discriminants.
    pub const ALL: [Self; 4] = [
        Self::Created,
        Self::CustomerMessage,
        Self::AgentReply,
        Self::StatusChange,
    ];
}

/// A rule's or macro's actions, with their templates rendered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The name of the resource.
    pub name: String,
    /// The title that staff see.
    pub title: String,
    /// The actions in order, at most [`ACTIONS_MAX`].
    pub steps: Vec<Step>,
}

/// One action of a [`Plan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The action's type, such as `add_tags`.
    pub action: String,
    /// The change to make.
    pub operation: Operation,
}

/// The change that an action makes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Changes the conversation's properties.
    Update(Box<Update>),
    /// Sends a message to the customer.
    Reply(Body),
    /// Adds an internal note.
    Note(Body),
    /// Starts a conversation, to which the remaining steps apply.
    Start(Box<ProactiveStart>),
    /// Addresses the run's transcript entry to the webhook with this name.
    CallWebhook(String),
    /// Records that the action could not be prepared.
    Fail(ActionError),
    /// Like [`Self::Update`], but the attributes derive from unverified values, and so are unverified themselves.
    UnverifiedUpdate(Box<Update>),
}

/// The log version that introduces [`Operation::UnverifiedUpdate`].
pub const UNVERIFIED_UPDATES_SINCE: u16 = 2;

/// A conversation that a rule starts with a message to the customer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProactiveStart {
    /// The ID for the new conversation.
    pub conversation: ConversationId,
    /// The new conversation's customer. It differs from the run's if that is an anonymous visitor.
    pub customer: CustomerId,
    /// The channel of the account in `to`.
    pub channel: Channel,
    /// The recipient's address, and the account to send from.
    pub to: ChannelAddress,
    /// The queue that handles the conversation.
    pub queue: QueueId,
    /// The initial attributes, including the subject.
    pub attributes: std::collections::BTreeMap<String, crate::payload::Value>,
    /// The first message.
    pub body: Body,
    /// Whether the conversation is queued at once. Otherwise it is resolved until the customer replies.
    pub open: bool,
}

/// One run of a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleRun {
    /// The actions.
    pub plan: Plan,
    /// The version of the rule that was evaluated. The run is rejected if the rule has changed since.
    pub version: u64,
    /// The occurrence that triggered the rule.
    pub cause: Cause,
    /// The customer whom the run concerns.
    pub customer: CustomerId,
    /// The conversation, or `None` for an external event about a contact without an unresolved one.
    pub conversation: Option<ConversationId>,
    /// How often the rule may run here in 24 hours without a new message. `None` if no rule can cause its trigger.
    pub runs_max: Option<u16>,
}

/// One use of a macro.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MacroRun {
    /// The actions, which the proposer has authorized.
    pub plan: Plan,
    /// The conversation to change.
    pub conversation: ConversationId,
    /// The agent or API key that uses the macro.
    pub editor: Editor,
    /// Whether the editor may reply without being the assignee.
    pub may_write: bool,
}

/// The reason that an action was not applied. It contains no personal data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActionError {
    /// A stable code, such as `no_capacity` or `loop_detected`.
    pub code: String,
    /// An explanation in English.
    pub detail: String,
}

impl ActionError {
    /// Creates an error. `detail` is cut to [`crate::limits::REMARK_MAX_BYTES`].
    pub fn new(code: &str, detail: impl ToString) -> Self {
        let mut detail = detail.to_string();
        detail.truncate(detail.floor_char_boundary(crate::limits::REMARK_MAX_BYTES));
        Self {
            code: code.to_owned(),
            detail,
        }
    }

    /// Returns the error of an action that needs a conversation in a run that has none.
    pub fn no_conversation() -> Self {
        Self::new("no_conversation", "there is no conversation to apply the action to")
    }
}

/// The result of one action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActionResult {
    /// The action's type, such as `add_tags`.
    pub action: String,
    /// The webhook that receives this entry.
    pub webhook: Option<String>,
    /// The conversation that the action started.
    pub conversation: Option<ConversationId>,
    /// The reason that the action was not applied.
    pub error: Option<ActionError>,
}

/// The content of the transcript entry that records a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    /// The name of the rule or macro.
    pub name: String,
    /// Its title at the time of the run.
    pub title: String,
    /// The user of the macro, or `None` for a rule.
    pub by: Option<Principal>,
    /// The result of each action on this conversation.
    pub results: Vec<ActionResult>,
}

/// A rule's activation and statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleState {
    /// The position at which the rule was enabled, or `None` while it is disabled.
    pub enabled_at: Option<Cursor>,
    /// The number of runs.
    pub runs: u64,
    /// The number of runs in which an action failed.
    pub failures: u64,
    /// The time of the last run, in Unix milliseconds.
    pub last_run_at_ms: Option<Millis>,
    /// The first failed action of the last run that had one.
    pub last_failure: Option<RuleFailure>,
}

/// A failed action of a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RuleFailure {
    /// The time of the run, in milliseconds since the Unix epoch.
    pub at_ms: Millis,
    /// The conversation, if the run had one.
    pub conversation: Option<ConversationId>,
    /// The action's type, such as `add_tags`.
    pub action: String,
    /// The reason for the failure.
    pub error: ActionError,
}

/// An event from another system. It is stored only in the feed, under the key of its conversation or contact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalEvent {
    /// The contact that the event is about.
    pub customer: CustomerId,
    /// The conversation that the event is about, if it names one.
    pub conversation: Option<ConversationId>,
    /// The event in the CloudEvents JSON format, at most [`EVENT_MAX_BYTES`] bytes.
    pub json: String,
}
