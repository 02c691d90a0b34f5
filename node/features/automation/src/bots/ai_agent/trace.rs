//! The record of an AI agent's turns and actions in one conversation. It is encrypted and erased with the conversation.

use std::collections::BTreeMap;
use std::ops::Range;

use engine::measures::HandoffReason;
use engine::service::records::{Batch, Collection, KeyRange, RecordStore, retry_on_conflict};
use engine::{AppState, query};
use policy::resources::{AiOutcome, AiToolApproval};
use routing::event::{ConversationView, EntryKind, PLACEHOLDER};
use routing::ids::{ConversationId, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

const TRACES: Collection<AiTrace> = Collection::new("ai_agent.traces");
/// How long a trace is kept at least. Every record's key is held in memory, so their number must be bounded.
const RETENTION_MS: u64 = 30 * 86_400_000;
/// The number of old traces that each new one examines.
const SWEEP_RECORDS: usize = 16;
/// The number of entries that a turn's messages and note can take.
const TURN_ENTRIES: u64 = 3;

/// A tool's arguments, by parameter name.
pub(super) type Arguments = BTreeMap<String, Value>;

/// What AI agents did in a conversation.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub(super) struct AiTrace {
    /// The turns, oldest first.
    pub turns: Vec<AiTurn>,
    /// The proposed actions, oldest first.
    pub actions: Vec<AiAction>,
}

/// One reply of an AI agent, and how it came about.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct AiTurn {
    /// The sequence number of the last transcript entry before the turn.
    pub seq: u64,
    /// When the turn began, in Unix milliseconds.
    pub at_ms: u64,
    /// How long it took, in milliseconds.
    pub duration_ms: u64,
    /// The version of the `ai_agent` resource. 0 in a test.
    pub version: u64,
    /// The provider's name for the model.
    pub model: String,
    /// The input and output tokens of all model calls.
    pub tokens: u64,
    /// The customer's new messages.
    pub question: String,
    /// The searches, tool calls and model calls, in order.
    pub steps: Vec<AiStep>,
    /// How the turn ended.
    pub outcome: AiOutcome,
    /// The message to the customer, without its citations.
    pub reply: String,
    /// The articles that the reply cites.
    pub citations: Vec<AiArticle>,
    /// The details of the handoff, if the turn ended in one.
    pub handoff: Option<AiHandoff>,
    /// Whether the reply was never sent, because the conversation or the leader changed first.
    pub discarded: bool,
}

/// A handoff from an AI agent to a person.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct AiHandoff {
    /// The kind of cause.
    pub reason: HandoffReason,
    /// The cause, in English.
    pub detail: String,
    /// The model's summary of the conversation, unless the model was unavailable.
    pub summary: Option<String>,
}

/// An article that a search found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(super) struct AiArticle {
    /// The article's name.
    pub name: String,
    /// The language of the matching text.
    pub language: String,
    /// The article's title.
    pub title: String,
    /// The confidence of the match, from 0 to 1.
    pub confidence: f32,
    /// Whether the match reached the threshold. The model reads only such articles.
    pub confident: bool,
}

/// One step of an AI agent's turn.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum AiStep {
    /// A search of the public articles.
    Search {
        /// The text that was searched for.
        query: String,
        /// The related articles, best first.
        articles: Vec<AiArticle>,
    },
    /// A call of the model.
    Model {
        /// The model's output. Empty if the call failed.
        output: String,
        /// The input and output tokens.
        tokens: u64,
        /// Why the call failed, or why the server refused the output.
        error: Option<String>,
    },
    /// A call of a tool, or the proposal of an action.
    Tool {
        /// The tool and its arguments.
        call: AiToolCall,
    },
}

/// A call of a tool.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct AiToolCall {
    /// The name of the `ai_tool`.
    pub tool: String,
    /// The arguments that the model chose.
    pub arguments: BTreeMap<String, Value>,
    /// The arguments that the server took from the customer's verified details.
    pub verified_arguments: BTreeMap<String, Value>,
    /// How far the call has come.
    pub status: AiCallStatus,
    /// The result or the error, redacted and cut to 6,000 bytes.
    pub result: String,
}

/// The status of a tool call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum AiCallStatus {
    /// It awaits confirmation or approval.
    Pending,
    /// The customer or an agent declined it.
    Declined,
    /// The conversation moved on without a decision.
    Expired,
    /// It was agreed to and has started.
    Running,
    /// The external system accepted it.
    Succeeded,
    /// The external system refused it, for example because the order does not exist.
    Rejected,
    /// It could not be sent.
    Failed,
    /// It may or may not have taken effect.
    Unknown,
}

impl AiCallStatus {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Declined => "declined",
            Self::Expired => "expired",
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Rejected => "rejected",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}

