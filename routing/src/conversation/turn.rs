//! Bot turns: a bot's response or an LLM's analysis, applied to a conversation as one command.
//!
//! A turn's messages and the bot's new state are stored in one log entry, so a leader failure cannot apply them
//! partially. A turn also identifies the transcript entry that it responds to, so it takes effect once even if it is
//! proposed twice.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::conversation::features::BotState;
use crate::ids::{AgentId, ConversationId, Epoch, QueueId, Seq};
use crate::payload::{Body, Value};

/// The conversation attribute that holds the customer's intent, as classified by an LLM.
pub const INTENT: &str = "staff.intent";
/// The conversation attribute that holds the customer's sentiment, as classified by an LLM.
pub const SENTIMENT: &str = "staff.sentiment";
/// The conversation attribute that holds the detected language of the customer's messages.
pub const LANGUAGE: &str = "staff.language";
/// The conversation attribute that records which LLM classified the conversation, or why classification failed.
pub const LABELED: &str = "staff.labelled";
/// The conversation attribute that explains why an LLM's classification raised the conversation's priority.
pub const RAISED: &str = "staff.priority_raised";
/// The conversation attribute that holds the contact's churn risk score at the start, if a routing rule tests it.
pub const CHURN_RISK: &str = "staff.churn_risk";
/// The attributes that a node may add when it classifies a new conversation. Idempotency checks ignore them, because a
/// retry may produce different values.
pub const LABELS: [&str; 6] = [INTENT, SENTIMENT, LANGUAGE, LABELED, RAISED, CHURN_RISK];
/// The labels that a node infers from what the customer wrote, which are therefore unverified.
pub const INFERRED_LABELS: [&str; 3] = [INTENT, SENTIMENT, LANGUAGE];
/// The maximum number of messages that a bot can send in one turn.
pub const MESSAGES_MAX: usize = 16;

/// A bot's response or an LLM's analysis, which is applied to a conversation atomically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// The conversation that the turn applies to.
    pub conversation: ConversationId,
    /// The sequence number of the transcript entry that the turn responds to. If it is no longer the last entry, the
    /// turn is rejected with `stale_version`. `None` skips the check.
    pub after: Option<Seq>,
    /// The attributes to set, even if the conversation is closed. A value of `None` removes the attribute. They are
    /// unverified, unless [`crate::command::Transaction::trust`] states otherwise.
    pub attributes: BTreeMap<String, Option<Value>>,
    /// The tags to add, even if the conversation is closed.
    pub tags: BTreeSet<String>,
    /// The conversation's new priority. It is ignored if it is lower than the current one or the conversation is not
    /// open.
    pub priority: Option<u8>,
    /// The actions to take on behalf of the assigned bot, with the bot's agent ID and the epoch (fencing token) of its
    /// assignment. `None` if the turn only updates metadata.
    pub owner: Option<(AgentId, Epoch, BotActions)>,
}

/// The actions that a bot takes in one turn. Its messages are posted first, then its note and the customer's rating.
/// The `then` action is applied last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BotActions {
    /// The messages to send to the customer, at most [`MESSAGES_MAX`].
    pub messages: Vec<Body>,
    /// An internal note for the agent who handles the conversation next.
    pub note: Option<Body>,
    /// A satisfaction rating from 1 to 5 that the bot collected from the customer.
    pub rating: Option<u8>,
    /// Whether the bot waits for the customer, hands the conversation off or closes it.
    pub then: BotOutcome,
    /// The bot's new state. It is stored only if the bot waits for the customer.
    pub state: Option<BotState>,
}

/// The next step for a conversation after a bot's turn. Variants are encoded by position, so add new ones only at the
/// end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BotOutcome {
    /// The bot stays assigned and waits for the customer's next message.
    #[default]
    Wait,
    /// The bot hands the conversation off to a queue, even a closed or full one. The conversation keeps its accumulated
    /// wait time.
    Handoff {
        /// The queue that receives the conversation.
        queue: QueueId,
        /// An agent for whom the conversation is briefly reserved, if any.
        agent: Option<AgentId>,
    },
    /// The bot closes the conversation.
    Close {
        /// Whether the customer's issue was resolved.
        resolved: bool,
    },
}
