//! The leader's task that assigns a line's calls to bridges and exports the line's metrics.
//!
//! All of its state is derived from conversations and records, so a new leader continues where the last one stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use call_control::CallStage;
use cluster::shards::Lane;
use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::service::records::{Batch, Record};
use futures::future::BoxFuture;
use policy::resources::{Resource, VoiceLine};
use protocol::frames::Text;
use routing::command::{Command, Principal, Value};
use routing::conversation::channels::TELEPHONE_LINE;
use routing::event::ConversationView;
use routing::ids::ConversationId;
use runtime::clock::now_ms;
use runtime::metrics::voice::LineMetrics;
use runtime::problem::Problem;
use serde::Serialize;

use super::liveness::Liveness;
use super::{ASSIGNMENTS, Assignment, Assignments};
use crate::bridges::{self, BRIDGES, BridgeRecord, BridgeState, OWNER, line_key};
use crate::calls::{ON_HOLD, ownership, stage, string_attribute};

/// The reason in [`OWNER`] for a call that had no bridge before.
const ASSIGNED: &str = "assigned";
/// The reason in [`OWNER`] for a call whose previous bridge was lost.
const RECOVERED: &str = "recovered";
const INTERVAL: Duration = Duration::from_millis(500);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of conversations that are read under the state's lock at a time.
const SCAN_PAGE: usize = 256;
/// The number of calls that are assigned before the heartbeats are read again.
const ROUND_MAX: usize = 32;
/// How long a silent bridge stays in the line's health report, in milliseconds.
const RETENTION_MS: u64 = 24 * 3_600_000;
const CUT_OFF_NOTE: &str = "The call was cut off because its voice bridge stopped or lost its audio connection.";

pub(crate) struct Dispatcher(pub AppState);

impl Sink for Dispatcher {
    fn kind(&self) -> &'static str {
        VoiceLine::KIND
    }

    fn finishes_work(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let mut line = Line {
                state: &self.0,
                subscription,
                calls: BTreeMap::new(),
                liveness: Liveness::default(),
                published: None,
            };
            line.run().await.map_err(|problem| anyhow!(problem.detail))
        })
    }
}

struct Line<'a> {
    state: &'a AppState,
    subscription: &'a mut Subscription,
    /// The line's open calls.
    calls: BTreeMap<ConversationId, ConversationView>,
    liveness: Liveness,
    published: Option<BTreeSet<Assignment>>,
}