/// A call of a tool that changes something.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct AiAction {
    /// A random ID, which the external system receives as the idempotency key.
    pub id: String,
    /// The tool and its arguments.
    pub call: AiToolCall,
    /// The version of the `ai_tool` when the action was proposed.
    pub tool_version: u64,
    /// Who must agree.
    pub approval: AiToolApproval,
    /// The question that the customer is asked, or the tool's description.
    pub description: String,
    /// When the status last changed, in Unix milliseconds.
    pub updated_at_ms: u64,
    /// The sequence number of the last transcript entry when the action started.
    pub started_seq: Option<u64>,
    /// The name of the agent who approved or declined it.
    pub decided_by: Option<String>,
}

impl AiTrace {
    /// Returns the turns that the customer saw.
    pub(super) fn sent_turns(&self) -> impl DoubleEndedIterator<Item = &AiTurn> {
        self.turns.iter().filter(|turn| !turn.discarded)
    }

    /// Removes the text of every turn that may have read or written an entry before its redaction. Each range runs from
    /// a redacted entry to the entry that records the redaction.
    pub(super) fn redact(&mut self, redactions: &[Range<u64>]) {
        for turn in &mut self.turns {
            if redactions
                .iter()
                .any(|range| range.start <= turn.seq + TURN_ENTRIES && turn.seq < range.end)
            {
                (turn.question, turn.reply) = (PLACEHOLDER.to_owned(), PLACEHOLDER.to_owned());
                turn.steps.clear();
                if let Some(handoff) = &mut turn.handoff {
                    (handoff.detail, handoff.summary) = (PLACEHOLDER.to_owned(), None);
                }
            }
        }
    }

    pub(super) fn expire_pending_actions(&mut self) {
        for action in &mut self.actions {
            if action.call.status == AiCallStatus::Pending {
                (action.call.status, action.updated_at_ms) = (AiCallStatus::Expired, now_ms());
            }
        }
    }
}

/// The stored trace of one conversation.
pub(super) struct TraceStore {
    records: RecordStore,
    conversation: ConversationId,
}

impl TraceStore {
    pub(super) fn new(records: RecordStore, conversation: ConversationId) -> Self {
        Self { records, conversation }
    }

    /// Returns the trace, which is empty if none is stored.
    pub(super) async fn load(&self) -> Result<AiTrace, Problem> {
        let found = self.records.get(TRACES, &self.conversation.to_string()).await?;
        Ok(found.map(|record| record.value).unwrap_or_default())
    }

    /// Changes the trace by compare-and-set. `change` runs again after a conflict.
    pub(super) async fn update<T>(&self, change: impl Fn(&mut AiTrace) -> Result<T, Problem>) -> Result<T, Problem> {
        let key = self.conversation.to_string();
        retry_on_conflict(|| async {
            let found = self.records.get(TRACES, &key).await?;
            let (version, mut trace) = found.map(|record| (record.version, record.value)).unwrap_or_default();
            let output = change(&mut trace)?;
            let mut batch = Batch::default();
            if version == 0 {
                self.sweep(&mut batch).await?;
            }
            batch.expect(TRACES, &key, version);
            batch.put_for_conversation(TRACES, &key, &trace, self.conversation);
            self.records.commit(batch).await?;
            Ok(output)
        })
        .await
    }

    /// Adds the deletion of expired traces to `batch`. Conversation IDs begin with their creation time.
    async fn sweep(&self, batch: &mut Batch) -> Result<(), Problem> {
        let cutoff_ms = now_ms().saturating_sub(RETENTION_MS);
        let old = KeyRange::between("", ConversationId(u128::from(cutoff_ms) << 80).to_string());
        for record in self.records.list_unheld(TRACES, old, SWEEP_RECORDS).await? {
            if record.value.turns.iter().all(|turn| turn.at_ms < cutoff_ms) {
                batch.delete(TRACES, &record.key);
            }
        }
        Ok(())
    }
}

/// Returns a conversation's redactions, for [`AiTrace::redact`].
pub(super) async fn redactions(
    state: &AppState,
    tenant: TenantId,
    view: &ConversationView,
) -> Result<Vec<Range<u64>>, Problem> {
    let (conversation, limit) = (view.conversation, protocol::limits::PAGE_MAX);
    let (mut found, mut after) = (Vec::new(), 0);
    while after < view.last_seq {
        let page = state
            .query(
                tenant,
                query::Entries {
                    conversation,
                    after,
                    limit,
                },
            )
            .await?;
        after = page.last().map_or(view.last_seq, |last| last.seq);
        for entry in page {
            if let EntryKind::Redacted { of, .. } = entry.kind {
                found.push(of..entry.seq);
            }
        }
    }
    Ok(found)
}

/// Returns `text`, cut to at most `max_bytes` and an ellipsis.
pub(super) fn clip(text: &str, max_bytes: usize) -> String {
    match text.len() > max_bytes {
        true => format!("{}…", &text[..text.floor_char_boundary(max_bytes)]),
        false => text.to_owned(),
    }
}
