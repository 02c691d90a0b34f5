//! Typed, read-only queries on a tenant's state.
//!
//! Each query is a struct that implements [`Query`]. Running it returns its [`Query::Output`]:
//!
//! ```text
//! let view: Option<ConversationView> = engine.query(tenant, query::Conversation(id)).await?;
//! ```
//!
//! The engine runs queries behind a read barrier, so an output reflects every command that was acknowledged before the
//! query started. [`Engine::query_stale_any`](crate::Engine::query_stale_any) omits it, and the queries of
//! one request or watch share it ([`crate::freshness`]).
//!
//! To add a query, define its struct and its `execute` method in the file of its topic, and add a line to the list in
//! this file.

mod access;
mod activity;
mod agents;
mod chats;
mod contact_scope;
mod contacts;
mod conversations;
pub mod customers;
mod days;
mod evicted;
mod facts;
mod feed_changes;
pub mod feedback;
mod files;
mod import;
mod inactive_contacts;
mod inbox;
mod index_source;
mod insights;
mod intake;
mod kpis;
mod leader;
mod logs;
mod measures;
mod page;
mod pool;
mod privacy;
mod records;
mod repeats;
mod replica;
mod report_cutoff;
mod reports;
mod request_result;
mod resources;
mod retention;
mod search;
mod segments;
mod settings;
mod stored;
mod summary;
mod sync;

use std::collections::BTreeMap;

use routing::conversation::files::Blob;
use routing::event::{ConversationView, Entry};
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, SkillName};
use routing::platform::keys::{Seed, Slot};
use routing::settings::resources::{ResourceId, ResourceVersion};
use routing::view::{Mention, Presence};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use self::customers::Profile;
use self::feedback::FeedbackPage;
use crate::reports::intraday::IntradayData;
use crate::reports::wallboard::WallboardSnapshot;
use crate::reports::{LiveReport, ReportLine};

pub use crate::query::access::*;
pub use crate::query::activity::*;
pub use crate::query::agents::*;
pub use crate::query::chats::*;
pub use crate::query::contact_scope::*;
pub use crate::query::contacts::*;
pub use crate::query::conversations::*;
pub use crate::query::days::*;
pub use crate::query::evicted::*;
pub use crate::query::facts::*;
pub(crate) use crate::query::feed_changes::FeedChange;
pub use crate::query::files::*;
pub use crate::query::import::*;
pub use crate::query::inactive_contacts::*;
pub use crate::query::inbox::*;
pub use crate::query::insights::*;
pub use crate::query::intake::*;
pub use crate::query::kpis::*;
pub use crate::query::leader::*;
pub use crate::query::logs::*;
pub use crate::query::measures::*;
pub use crate::query::page::*;
pub use crate::query::pool::*;
pub use crate::query::privacy::*;
pub use crate::query::records::*;
pub use crate::query::repeats::*;
pub use crate::query::replica::*;
pub use crate::query::report_cutoff::*;
pub use crate::query::reports::*;
pub use crate::query::request_result::*;
pub use crate::query::resources::*;
pub use crate::query::retention::*;
pub use crate::query::search::*;
pub use crate::query::settings::*;
pub use crate::query::summary::*;
pub use crate::query::sync::*;

/// A read-only request to a tenant's state. The `queries!` macro in this module generates the implementations.
pub trait Query: Into<AnyQuery> + Send + 'static {
    /// The result of the query.
    type Output: Send;

    /// Returns the query inside `query` if it has this type.
    fn from_any(query: &AnyQuery) -> Option<&Self>;

    /// Wraps this query's output in the type-erased [`AnyOutput`].
    fn wrap_output(output: Self::Output) -> AnyOutput;

    /// Extracts this query's output from a type-erased [`AnyOutput`].
    ///
    /// # Errors
    /// Returns [`EngineError::Internal`] if the output belongs to another type of query.
    fn unwrap_output(output: AnyOutput) -> Result<Self::Output, EngineError>;
}

/// A query with its type erased, as it passes through trait objects and between nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AnyQuery(WireQuery);

