//! Queries for the reports that are computed from report rows and rollups.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use policy::resources::{Resource as ResourceKind, Team};
use protocol::access::QueueScope;
use routing::ids::{AgentId, ConversationId, Millis, QueueId, TenantId};
use routing::platform::archive::{ArchiveObject, Catalog};
use routing::rejection::Rejection;
use routing::report::LONGEST_WAITS;
use routing::settings::resources::ResourceId;
use routing::state::RecentReport;
use routing::view::Presence;
use runtime::error::EngineError;
use runtime::limits::DAY_WAITING_MAX;
use serde::{Deserialize, Serialize};

use super::replica::Replica;
use super::resources::Resource;
use super::summary::given_name;
use crate::reports::intraday::{IntradayBuilder, IntradayData, LongWait};
use crate::reports::source::{Source, decrypt_block};
use crate::reports::{Directory, ReportBuilder, ReportLine, ReportQuery, presence};

/// How often a report starts over because its rows moved to the archive while it read them.
const ATTEMPTS: usize = 8;

impl Source for Replica<'_> {
    fn tenant(&self) -> TenantId {
        self.tenant
    }

    fn current_catalog(&self) -> Result<Arc<Catalog>, EngineError> {
        self.with_tenant(|tenant| tenant.archive().clone())
    }

    fn rows(&self, table: u8, from: &[u8], until: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, EngineError> {
        self.scan(table, from, until, limit)
    }

    fn block_keys(&self, object: &ArchiveObject) -> Result<Vec<u128>, EngineError> {
        Ok(self.archive_footer(object)?.keys().to_vec())
    }

    fn object_block(&self, object: &ArchiveObject, key: u128) -> Result<Option<Bytes>, EngineError> {
        let stored = self.archive_block(object, key)?;
        stored.map(|stored| decrypt_block(self.keys(), key, stored)).transpose()
    }
}

