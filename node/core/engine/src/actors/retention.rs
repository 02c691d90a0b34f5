//! A worker on the shard's leader that initializes tenants' encryption keys and purges conversations whose retention
//! period has expired.
//!
//! It is safe for an old and a new leader to run it at the same time: a tenant's keys can be initialized only once, and
//! purging is idempotent.

use std::sync::Arc;
use std::time::Duration;

use cluster::shards::Lane;
use policy::resources::RetentionRule;
use routing::command::Command;
use routing::ids::{ConversationId, TenantId};
use runtime::error::EngineError;

use super::leader_context::LeaderContext;
use crate::query::{Replica, delays_retention};

/// The delay before the retention worker initializes a new tenant's encryption keys. The worker is only a fallback,
/// because tenant creation normally initializes them.
const KEYS_DELAY: Duration = Duration::from_secs(1);
/// The wait between passes over the retention rules. Together with [`KEYS_DELAY`], it adds up to one minute.
const RULES_INTERVAL: Duration = Duration::from_secs(59);
/// The timeout of one proposal. A failed proposal is retried on the next pass.
const DEADLINE: Duration = Duration::from_secs(10);

/// Initializes missing tenant encryption keys and applies retention rules. Runs immediately and then every minute,
/// until the future is dropped.
pub async fn run(leader: Arc<LeaderContext>) {
    loop {
        let mut due = without_keys(&leader);
        let lacks_keys = !due.is_empty();
        match expired(&leader) {
            Ok(old) => due.extend(old),
            Err(error) => tracing::warn!(shard = %leader.shard, %error, "failed to read retention rules; will retry"),
        }
        for (tenant, command) in due {
            match leader.try_propose(tenant, Lane::Decision, &command, DEADLINE).await {
                Ok(Ok(_)) => {}
                Ok(Err(why)) => tracing::debug!(shard = %leader.shard, %tenant, %why, "retention command was rejected"),
                Err(error) => {
                    tracing::warn!(shard = %leader.shard, %tenant, %error, "retention command failed; will retry")
                }
            }
        }
        if !lacks_keys {
            // Whether a tenant was added or the rules are due, the next pass handles both.
            let _ = tokio::time::timeout(RULES_INTERVAL, leader.tenant_added.notified()).await;
        }
        tokio::time::sleep(KEYS_DELAY).await;
    }
}

/// Returns a command to initialize the keys of each tenant that has none.
fn without_keys(leader: &LeaderContext) -> Vec<(TenantId, Command)> {
    let state = leader.state.read();
    let without = state.tenants().filter(|(_, tenant)| !tenant.keys().any());
    without
        .map(|(id, _)| (id, Command::InitializeKeys { seed: rand::random() }))
        .collect()
}

/// Returns a purge command for each retention rule whose cutoff time has advanced since its last purge.
fn expired(leader: &LeaderContext) -> Result<Vec<(TenantId, Command)>, EngineError> {
    let (now_ms, tenants) = {
        let state = leader.state.read();
        let tenants = state
            .tenants()
            .map(|(id, of)| (id, of.keys().clone(), delays_retention(state.version(), of)));
        (state.at_ms(), tenants.collect::<Vec<_>>())
    };
    let mut old = Vec::new();
    for (tenant, keys, must_wait) in tenants {
        if must_wait {
            tracing::info!(%tenant, "retention waits until the legal holds cover the data from before the upgrade");
            continue;
        }
        let rules = Replica::new(&leader.state, &*leader.shards.rows(), leader.shard, tenant)?.retention_rules()?;
        for resource in rules {
            let parsed = resource.body.as_deref().map(serde_json::from_str::<RetentionRule>);
            let Some(Ok(parsed)) = parsed else { continue };
            let rule = parsed.number(&resource.resource.name);
            let before_ms = parsed.cutoff_ms(now_ms);
            // Check the newest possible conversation ID before the cutoff.
            let Some(newest_ms) = before_ms.checked_sub(1) else {
                continue;
            };
            let newest = rule.tag_id(ConversationId(u128::from(newest_ms) << 80));
            if keys.any() && !keys.is_erased(newest) {
                old.push((tenant, Command::PurgeBefore { rule, before_ms }));
            }
        }
    }
    Ok(old)
}
