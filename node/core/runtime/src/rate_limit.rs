//! Rate limiting per customer and agent, across all of their REST requests and WebSocket connections to a node.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Instant;

use governor::Quota;
use governor::clock::Clock;
use governor::middleware::NoOpMiddleware;
use governor::state::{InMemoryState, NotKeyed};
use parking_lot::Mutex;
use protocol::access::Identity;
use routing::command::Principal;
use routing::ids::TenantId;

/// The rate limiter does not prune idle callers' token buckets until it holds at least this many.
const PRUNE_THRESHOLD: usize = 1_024;

/// A token bucket rate limiter with one bucket per caller. Clones share the buckets.
///
/// A connection holds its caller's bucket. With governor's keyed limiter, every frame would need a hash table lookup.
#[derive(Clone, Debug)]
pub struct RateLimiter {
    quota: Quota,
    known: Arc<Mutex<Buckets>>,
}

#[derive(Debug)]
struct Buckets {
    buckets: HashMap<(TenantId, Principal), RateLimitBucket>,
    prune_at: usize,
}

/// A handle to one caller's token bucket. Clones share the bucket.
#[derive(Clone, Debug)]
pub struct RateLimitBucket(Arc<governor::RateLimiter<NotKeyed, InMemoryState, TokioClock, NoOpMiddleware<Instant>>>);

/// Tokio's clock, which tests can pause and advance.
#[derive(Debug)]
struct TokioClock;

impl Clock for TokioClock {
    type Instant = Instant;

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }
}

impl RateLimiter {
    /// Creates a limiter that allows each caller `per_second` requests per second, in bursts of up to `burst` requests.
    /// If either argument is 0, 1 is used instead.
    pub fn new(per_second: u64, burst: u64) -> Self {
        let clamp = |count| NonZeroU32::new(u32::try_from(count).unwrap_or(u32::MAX)).unwrap_or(NonZeroU32::MIN);
        Self {
            quota: Quota::per_second(clamp(per_second)).allow_burst(clamp(burst)),
            known: Arc::new(Mutex::new(Buckets {
                buckets: HashMap::new(),
                prune_at: PRUNE_THRESHOLD,
            })),
        }
    }

    /// Returns the caller's token bucket, creating a full one if they have none.
    pub fn of(&self, identity: &Identity) -> RateLimitBucket {
        let mut known = self.known.lock();
        if known.buckets.len() >= known.prune_at {
            // A bucket can be dropped if no connection holds it and it is full, because a new one would be identical.
            // Only a full bucket grants a whole burst, and a refused request takes no tokens.
            let burst = self.quota.burst_size();
            let in_use = |one: &RateLimitBucket| Arc::strong_count(&one.0) > 1 || one.0.check_n(burst) != Ok(Ok(()));
            known.buckets.retain(|_, one| in_use(one));
            known.prune_at = (2 * known.buckets.len()).max(PRUNE_THRESHOLD);
        }
        let bucket = || {
            RateLimitBucket(Arc::new(governor::RateLimiter::direct_with_clock(
                self.quota, TokioClock,
            )))
        };
        let caller = (identity.tenant, identity.principal());
        known.buckets.entry(caller).or_insert_with(bucket).clone()
    }
}

impl RateLimitBucket {
    /// Consumes one token from the bucket.
    ///
    /// # Errors
    /// If the bucket is empty, returns the number of milliseconds until a token is available, which is at least 1.
    pub fn take(&self) -> Result<(), u64> {
        self.0.check().map_err(|until| {
            let wait = until.wait_time_from(TokioClock.now());
            wait.as_nanos().div_ceil(1_000_000).max(1) as u64
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use routing::ids::CustomerId;

    use super::*;

    fn customer(name: &str) -> Identity {
        Identity::for_customer(TenantId(1), CustomerId(name.to_owned()))
    }

    #[tokio::test(start_paused = true)]
    async fn bucket_is_shared_per_caller_and_refills() {
        let rates = RateLimiter::new(10, 2);
        let (socket, rest) = (rates.of(&customer("ann")), rates.of(&customer("ann")));
        assert_eq!([socket.take(), rest.take(), socket.take()], [Ok(()), Ok(()), Err(100)]);
        assert_eq!(rates.of(&customer("bob")).take(), Ok(()));
        tokio::time::advance(Duration::from_millis(100)).await;
        assert_eq!([rest.take(), rest.take()], [Ok(()), Err(100)]);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_buckets_are_pruned() {
        let rates = RateLimiter::new(1, 10);
        let held = rates.of(&customer("0"));
        rates.of(&customer("ann")).take().unwrap();
        for n in 1..5 * PRUNE_THRESHOLD {
            rates.of(&customer(&n.to_string()));
        }
        assert!(rates.known.lock().buckets.len() <= PRUNE_THRESHOLD);
        assert!(Arc::ptr_eq(&rates.of(&customer("0")).0, &held.0));
        let partly_used = rates.of(&customer("ann"));
        assert_eq!((0..10).filter(|_| partly_used.take().is_ok()).count(), 9);
    }
}
