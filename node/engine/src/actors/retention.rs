//! On a shard's leader: sees to it that tenants have keys for what is kept of people, and forgets what their rules keep no longer.
//!
//! Two of them do no harm: there is one first seed, and what is forgotten is forgotten again.

use std::sync::Arc;
use std::time::Duration;

use cluster::shards::Lane;
use policy::resources::RetentionRule;
use routing::command::Command;
use routing::ids::{ConversationId, Millis, TenantId};
use runtime::error::EngineError;

use super::leader_context::LeaderContext;
use crate::query::Replica;

/// The delay before a tenant without keys gets them here. Whoever creates a tenant normally adds them first.
const KEYS_DELAY: Duration = Duration::from_secs(1);
/// With [`KEYS_DELAY`], the retention rules are applied once a minute.
const RULES_INTERVAL: Duration = Duration::from_secs(59);
/// How long one proposal may take; the next look makes it again.
const DEADLINE: Duration = Duration::from_secs(10);
/// What is kept no longer is forgotten an hour's worth at a time.
const STEP_MS: Millis = 3_600_000;
const DAY_MS: Millis = 24 * STEP_MS;

/// Looks at once and from time to time until the leadership ends.
pub async fn run(leader: Arc<LeaderContext>) {
    loop {
        let mut due = without_keys(&leader);
        let lacks_keys = !due.is_empty();
        match expired(&leader) {
            Ok(old) => due.extend(old),
            Err(error) => tracing::warn!(shard = %leader.shard, %error, "it is not known yet what is kept no longer"),
        }
        for (tenant, command) in due {
            match leader.try_propose(tenant, Lane::Decision, &command, DEADLINE).await {
                Ok(Ok(_)) => {}
                Ok(Err(why)) => tracing::debug!(shard = %leader.shard, %tenant, %why, "nothing is forgotten now"),
                Err(error) => tracing::warn!(shard = %leader.shard, %tenant, %error, "nothing is forgotten yet"),
            }
        }
        if !lacks_keys {
            // Whether a tenant was added or the rules are due, the next pass handles both.
            let _ = tokio::time::timeout(RULES_INTERVAL, leader.tenant_added.notified()).await;
        }
        tokio::time::sleep(KEYS_DELAY).await;
    }
}

/// The first keys of those that have none.
fn without_keys(leader: &LeaderContext) -> Vec<(TenantId, Command)> {
    let state = leader.state.read();
    let without = state.tenants().filter(|(_, tenant)| !tenant.keys().any());
    without
        .map(|(id, _)| (id, Command::InitializeKeys { seed: rand::random() }))
        .collect()
}

/// What rules keep no longer, and is not forgotten yet.
fn expired(leader: &LeaderContext) -> Result<Vec<(TenantId, Command)>, EngineError> {
    let (now_ms, tenants) = {
        let state = leader.state.read();
        let tenants = state.tenants().map(|(id, tenant)| (id, tenant.keys().clone()));
        (state.at_ms(), tenants.collect::<Vec<_>>())
    };
    let mut old = Vec::new();
    for (tenant, keys) in tenants {
        let rules = Replica::new(&leader.state, &*leader.shards.rows(), leader.shard, tenant)?.retention_rules()?;
        for resource in rules {
            let said = resource.body.as_deref().map(serde_json::from_str::<RetentionRule>);
            let Some(Ok(said)) = said else { continue };
            let rule = said.number(&resource.resource.name);
            let before_ms = now_ms.saturating_sub(Millis::from(said.retention_days) * DAY_MS) / STEP_MS * STEP_MS;
            // The newest that there can be among them.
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
