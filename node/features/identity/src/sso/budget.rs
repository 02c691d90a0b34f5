//! Rate limits for the anonymous routes of single sign-on. Nothing else draws on them.

use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use routing::ids::TenantId;
use runtime::cache::Cache;
use runtime::metrics;

use super::error::SsoError;

/// A sign-in takes two or three requests, and a whole shift may share one address.
const PER_ADDRESS: Quota = Quota::per_minute(NonZeroU32::new(300).unwrap());
const PER_TENANT: Quota = Quota::per_minute(NonZeroU32::new(6_000).unwrap());
/// The time after which an unused budget is full again and can be forgotten.
const IDLE: Duration = Duration::from_secs(60);
const ADDRESSES_MAX: u64 = 100_000;

/// The budgets of each tenant, and of each address at each tenant.
#[derive(Clone)]
pub(super) struct Budgets {
    addresses: Cache<(TenantId, IpAddr), Arc<DefaultDirectRateLimiter>>,
    tenants: Cache<TenantId, Arc<DefaultDirectRateLimiter>>,
}

impl Default for Budgets {
    fn default() -> Self {
        Self {
            addresses: Cache::builder().max_capacity(ADDRESSES_MAX).time_to_idle(IDLE).build(),
            tenants: Cache::builder().time_to_idle(IDLE).build(),
        }
    }
}

impl Budgets {
    /// Counts one request. `address` is `None` if the operator has exempted it.
    pub(super) fn take(&self, tenant: TenantId, address: Option<IpAddr>) -> Result<(), SsoError> {
        let new = |quota: Quota| Arc::new(RateLimiter::direct(quota));
        // The address comes first, so that its refused requests cost the tenant nothing.
        let is_allowed = address.is_none_or(|address| {
            let limiter = self.addresses.get_with((tenant, network(address)), || new(PER_ADDRESS));
            limiter.check().is_ok()
        }) && self.tenants.get_with(tenant, || new(PER_TENANT)).check().is_ok();
        if !is_allowed {
            metrics::rate_limited("sso");
            return Err(SsoError::RateLimited);
        }
        Ok(())
    }
}

/// Reduces an IPv6 address to its /64 network, all of which one client usually controls.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_budget_affects_no_other_address_or_tenant() {
        let budgets = Budgets::default();
        let take = |tenant, address: &str| budgets.take(TenantId(tenant), address.parse().ok()).is_ok();
        let allowed = (0..10_000).filter(|host| take(1, &format!("2001:db8::{host:x}")));
        assert!((300..1_000).contains(&allowed.count()));
        assert!(take(1, "192.0.2.1"));
        assert!(take(2, "2001:db8::1"));
    }
}
