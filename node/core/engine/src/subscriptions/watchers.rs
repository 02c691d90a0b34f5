//! Tells staff sockets when to refresh their conversation lists.
//!
//! A node polls each tenant that has watchers with one query, however many they are. Queries are linearizable and
//! forwarded by a node without a replica, so this needs no state on the leader and survives a failover.

use std::sync::{Arc, Weak};
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use routing::ids::TenantId;
use tokio::task::JoinHandle;

use super::Push;
use super::inbox::Inbox;
use crate::executor::CommandExecutor;
use crate::query::InboxChanges;

const INTERVAL_MIN: Duration = Duration::from_millis(500);
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// Every notification makes each watcher fetch its lists, so the interval grows with their number.
const INTERVAL_PER_WATCHER: Duration = Duration::from_millis(50);

/// The push that makes a client fetch everything again.
pub const EVERYTHING_CHANGED: Push = Push::InboxChanged {
    conversations: true,
    settings: true,
};

/// The sockets on this node that receive [`Push::InboxChanged`]. Clones share the same registry.
#[derive(Clone, Default)]
pub struct InboxWatchers(Arc<Mutex<HashMap<TenantId, TenantWatchers>>>);

#[derive(Default)]
struct TenantWatchers {
    sockets: Vec<Weak<Inbox>>,
    poller: Option<JoinHandle<()>>,
}

impl InboxWatchers {
    /// Sends the tenant's changes to `to` until the returned guard is dropped. The first push is
    /// [`EVERYTHING_CHANGED`], which covers the changes from before this call.
    ///
    /// `agents_version` returns a counter that grows when agents' settings change, which the event feed does not report.
    pub fn watch(
        &self,
        core: Arc<dyn CommandExecutor>,
        agents_version: impl Fn() -> u64 + Send + 'static,
        tenant: TenantId,
        to: Inbox,
    ) -> Arc<Inbox> {
        let guard = Arc::new(to);
        let mut tenants = self.0.lock();
        let watchers = tenants.entry(tenant).or_default();
        watchers.sockets.push(Arc::downgrade(&guard));
        if watchers.poller.as_ref().is_none_or(JoinHandle::is_finished) {
            watchers.poller = Some(runtime::task::spawn(self.clone().poll(core, agents_version, tenant)));
        } else {
            guard.put(EVERYTHING_CHANGED);
        }
        guard
    }

    async fn poll(self, core: Arc<dyn CommandExecutor>, agents_version: impl Fn() -> u64, tenant: TenantId) {
        let (mut after, mut known_agents) = (None, agents_version());
        loop {
            let agents = agents_version();
            let mut push = None;
            // After an error, the next attempt starts at the same position, so no change is missed.
            if let Ok(delta) = core.query(tenant, InboxChanges { after }).await {
                let has_new_agents = agents != known_agents;
                let (conversations, settings) =
                    (delta.conversations || has_new_agents, delta.settings || has_new_agents);
                push = (conversations || settings).then_some(Push::InboxChanged {
                    conversations,
                    settings,
                });
                (after, known_agents) = (Some(delta.position), agents);
            }
            let Some(watchers) = self.notify(tenant, push.as_ref()) else {
                return;
            };
            tokio::time::sleep((INTERVAL_PER_WATCHER * watchers).clamp(INTERVAL_MIN, INTERVAL_MAX)).await;
        }
    }

    /// Sends `push` to the tenant's watchers and returns their number. Unregisters the tenant if none are left.
    fn notify(&self, tenant: TenantId, push: Option<&Push>) -> Option<u32> {
        let mut tenants = self.0.lock();
        let sockets = &mut tenants.get_mut(&tenant)?.sockets;
        sockets.retain(|socket| socket.strong_count() > 0);
        if sockets.is_empty() {
            tenants.remove(&tenant);
            return None;
        }
        if let Some(push) = push {
            for socket in sockets.iter().filter_map(Weak::upgrade) {
                socket.put(push.clone());
            }
        }
        Some(u32::try_from(sockets.len()).unwrap_or(u32::MAX))
    }
}
