//! Which versions the nodes read, and when a newer one is switched on.
//!
//! Every node asks the others now and then. A shard's leader writes the first entry of a version when all members of the shard say
//! that they read it: because an operator asked for it, or because all nodes have run such builds for a while
//! ([`crate::config::Config::auto_upgrade_after`]). A new cluster starts at [`FIRST`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Inner;
use crate::error::MembershipError;
use crate::limits::VERSION_POLL_INTERVAL;
use crate::raft::frames::{ChangeFrame, ChangeResponse, kind};
use crate::shard::Replica;
use crate::state_machine::ShardId;
use crate::status::Upgrade;
use crate::transport::NodeId;
use crate::version::{FIRST, Versions};

/// For one node to answer.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// Between two questions while one of them is silent: it may just be starting.
const UNREACHABLE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// For one shard's switch: a node that is silent is waited for.
pub(super) const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);

/// What the builds of this cluster read.
pub(super) struct KnownVersions {
    /// This one.
    pub(super) reads: Versions,
    /// See [`crate::config::Config::auto_upgrade_after`].
    auto_upgrade_after: Option<Duration>,
    /// What each node said last, and since when it says so. Who is silent is not in it.
    told: Mutex<BTreeMap<NodeId, (Versions, Instant)>>,
}

impl KnownVersions {
    pub(super) fn new(reads: Versions, auto_upgrade_after: Option<Duration>) -> Self {
        Self {
            reads,
            auto_upgrade_after,
            told: Mutex::default(),
        }
    }

    fn record(&self, node: NodeId, versions: Option<Versions>) {
        let mut all = self.told.lock();
        match versions {
            Some(versions) if all.get(&node).is_some_and(|(known, _)| *known == versions) => {}
            Some(versions) => _ = all.insert(node, (versions, Instant::now())),
            // It may come back as another build.
            None => _ = all.remove(&node),
        }
    }

    /// What the nodes said last.
    pub(super) fn told(&self) -> BTreeMap<NodeId, Versions> {
        let told = self.told.lock();
        told.iter().map(|(node, (versions, _))| (*node, *versions)).collect()
    }
}

/// The newest version that all of these read; `None` for nobody.
fn common(all: impl IntoIterator<Item = Versions>) -> Option<u16> {
    all.into_iter().map(|versions| versions.newest).min()
}

/// Asks, and switches on what is due.
pub(super) async fn watch(inner: Arc<Inner>) {
    loop {
        inner.poll_versions().await;
        if let Some(Upgrade { to, due_ms: Some(0) }) = inner.upgrade() {
            for replica in inner.replicas() {
                if replica.leader() == Some(inner.node) && replica.version() < to {
                    let answer = inner.change_here(replica.shard, ChangeFrame::Switch(to)).await;
                    if !matches!(answer, ChangeResponse::Done) {
                        tracing::debug!(shard = %replica.shard, to, "the version is not switched on yet");
                    }
                }
            }
        }
        let pause = if inner.all_reported() {
            VERSION_POLL_INTERVAL
        } else {
            UNREACHABLE_POLL_INTERVAL
        };
        tokio::time::sleep(pause).await;
    }
}

impl Inner {
    /// See [`super::Shards::version`].
    pub(super) fn version(&self, shard: ShardId) -> u16 {
        if let Some(replica) = self.replica(shard) {
            return replica.version();
        }
        let open = self.replicas().into_iter().map(|replica| replica.version()).max();
        let closed = self.closed.lock().values().map(|status| status.version).max();
        open.max(closed).unwrap_or(FIRST).max(FIRST)
    }

    async fn poll_versions(&self) {
        let nodes = self.identity.get().map(|known| known.nodes).unwrap_or_default();
        self.versions.told.lock().retain(|node, _| nodes.contains_key(node));
        let asked = nodes
            .into_keys()
            .map(|node| async move { (node, self.versions_of(node).await) });
        for (node, versions) in join_all(asked).await {
            self.versions.record(node, versions);
        }
    }

    fn all_reported(&self) -> bool {
        let nodes = self.identity.get().map_or(0, |known| known.nodes.len());
        nodes > 0 && self.versions.told.lock().len() >= nodes
    }

