//! A cache of the document in which an identity provider publishes its endpoints and signing keys.

use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use super::error::SsoError;

/// How long the document is cached.
const DISCOVERY_TTL: Duration = Duration::from_secs(900);
/// How long a failed fetch is cached.
const FAILURE_TTL: Duration = Duration::from_secs(5);
/// The minimum time between two fetches that an unknown key causes.
const REFETCH_INTERVAL: Duration = Duration::from_secs(30);

struct Entry<T> {
    source: String,
    result: Result<T, SsoError>,
    expires_at: Instant,
    /// The earliest time at which an unknown key causes another fetch.
    refetch_at: Instant,
}

/// One tenant's copy of its provider's document.
pub(super) struct Discovery<T>(Mutex<Option<Entry<T>>>);

impl<T> Default for Discovery<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T: Clone> Discovery<T> {
    /// Returns the document of `source`, and awaits `fetch` only if the copy will not do. Concurrent callers share one
    /// fetch.
    pub(super) async fn get(
        &self,
        source: &str,
        is_key_unknown: bool,
        fetch: impl Future<Output = Result<T, SsoError>>,
    ) -> Result<T, SsoError> {
        let mut cached = self.0.lock().await;
        let now = Instant::now();
        let current = cached.as_mut();
        if let Some(known) = current.filter(|known| known.source == source && now < known.expires_at) {
            if is_key_unknown && known.refetch_at <= now {
                known.refetch_at = now + REFETCH_INTERVAL;
                // A failure leaves the known keys in place.
                let fetched = fetch.await?;
                known.result = Ok(fetched);
            }
            return known.result.clone();
        }
        let result = fetch.await;
        *cached = Some(Entry {
            source: source.to_owned(),
            expires_at: Instant::now() + if result.is_ok() { DISCOVERY_TTL } else { FAILURE_TTL },
            refetch_at: now,
            result: result.clone(),
        });
        result
    }
}
