//! Questions to a tenant's state, as they travel between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use routing::command::{Value, WaitEstimate};
use routing::documents::{Checkpoint, DocumentId, DocumentVersion};
use routing::event::{AgentItem, ConversationView, Entry, EntryKind};
use routing::feed::FeedItem;
use routing::files::{Blob, FileHead, Upload};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, FileId, Millis, QueueId, Seq, SkillName};
use routing::keys::Seed;
use routing::settings::{AgentSettings, Classification, Policy, QueueSettings, Rule};
use routing::state::Prospect;
use routing::view::{Mention, Presence};
use serde::{Deserialize, Serialize};

use crate::customers::Profile;
use crate::feedback::{FeedbackPage, Position};
use crate::limits::PAGE_TEXT_BYTES;
use crate::reports::board::Board;
use crate::reports::{LiveReport, ReportLine, ReportQuestion};
use protocol::frames::Waiting;

/// A question. Answers are linearizable: they show everything acknowledged before the question was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Query {
    /// → [`Answer::Conversation`]. Closed ones too, also after they left the state.
    Conversation(ConversationId),
    /// → [`Answer::Conversations`], by id, after a cursor.
    Conversations {
        filter: ConversationFilter,
        after: Option<ConversationId>,
        limit: usize,
    },
    /// → [`Answer::Entries`]: those after `after`, in order.
    Entries {
        conversation: ConversationId,
        after: Seq,
        limit: usize,
    },
    /// → [`Answer::Agent`].
    Agent(AgentId),
    /// → [`Answer::Agents`], by id.
    Agents { after: Option<AgentId>, limit: usize },
    /// → [`Answer::Agent`].
    AgentNamed(String),
    /// → [`Answer::AgentStream`]: items after `after`, and the desk as it is.
    AgentStream { agent: AgentId, after: u64 },
    /// → [`Answer::Queues`].
    Queues,
    /// → [`Answer::Skills`].
    Skills,
    /// → [`Answer::Rules`], and how long conversations are kept.
    Rules,
    /// → [`Answer::Conversations`]: closed ones that began in `[from_ms, until_ms)`, in the order of their ids, after a cursor.
    Closed {
        from_ms: Millis,
        until_ms: Millis,
        after: Option<ConversationId>,
        limit: usize,
    },
    /// → [`Answer::Presences`]: changes of presence in `[from_ms, until_ms)`, in order; at most `limit`.
    Presences {
        from_ms: Millis,
        until_ms: Millis,
        limit: usize,
    },
    /// → [`Answer::Setting`].
    Setting,
    /// → [`Answer::Policy`]: the one in force, or a version that is kept.
    Policy { version: Option<u64> },
    /// → [`Answer::PolicyVersions`].
    PolicyVersions,
    /// → [`Answer::Why`]; asked of the leader. For a waiting conversation, why not (that agent) yet; for a decided one, why so.
    Why {
        conversation: ConversationId,
        agent: Option<AgentId>,
    },
    /// → [`Answer::Report`]: KPIs of a period.
    Report(ReportQuestion),
    /// → [`Answer::ReportLive`]: KPIs now.
    ReportLive,
    /// → [`Answer::Waiting`]; asked of the leader. Where a waiting conversation stands.
    Waiting { conversation: ConversationId },
    /// → [`Answer::Agents`], by id: those who are meant by a name or an id ([`is_meant`]).
    FindAgents {
        name: String,
        /// Only those who are available.
        available: bool,
        after: Option<AgentId>,
        limit: usize,
    },
    /// → [`Answer::Feed`]: what comes after a number.
    Feed { after: u64, limit: usize },
    /// → [`Answer::Documents`]: those of a kind by name, from the one after `after`.
    Documents { kind: String, after: String, limit: usize },
    /// → [`Answer::Documents`]: one, as it is or as it was; none, when it is not there.
    Document { document: DocumentId, version: Option<u64> },
    /// → [`Answer::Documents`]: all that one has said after a version, oldest first.
    DocumentVersions {
        document: DocumentId,
        after: u64,
        limit: usize,
    },
    /// → [`Answer::Checkpoint`]: how far somebody has come who reads the feed for a document.
    Checkpoint(DocumentId),
    /// → [`Answer::Customers`]: one, with what was told of all ids that stand for them; none, when nothing was.
    Customer(CustomerId),
    /// → [`Answer::Customers`]: of whom something is known, by id.
    Customers { after: Option<CustomerId>, limit: usize },
    /// → [`Answer::Customers`]: whose address this is.
    CustomerAt { channel: Channel, address: String },
    /// → [`Answer::Conversations`]: what these customers have begun, the newest first, from before one.
    History {
        customers: Vec<CustomerId>,
        before: Option<ConversationId>,
        limit: usize,
    },
    /// → [`Answer::File`].
    File(FileId),
    /// → [`Answer::FilePart`]: the part that begins there.
    FilePart { file: FileId, offset: u64 },
    /// → [`Answer::Key`]: with which files of a conversation are sealed that are not in the cluster.
    Key(ConversationId),
    /// → [`Answer::Audit`]: the records after a number.
    Audit { after: u64, limit: usize },
    /// → [`Answer::Mentions`]: where an agent is asked to look.
    Mentions(AgentId),
    /// → [`Answer::Search`].
    Search(SearchQuestion),
    /// → [`Answer::Room`]; asked of the leader: how much more a queue's agents could take.
    Room(QueueId),
    /// → [`Answer::Board`]. The log's time stands still while nothing happens, so the asker gives theirs.
    Board { now_ms: Millis },
    /// → [`Answer::Feedback`]: from a position on, of the conversations before `until`.
    Feedback { from: Position, until: ConversationId },
    /// → [`Answer::Newcomer`]. Asks the leader what a conversation that started now would find. Counts only agents who serve the
    /// channel and meet the classification's requirements.
    Outlook {
        channel: Channel,
        classification: Box<Classification>,
    },
}

