//! Tracks the log format versions that each node supports, and upgrades the cluster to newer ones.
//!
//! Every node polls its peers periodically. Once all members confirm that they support a version, a shard's leader can
//! enable it by writing a log entry in that version. An operator can request this. It also happens automatically after
//! all nodes have supported the version for [`crate::config::Config::auto_upgrade_after`]. A new cluster enables the newest
//! version as soon as it is created. A version that one shard has enabled is enabled in the others at once, which
//! completes an interrupted upgrade or a restore. That waits for a node that runs an older build, but not for one that is
//! down.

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

/// The timeout for a node to report the versions of the log format that it supports.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// The interval between polls for supported log format versions while a node is not responding. It is short because the
/// node may be starting.
const UNREACHABLE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for enabling a log format version in one shard, including the wait for unresponsive nodes.
pub(super) const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);

/// The versions of the log format that each node of this cluster supports.
pub(super) struct KnownVersions {
    /// The versions of the log format that this build supports.
    pub(super) reads: Versions,
    /// How long all nodes must support a newer log format version before it is enabled automatically. See
    /// [`crate::config::Config::auto_upgrade_after`].
    auto_upgrade_after: Option<Duration>,
    /// The log format versions that each node last reported, and when that report last changed. Unresponsive nodes are
    /// omitted.
    reported: Mutex<BTreeMap<NodeId, (Versions, Instant)>>,
}

impl KnownVersions {
    pub(super) fn new(reads: Versions, auto_upgrade_after: Option<Duration>) -> Self {
        Self {
            reads,
            auto_upgrade_after,
            reported: Mutex::default(),
        }
    }

    fn record(&self, node: NodeId, versions: Option<Versions>) {
        let mut all = self.reported.lock();
        match versions {
            Some(versions) if all.get(&node).is_some_and(|(known, _)| *known == versions) => {}
            Some(versions) => _ = all.insert(node, (versions, Instant::now())),
            // The node may restart with a different build.
            None => _ = all.remove(&node),
        }
    }

    /// Returns the log format versions that each node supports. Nodes that did not respond to the latest poll are
    /// omitted.
    pub(super) fn reported_versions(&self) -> BTreeMap<NodeId, Versions> {
        let reported = self.reported.lock();
        reported
            .iter()
            .map(|(node, (versions, _))| (*node, *versions))
            .collect()
    }
}

/// Returns the newest log format version that is not too new for any of the given ranges, or `None` if there are no
/// ranges.
fn common(all: impl IntoIterator<Item = Versions>) -> Option<u16> {
    all.into_iter().map(|versions| versions.newest).min()
}

/// Periodically asks every node which log format versions it supports, and enables a newer version when the automatic
/// upgrade is due.
pub(super) async fn watch(inner: Arc<Inner>) {
    loop {
        inner.poll_versions().await;
        if let Some(Upgrade { to, due_ms: Some(0) }) = inner.upgrade() {
            for replica in inner.replicas() {
                if replica.leader() == Some(inner.node) && replica.version() < to {
                    let answer = inner.change_here(replica.shard, ChangeFrame::Switch(to)).await;
                    if !matches!(answer, ChangeResponse::Done) {
                        tracing::debug!(shard = %replica.shard, to, "failed to enable the log version; will retry");
                    }
                }
            }
        }
        let pause = if inner.all_reported() {
            VERSION_POLL_INTERVAL
        } else {
            UNREACHABLE_POLL_INTERVAL
        };
        // A node counts as unreachable until it has answered, so a new one is asked at once.
        let _ = tokio::time::timeout(pause, inner.identity.nodes_changed()).await;
    }
}

