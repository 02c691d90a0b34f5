//! Provides a tenant's redaction rules ([`Redactor`]), which are applied to user-written text before it enters the log.
//!
//! The rules are cached, so a message normally needs no call to another node. A node with a replica validates its cache
//! against that replica. Other nodes reload the rules after [`CACHE_TTL`]. A change to the rules is acknowledged after
//! every reachable node has loaded it.
//!
//! A command that is retried after the rules have changed may be redacted differently and fail with `key_reused`. It is
//! never applied twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cluster::codec;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use foldhash::HashMap;
use futures::future::join_all;
use parking_lot::RwLock;
use policy::resources::{RedactionRule, Redactor, Resource};
use routing::command::Command;
use routing::ids::TenantId;
use routing::state::Tenant;
use runtime::error::EngineError;

use super::Engine;
use crate::executor::list_resources;
use crate::redaction::compile;
use crate::rpc::REDACTION_RULES;

/// How long a node without a replica uses its cached redaction rules before reloading them. The expiry covers a missed
/// change notification.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// How long to wait for another node to confirm that it has reloaded changed redaction rules.
const BROADCAST_TIMEOUT: Duration = Duration::from_secs(2);

/// The number of redaction rules and the version of the newest. Every change to the rules changes this pair.
type RulesVersion = (usize, u64);

/// The redaction rules that this node has loaded, by tenant. Tenants without rules are cached too.
#[derive(Default)]
pub(super) struct RedactionCache(RwLock<HashMap<TenantId, Known>>);

struct Known {
    redaction_rules: Arc<Redactor>,
    mark: RulesVersion,
    asked: Instant,
    /// The tenant's configuration version when these cached rules were last found to be current. The check is skipped
    /// until that version changes.
    held_at: AtomicU64,
}

impl Known {
    fn is_valid_for(&self, tenant: &Tenant) -> bool {
        let version = tenant.resources_version();
        if self.held_at.load(Ordering::Relaxed) == version {
            return true;
        }
        let holds = self.mark == mark(tenant.resources(RedactionRule::KIND, "").map(|(_, version)| version));
        if holds {
            self.held_at.store(version, Ordering::Relaxed);
        }
        holds
    }
}

fn mark(versions: impl Iterator<Item = u64>) -> RulesVersion {
    versions.fold((0, 0), |(count, newest), version| (count + 1, newest.max(version)))
}

/// Returns whether the command changes a redaction rule.
pub(super) fn changes_rules(command: &Command) -> bool {
    let Command::ChangeResources { changes, .. } = command else {
        return false;
    };
    changes.iter().any(|change| change.resource.kind == RedactionRule::KIND)
}

impl Engine {
    /// Returns the tenant's current redaction rules.
    pub(super) async fn redaction_rules(&self, tenant: TenantId, shard: ShardId) -> Result<Arc<Redactor>, EngineError> {
        match self.cached_redaction_rules(tenant, self.inner.shards.is_here(shard).then_some(shard)) {
            Some(redaction_rules) => Ok(redaction_rules),
            None => Box::pin(self.load_redaction_rules(tenant)).await,
        }
    }

    /// Returns the tenant's rules if they are cached and current. `local` is its shard if this node has a replica.
    pub(super) fn cached_redaction_rules(&self, tenant: TenantId, local: Option<ShardId>) -> Option<Arc<Redactor>> {
        let state = local.and_then(|shard| self.inner.replicas.state(shard));
        let state = state.as_ref().map(|state| state.read());
        let all = self.inner.redaction_rules.0.read();
        let known = all.get(&tenant)?;
        let holds = match state.as_ref().and_then(|state| state.tenant(tenant)) {
            Some(here) => known.is_valid_for(here),
            None => known.asked.elapsed() < CACHE_TTL,
        };
        holds.then(|| known.redaction_rules.clone())
    }

    /// Loads the tenant's redaction rules with a linearizable read and caches them.
    async fn load_redaction_rules(&self, tenant: TenantId) -> Result<Arc<Redactor>, EngineError> {
        let asked = Instant::now();
        let resources = list_resources(self, tenant, RedactionRule::KIND).await?;
        let mark = mark(resources.iter().map(|resource| resource.version));
        let redaction_rules = Arc::new(compile(&resources)?);
        let mut known = self.inner.redaction_rules.0.write();
        if known.get(&tenant).is_none_or(|known| known.asked <= asked) {
            let redaction_rules = redaction_rules.clone();
            let held_at = u64::MAX.into();
            known.insert(
                tenant,
                Known {
                    redaction_rules,
                    mark,
                    asked,
                    held_at,
                },
            );
        }
        Ok(redaction_rules)
    }

    /// Discards and reloads the tenant's cached rules after a change.
    pub(super) async fn refresh_redaction_rules(&self, tenant: TenantId) {
        self.inner.redaction_rules.0.write().remove(&tenant);
        if let Err(error) = self.load_redaction_rules(tenant).await {
            tracing::debug!(%tenant, %error, "failed to reload redaction rules; will retry on the next message");
        }
    }

    /// Tells every node to reload the tenant's redaction rules. This node is included, because its replica may lag.
    pub(super) async fn broadcast_redaction_rules(&self, tenant: TenantId) {
        let notify = async |node| {
            let call = self
                .inner
                .shards
                .call(node, REDACTION_RULES, codec::encode(&tenant), BROADCAST_TIMEOUT);
            if let Err(error) = call.await {
                tracing::warn!(%tenant, %node, %error, "failed to notify a node of new redaction rules; it will load them when it catches up");
            }
        };
        let directory = self.metadata();
        join_all(directory.nodes.keys().map(|node| notify(NodeId(*node)))).await;
    }
}
