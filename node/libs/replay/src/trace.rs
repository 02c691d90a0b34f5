//! The trace format: an export of a tenant's routing history for a period, without message content.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::attribute::reserved::EXTERNAL_ID;
use routing::command::{Author, Principal, Schedule, Value};
use routing::event::{CloseOutcome, ConversationView, Entry, EntryKind};
use routing::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use routing::settings::{AgentSettings, Policy, Requirement, Selector};
use routing::simulation::{Step, StepAction};
use routing::trust::Trust;
use routing::view::Presence;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::scenario;

/// The current version of the trace file format. Version 1 does not record agent actions (the `story` field), so it
/// counts pauses as handling time.
pub const TRACE_FORMAT: u16 = 2;

/// A tenant's routing history for one period, as exported to a file for replay.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trace {
    /// The version of the file format. New traces use [`TRACE_FORMAT`].
    pub kaiwa_trace: u16,
    /// The name of the tenant whose history was exported.
    pub tenant: String,
    /// The start of the period (inclusive), in Unix milliseconds.
    pub from_ms: Millis,
    /// The end of the period (exclusive), in Unix milliseconds.
    pub until_ms: Millis,
    /// The tenant's routing configuration at the time of the export.
    pub setting: Setting,
    /// Agent presence changes up to `until_ms`, as `(agent, time, new presence)` in chronological order. Changes before
    /// `from_ms` determine the initial presence.
    pub presences: Vec<(AgentId, Millis, Presence)>,
    /// The conversations that started in the period and have ended, ordered by start time.
    pub conversations: Vec<HistoryConversation>,
}

/// A tenant's routing configuration at the time of a history export.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Setting {
    /// The routing policy, including queues, rules, skills and calendars.
    #[schema(value_type = Object)]
    pub policy: Box<Policy>,
    /// The tenant's agents, as pairs of agent ID and settings.
    #[schema(value_type = Vec<serde_json::Value>)]
    pub agents: Vec<(AgentId, Arc<AgentSettings>)>,
}

/// The routing history of one conversation, without message content.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HistoryConversation {
    /// The ID of the conversation.
    pub conversation: ConversationId,
    /// The channel of the conversation, such as `web_chat`.
    pub channel: Channel,
    /// The time at which the conversation started, in Unix milliseconds.
    pub started_at_ms: Millis,
    /// The name of the routing rule that matched the conversation, if any.
    pub rule: Option<String>,
    /// The first queue that the conversation entered, if any.
    pub entered: Option<QueueId>,
    /// The conversation's final priority, from 0 to 9.
    pub priority: u8,
    /// The skills that the conversation required when it started.
    pub required: Vec<Requirement>,
    /// The skills that were preferred, but not required, in an agent when the conversation started.
    pub preferred: Vec<Requirement>,
    /// The conditions that an agent had to meet to be offered the conversation.
    #[schema(value_type = Vec<Object>)]
    pub selectors: Vec<Selector>,
    /// The conversation's attributes, for evaluating the routing rules of another policy.
    #[schema(value_type = Object)]
    pub attributes: BTreeMap<String, Value>,
    /// The names of the `staff.` attributes that derive from the customer's input, and are therefore not in `trusted`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unverified: BTreeSet<String>,
    /// The conversation's tags, for evaluating the routing rules of another policy.
    #[serde(default)]
    pub tags: BTreeSet<String>,
    /// The time at which an agent first answered the conversation, in Unix milliseconds. Null if it was never answered.
    pub answered_at_ms: Option<Millis>,
    /// The time at which the conversation was first closed, in Unix milliseconds.
    pub ended_at_ms: Option<Millis>,
    /// How the conversation ended. If it was reopened, this is the outcome of the first close.
    pub outcome: Option<CloseOutcome>,
    /// The total time that the conversation was assigned to agents, including pauses and wrap-up, in milliseconds.
    pub served_ms: u64,
    /// The wait until the conversation was first answered or ended, in milliseconds. Time before a scheduled start is
    /// excluded.
    #[serde(default)]
    pub waited_ms: Option<u64>,
    /// The actions taken on the conversation, such as pauses and transfers, in order. Empty if closing it was the only
    /// action.
    #[serde(default)]
    #[schema(value_type = Vec<Object>)]
    pub story: Vec<Step>,
    /// The schedule that delayed the conversation's entry into the queue, if any.
    #[serde(default)]
    #[schema(value_type = Option<Object>)]
    pub schedule: Option<Schedule>,
    /// The number of offers to agents that were declined, timed out or were withdrawn.
    #[serde(default)]
    pub offers_failed: u32,
    /// The replies by staff, if the conversation was imported. A replay infers the staffing from them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub imported_replies: Vec<ImportedReply>,
}