/// Words that are looked for in everything that was said.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchQuestion {
    /// All of them have to be in a conversation; none: every one is found, with what its customer said of it in the end.
    pub text: String,
    /// Only in what began before this one.
    pub before: Option<ConversationId>,
    /// Conversations.
    pub limit: usize,
    /// Only in what an agent may read; `None`: in all.
    pub reach: Option<Reach>,
}

/// What an agent may read beside what waits in their queues, and what was theirs last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    /// Who.
    pub agent: AgentId,
    /// What they have to do with now.
    pub conversations: BTreeSet<ConversationId>,
    /// Whom they serve now, by all of their ids.
    pub customers: BTreeSet<CustomerId>,
}

impl Reach {
    /// Nothing but what was this agent's when it ended.
    pub fn last_of(agent: AgentId) -> Self {
        Self {
            agent,
            conversations: BTreeSet::new(),
            customers: BTreeSet::new(),
        }
    }
}

/// What a search has found in a short time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchResult {
    /// The newest first.
    pub found: Vec<Found>,
    /// Where to go on; `None`: there is nothing older.
    pub before: Option<ConversationId>,
}

/// A conversation with all words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// It.
    pub view: ConversationView,
    /// Where they are; those with the most of them first.
    pub excerpts: Vec<Excerpt>,
}

/// A part of something that was said.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The entry.
    pub seq: Seq,
    /// Its time.
    pub at_ms: Millis,
    /// The words around what was found.
    pub text: String,
}

/// Whether a search means this one: its id, or a part of its name, in capitals or not.
pub fn is_meant(search: &str, name: &str, id: impl ToString) -> bool {
    search.is_empty() || name.to_lowercase().contains(&search.to_lowercase()) || id.to_string() == search
}

impl Query {
    /// Whether the answer has settings in it.
    pub fn is_settings(&self) -> bool {
        matches!(
            self,
            Self::Agent(_)
                | Self::Agents { .. }
                | Self::FindAgents { .. }
                | Self::AgentNamed(_)
                | Self::Queues
                | Self::Rules
                | Self::Setting
                | Self::Policy { .. }
        )
    }
}

/// What comes in pages. A page ends with its number of rows, or with the row that makes its texts reach [`PAGE_TEXT_BYTES`]: so it
/// fits into a frame between nodes, whatever is in it.
pub trait Paged {
    /// The long texts in it, in bytes.
    fn text_bytes(&self) -> usize;
}

