//! The idempotency key of a request.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use routing::command::IdempotencyKey;

/// The idempotency key of a request, derived from its `Idempotency-Key` header by [`Self::opaque`].
///
/// If the header is absent, the node generates a key, so that the engine can still retry safely after a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestKey {
    /// The ID of the client instance that sent the request.
    pub instance: u64,
    /// The request's sequence number within that client instance.
    pub number: u64,
}

/// The number of client instance IDs that this node uses in turn when it generates idempotency keys.
///
/// A single ID is not enough, because the state machine tolerates only limited reordering of one instance's requests. A
/// new ID per command would exceed the limit on tracked instances per caller.
const OWN_INSTANCES: u64 = 4;

static OWN_INSTANCE: LazyLock<u64> = LazyLock::new(rand::random);

static OWN_NUMBER: AtomicU64 = AtomicU64::new(OWN_INSTANCES);

impl RequestKey {
    /// Returns a hash of the key and `seed`, for an ID that must be the same when the request is retried.
    pub fn digest(self, seed: u128) -> u128 {
        xxhash_rust::xxh3::xxh3_128(&cluster::codec::encode(&(self.instance, self.number, seed)))
    }

    /// Returns the key of one command of a request that has many. The commands can run in any order, and a retry
    /// finds all of their results.
    pub fn part(self, index: usize) -> Self {
        if IdempotencyKey::is_opaque_number(self.number) {
            let instance = Self { number: 0, ..self }.digest(index as u128) as u64;
            return Self { instance, ..self };
        }
        let window = routing::limits::IDEMPOTENCY_WINDOW;
        Self {
            instance: self.digest((index / window) as u128) as u64,
            number: (index % window) as u64 + 1,
        }
    }

    /// Returns the key for a hash of the client's key and a fingerprint of its request.
    pub fn opaque(hash: u64, fingerprint: u32) -> Self {
        Self {
            instance: hash,
            number: IdempotencyKey::opaque_number(fingerprint),
        }
    }

    /// Generates a unique idempotency key for a request that has none.
    pub fn own() -> Self {
        let next = OWN_NUMBER.fetch_add(1, Ordering::Relaxed);
        Self {
            instance: OWN_INSTANCE.wrapping_add(next % OWN_INSTANCES),
            number: next / OWN_INSTANCES,
        }
    }
}
