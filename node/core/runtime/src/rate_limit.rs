//! Rate limiting per customer and agent, across all of their REST requests and WebSocket connections to a node.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use protocol::access::Identity;
use routing::command::Principal;
use routing::ids::TenantId;
use tokio::time::Instant;

/// The rate limiter does not prune idle callers' token buckets until it holds at least this many.
const PRUNE_THRESHOLD: usize = 1_024;

/// A token bucket rate limiter with one bucket per caller. Clones share the buckets.
#[derive(Clone, Debug)]
pub struct RateLimiter {
    per_second: f64,
    burst: f64,
    known: Arc<Mutex<Buckets>>,
}

#[derive(Debug)]
struct Buckets {
    buckets: HashMap<(TenantId, Principal), RateLimitBucket>,
    forget_at: usize,
}

/// A handle to one caller's token bucket. Clones share the bucket.
#[derive(Clone, Debug)]
pub struct RateLimitBucket(Arc<Mutex<Bucket>>);

impl RateLimiter {
    /// Creates a limiter that allows each caller `per_second` requests per second, in bursts of up to `burst` requests.
    /// If either argument is 0, 1 is used instead.
    pub fn new(per_second: u64, burst: u64) -> Self {
        Self {
            per_second: per_second.max(1) as f64,
            burst: burst.max(1) as f64,
            known: Arc::new(Mutex::new(Buckets {
                buckets: HashMap::new(),
                forget_at: PRUNE_THRESHOLD,
            })),
        }
    }

    /// Returns the caller's token bucket, creating a full one if they have none.
    pub fn of(&self, identity: &Identity) -> RateLimitBucket {
        let mut known = self.known.lock();
        if known.buckets.len() >= known.forget_at {
            let now = Instant::now();
            // A bucket can be dropped if no connection holds it and it is full, because a new one would be identical.
            let in_use = |one: &RateLimitBucket| Arc::strong_count(&one.0) > 1 || one.0.lock().fill(now) < self.burst;
            known.buckets.retain(|_, one| in_use(one));
            known.forget_at = (2 * known.buckets.len()).max(PRUNE_THRESHOLD);
        }
        let bucket = || {
            RateLimitBucket(Arc::new(Mutex::new(Bucket {
                per_second: self.per_second,
                burst: self.burst,
                level: self.burst,
                at: Instant::now(),
            })))
        };
        let whose = (identity.tenant, identity.principal());
        known.buckets.entry(whose).or_insert_with(bucket).clone()
    }
}

impl RateLimitBucket {
    /// Consumes one token from the bucket.
    ///
    /// # Errors
    /// If the bucket is empty, returns the number of milliseconds until a token is available.
    pub fn take(&self, now: Instant) -> Result<(), u64> {
        let mut bucket = self.0.lock();
        if bucket.fill(now) < 1.0 {
            return Err(((1.0 - bucket.level) / bucket.per_second * 1_000.0).ceil() as u64);
        }
        bucket.level -= 1.0;
        Ok(())
    }
}

#[derive(Debug)]
struct Bucket {
    per_second: f64,
    burst: f64,
    level: f64,
    at: Instant,
}

impl Bucket {
    fn fill(&mut self, now: Instant) -> f64 {
        let passed = now.saturating_duration_since(self.at).as_secs_f64();
        self.at = self.at.max(now);
        self.level = (self.level + passed * self.per_second).min(self.burst);
        self.level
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

    #[test]
    fn bucket_is_shared_per_caller_and_refills() {
        let rates = RateLimiter::new(10, 2);
        let (socket, rest) = (rates.of(&customer("ann")), rates.of(&customer("ann")));
        let now = Instant::now();
        assert_eq!(
            [socket.take(now), rest.take(now), socket.take(now)],
            [Ok(()), Ok(()), Err(100)]
        );
        assert_eq!(rates.of(&customer("bob")).take(now), Ok(()));
        assert_eq!(rest.take(now + Duration::from_millis(100)), Ok(()));
    }

    #[test]
    fn idle_buckets_are_pruned() {
        let rates = RateLimiter::new(1, 10);
        let held = rates.of(&customer("0"));
        for n in 1..5 * PRUNE_THRESHOLD {
            rates.of(&customer(&n.to_string()));
        }
        assert!(rates.known.lock().buckets.len() <= PRUNE_THRESHOLD);
        assert!(Arc::ptr_eq(&rates.of(&customer("0")).0, &held.0));
    }
}
