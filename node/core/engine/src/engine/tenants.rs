//! Brings this node's shards into line with the cluster metadata: quotas, and the removal of deleted tenants.
//!
//! Each step compares the metadata with what exists, so work that a crash or a failover interrupts is resumed.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cluster::state_machine::ShardId;
use futures::future::BoxFuture;
use routing::command::Command;
use routing::ids::TenantId;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::quotas::QuotaEnforcer;

use super::{Engine, Submission, encoded};
use crate::metadata::METADATA_SHARD;

const INTERVAL: Duration = Duration::from_secs(1);
/// How often to look again for rows of deleted tenants. They return if a replica is rebuilt from one that has them.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// Runs until the future is dropped.
pub fn run(engine: Engine, quotas: QuotaEnforcer) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (mut purged, mut purged_since) = (BTreeSet::new(), Instant::now());
        loop {
            runtime::ticks::sleep_to_tick(INTERVAL).await;
            engine.report_data_keys();
            if let Err(error) = engine.update_shards(&quotas).await {
                tracing::warn!(%error, "failed to apply a tenant's quotas or deletion; will retry");
            }
            if purged_since.elapsed() > RECHECK_INTERVAL {
                (purged, purged_since) = (BTreeSet::new(), Instant::now());
            }
            if let Err(error) = engine.purge_rows(&mut purged).await {
                tracing::warn!(%error, "failed to remove the rows of a deleted tenant; will retry");
            }
        }
    })
}

impl Engine {
    /// Sets the gauge of data keys. Trying each key also logs a missing operator key before a request needs it.
    fn report_data_keys(&self) {
        let (metadata, keyring) = (self.metadata(), self.keyring());
        keyring.retain(|tenant| metadata.data_keys.contains_key(&tenant));
        let primary = keyring.primary();
        let states = metadata.data_keys.iter().map(|(tenant, key)| match &key.wrapped_by {
            None => "unwrapped",
            Some(_) if keyring.try_data_key(*tenant, key).is_none() => "unavailable",
            name if *name == primary => "current",
            Some(_) => "previous",
        });
        let states: Vec<_> = states.collect();
        for state in ["current", "previous", "unwrapped", "unavailable"] {
            metrics::data_keys(state, states.iter().filter(|other| **other == state).count());
        }
    }

    /// Returns the commands that the shards led by this node need in order to match the metadata.
    fn due_commands(&self, quotas: &QuotaEnforcer) -> Vec<(ShardId, TenantId, Command)> {
        let (metadata, shards) = (self.metadata(), &self.inner.shards);
        let mut due = Vec::new();
        for (shard, state) in self.inner.replicas.states() {
            let leader = shards
                .leadership(shard)
                .and_then(|leadership| leadership.borrow().leader);
            if leader != Some(shards.node()) {
                continue;
            }
            let state = state.read();
            for (id, tenant) in state.tenants() {
                let quotas = quotas.effective(metadata.quotas.get(&id)).for_state();
                if metadata.deleted.contains_key(&id) {
                    due.push((shard, id, Command::DeleteTenant));
                } else if tenant.quotas() != quotas {
                    due.push((shard, id, Command::SetQuotas { quotas }));
                }
            }
        }
        due
    }

    async fn update_shards(&self, quotas: &QuotaEnforcer) -> Result<(), EngineError> {
        if self.due_commands(quotas).is_empty() {
            return Ok(());
        }
        // Stale metadata would undo a change of quotas that another node has just made.
        self.barrier(METADATA_SHARD).await?;
        for (shard, tenant, command) in self.due_commands(quotas) {
            let is_deletion = matches!(command, Command::DeleteTenant);
            let submission = Submission::of(&command, shard, true);
            let bytes = encoded(tenant, None, command, self.inner.shards.version(shard))?;
            self.propose(submission, tenant.0 as u64, bytes).await?;
            if is_deletion {
                tracing::info!(%tenant, %shard, "removed a deleted tenant's state and keys from its shard");
            }
        }
        Ok(())
    }

    /// Removes the local rows of deleted tenants that are not in `purged`, and adds those that have no rows left.
    async fn purge_rows(&self, purged: &mut BTreeSet<TenantId>) -> std::io::Result<()> {
        let metadata = self.metadata();
        for (&tenant, &shard) in &metadata.deleted {
            let shard = ShardId(shard);
            let state = self.inner.replicas.state(shard);
            let is_gone = state.is_some_and(|state| state.read().tenant(tenant).is_none());
            if !is_gone || !self.inner.shards.is_here(shard) {
                // A replica that is filled from the log or from a peer can receive the tenant's rows again.
                purged.remove(&tenant);
                continue;
            }
            if purged.contains(&tenant) {
                continue;
            }
            let rows = self.inner.shards.rows();
            // The key of every row starts with the tenant's ID.
            let remove = move || -> std::io::Result<usize> {
                let prefix = tenant.0.to_be_bytes();
                (1..=u8::MAX)
                    .map(|table| rows.remove_prefix(shard, table, &prefix))
                    .sum()
            };
            match runtime::task::spawn_blocking(remove)
                .await
                .map_err(std::io::Error::other)??
            {
                0 => _ = purged.insert(tenant),
                rows => tracing::info!(%tenant, %shard, rows, "removed a deleted tenant's rows"),
            }
        }
        Ok(())
    }
}
