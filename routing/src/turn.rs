//! What a program that the cluster runs does to a conversation, in one command: a bot's answer, or what a model has found.
//!
//! Its messages and its flow state are one entry of the log, so a leader that dies leaves all of them or none. And a turn says what it
//! answers, so one that is proposed twice, or by two leaders, is said once.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::features::BotState;
use crate::ids::{AgentId, ConversationId, Epoch, QueueId, Seq};
use crate::payload::{Body, Value};

/// What a model takes the customer to want.
pub const INTENT: &str = "staff.intent";
/// How a model takes the customer to feel.
pub const SENTIMENT: &str = "staff.sentiment";
/// What the customer writes in.
pub const LANGUAGE: &str = "staff.language";
/// Which model gave the labels, or why it gave none.
pub const LABELED: &str = "staff.labelled";
/// Why a model's label raised the priority.
pub const RAISED: &str = "staff.priority_raised";
/// What a node may add to a new conversation. A retry may come with others.
pub const LABELS: [&str; 5] = [INTENT, SENTIMENT, LANGUAGE, LABELED, RAISED];
/// Messages of one turn.
pub const MESSAGES_MAX: usize = 16;

/// All of it is done, or nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// Where.
    pub conversation: ConversationId,
    /// Refused with `stale_version` unless this is still the last entry.
    pub after: Option<Seq>,
    /// `None` removes one. Also of a conversation that is closed.
    pub attributes: BTreeMap<String, Option<Value>>,
    /// Tags to add, also to a closed conversation.
    pub tags: BTreeSet<String>,
    /// The priority is raised to this, and never lowered.
    pub priority: Option<u8>,
    /// What its owner does.
    pub owner: Option<(AgentId, Epoch, BotActions)>,
}

/// What a bot does, in this order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BotActions {
    /// To the customer.
    pub messages: Vec<Body>,
    /// For whoever comes next.
    pub note: Option<Body>,
    /// That the customer gave.
    pub rating: Option<u8>,
    /// How it goes on.
    pub then: BotOutcome,
    /// Replaces the bot's state. It is kept only if the bot waits for the customer.
    pub state: Option<BotState>,
}

/// How a conversation goes on after a bot's turn. Append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BotOutcome {
    /// The bot waits for the customer.
    #[default]
    Wait,
    /// It waits in a queue, with its age; also in one that is closed or full, for the customer has been let in already.
    Handoff {
        /// Where.
        queue: QueueId,
        /// For whom first.
        agent: Option<AgentId>,
    },
    /// It is over.
    Close {
        /// Whether the customer was helped.
        resolved: bool,
    },
}
