//! The operator's limits on each tenant. The state machine enforces those on stored data ([`StateQuotas`]).

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use routing::ids::TenantId;
use routing::platform::quotas::StateQuotas;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use utoipa::ToSchema;

use crate::error::EngineError;

/// Limits on one tenant. A quota that is `null` or omitted is not set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Quotas {
    /// The maximum number of agents, including administrators and bots.
    pub agents: Option<u64>,
    /// The maximum number of conversations that have not ended.
    pub open_conversations: Option<u64>,
    /// The maximum total size of files, in bytes.
    pub file_bytes: Option<u64>,
    /// The maximum number of configuration resources.
    pub resources: Option<u64>,
    /// The maximum number of API keys.
    pub api_keys: Option<u64>,
    /// The maximum number of requests and WebSocket commands per second from all of the tenant's users to one node.
    #[schema(minimum = 1)]
    pub requests_per_second: Option<u64>,
}

impl Quotas {
    /// Returns the quotas that the state machine enforces.
    pub fn for_state(&self) -> StateQuotas {
        StateQuotas {
            agents: self.agents,
            open_conversations: self.open_conversations,
            file_bytes: self.file_bytes,
            resources: self.resources,
        }
    }
}

/// A node's default quotas and its count of each tenant's requests. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct QuotaEnforcer {
    defaults: Quotas,
    erased_contacts_max: Option<u64>,
    /// A token bucket per tenant that holds one second of requests: its level, and when that was measured.
    buckets: Arc<Mutex<HashMap<TenantId, (f64, Instant)>>>,
    /// The same for the share of each tenant's anonymous visitors.
    visitor_buckets: Arc<Mutex<HashMap<TenantId, (f64, Instant)>>>,
}

impl QuotaEnforcer {
    /// Creates an enforcer that applies `defaults` wherever a tenant has no quota of its own.
    pub fn new(defaults: Quotas) -> Self {
        Self {
            defaults,
            erased_contacts_max: None,
            buckets: Arc::default(),
            visitor_buckets: Arc::default(),
        }
    }

    /// Sets the number of a tenant's erased customer IDs at which its contacts stop expiring.
    #[must_use]
    pub fn with_erased_contacts_max(mut self, max: u64) -> Self {
        self.erased_contacts_max = Some(max);
        self
    }

    /// Returns how many more customer IDs may expire in a tenant that has already erased `erased`.
    pub fn room_to_expire(&self, erased: u64) -> u64 {
        self.erased_contacts_max
            .map_or(u64::MAX, |max| max.saturating_sub(erased))
    }

    /// Returns the quotas in effect for a tenant whose own quotas are `own`.
    pub fn effective(&self, own: Option<&Quotas>) -> Quotas {
        let (own, defaults) = (own.copied().unwrap_or_default(), &self.defaults);
        Quotas {
            agents: own.agents.or(defaults.agents),
            open_conversations: own.open_conversations.or(defaults.open_conversations),
            file_bytes: own.file_bytes.or(defaults.file_bytes),
            resources: own.resources.or(defaults.resources),
            api_keys: own.api_keys.or(defaults.api_keys),
            requests_per_second: own.requests_per_second.or(defaults.requests_per_second),
        }
    }

    /// Counts one request of a tenant that may send `per_second` requests per second.
    ///
    /// # Errors
    /// Returns [`EngineError::RequestQuotaExceeded`] if the tenant has used its quota.
    pub fn take_request(&self, tenant: TenantId, per_second: u64, now: Instant) -> Result<(), EngineError> {
        Self::take(&mut self.buckets.lock(), tenant, per_second, now)
    }

    /// Counts one request against the half of `per_second` that the tenant's anonymous visitors may use.
    ///
    /// # Errors
    /// Returns [`EngineError::RequestQuotaExceeded`] if the visitors have used their share.
    pub fn take_visitor_share(&self, tenant: TenantId, per_second: u64, now: Instant) -> Result<(), EngineError> {
        Self::take(&mut self.visitor_buckets.lock(), tenant, per_second / 2, now)
    }

    fn take(
        buckets: &mut HashMap<TenantId, (f64, Instant)>,
        tenant: TenantId,
        per_second: u64,
        now: Instant,
    ) -> Result<(), EngineError> {
        let rate = per_second.max(1) as f64;
        let (level, at) = buckets.entry(tenant).or_insert((rate, now));
        *level = (*level + now.saturating_duration_since(*at).as_secs_f64() * rate).min(rate);
        *at = now.max(*at);
        if *level < 1.0 {
            let retry_after_ms = ((1.0 - *level) / rate * 1_000.0).ceil() as u64;
            return Err(EngineError::RequestQuotaExceeded { retry_after_ms });
        }
        *level -= 1.0;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn requests_are_limited_per_tenant() {
        let (enforcer, now) = (QuotaEnforcer::default(), Instant::now());
        let take = |tenant, after_ms| enforcer.take_request(TenantId(tenant), 2, now + Duration::from_millis(after_ms));
        assert!(take(1, 0).is_ok() && take(1, 0).is_ok());
        assert_eq!(
            take(1, 0),
            Err(EngineError::RequestQuotaExceeded { retry_after_ms: 500 })
        );
        assert!(take(2, 0).is_ok() && take(1, 500).is_ok());
    }

    #[test]
    fn own_quotas_override_the_defaults() {
        let quotas = |agents, resources| Quotas {
            agents,
            resources,
            ..Quotas::default()
        };
        let enforcer = QuotaEnforcer::new(quotas(Some(5), Some(10)));
        assert_eq!(
            enforcer.effective(Some(&quotas(Some(50), None))),
            quotas(Some(50), Some(10))
        );
    }
}