/// Calls `read` with the log index, the catalog and the recent rows of one state, until it returns a result. Rows that
/// leave that state later have a higher log index, so each row is counted once.
fn read_consistently<T>(
    replica: &Replica<'_>,
    read: impl Fn(u64, &Catalog, &RecentReport) -> Result<Option<T>, EngineError>,
) -> Result<T, EngineError> {
    for _ in 0..ATTEMPTS {
        let (index, catalog, recent) = {
            let state = replica.state.read();
            let tenant = state.tenant(replica.tenant).ok_or(EngineError::UnknownTenant)?;
            (state.index(), tenant.archive().clone(), tenant.recent_report())
        };
        // The entry at `index` may have moved rows out of the state that have yet to reach the row store.
        replica.wait_for_rows(index)?;
        match read(replica.rows.residence.position(index), &catalog, &recent) {
            Ok(Some(output)) => return Ok(output),
            // The archive reports an object that has left the catalog as overload.
            Ok(None) | Err(EngineError::Overloaded { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Err(EngineError::Overloaded { retry_after_ms: 1_000 })
}

/// Returns the KPIs of a period, filtered and grouped as the [`ReportQuery`] specifies.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report(pub ReportQuery);

impl Report {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ReportLine>, EngineError> {
        let directory = self.directory(replica)?;
        read_consistently(replica, |index, catalog, recent| {
            let mut report = ReportBuilder::new(&self.0, &directory);
            recent.iter().try_for_each(|(key, metrics)| report.add(key, metrics))?;
            let is_complete = report.add_stored(replica, index, catalog)?;
            Ok(is_complete.then(|| report.finish()))
        })
    }

    fn directory(&self, replica: &Replica<'_>) -> Result<Directory, EngineError> {
        let query = &self.0;
        let mut directory = Directory::default();
        let mut teams: Vec<ResourceId> = Vec::new();
        replica.with_tenant(|tenant| {
            let queues = tenant.queues().map(|view| (view.queue, view.settings.name.clone()));
            directory.queues = queues.collect();
            if query.is_of_agents() || query.is_of_teams() {
                directory.agents = tenant.agents().map(|view| (view.agent, view.settings)).collect();
            }
            if query.is_of_teams() {
                teams.extend(tenant.resources(Team::KIND, "").map(|(id, _)| id.clone()));
            }
        })?;
        if let Some(name) = &query.team {
            teams.retain(|id| id.name == *name);
            if teams.is_empty() {
                let id = ResourceId {
                    kind: Team::KIND.to_owned(),
                    name: name.clone(),
                };
                return Err(EngineError::Rejected(Rejection::UnknownResource(id.to_string())));
            }
        }
        for id in teams {
            let name = id.name.clone();
            let body = Resource { id, version: None }.execute(replica)?;
            let team = body.and_then(|current| serde_json::from_str::<Team>(current.body.as_deref()?).ok());
            let queues: BTreeSet<QueueId> = match team.and_then(|team| team.queues) {
                Some(queues) => queues.into_iter().collect(),
                None => {
                    let members = directory.agents.values().filter(|agent| agent.teams.contains(&name));
                    members.flat_map(|agent| agent.queues.keys().copied()).collect()
                }
            };
            directory.teams.insert(name, queues);
        }
        Ok(directory)
    }
}

/// Returns the minute-by-minute activity of the conversations that started in a period of at most 25 hours.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Intraday {
    /// The start of the period in Unix milliseconds, inclusive.
    pub from_ms: Millis,
    /// The end of the period in Unix milliseconds, exclusive.
    pub until_ms: Millis,
    /// The caller's time in Unix milliseconds. Later minutes are omitted.
    pub now_ms: Millis,
    /// The queues to cover, with their agents.
    pub scope: QueueScope,
}

impl Intraday {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Box<IntradayData>, EngineError> {
        let day = read_consistently(replica, |index, catalog, recent| {
            let mut day = IntradayBuilder::new(self.from_ms, self.until_ms, &self.scope);
            recent.iter().for_each(|(key, metrics)| day.add(key, metrics));
            Ok(day.add_stored(replica, index, catalog)?.then_some(day))
        })?;
        let longest = self.longest(replica, &day)?;
        let mut presences = presence::last_changes(replica, self.from_ms)?;
        presences.extend(presence::changes(replica, (self.from_ms, self.until_ms), usize::MAX)?);
        let bots: BTreeSet<AgentId> = replica.with_tenant(|tenant| {
            let bots = tenant.agents().filter(|view| view.settings.is_bot());
            bots.map(|view| view.agent).collect()
        })?;
        presences.retain(|change| !bots.contains(&change.0));
        if !self.scope.is_all() {
            let visible: BTreeSet<AgentId> = replica.with_tenant(|tenant| {
                let members = tenant.agents().filter(|view| self.scope.has_agent(&view.settings));
                members.map(|view| view.agent).collect()
            })?;
            presences.retain(|change| visible.contains(&change.0));
        }
        Ok(Box::new(IntradayData {
            longest,
            ..day.finish(&presences, self.now_ms)
        }))
    }

    /// Returns the longest of the finished waits and of those that continue. Erased conversations are omitted.
    fn longest(&self, replica: &Replica<'_>, day: &IntradayBuilder<'_>) -> Result<Vec<LongWait>, EngineError> {
        let waiting: Vec<(Millis, ConversationId)> = replica.with_tenant(|tenant| {
            let queues = tenant.queues();
            let oldest = queues.flat_map(|view| tenant.longest_waiting(view.queue, DAY_WAITING_MAX));
            oldest.collect()
        })?;
        let waiting = waiting.into_iter();
        let waiting = waiting.filter(|(since_ms, _)| (self.from_ms..self.until_ms).contains(since_ms));
        // Each candidate has its wait so far and, if that has ended, whether it reached an agent.
        let mut candidates: BTreeMap<ConversationId, (u64, Option<bool>)> = waiting
            .map(|(since_ms, id)| (id, (self.now_ms.saturating_sub(since_ms), None)))
            .collect();
        let finished = day.waits.longest.iter();
        candidates.extend(finished.map(|wait| (wait.conversation, (wait.waited_ms, Some(wait.answered)))));
        let mut candidates: Vec<_> = candidates.into_iter().collect();
        candidates.sort_by_key(|(_, (waited_ms, _))| Reverse(*waited_ms));
        let mut longest = Vec::new();
        for (id, (waited_ms, answered)) in candidates {
            if longest.len() == LONGEST_WAITS {
                break;
            }
            let Some(view) = replica.conversation(id)? else {
                continue;
            };
            let Some(queue) = view.entered.filter(|queue| day.covers(view.started_at_ms, *queue)) else {
                continue;
            };
            let end_ms = Some(view.started_at_ms + waited_ms);
            let (answered_at_ms, ended_at_ms) = match answered {
                Some(true) => (end_ms, view.ended_at_ms),
                Some(false) => (None, end_ms),
                // After a transfer, it waits for another agent.
                None if view.answered_at_ms.is_some() => continue,
                None => (None, None),
            };
            longest.push(LongWait {
                conversation: id,
                contact_name: given_name(&view),
                customer: view.customer,
                queue,
                started_at_ms: view.started_at_ms,
                answered_at_ms,
                ended_at_ms,
            });
        }
        Ok(longest)
    }
}

/// Returns each agent's last presence change before a time, oldest first, as `(agent, time, new presence)`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PresencesAt(pub Millis);

impl PresencesAt {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<(AgentId, Millis, Presence)>, EngineError> {
        presence::last_changes(replica, self.0)
    }
}

#[cfg(test)]
mod tests {
    use cluster::state_machine::{Batch, Row, ShardId, StateMachine};
    use cluster::storage::RowStore;
    use cluster::storage::rows::{RowsOpened, SledRows};
    use parking_lot::Mutex;
    use protocol::access::RightsVersion;
    use routing::command::{Command, Timer, VERSION};

    use super::*;
    use crate::query::pool::ReadPool;
    use crate::samples::tenant_with_closed_chat;
    use crate::store::applied_events::EventFeed;
    use crate::store::report_rows::DAY_MS;
    use crate::store::state_machine::{ShardStateMachine, SharedState};

    #[tokio::test]
    async fn report_waits_for_rows_that_have_left_the_state() {
        let (tenant, shard, queue, start_ms) = (TenantId(1), ShardId(1), QueueId(3), 19_778 * DAY_MS);
        let dir = tempfile::tempdir().unwrap();
        let Ok(RowsOpened::Ready(rows)) = SledRows::open(dir.path()) else {
            panic!("failed to open the row store");
        };
        let rows: Arc<dyn RowStore> = Arc::new(rows);
        let state = SharedState::default();
        let mut machine = ShardStateMachine::new(state.clone(), EventFeed::default(), RightsVersion::default());

        // Rows reach the store as late as possible, which is when a reader waits for them.
        let pending: Arc<Mutex<BTreeMap<u64, Vec<Row>>>> = Arc::default();
        let mut reader = ReadPool::default().reader(state.clone(), Arc::clone(&rows), shard);
        let unwritten = Arc::clone(&pending);
        reader.row_barrier = Some(Arc::new(move |up_to: u64| {
            let mut unwritten = unwritten.lock();
            let later = unwritten.split_off(&(up_to + 1));
            for (index, batch) in std::mem::replace(&mut *unwritten, later) {
                rows.write(shard, index, batch).unwrap();
            }
            Ok(())
        }));
        let mut index = 0;
        let mut apply = |at_ms: Millis, command: Command| {
            index += 1;
            let command = crate::engine::encoded(tenant, None, command, VERSION).unwrap();
            let applied = machine.apply(Batch {
                index,
                term: 1,
                at_ms,
                version: VERSION,
                commands: &[command],
            });
            pending.lock().insert(index, applied.unwrap().rows);
        };

        let conversation = ConversationId(u128::from(start_ms) << 80);
        for command in tenant_with_closed_chat(conversation, queue, BTreeSet::new()) {
            apply(start_ms, command);
        }
        let report = Report(ReportQuery {
            from_ms: start_ms,
            until_ms: start_ms + DAY_MS,
            ..ReportQuery::default()
        });
        let before = reader.query(tenant, report.clone()).await.unwrap();
        assert_eq!(before.len(), 1);

        let timer = Timer::QuarterHour;
        apply(start_ms + DAY_MS / 2, Command::Fire { timer });
        assert_eq!(state.read().tenant(tenant).unwrap().report().count(), 0);
        assert_eq!(reader.query(tenant, report).await.unwrap(), before);
    }
}