/// The output of an [`AnyQuery`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AnyOutput(WireOutput);

impl AnyQuery {
    /// Returns the log version that introduced the query. Until that is enabled, another node may be unable to decode it.
    pub fn since(&self) -> u16 {
        match &self.0 {
            WireQuery::QueuePositions(_)
            | WireQuery::RecordsOf(_)
            | WireQuery::RuleBacklog(_)
            | WireQuery::LogVersion(_)
            | WireQuery::Versions(_)
            | WireQuery::Activity(_) => routing::command::TRANSACTIONS_VERSION,
            WireQuery::Appearances(_) | WireQuery::OutlivingCopies(_) | WireQuery::InactiveContacts(_) => {
                routing::platform::appearances::APPEARANCES_SINCE
            }
            WireQuery::ResponsesSince(_) => routing::response::RESPONSES_SINCE,
            WireQuery::Search(search) if matches!(search.sort.key, SortKey::Activity | SortKey::Waiting) => {
                routing::helpdesk::ACTIVITY_SINCE
            }
            WireQuery::MeasureConversations(request) => {
                let versions = request.measures.iter().map(|measure| measure.metric.since());
                let of_rows = request.by.map(policy::resources::ReportDimension::since);
                versions.chain(of_rows).fold(request.selection.since(), u16::max)
            }
            WireQuery::ListMeasured(ListMeasured { measure, selection, .. })
            | WireQuery::SampleConversations(SampleConversations { measure, selection, .. }) => {
                measure.metric.since().max(selection.since())
            }
            _ => 1,
        }
    }

    /// Returns whether watches depend on the query. A local replica answers it under any log version.
    pub(crate) fn follows_changes(&self) -> bool {
        matches!(self.0, WireQuery::Versions(_) | WireQuery::Activity(_))
    }

    /// Returns whether the query may need the search engine itself. The indexer answers other lists from memory, which
    /// every replica can do even if the index is shared.
    pub(crate) fn needs_search_engine(&self) -> bool {
        match &self.0 {
            WireQuery::Activity(_) => false,
            WireQuery::Search(search) => search.criteria.list_needs_index(&search.text),
            WireQuery::CountConversations(CountConversations { searches, .. }) => {
                searches.iter().any(|(text, criteria)| criteria.count_needs_index(text))
            }
            _ => self.uses_index(),
        }
    }

    /// Returns whether nodes exchange the query's output as JSON, in which a struct can gain an optional field.
    pub fn has_json_output(&self) -> bool {
        self.class() == QueryClass::Settings
    }

    /// Returns whether the query reads every conversation of a period from the index, which can take many seconds.
    pub(crate) fn scans_index(&self) -> bool {
        matches!(
            self.0,
            WireQuery::MeasureConversations(_)
                | WireQuery::ListMeasured(_)
                | WireQuery::SampleConversations(_)
                | WireQuery::ContactsAtRisk(_)
        )
    }

    /// Returns the output of `answer` if this query has the type `Q`. Lets a test double answer selected queries.
    pub fn answer_with<Q: Query>(&self, answer: impl FnOnce(&Q) -> Q::Output) -> Option<AnyOutput> {
        Q::from_any(self).map(answer).map(Q::wrap_output)
    }
}

/// The category of a query, which determines where it runs and how its output is encoded between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueryClass {
    /// A short read that any replica can answer.
    Plain,
    /// A short read whose output contains settings. The output is sent between nodes as JSON, because settings have no
    /// binary encoding.
    Settings,
    /// A long-running read, such as a report. Each node runs a few at a time, on blocking threads.
    Scan,
    /// A read that needs the queue manager, which only the shard's leader has.
    Leader,
    /// A read that needs the search index. It runs on any replica, or on the shard's leader if the index is shared.
    Index,
}

/// The JSON of a [`QueryReply`](crate::rpc::QueryReply), with the output still encoded under the name of its query.
pub(crate) type SettingsReply = Result<BTreeMap<String, Box<RawValue>>, EngineError>;