    /// What a node reads; `None` when it does not answer.
    async fn versions_of(&self, node: NodeId) -> Option<Versions> {
        if node == self.node {
            return Some(self.versions.reads);
        }
        self.ask_peer(node, ShardId(0), kind::VERSIONS, &(), RPC_TIMEOUT).await
    }

    /// What could be switched on, and when that happens by itself. `None` when nothing newer is common to all nodes.
    pub(super) fn upgrade(&self) -> Option<Upgrade> {
        if !self.all_reported() {
            return None;
        }
        let told = self.versions.told.lock();
        let to = common(told.values().map(|(versions, _)| *versions))?;
        let on = self.replicas().iter().map(|replica| replica.version()).min()?;
        if to <= on {
            return None;
        }
        let since = told.values().map(|(_, since)| *since).max()?;
        let left = |after: Duration| after.saturating_sub(since.elapsed()).as_millis() as u64;
        Some(Upgrade {
            to,
            due_ms: self.versions.auto_upgrade_after.map(left),
        })
    }

    /// Asks each shard's leader to enable version `to`. Shards at a newer version are unchanged.
    pub(super) async fn enable_version(&self, to: u16) -> Result<(), MembershipError> {
        let known = self.identity.get().ok_or(MembershipError::Stopped)?;
        for shard in known.shards {
            let deadline = Instant::now() + UPGRADE_TIMEOUT;
            self.change_by(shard, ChangeFrame::Switch(to), deadline).await?;
        }
        Ok(())
    }

    /// On the shard's leader: every member must say now that it reads the version, for what was heard earlier may be of another
    /// build.
    pub(super) async fn may_enable(&self, replica: &Replica, to: u16) -> Result<(), ChangeResponse> {
        if !self.leads(replica) {
            // Before its first entry it may not know what is on.
            return Err(ChangeResponse::NotLeader(
                replica.leader().filter(|&leader| leader != self.node),
            ));
        }
        if replica.version() >= to {
            return Err(ChangeResponse::Done);
        }
        let mut members = replica.members();
        members.extend(self.joining.lock().clone());
        let asked = members
            .into_keys()
            .map(|node| async move { (node, self.versions_of(node).await) });
        for (node, versions) in join_all(asked).await {
            match versions {
                Some(versions) if versions.include(to) => {}
                Some(versions) => {
                    let reason = format!("version {to} cannot be switched on: node {node} reads {versions}");
                    return Err(ChangeResponse::TooOld(reason));
                }
                None => {
                    let reason = format!("node {node} does not say whether it reads version {to}");
                    return Err(ChangeResponse::Failed(reason));
                }
            }
        }
        tracing::info!(shard = %replica.shard, from = replica.version(), to, "a version is switched on");
        Ok(())
    }

    /// A node that does not read what is on would stop at once: it is not added.
    pub(super) async fn may_join(&self, replica: &Replica, node: NodeId) -> Result<(), ChangeResponse> {
        let on = replica.version();
        // Every build of this format reads the first version.
        if on == FIRST {
            return Ok(());
        }
        match self.versions_of(node).await {
            Some(versions) if versions.include(on) => Ok(()),
            Some(versions) => Err(ChangeResponse::TooOld(format!(
                "node {node} reads {versions}, and version {on} is on: run a newer build there"
            ))),
            None => Err(ChangeResponse::Failed(format!(
                "node {node} does not say what it reads"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_common_version_is_that_of_the_oldest_build() {
        assert_eq!(common([3, 2, 4].map(Versions::up_to)), Some(2));
        assert_eq!(common([]), None);
    }

    #[tokio::test(start_paused = true)]
    async fn who_was_silent_or_changed_is_timed_anew() {
        let told = KnownVersions::new(Versions::up_to(2), None);
        let since = |node| {
            told.told
                .lock()
                .get(&NodeId(node))
                .map(|(_, since)| since.elapsed().as_secs())
        };
        told.record(NodeId(1), Some(Versions::up_to(2)));
        tokio::time::advance(Duration::from_secs(10)).await;
        told.record(NodeId(1), Some(Versions::up_to(2)));
        assert_eq!(since(1), Some(10));
        told.record(NodeId(1), None);
        assert_eq!(since(1), None);
        told.record(NodeId(1), Some(Versions::up_to(2)));
        assert_eq!(since(1), Some(0));
    }
}
