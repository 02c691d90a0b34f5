//! Wakes the connections whose access may have ended, so that idle connections need not look for themselves.
//!
//! One task per node reads a few counters every [`INTERVAL`]. If they have changed, it compares each connection's caller
//! with the node's local state, and wakes only those that differ. All changes within an interval share that pass, so
//! its cost does not grow with their number. The connection then verifies its token again and decides.
//!
//! The counters stand still while a replica is stalled. The task then wakes every connection that depends on it, and
//! these close.

use std::sync::Arc;
use std::time::Duration;

use engine::subscriptions::Push;
use engine::subscriptions::inbox::Inbox;
use foldhash::HashMap;
use parking_lot::Mutex;
use runtime::metrics;
use tokio::task::{JoinHandle, yield_now};
use tokio::time::Instant;

use super::backend::{Caller, GatewayBackend};

/// Short enough for a revoked connection to close within a second, also on a node that polls the leader for agents.
const INTERVAL: Duration = Duration::from_millis(250);
/// How often agents are compared although no counter has changed. A node without a replica learns of changes only while
/// its agent cache is loaded and in use.
const AGENTS_INTERVAL: Duration = Duration::from_secs(60);
/// The number of connections to compare before other tasks get a turn.
const CHUNK: usize = 256;

/// The authenticated connections of a node. Clones share the same registry.
#[derive(Clone, Default)]
pub(super) struct AccessMonitor(Arc<Mutex<Registry>>);

#[derive(Default)]
struct Registry {
    connections: HashMap<u64, (Arc<Caller>, Inbox)>,
    last_number: u64,
    task: Option<JoinHandle<()>>,
}

#[derive(Clone, Copy)]
struct Counters {
    access: (u64, u64),
    timeline: u64,
}

impl Counters {
    fn of(backend: &dyn GatewayBackend) -> Self {
        Self {
            access: (backend.permissions_version(), backend.revocations()),
            timeline: backend.timeline(),
        }
    }
}

/// Keeps a connection in the [`AccessMonitor`] until it is dropped.
pub(super) struct Monitored {
    monitor: AccessMonitor,
    number: u64,
    caller: Arc<Caller>,
}

impl Monitored {
    /// Replaces the caller that the monitor compares. It costs one comparison if the caller is the same.
    pub(super) fn set_caller(&mut self, caller: &Arc<Caller>) {
        if !Arc::ptr_eq(&self.caller, caller) {
            self.caller = Arc::clone(caller);
            if let Some((known, _)) = self.monitor.0.lock().connections.get_mut(&self.number) {
                *known = Arc::clone(caller);
            }
        }
    }
}

impl Drop for Monitored {
    fn drop(&mut self) {
        self.monitor.0.lock().connections.remove(&self.number);
    }
}

impl AccessMonitor {
    /// Sends [`Push::CheckAccess`] to `to` after a change that affects `caller`. The connection must itself check for
    /// changes from before this call.
    pub(super) fn add(&self, backend: &Arc<dyn GatewayBackend>, caller: Arc<Caller>, to: Inbox) -> Monitored {
        let mut registry = self.0.lock();
        registry.last_number += 1;
        let number = registry.last_number;
        registry.connections.insert(number, (Arc::clone(&caller), to));
        if registry.task.as_ref().is_none_or(JoinHandle::is_finished) {
            let run = self.clone().run(Arc::clone(backend), Counters::of(&**backend));
            registry.task = Some(runtime::task::spawn(run));
        }
        Monitored {
            monitor: self.clone(),
            number,
            caller,
        }
    }

    async fn run(self, backend: Arc<dyn GatewayBackend>, mut seen: Counters) {
        let mut agents_at = Instant::now() + AGENTS_INTERVAL;
        while !self.stop_if_empty() {
            runtime::ticks::sleep_to_tick(INTERVAL).await;
            if backend.has_stalled_replica() {
                self.wake(|caller| backend.is_stalled_for(caller.identity.tenant)).await;
            }
            let now = Counters::of(&*backend);
            if now.timeline != seen.timeline {
                self.wake(|_| true).await;
            } else if now.access != seen.access {
                // A customer's access depends only on the signing key, which takes a decryption to compare.
                let mut keys = HashMap::default();
                let is_current = |caller: &Caller| backend.is_authorization_current(caller);
                self.wake(|caller| match caller.identity.customer() {
                    Some(_) => {
                        let key = (caller.identity.tenant, caller.signed_by.clone());
                        !*keys.entry(key).or_insert_with(|| is_current(caller))
                    }
                    None => !is_current(caller),
                })
                .await;
            } else if Instant::now() >= agents_at {
                agents_at = Instant::now() + AGENTS_INTERVAL;
                self.wake(|caller| caller.identity.agent().is_some() && !backend.is_authorization_current(caller))
                    .await;
            }
            seen = now;
        }
    }

    fn stop_if_empty(&self) -> bool {
        let mut registry = self.0.lock();
        if registry.connections.is_empty() {
            registry.task = None;
        }
        registry.task.is_none()
    }

    async fn wake(&self, mut is_affected: impl FnMut(&Caller) -> bool) {
        let connections: Vec<_> = self.0.lock().connections.values().cloned().collect();
        for chunk in connections.chunks(CHUNK) {
            for (_, to) in chunk.iter().filter(|(caller, _)| is_affected(caller)) {
                metrics::sockets::access_rechecked();
                to.put(Push::CheckAccess);
            }
            yield_now().await;
        }
    }
}
