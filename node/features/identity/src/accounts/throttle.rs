//! Rate limits on sign-in attempts and account email. They apply per node, and refill with time, so nothing stays locked.

use std::hash::Hash;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::http::StatusCode;
use governor::clock::Clock as _;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use routing::ids::{AgentId, TenantId};
use runtime::cache::Cache;
use runtime::metrics;
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

/// The number of checks after which a limit forgets the keys that have refilled.
const PRUNE_INTERVAL: usize = 4_096;
const FAMILIAR_MAX: u64 = 100_000;
const FAMILIAR_TTL: Duration = Duration::from_secs(30 * 86_400);

/// Identifies an account.
pub(super) type Person = (TenantId, AgentId);
type EmailHash = [u8; 32];

/// A token bucket for each key.
pub(super) struct Limit<K: Hash + Eq + Clone> {
    name: &'static str,
    buckets: DefaultKeyedRateLimiter<K>,
    checks: AtomicUsize,
}

impl<K: Hash + Eq + Clone> Limit<K> {
    /// Allows `burst` events at once, and one more every `period_s` seconds.
    fn new(name: &'static str, burst: u32, period_s: u64) -> Self {
        let quota = Quota::with_period(Duration::from_secs(period_s)).expect("the period is not zero");
        let quota = quota.allow_burst(NonZeroU32::new(burst).expect("the burst is not zero"));
        Self {
            name,
            buckets: RateLimiter::keyed(quota),
            checks: AtomicUsize::new(0),
        }
    }

    /// Counts one event, or fails with `rate_limited`.
    pub(super) fn take(&self, key: &K) -> Result<(), Problem> {
        if self
            .checks
            .fetch_add(1, Ordering::Relaxed)
            .is_multiple_of(PRUNE_INTERVAL)
        {
            self.buckets.retain_recent();
        }
        self.buckets.check_key(key).map_err(|denied| {
            metrics::rate_limited(self.name);
            let wait = denied.wait_time_from(self.buckets.clock().now());
            too_many_attempts(wait.as_millis().try_into().unwrap_or(u64::MAX))
        })
    }
}

pub(super) fn too_many_attempts(retry_after_ms: u64) -> Problem {
    let detail = "too many attempts: wait and try again";
    Problem {
        retry_after_ms: Some(retry_after_ms),
        ..Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail)
    }
}

pub(super) struct Throttle {
    by_address: Limit<IpAddr>,
    by_email_and_address: Limit<(EmailHash, IpAddr)>,
    by_email: Limit<EmailHash>,
    /// The addresses from which people have signed in.
    familiar: Cache<(Person, IpAddr), ()>,
    /// Passwords and codes that signed-in people enter. Anonymous requests cannot use up this limit.
    pub(super) confirmations: Limit<Person>,
    /// Audit records of failed sign-ins.
    pub(super) failure_records: Limit<Person>,
    /// Reset emails that anonymous users request.
    pub(super) reset_emails: Limit<Person>,
    /// Emails that a tenant's administrators send through the operator's mail server.
    pub(super) tenant_emails: Limit<TenantId>,
}

impl Throttle {
    pub(super) fn new() -> Self {
        Self {
            // A whole shift may sign in from one office address.
            by_address: Limit::new("sign_in_address", 200, 1),
            by_email_and_address: Limit::new("sign_in_email", 10, 60),
            // This refills faster than one address can drain it.
            by_email: Limit::new("sign_in_email", 30, 20),
            familiar: Cache::builder()
                .max_capacity(FAMILIAR_MAX)
                .time_to_live(FAMILIAR_TTL)
                .build(),
            confirmations: Limit::new("account_confirmations", 10, 60),
            failure_records: Limit::new("sign_in_failure_records", 5, 600),
            reset_emails: Limit::new("account_emails", 3, 1_800),
            tenant_emails: Limit::new("account_emails", 200, 60),
        }
    }

    /// Counts an anonymous request.
    pub(super) fn request(&self, address: IpAddr) -> Result<(), Problem> {
        self.by_address.take(&network(address))
    }

    /// Counts a password attempt, whether or not the account exists. An attempt from a familiar address skips the limit
    /// that all addresses share, so that a distributed attack cannot keep the account's owner out.
    pub(super) fn password(&self, email: &str, address: IpAddr, is_familiar: bool) -> Result<(), Problem> {
        let email: EmailHash = Sha256::digest(email.to_ascii_lowercase()).into();
        self.by_email_and_address.take(&(email, network(address)))?;
        if is_familiar {
            Ok(())
        } else {
            self.by_email.take(&email)
        }
    }

    pub(super) fn remember(&self, person: Person, address: IpAddr) {
        self.familiar.insert((person, network(address)), ());
    }

    pub(super) fn is_familiar(&self, person: Person, address: IpAddr) -> bool {
        self.familiar.contains_key(&(person, network(address)))
    }
}

/// Reduces an IPv6 address to its /64 network, because one subscriber controls all of it.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_network_cannot_use_up_the_attempts_of_others() {
        let throttle = Throttle::new();
        let attempt = |host| {
            throttle.password(
                "Ann@example.org",
                Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, host).into(),
                false,
            )
        };
        assert_eq!((0..100).filter(|host| attempt(*host).is_ok()).count(), 10);
        throttle
            .password("ann@example.org", [192, 0, 2, 1].into(), false)
            .unwrap();
    }

    #[test]
    fn a_distributed_attack_is_limited_but_spares_familiar_addresses() {
        let throttle = Throttle::new();
        let attempt = |host, is_familiar| throttle.password("ann@example.org", [192, 0, 2, host].into(), is_familiar);
        assert_eq!((0..100).filter(|host| attempt(*host, false).is_ok()).count(), 30);
        attempt(200, true).unwrap();
    }
}