fn needs_more_than_a_replica() -> EngineError {
    EngineError::Internal("this query needs the shard's leader or the search index".to_owned())
}

fn mismatched_output() -> EngineError {
    EngineError::Internal("a query returned a result of the wrong type".to_owned())
}

/// Generates the [`Query`] implementations, the enums that carry queries and outputs between nodes, and the code that
/// dispatches them.
///
/// A query listed under `replica` must define `fn execute(self, &Replica)`. One listed under `leader` or with the
/// class `Leader` is executed in `engine/leader.rs`, and likewise an index query in `index/answer.rs`.
macro_rules! queries {
    (
        replica { $($name:ident: $class:ident -> $output:ty,)* }
        leader { $($leader_name:ident -> $leader_output:ty,)* }
        index { $($index_name:ident -> $index_output:ty,)* }
    ) => {
        // Nodes exchange these variants by position, also during a rolling upgrade, so only the last group may grow.
        // A new leader or index query goes there too, with the class `Leader` or `Index`.
        queries!(@types $($leader_name -> $leader_output,)* $($index_name -> $index_output,)* $($name -> $output,)*);

        impl AnyQuery {
            pub(crate) fn class(&self) -> QueryClass {
                match &self.0 {
                    $(WireQuery::$name(_) => QueryClass::$class,)*
                    $(WireQuery::$leader_name(_) => QueryClass::Leader,)*
                    $(WireQuery::$index_name(_) => QueryClass::Index,)*
                }
            }

            /// Returns whether the query must be passed to [`crate::index::Indexer::answer`].
            pub fn uses_index(&self) -> bool {
                self.class() == QueryClass::Index
            }

            /// Runs the query on the replica's current state, without waiting for it to catch up with the leader.
            ///
            /// # Errors
            /// Returns an error if the query fails, or if only the leader can answer it.
            pub fn execute(self, replica: &Replica<'_>) -> Result<AnyOutput, EngineError> {
                let output = match self.0 {
                    $(WireQuery::$name(query) => queries!(@execute $class query replica).map(WireOutput::$name),)*
                    _ => Err(needs_more_than_a_replica()),
                };
                output.map(AnyOutput)
            }

            /// Returns the output in another node's reply to a query of [`QueryClass::Settings`].
            ///
            /// This is `AnyOutput::deserialize` for one variant, so that no JSON parser is compiled for the other classes.
            pub(crate) fn read_settings_reply(&self, reply: SettingsReply) -> Result<AnyOutput, EngineError> {
                let outputs = reply?;
                match &self.0 {
                    $(WireQuery::$name(_) => queries!(@read $class $name outputs),)*
                    _ => Err(mismatched_output()),
                }
            }

            pub(crate) fn to_leader_query(&self) -> Option<LeaderQuery> {
                match &self.0 {
                    $(WireQuery::$leader_name(query) => Some(LeaderQuery::$leader_name(query.clone())),)*
                    _ => None,
                }
            }
        }

        /// A query that only the shard's leader can answer. See [`QueryClass::Leader`].
        pub(crate) enum LeaderQuery {
            $($leader_name($leader_name),)*
        }
    };
    (@execute Index $query:ident $replica:ident) => {
        queries!(@execute Leader $query $replica)
    };
    (@execute Leader $query:ident $replica:ident) => {{
        let _ = $query;
        Err(needs_more_than_a_replica())
    }};
    (@execute $class:ident $query:ident $replica:ident) => {
        $query.execute($replica)
    };
    (@read Settings $name:ident $outputs:ident) => {{
        let json = $outputs.get(stringify!($name)).ok_or_else(mismatched_output)?;
        let output = serde_json::from_str(json.get());
        output.map($name::wrap_output).map_err(|error| EngineError::Internal(error.to_string()))
    }};
    (@read $class:ident $name:ident $outputs:ident) => {
        Err(mismatched_output())
    };
    (@types $($name:ident -> $output:ty,)*) => {
        #[derive(Clone, Debug, Serialize, Deserialize)]
        enum WireQuery {
            $($name($name),)*
        }

        #[derive(Debug, Serialize, Deserialize)]
        enum WireOutput {
            $($name($output),)*
        }

        $(
            impl From<$name> for AnyQuery {
                fn from(query: $name) -> Self {
                    Self(WireQuery::$name(query))
                }
            }

            impl Query for $name {
                type Output = $output;

                fn from_any(query: &AnyQuery) -> Option<&Self> {
                    match &query.0 {
                        WireQuery::$name(query) => Some(query),
                        _ => None,
                    }
                }

                fn wrap_output(output: Self::Output) -> AnyOutput {
                    AnyOutput(WireOutput::$name(output))
                }

                fn unwrap_output(output: AnyOutput) -> Result<Self::Output, EngineError> {
                    match output.0 {
                        WireOutput::$name(output) => Ok(output),
                        _ => Err(mismatched_output()),
                    }
                }
            }
        )*
    };
}