/// The first rows, as many as make a page.
pub fn page_of<T: Paged>(rows: impl Iterator<Item = T>, limit: usize) -> Vec<T> {
    let Ok(page) = page_read(rows.map(Ok::<_, Infallible>), limit);
    page
}

/// The same of rows that are read one by one: those behind the page are not.
///
/// # Errors
/// The first of the page.
pub fn page_read<T: Paged, E>(rows: impl Iterator<Item = Result<T, E>>, limit: usize) -> Result<Vec<T>, E> {
    let mut page = Vec::new();
    let mut bytes = 0;
    for row in rows.take(limit) {
        let row = row?;
        bytes += row.text_bytes();
        page.push(row);
        if bytes >= PAGE_TEXT_BYTES {
            break;
        }
    }
    Ok(page)
}

/// Whether there may be more after this page.
pub fn is_full<T: Paged>(page: &[T], limit: usize) -> bool {
    page.len() >= limit || page.iter().map(Paged::text_bytes).sum::<usize>() >= PAGE_TEXT_BYTES
}

impl Paged for Entry {
    fn text_bytes(&self) -> usize {
        match &self.kind {
            EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => {
                body.text.len()
            }
            _ => 0,
        }
    }
}

impl Paged for FeedRecord {
    fn text_bytes(&self) -> usize {
        self.entry.as_ref().map_or(0, Paged::text_bytes)
    }
}

impl Paged for String {
    fn text_bytes(&self) -> usize {
        self.len()
    }
}

impl Paged for DocumentVersion {
    fn text_bytes(&self) -> usize {
        self.body.as_deref().map_or(0, str::len)
    }
}

fn text_of_attributes(attributes: &BTreeMap<String, Value>) -> usize {
    let bytes = |(key, value): (&String, &Value)| {
        let text = match value {
            Value::Text(text) => text.len(),
            _ => 0,
        };
        key.len() + text
    };
    attributes.iter().map(bytes).sum()
}

impl Paged for ConversationView {
    fn text_bytes(&self) -> usize {
        text_of_attributes(&self.attributes) + self.features.text_bytes()
    }
}

impl Paged for Found {
    fn text_bytes(&self) -> usize {
        self.view.text_bytes()
    }
}

impl Paged for AgentRecord {
    fn text_bytes(&self) -> usize {
        text_of_attributes(&self.settings.attributes)
    }
}

/// A version of the policy, as shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyVersionRecord {
    /// From 1.
    pub version: u64,
    /// Index of the log at which it came into force.
    pub index: u64,
    /// When.
    pub at_ms: Millis,
    /// Who changed it, when the command said so.
    pub by: Option<routing::command::Principal>,
    /// Why.
    pub note: String,
    /// Which parts it changed: `queue support`, `rules`, …
    pub changed: Vec<String>,
}

/// Which conversations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum ConversationFilter {
    All,
    Customer(CustomerId),
    Agent(AgentId),
    /// Waiting or offered in a queue.
    Queue(QueueId),
}

/// An answer; its variant goes with that of the question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Answer {
    Conversation(Option<ConversationView>),
    Conversations(Vec<ConversationView>),
    Entries(Vec<Entry>),
    Agent(Option<AgentRecord>),
    Agents(Vec<AgentRecord>),
    AgentStream(AgentStream),
    Queues(Vec<QueueRecord>),
    Skills(BTreeMap<SkillName, String>),
    Rules {
        rules: Vec<Rule>,
        fallback: Option<Classification>,
        /// Documents of the kind `retention_rule`.
        retention: Vec<DocumentVersion>,
        /// The first of the kind `assistant`.
        assistant: Option<DocumentVersion>,
    },
    Why(Why),
    /// (agent, when, what they became).
    Presences(Vec<(AgentId, Millis, Presence)>),
    /// All that decides routing, and the agents.
    Setting {
        policy: Box<Policy>,
        agents: Vec<(AgentId, Arc<AgentSettings>)>,
    },
    Report(Vec<ReportLine>),
    ReportLive(Box<LiveReport>),
    /// `None`: it does not wait.
    Waiting(Option<WaitingPlace>),
    /// The policy, if it is kept, and its version.
    Policy {
        version: u64,
        policy: Option<Box<Policy>>,
    },
    /// Oldest first.
    PolicyVersions(Vec<PolicyVersionRecord>),
    Newcomer(Newcomer),
    Documents(Vec<DocumentVersion>),
    Feed(FeedPage),
    Checkpoint(Option<Checkpoint>),
    Customers(Vec<Profile>),
    File(Option<FileState>),
    FilePart(Option<Blob>),
    /// `None`: it is forgotten, or there are no keys.
    Key(Option<Seed>),
    /// Each as it is exported.
    Audit(Vec<String>),
    /// Oldest first.
    Mentions(Vec<Mention>),
    Search(SearchResult),
    /// `None`: there is no such queue.
    Room(Option<Room>),
    Board(Box<Board>),
    Feedback(FeedbackPage),
}

