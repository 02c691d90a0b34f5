//! Watches, which push the changes of a topic to the clients that show it.
//!
//! A **topic**, such as a conversation list, is a map of **items** that a feature loads with ordinary queries under the
//! caller's permissions. A watch loads them again when they may have changed, and sends the difference. A client
//! therefore never polls, and the results are those of the equivalent REST route.
//!
//! Each node asks once per tenant and tick whose conversations have changed, and wakes only the watches whose
//! [`Interest`] they meet (`watch/hub.rs`). This needs no state on the leader, so it survives a failover and works on a
//! node without a replica. The cost per agent does not grow with the tenant, because a watch is loaded
//!
//! - at once for the agent's own conversations, whose number is limited,
//! - at most once per **pace** for anyone else's, and
//! - in turn with the node's other watches after a change of settings.
//!
//! A watch is loaded only when its client is ready for more, so nothing is queued, and a slow client skips states.

mod hub;
mod items;
mod topic;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use protocol::access::Identity;
use rand::Rng;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::time::{Instant, sleep, sleep_until};

pub use self::hub::settings_version;
use self::hub::{Due, Hub, Registration};
pub use self::items::Items;
pub use self::topic::{Handler, Interest, Loaded, Others, Periodic, Source, Topic, WatchRequest};
use crate::freshness;
use crate::service::AppState;

/// The first and the longest delay before a watch is loaded again after an outage.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// A watch rests this many times as long as its last load took, including the wait for its turn. Expensive watches and
/// an overloaded node therefore slow the updates down, instead of building a queue.
const REST_FACTOR: u32 = 2;
const REST_MAX: Duration = Duration::from_secs(5);

/// The topics of all features, and the node's open watches. [`crate::feature::install_all`] installs it.
#[derive(Clone)]
pub struct Watches {
    topics: Arc<[Topic]>,
    hub: Hub,
}

impl Watches {
    pub(crate) fn new(topics: impl Iterator<Item = Topic>) -> Self {
        Self {
            topics: topics.collect(),
            hub: Hub::default(),
        }
    }

    /// Returns the topics that can be watched.
    pub fn topics(&self) -> &[Topic] {
        &self.topics
    }
}

/// One client's watch of a topic. Dropping it ends the watch.
pub struct Watch {
    number: u32,
    topic: Topic,
    request: WatchRequest,
    registration: Registration,
    source: Option<Box<dyn Source>>,
    /// The items that the client has.
    sent: Option<Arc<Items>>,
    reload_at: Option<Instant>,
    loaded_at: Instant,
    rests_until: Instant,
}

impl Watch {
    /// Starts a watch whose frames carry `number`. Its permission and parameters are checked by [`Self::next`].
    ///
    /// # Errors
    /// Returns `unknown_topic` (400) if no feature has the topic.
    pub fn new(
        state: &AppState,
        identity: Identity,
        number: u32,
        topic: &str,
        params: BTreeMap<String, String>,
    ) -> Result<Self, Problem> {
        let watches = state.extension::<Watches>();
        let Some(topic) = watches.topics.iter().find(|known| known.name == topic) else {
            let names: Vec<_> = watches.topics.iter().map(|known| known.name).collect();
            let detail = format!("the topic must be one of: {}", names.join(", "));
            return Err(Problem::bad_request("unknown_topic", detail));
        };
        Ok(Self {
            number,
            topic: *topic,
            registration: watches.hub.register(&state.backend, &identity),
            request: WatchRequest {
                state: state.clone(),
                identity,
                params,
            },
            source: None,
            sent: None,
            reload_at: None,
            loaded_at: Instant::now(),
            rests_until: Instant::now(),
        })
    }

    /// Waits until the items differ from those that were last returned, and returns the `watch_update` frames with the
    /// difference. The first call returns all items, and reflects every command that was acknowledged before it.
    ///
    /// This method is not cancel safe. A change that it has begun to load is then missed.
    ///
    /// # Errors
    /// Returns the error of the topic's REST route, unless it is temporary. The watch is then over.
    pub async fn next(&mut self) -> Result<Vec<String>, Problem> {
        loop {
            sleep_until(self.rests_until).await;
            let due = self.registration.due(self.loaded_at, self.reload_at).await;
            if matches!(due, Due::Reopen | Due::PacedReopen) {
                self.source = None;
            }
            let items = self.load_until_available().await?;
            let frames = items.update_frames(self.number, self.sent.as_deref());
            self.sent = Some(items);
            metrics::inbox::watch_loaded(self.topic.name, frames.iter().map(String::len).sum());
            if !frames.is_empty() {
                return Ok(frames);
            }
        }
    }

    async fn load_until_available(&mut self) -> Result<Arc<Items>, Problem> {
        let mut delay = RETRY_DELAYS.0;
        loop {
            let started = Instant::now();
            // Later loads are caused by what this node has already applied.
            let loaded = match self.sent.is_some() {
                true => freshness::recent(self.load()).await,
                false => freshness::as_of_now(self.load()).await,
            };
            match loaded {
                Ok(Loaded { items, reload_after }) => {
                    self.loaded_at = Instant::now();
                    self.rests_until = self.loaded_at + (REST_FACTOR * (self.loaded_at - started)).min(REST_MAX);
                    self.reload_at = reload_after.map(|after| self.loaded_at + after);
                    return Ok(items);
                }
                Err(problem) if !is_temporary(&problem) => return Err(problem),
                Err(problem) => metrics::inbox::watch_retried(problem.code),
            }
            let pause = delay.mul_f32(rand::rng().random_range(0.5..1.0));
            sleep(pause).await;
            delay = (2 * delay).min(RETRY_DELAYS.1);
        }
    }

    async fn load(&mut self) -> Result<Loaded, Problem> {
        let source = match &mut self.source {
            Some(source) => source,
            absent => {
                self.request.identity.check(self.topic.requirement)?;
                let source = (self.topic.open)(&self.request).await?;
                self.registration.set_interest(source.interest(), source.record());
                absent.insert(source)
            }
        };
        source.load(&self.request, self.registration.pace()).await
    }
}

/// Returns whether an error is temporary. A replica that is being restored lacks its tenants for a moment, and the
/// connections of a deleted tenant are closed anyway.
fn is_temporary(problem: &Problem) -> bool {
    problem.retry_after_ms.is_some() || problem.code == "unknown_tenant"
}
