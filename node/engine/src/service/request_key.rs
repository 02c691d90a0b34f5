//! The idempotency key of a request.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// The header `Idempotency-Key: <instance>-<number>`; without it, a key of this node's, so that the engine may still try
/// the command again when a leader dies, and do it once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestKey {
    /// Which instance of the client.
    pub instance: u64,
    /// Which of its commands.
    pub number: u64,
}

/// Instances that stand for callers without a key. A few, because numbers of one instance may overtake each other only as
/// far as the state remembers; not one per command, because each takes a place among its caller's own.
const OWN_INSTANCES: u64 = 4;

static OWN_INSTANCE: LazyLock<u64> = LazyLock::new(rand::random);

static OWN_NUMBER: AtomicU64 = AtomicU64::new(OWN_INSTANCES);

impl RequestKey {
    /// Reads `<instance>-<number>`.
    pub fn parse(text: &str) -> Option<Self> {
        let (instance, number) = text.split_once('-')?;
        let digits = |text: &str| {
            text.bytes()
                .all(|b| b.is_ascii_digit())
                .then(|| text.parse().ok())
                .flatten()
        };
        Some(Self {
            instance: digits(instance)?,
            number: digits(number)?,
        })
    }

    /// One of this node's.
    pub fn own() -> Self {
        let next = OWN_NUMBER.fetch_add(1, Ordering::Relaxed);
        Self {
            instance: OWN_INSTANCE.wrapping_add(next % OWN_INSTANCES),
            number: next / OWN_INSTANCES,
        }
    }
}