/// The time and author of a reply in an imported conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportedReply {
    /// When the reply was sent, in Unix milliseconds.
    pub at_ms: Millis,
    /// The ID of the agent, or the name of a person without an account.
    pub by: String,
}

impl ImportedReply {
    fn of(entry: &Entry) -> Option<Self> {
        let (EntryKind::Message { author, .. }
        | EntryKind::File {
            author, private: false, ..
        }) = &entry.kind
        else {
            return None;
        };
        let by = match author {
            Author::Agent { agent, .. } | Author::Participant { agent } => agent.to_string(),
            Author::Supervisor(Principal::Admin(name)) => name.clone(),
            _ => return None,
        };
        Some(Self { at_ms: entry.at_ms, by })
    }
}

impl HistoryConversation {
    /// Builds the history of a conversation from its current state and its transcript.
    pub fn of(view: &ConversationView, entries: &[Entry]) -> Self {
        let mut traced = Self::from(view);
        let extracted = scenario::extract(view, entries);
        if let Some((ended_at_ms, outcome)) = extracted.first_end {
            (traced.ended_at_ms, traced.outcome) = (Some(ended_at_ms), Some(outcome));
        }
        traced.answered_at_ms = extracted.answered_at_ms;
        traced.waited_ms = extracted.waited_ms;
        traced.schedule = extracted.schedule;
        traced.offers_failed = extracted.offers_failed;
        traced.story = extracted.steps;
        if traced.external_id().is_some() {
            traced.imported_replies = entries.iter().filter_map(ImportedReply::of).collect();
            traced.imported_replies.dedup();
            // An assignee without an account leaves no entry.
            traced.offers_failed = 0;
            if let Some(at_ms) = view.answered_at_ms {
                (traced.answered_at_ms, traced.waited_ms) =
                    (Some(at_ms), Some(at_ms.saturating_sub(view.started_at_ms)));
            }
        }
        traced
    }

    /// Returns the conversation's ID in the system that it was imported from.
    pub fn external_id(&self) -> Option<&str> {
        match self.attributes.get(EXTERNAL_ID)? {
            Value::Text(id) => Some(id),
            _ => None,
        }
    }

    /// Returns how long the conversation used agent capacity, in milliseconds. Time spent paused or closed is excluded.
    pub fn work_ms(&self) -> u64 {
        let works = |step: &&Step| !matches!(step.what, StepAction::Resumes | StepAction::Reopens);
        match self.story.is_empty() {
            true => self.served_ms,
            false => self.story.iter().filter(works).map(|step| step.after_ms).sum(),
        }
    }
}

impl From<&ConversationView> for HistoryConversation {
    fn from(view: &ConversationView) -> Self {
        Self {
            conversation: view.conversation,
            channel: view.channel.clone(),
            started_at_ms: view.started_at_ms,
            rule: view.rule.clone(),
            entered: view.entered,
            priority: view.priority,
            required: view.required.clone(),
            preferred: view.preferred.clone(),
            selectors: view.selectors.clone(),
            attributes: (*view.attributes).clone(),
            unverified: (view.features.automated_attributes.iter())
                .filter(|(_, trust)| *trust == Trust::Unverified)
                .map(|(name, _)| name.to_owned())
                .collect(),
            tags: view.features.tags.clone(),
            answered_at_ms: view.answered_at_ms,
            ended_at_ms: view.ended_at_ms,
            outcome: view.outcome,
            served_ms: view.served_ms,
            waited_ms: None,
            story: Vec::new(),
            schedule: None,
            offers_failed: 0,
            imported_replies: Vec::new(),
        }
    }
}