impl Inner {
    /// Returns the log format version that is enabled in `shard`. See [`super::Shards::version`].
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
        self.versions.reported.lock().retain(|node, _| nodes.contains_key(node));
        let asked = nodes
            .into_keys()
            .map(|node| async move { (node, self.versions_of(node).await) });
        for (node, versions) in join_all(asked).await {
            self.versions.record(node, versions);
        }
    }

    fn all_reported(&self) -> bool {
        let nodes = self.identity.get().map_or(0, |known| known.nodes.len());
        nodes > 0 && self.versions.reported.lock().len() >= nodes
    }

    /// Asks `node` for the versions of the log format that it supports. Returns `None` if it does not respond.
    pub(super) async fn versions_of(&self, node: NodeId) -> Option<Versions> {
        if node == self.node {
            return Some(self.versions.reads);
        }
        self.ask_peer(node, ShardId(0), kind::VERSIONS, &(), RPC_TIMEOUT).await
    }

    /// Returns the newest log format version that the cluster can upgrade to, and the time until the automatic upgrade.
    ///
    /// Returns `None` unless all nodes support a newer version than the enabled one. They must all have responded,
    /// unless a shard already has that version.
    pub(super) fn upgrade(&self) -> Option<Upgrade> {
        let all_reported = self.all_reported();
        let reported = self.versions.reported.lock();
        let to = common(reported.values().map(|(versions, _)| *versions))?;
        let enabled = Vec::from_iter(self.replicas().iter().map(|replica| replica.version()));
        let (on, newest) = (*enabled.iter().min()?, *enabled.iter().max()?);
        if to <= on {
            return None;
        }
        // No node can roll back once one shard has the version, so waiting would only keep the shards apart.
        if on < newest && newest <= to {
            let (to, due_ms) = (newest, Some(0));
            return Some(Upgrade { to, due_ms });
        }
        if !all_reported {
            return None;
        }
        let since = reported.values().map(|(_, since)| *since).max()?;
        let left = |after: Duration| after.saturating_sub(since.elapsed()).as_millis() as u64;
        Some(Upgrade {
            to,
            due_ms: self.versions.auto_upgrade_after.map(left),
        })
    }

    /// Asks each shard's leader to enable log format version `to`. Shards that already use a newer version are
    /// unchanged.
    pub(super) async fn enable_version(&self, to: u16) -> Result<(), MembershipError> {
        let known = self.identity.get().ok_or(MembershipError::Stopped)?;
        for shard in known.shards {
            let deadline = Instant::now() + UPGRADE_TIMEOUT;
            self.change_by(shard, ChangeFrame::Switch(to), deadline).await?;
        }
        Ok(())
    }

    /// Checks that every member of the shard supports log format version `to`. Runs on the shard's leader.
    ///
    /// Members are queried again, because a node may have restarted with a different build since the last poll.
    pub(super) async fn may_enable(&self, replica: &Replica, to: u16) -> Result<(), ChangeResponse> {
        if !self.leads(replica) {
            // Until it has applied the first entry of its term, a leader may not know which version is enabled.
            return Err(ChangeResponse::NotLeader(
                replica.leader().filter(|&leader| leader != self.node),
            ));
        }
        if replica.version() >= to {
            return Err(ChangeResponse::Done);
        }
        if replica.shard != ShardId(0) {
            crate::fail_point!("versions::enable", |_| Err(ChangeResponse::TooOld(
                "a failpoint".to_owned()
            )));
        }
        // If another shard has the version, a node that is down has confirmed it before and can no longer roll back.
        let was_confirmed = self.replicas().iter().any(|other| other.version() >= to);
        let mut members = replica.members();
        members.extend(self.joining.lock().clone());
        let asked = members
            .into_keys()
            .map(|node| async move { (node, self.versions_of(node).await) });
        for (node, versions) in join_all(asked).await {
            match versions {
                Some(versions) if versions.include(to) => {}
                Some(versions) => {
                    let reason = format!("cannot enable log format version {to}: node {node} supports only {versions}");
                    return Err(ChangeResponse::TooOld(reason));
                }
                None if was_confirmed => {}
                None => {
                    let reason = format!("node {node} did not confirm that it supports log format version {to}");
                    return Err(ChangeResponse::Failed(reason));
                }
            }
        }
        tracing::info!(shard = %replica.shard, from = replica.version(), to, "enabling a new log version");
        Ok(())
    }

    /// Checks that a joining node supports the log format version that the shard uses. Otherwise its replica would stop
    /// immediately.
    pub(super) async fn may_join(&self, replica: &Replica, node: NodeId) -> Result<(), ChangeResponse> {
        let on = replica.version();
        // Every build with this data format supports the first version.
        if on == FIRST {
            return Ok(());
        }
        match self.versions_of(node).await {
            Some(versions) if versions.include(on) => Ok(()),
            Some(versions) => Err(ChangeResponse::TooOld(format!(
                "node {node} supports only {versions}, but log format version {on} is enabled: upgrade that node first"
            ))),
            // As a member of shard 0, it has confirmed that shard's version. Its absence must not hold up a new shard.
            None if self.is_non_voting(node) && on <= self.version(ShardId(0)) => Ok(()),
            None => Err(ChangeResponse::Failed(format!(
                "node {node} did not report which log format versions it supports"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_build_determines_the_common_version() {
        assert_eq!(common([3, 2, 4].map(Versions::up_to)), Some(2));
        assert_eq!(common([]), None);
    }

    #[tokio::test(start_paused = true)]
    async fn upgrade_timer_restarts_after_a_node_was_unresponsive() {
        let known = KnownVersions::new(Versions::up_to(2), None);
        let since = |node| {
            known
                .reported
                .lock()
                .get(&NodeId(node))
                .map(|(_, since)| since.elapsed().as_secs())
        };
        known.record(NodeId(1), Some(Versions::up_to(2)));
        tokio::time::advance(Duration::from_secs(10)).await;
        known.record(NodeId(1), Some(Versions::up_to(2)));
        assert_eq!(since(1), Some(10));
        known.record(NodeId(1), None);
        assert_eq!(since(1), None);
        known.record(NodeId(1), Some(Versions::up_to(2)));
        assert_eq!(since(1), Some(0));
    }
}