impl Line<'_> {
    async fn run(&mut self) -> Result<(), Problem> {
        self.scan().await;
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => self.dispatch().await?,
                changes = self.subscription.changed() => {
                    let Some(changes) = changes else { return self.clean_up().await };
                    if changes.overflowed {
                        self.scan().await;
                    }
                    for conversation in BTreeSet::from_iter(changes.conversations) {
                        self.refresh(conversation);
                        // An agent is waiting for an outbound call to start.
                        if self.calls.get(&conversation).is_some_and(|call| bridges::owner(call).is_none()) {
                            ticks.reset_immediately();
                        }
                    }
                }
            }
        }
    }

    fn track(&mut self, view: ConversationView) {
        let is_ours = string_attribute(&view, TELEPHONE_LINE) == Some(&self.subscription.resource.name);
        if is_ours && stage(&view) != CallStage::Over {
            self.calls.insert(view.conversation, view);
        }
    }

    fn refresh(&mut self, conversation: ConversationId) {
        let state = self.subscription.leader.state.read();
        let view = state
            .tenant(self.subscription.tenant)
            .and_then(|tenant| tenant.conversation(conversation));
        drop(state);
        self.calls.remove(&conversation);
        if let Some(view) = view {
            self.track(view);
        }
    }

    fn page(&self, after: Option<ConversationId>) -> Vec<ConversationView> {
        let state = self.subscription.leader.state.read();
        let tenant = state.tenant(self.subscription.tenant);
        tenant.map_or_else(Vec::new, |tenant| tenant.conversations(after).take(SCAN_PAGE).collect())
    }

    async fn scan(&mut self) {
        self.calls.clear();
        let mut page = self.page(None);
        while let Some(last) = page.last().map(|view| view.conversation) {
            page.into_iter().for_each(|view| self.track(view));
            tokio::task::yield_now().await;
            page = self.page(Some(last));
        }
    }

    async fn bridges(&self) -> Result<Vec<Record<BridgeRecord>>, Problem> {
        bridges::records(self.state, self.subscription.tenant, &self.subscription.resource.name).await
    }

    async fn dispatch(&mut self) -> Result<(), Problem> {
        // Read after the calls. A bridge registers before it reports a call, so every running owner is in this list.
        let records = self.bridges().await?;
        self.liveness.observe(&records, Instant::now());
        let moves = self
            .calls
            .values()
            .filter_map(|call| Some((self.liveness.successor(bridges::owner(call))?, call.clone())));
        let moves: Vec<_> = moves.take(ROUND_MAX).collect();
        for (instance, call) in moves {
            self.assign(&call, &instance).await?;
            self.refresh(call.conversation);
        }
        self.publish().await?;
        let mut listed = Vec::new();
        for record in records {
            if now_ms().saturating_sub(record.value.seen_ms) > RETENTION_MS {
                let mut batch = Batch::default();
                batch
                    .expect(BRIDGES, &record.key, record.version)
                    .delete(BRIDGES, &record.key);
                self.state.records(self.subscription.tenant).commit(batch).await?;
            } else if !record.value.stopped {
                listed.push(record.value);
            }
        }
        self.export(&listed);
        Ok(())
    }

    /// Makes `instance` the owner of a call. After a failure, the next round tries again.
    async fn assign(&self, call: &ConversationView, instance: &str) -> Result<(), Problem> {
        let (conversation, was_owned) = (call.conversation, bridges::owner(call).is_some());
        let owner = format!("{instance} {}", if was_owned { RECOVERED } else { ASSIGNED });
        // A caller on hold would not be dialed.
        let attributes = [(OWNER.to_owned(), Some(Value::Text(owner))), (ON_HOLD.to_owned(), None)].into();
        let command = Command::SetAttributes {
            conversation,
            attributes,
        };
        let (leader, tenant) = (&self.subscription.leader, self.subscription.tenant);
        let mut commands = vec![ownership::with_owner(self.state, tenant, (conversation, instance), command).await?];
        let awaits_callback = call.callback.is_some() && matches!(stage(call), CallStage::Wait | CallStage::Release);
        if was_owned && !awaits_callback {
            let (by, body) = (Principal::Admin("kaiwa".to_owned()), Text::plain(CUT_OFF_NOTE).into());
            commands.push(Command::PostNote { conversation, by, body });
        }
        // Proposed on this node only, so that a deposed leader cannot move a call.
        for command in commands {
            let result = leader
                .try_propose(tenant, Lane::Decision, &command, PROPOSE_TIMEOUT)
                .await;
            if !matches!(result, Ok(Ok(_))) {
                tracing::warn!(%tenant, %conversation, ?result, "failed to assign a call to a bridge");
                break;
            }
        }
        Ok(())
    }

    /// Updates the record from which bridges learn of their calls.
    async fn publish(&mut self) -> Result<(), Problem> {
        let wanted: BTreeSet<Assignment> = self.calls.values().filter_map(assignment).collect();
        if self.published.as_ref() == Some(&wanted) {
            return Ok(());
        }
        let update = |old: Option<Assignments>| {
            let (mut all, mut added) = (old.unwrap_or_default(), wanted.clone());
            all.calls.retain(|(_, call)| added.remove(call));
            for call in added {
                // The clock keeps cursors increasing after a restore from a backup.
                all.cursor = now_ms().max(all.cursor + 1);
                all.calls.push((all.cursor, call));
            }
            Ok(all)
        };
        let key = line_key(&self.subscription.resource.name);
        self.state
            .records(self.subscription.tenant)
            .update(ASSIGNMENTS, &key, update)
            .await?;
        self.published = Some(wanted);
        Ok(())
    }

    fn export(&self, all: &[BridgeRecord]) {
        let tenant = self.subscription.leader.tenant_name(self.subscription.tenant);
        let metrics = LineMetrics {
            tenant: &tenant,
            line: &self.subscription.resource.name,
        };
        for state in [
            BridgeState::Ready,
            BridgeState::Impaired,
            BridgeState::Draining,
            BridgeState::Down,
        ] {
            metrics.bridges(
                &label(state),
                all.iter().filter(|bridge| bridge.state() == state).count(),
            );
        }
        for (problem, is_present) in bridges::problems(all) {
            metrics.problem(&label(problem), is_present);
        }
        let running = || {
            all.iter()
                .filter(|bridge| bridge.state() != BridgeState::Down)
                .map(|bridge| &bridge.status)
        };
        metrics.calls("inbound", running().map(|it| u64::from(it.callers)).sum());
        metrics.calls("callback", running().map(|it| u64::from(it.callbacks)).sum());
        metrics.calls("capacity", running().map(|it| u64::from(it.calls_max)).sum());
        let owners = self.calls.values().map(bridges::owner);
        let unowned = owners.filter(|owner| !running().any(|it| *owner == Some(&it.instance)));
        metrics.calls("unowned", unowned.count() as u64);
    }

    /// Deletes the line's records if the line was deleted.
    async fn clean_up(&self) -> Result<(), Problem> {
        let (tenant, resource) = (self.subscription.tenant, &self.subscription.resource);
        let is_deleted =
            (self.subscription.leader.state.read().tenant(tenant)).is_some_and(|it| it.resource(resource).is_none());
        if is_deleted {
            let mut batch = Batch::default();
            batch.delete(ASSIGNMENTS, &line_key(&resource.name));
            for record in self.bridges().await? {
                batch.delete(BRIDGES, &record.key);
            }
            self.state.records(tenant).commit(batch).await?;
        }
        Ok(())
    }
}

fn assignment(call: &ConversationView) -> Option<Assignment> {
    let (instance, reason) = string_attribute(call, OWNER)?.split_once(' ')?;
    Some(Assignment {
        conversation: call.conversation,
        instance: instance.to_owned(),
        recovered: reason == RECOVERED,
    })
}

/// Returns the name that an enum variant has in the API.
fn label(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().to_owned()
}