// A query's position in this list is its tag on the wire. Append new ones, and list them in `AnyQuery::since`.
queries! {
    replica {
        Conversation: Plain -> Option<ConversationView>,
        Conversations: Plain -> Vec<ConversationView>,
        ClosedConversations: Plain -> Vec<ConversationView>,
        ReplyAddress: Plain -> Option<routing::conversation::channels::ChannelAddress>,
        StoredConversation: Plain -> Option<routing::event::ClosedConversation>,
        SentByProvider: Plain -> Option<(ConversationId, routing::ids::Seq)>,
        Entries: Plain -> Vec<Entry>,
        ArchiveUsage: Plain -> ArchiveSize,
        ConversationKey: Plain -> Option<Seed>,
        LogKey: Plain -> Option<Seed>,
        Agent: Settings -> Option<AgentRecord>,
        Access: Settings -> Option<AgentAccess>,
        AccessVersions: Plain -> Vec<(ResourceId, u64)>,
        AgentByName: Settings -> Option<AgentRecord>,
        Agents: Settings -> Vec<AgentRecord>,
        SearchAgents: Settings -> Vec<AgentRecord>,
        AgentEvents: Plain -> AgentStream,
        Mentions: Plain -> Vec<Mention>,
        PresenceChanges: Plain -> Vec<(AgentId, Millis, Presence)>,
        Contact: Plain -> Option<Profile>,
        Contacts: Plain -> Vec<Profile>,
        ContactsByAddress: Plain -> Vec<Profile>,
        ContactInScope: Plain -> Option<Profile>,
        ContactsByAnyAddress: Plain -> Vec<Profile>,
        ContactHistory: Plain -> Vec<ConversationView>,
        Queues: Settings -> Vec<QueueRecord>,
        Skills: Plain -> BTreeMap<SkillName, String>,
        TimeZone: Plain -> String,
        HasSlas: Plain -> bool,
        Rules: Settings -> RuleSet,
        CompanyOf: Plain -> Option<CustomerId>,
        RulesAndCompany: Settings -> (RuleSet, Option<CustomerId>),
        Settings: Settings -> TenantSettings,
        Policy: Settings -> VersionedPolicy,
        PolicyVersions: Plain -> Vec<PolicyVersionRecord>,
        Resource: Plain -> Option<ResourceVersion>,
        Resources: Plain -> Vec<ResourceVersion>,
        ResourceHeads: Plain -> Vec<(String, u64)>,
        ResourceVersions: Plain -> Vec<ResourceVersion>,
        Checkpoint: Plain -> Option<routing::settings::resources::Checkpoint>,
        File: Plain -> Option<FileState>,
        FilePart: Plain -> Option<Blob>,
        Feed: Plain -> FeedPage,
        AuditLog: Plain -> Vec<String>,
        Report: Scan -> Vec<ReportLine>,
        Intraday: Scan -> Box<IntradayData>,
        PresencesAt: Scan -> Vec<(AgentId, Millis, Presence)>,
        LiveMetrics: Plain -> Box<LiveReport>,
        Wallboard: Plain -> Box<WallboardSnapshot>,
        Feedback: Plain -> FeedbackPage,
        Usage: Plain -> routing::platform::quotas::StateUsage,
        ContactIds: Plain -> Vec<CustomerId>,
        ContactConversationIds: Plain -> Vec<ConversationId>,
        DerivedConversations: Plain -> Vec<ConversationId>,
        EntryVersion: Plain -> Option<(Entry, Option<Slot>)>,
        ErasedFiles: Plain -> ErasedFilesPage,
        Holds: Plain -> Vec<HoldRecord>,
        IsHeld: Plain -> bool,
        CountRetained: Scan -> RetentionCounts,
        AuditRange: Plain -> (u64, u64),
        ConversationFacts: Scan -> FactPage,
        PresenceFacts: Scan -> Vec<(AgentId, Millis, Presence)>,
        StoredDays: Scan -> Box<DayList>,
        ChangedDays: Scan -> DayChanges,
        ImportCount: Plain -> u64,
        ImportCheck: Scan -> Vec<ImportTarget>,
        ResolveNames: Plain -> Vec<ResolvedName>,
        ImportCandidates: Scan -> Vec<ContactCandidates>,
        Summarize: Plain -> RowSummary,
        SavedViews: Plain -> Vec<(routing::ids::ViewId, routing::settings::saved_views::SavedView)>,
        InboxChanges: Plain -> InboxDelta,
        RuleStates: Plain -> BTreeMap<String, routing::platform::automation::RuleState>,
        ViewsOfContact: Plain -> Vec<(AgentId, routing::ids::ViewId)>,
        ExternalEvents: Scan -> ExternalEventPage,
        FindChat: Plain -> Option<routing::conversation::chat::ChatSummary>,
        LastChatMessage: Plain -> Option<routing::conversation::chat::LastMessage>,
        RecordHeads: Plain -> (u64, Vec<(String, routing::platform::records::RecordHead)>),
        RecordParts: Plain -> Vec<Option<Blob>>,
        Openings: Scan -> Vec<Option<Opening>>,
        DescribeConversations: Scan -> Vec<ReportConversation>,
        RequestResult: Plain -> Option<routing::event::Receipt>,
        AllConversationIds: Scan -> Vec<ConversationId>,
        AllContactIds: Scan -> Vec<(routing::platform::keys::CustomerNumber, CustomerId)>,
        ExpiredPeriods: Scan -> Vec<(u32, Millis, Millis)>,
        ChangedObjects: Scan -> (Vec<ChangedObject>, u64),
        // Log version 2
        QueuePositions: Leader -> Vec<(ConversationId, WaitStatus, bool)>,
        RecordsOf: Plain -> Vec<(ConversationId, u64, Option<Blob>)>,
        LogVersion: Plain -> u16,
        Versions: Plain -> TenantVersions,
        Activity: Index -> ActivityReport,
        ResponsesSince: Plain -> Option<Millis>,
        RuleBacklog: Plain -> RuleBacklogPage,
        Appearances: Scan -> Vec<ConversationId>,
        OutlivingCopies: Scan -> OutlivingCopiesPage,
        InactiveContacts: Scan -> InactiveContactPage,
    }
    leader {
        Explain -> RoutingExplanation,
        QueuePosition -> Option<WaitStatus>,
        Availability -> QueueAvailability,
        QueueCapacity -> Option<SpareCapacity>,
    }
    index {
        Search -> FoundConversations,
        SearchContacts -> FoundContacts,
        IndexStatus -> IndexReport,
        CountConversations -> Vec<Option<u64>>,
        MeasureConversations -> Measurements,
        ListMeasured -> MeasuredPage,
        SampleConversations -> ConversationSample,
        ContactRiskEvidence -> (Vec<crate::measures::RiskEvidence>, bool),
        ContactsAtRisk -> RiskRanking,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_of_another_query_is_an_error() {
        let output = || Contacts::wrap_output(Vec::new());
        assert_eq!(Contacts::unwrap_output(output()), Ok(Vec::new()));
        assert_eq!(ContactsByAddress::unwrap_output(output()), Err(mismatched_output()));
    }
}
