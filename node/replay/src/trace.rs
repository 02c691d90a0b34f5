//! A trace: what happened in a period, without a word of what was said.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use routing::command::{Schedule, Value};
use routing::event::{CloseOutcome, ConversationView, Entry};
use routing::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use routing::settings::{AgentSettings, Policy, Requirement, Selector};
use routing::simulation::{Step, StepAction};
use routing::view::Presence;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::scenario;

/// Version of the file's format. Those before 2 have no stories: in them a pause is work.
pub const TRACE_FORMAT: u16 = 2;

/// A period of a tenant, as a file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trace {
    /// [`TRACE_FORMAT`].
    pub kaiwa_trace: u16,
    /// Name of the tenant.
    pub tenant: String,
    /// First millisecond.
    pub from_ms: Millis,
    /// First millisecond after it.
    pub until_ms: Millis,
    /// What was set when the trace was exported.
    pub setting: Setting,
    /// Changes of presence up to `until_ms`, in order of time: those before the period say who was there when it began.
    pub presences: Vec<(AgentId, Millis, Presence)>,
    /// Conversations that began in the period and have ended, in the order of their beginning.
    pub conversations: Vec<HistoryConversation>,
}

/// What was set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Setting {
    /// All that decides routing but the agents.
    #[schema(value_type = Object)]
    pub policy: Box<Policy>,
    /// The agents.
    #[schema(value_type = Vec<serde_json::Value>)]
    pub agents: Vec<(AgentId, Arc<AgentSettings>)>,
}

/// One conversation, as it went.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HistoryConversation {
    /// Which.
    pub conversation: ConversationId,
    /// Its channel.
    pub channel: Channel,
    /// When it began.
    pub started_at_ms: Millis,
    /// The rule that classified it.
    pub rule: Option<String>,
    /// The first queue that admitted it; absent: none did.
    pub entered: Option<QueueId>,
    /// 0–9, as it was at the end.
    pub priority: u8,
    /// What it asked for at the start.
    pub required: Vec<Requirement>,
    /// What it wished for at the start.
    pub preferred: Vec<Requirement>,
    /// What the agent had to be.
    #[schema(value_type = Vec<Object>)]
    pub selectors: Vec<Selector>,
    /// Attributes, for the rules of another policy.
    #[schema(value_type = Object)]
    pub attributes: BTreeMap<String, Value>,
    /// Tags, for the rules of another policy.
    #[serde(default)]
    pub tags: BTreeSet<String>,
    /// When it first met an agent.
    pub answered_at_ms: Option<Millis>,
    /// When it ended; of what was opened again, the first time.
    pub ended_at_ms: Option<Millis>,
    /// How it ended then.
    pub outcome: Option<CloseOutcome>,
    /// Time with agents, wrap-up too, all assignments and pauses together.
    pub served_ms: u64,
    /// Until it first met an agent or ended, without the time for which it was put off.
    #[serde(default)]
    pub waited_ms: Option<u64>,
    /// What was done with it; empty: served and closed.
    #[serde(default)]
    #[schema(value_type = Vec<Object>)]
    pub story: Vec<Step>,
    /// It began later than it came.
    #[serde(default)]
    #[schema(value_type = Option<Object>)]
    pub schedule: Option<Schedule>,
    /// Offers of it that came to nothing: declined, not answered, taken back.
    #[serde(default)]
    pub offers_failed: u32,
}

impl HistoryConversation {
    /// As it went, from its transcript.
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
        traced
    }

    /// Time for which it took somebody's capacity.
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
            tags: view.features.tags.clone(),
            answered_at_ms: view.answered_at_ms,
            ended_at_ms: view.ended_at_ms,
            outcome: view.outcome,
            served_ms: view.served_ms,
            waited_ms: None,
            story: Vec::new(),
            schedule: None,
            offers_failed: 0,
        }
    }
}
