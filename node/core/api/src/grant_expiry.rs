//! Ends [grants](routing::platform::grants) when they expire.

use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::service::records::{Collection, KeyRange};
use futures::future::BoxFuture;
use routing::command::Command;
use routing::ids::{Millis, TenantId};
use routing::platform::grants::{DUE_COLLECTION, Expiry};
use routing::rejection::Rejection;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::metrics;

/// The number of keys that are read under the state's lock at a time.
const PAGE_KEYS: usize = 64;
/// The delay before a grant that is due, but has not ended, is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The delay before a grant is tried again after an error.
const RETRY_AFTER_ERROR: Duration = Duration::from_secs(15);

/// Ends a tenant's expired grants on its leader.
pub(crate) struct GrantExpiry(pub AppState);

impl Sink for GrantExpiry {
    fn kind(&self) -> &'static str {
        "grant_expiry"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(DUE_COLLECTION)
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            while !subscription.is_stopping() {
                let seen = subscription.revision(DUE_COLLECTION);
                let wait = self.end_expired(subscription).await;
                let _ = tokio::time::timeout(wait, subscription.records_changed(DUE_COLLECTION, seen)).await;
            }
            Ok(())
        })
    }
}

impl GrantExpiry {
    /// Ends the grants that are due, and returns how long to wait. One that fails does not hold up the others.
    async fn end_expired(&self, subscription: &Subscription) -> Duration {
        let (tenant, mut range, mut wait) = (subscription.tenant, KeyRange::all(), Duration::from_secs(3_600));
        loop {
            let page = earliest(subscription, &range);
            let Some(last) = page.last().filter(|_| !subscription.is_stopping()) else {
                return wait;
            };
            range = range.after(last.due_key());
            for expiry in page {
                let left_ms: Millis = expiry.at_ms.saturating_sub(now_ms());
                if left_ms > 0 {
                    return wait.min(Duration::from_millis(left_ms));
                }
                let ended = self.end(tenant, expiry).await;
                wait = wait.min(if ended.is_ok() { RETRY_AFTER } else { RETRY_AFTER_ERROR });
                metrics::grant_expiry(if ended.is_ok() { "ended" } else { "failed" });
                if let Err(error) = ended {
                    tracing::warn!(%tenant, conversation = %expiry.conversation, %error, "failed to end a grant");
                }
            }
        }
    }

    async fn end(&self, tenant: TenantId, expiry: Expiry) -> anyhow::Result<()> {
        // The state checks the time again, so a renewal in between wins.
        let command = Command::ChangeGrant {
            conversation: expiry.conversation,
            grantee: expiry.grantee,
            expires_at_ms: None,
        };
        match self.0.backend.command(tenant, None, command).await {
            Err(EngineError::Rejected(Rejection::UnknownConversation(_))) => {
                let (records, key) = (self.0.records(tenant), expiry.due_key());
                let deleted = records.delete(Collection::<()>::new(DUE_COLLECTION), &key).await;
                deleted.map_err(|problem| anyhow::anyhow!(problem.detail))
            }
            result => Ok(result.map(drop)?),
        }
    }
}

fn earliest(subscription: &Subscription, range: &KeyRange) -> Vec<Expiry> {
    let state = subscription.leader.state.read();
    let Some(tenant) = state.tenant(subscription.tenant) else {
        return Vec::new();
    };
    let heads = tenant.records(DUE_COLLECTION, range, PAGE_KEYS);
    heads.iter().filter_map(|(key, _)| Expiry::parse(key)).collect()
}