/// A file, as far as it is there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum FileState {
    Uploading(Upload),
    Whole(FileHead),
}

/// A part of a tenant's feed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// The oldest number that is kept.
    pub first: u64,
    /// The newest.
    pub last: u64,
    /// In order.
    pub items: Vec<FeedRecord>,
}

/// An item of the feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedRecord {
    /// From 1, without gap.
    pub number: u64,
    /// When.
    pub at_ms: Millis,
    /// What.
    pub item: FeedItem,
    /// The entry that it refers to.
    pub entry: Option<Entry>,
}

/// What somebody who came now would find.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Newcomer {
    /// Whether there is a place for them, and hours.
    pub prospect: Prospect,
    /// Somebody is there who serves the queue.
    pub staffed: bool,
    /// How long they would wait; `None`: nobody is there, or too little is known of the queue.
    pub estimate: Option<WaitEstimate>,
}

/// How much more a queue's agents could take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// It is open.
    pub open: bool,
    /// Conversations that wait in it.
    pub waiting: u32,
    /// Conversations that those who are available could still take.
    pub free: u32,
    /// How long they have one, in the mean; 0: not observed.
    pub handle_ms: u64,
}

/// Where a waiting conversation stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingPlace {
    /// Its place in the order of its queue, from 1.
    pub position: u64,
    /// How long it will go on waiting, from now; `None`: too little is known of the queue.
    pub estimate: Option<WaitEstimate>,
}

/// An agent, as shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentRecord {
    /// Which.
    pub agent: AgentId,
    /// As set.
    pub settings: Arc<AgentSettings>,
    /// Presence.
    pub presence: Presence,
    /// Conversations held, per channel.
    pub load: BTreeMap<routing::ids::Channel, u16>,
    /// Units in use.
    pub used: u32,
    /// Last item of the agent's stream.
    pub agent_seq: u64,
}

/// An agent's stream and desk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentStream {
    /// Items after the cursor, without gap; empty with `gap` when the cursor is too old.
    pub items: Vec<AgentItem>,
    /// The cursor was too old (or from the future): take `desk` instead.
    pub gap: bool,
    /// Where the stream stands.
    pub agent_seq: u64,
    /// Presence.
    pub presence: Presence,
    /// What is offered to, assigned to, paused with, or wrapped up by the agent.
    pub desk: Vec<ConversationView>,
}

/// A queue, as shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueRecord {
    /// Which.
    pub queue: QueueId,
    /// As set.
    pub settings: Arc<QueueSettings>,
    /// Conversations that wait.
    pub waiting: u64,
    /// Since when the oldest waits.
    pub oldest_since_ms: Option<Millis>,
}

/// Why a conversation went where it went, or still waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Why {
    /// For a decided conversation: the recorded explanation.
    pub decided: Option<Arc<routing::command::Explanation>>,
    /// For a waiting one: its place in the order of its queue, from 1.
    pub position: Option<u64>,
    /// For a waiting one: predicates and how many agents each removes; for one agent: the predicates that fail (count 1).
    pub removed: Vec<(String, u32)>,
    /// In a sentence.
    pub summary: String,
    /// The whole of it, a sentence a fact.
    pub sentences: Vec<String>,
}

impl From<WaitingPlace> for Waiting {
    fn from(place: WaitingPlace) -> Self {
        Self {
            position: place.position,
            p50_ms: place.estimate.map(|estimate| estimate.p50_ms),
            p90_ms: place.estimate.map(|estimate| estimate.p90_ms),
        }
    }
}
