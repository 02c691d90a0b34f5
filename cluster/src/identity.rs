//! The identity file, which records a node's cluster, its replicas and its peers' addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::codec;
use crate::environment::IdentityFile;
use crate::format::{IDENTITY_MAGIC as MAGIC, identity_content};
use crate::sites::state::SiteState;
use crate::state_machine::ShardId;
use crate::status::ClusterId;
use crate::storage::instruments::{self, Part};
use crate::transport::{NodeId, PeerAddress};

const MAX_BYTES: usize = 1 << 20;
const DAMAGED: &str = "it is damaged, and so is its copy. Empty the data directory: a node with peers is then repaired from \
    them, and a single node needs `kaiwa restore`";

/// The content of a node's identity file: its own ID, its cluster's ID, and the cluster's shards and nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    pub(crate) node: NodeId,
    pub(crate) cluster: ClusterId,
    /// All shards of the cluster. Each has a log on this node, which for a remote shard only preserves the vote.
    pub(crate) shards: BTreeSet<ShardId>,
    pub(crate) nodes: BTreeMap<NodeId, PeerAddress>,
    /// The shards that have no replica on this node.
    pub(crate) remote_shards: BTreeSet<ShardId>,
    pub(crate) sites: SiteState,
}

impl Membership {
    /// Returns the shards that have a replica on this node.
    pub(crate) fn held(&self) -> impl Iterator<Item = ShardId> {
        self.shards.difference(&self.remote_shards).copied()
    }
}

/// A node's identity file, with its content cached in memory.
pub(crate) struct Identity {
    pub(crate) file: Arc<dyn IdentityFile>,
    known: Mutex<Option<Membership>>,
    nodes_changed: Notify,
}

impl Identity {
    pub(crate) fn load(file: Arc<dyn IdentityFile>) -> io::Result<Self> {
        let known = match file.load()? {
            None => None,
            Some(bytes) => {
                let unreadable = |what: String| {
                    io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("cannot read the node's identity file: {what}"),
                    )
                };
                let content = identity_content(&bytes).ok_or_else(|| unreadable(DAMAGED.to_owned()))?;
                let known = codec::decode(content, MAX_BYTES);
                Some(known.map_err(|error| unreadable(error.to_string()))?)
            }
        };
        Ok(Self {
            file,
            known: Mutex::new(known),
            nodes_changed: Notify::new(),
        })
    }

    /// Checks that a single node still has its log of every listed shard or, without an identity, that no log has been
    /// used. A node with peers repairs a log when it opens it.
    pub(crate) fn check_logs(&self, node: NodeId) -> io::Result<()> {
        match self.get() {
            Some(_) if self.has_peers() => Ok(()),
            Some(known) => known
                .shards
                .iter()
                .try_for_each(|shard| self.file.check_log(*shard, node)),
            None => self.file.check_unused(node),
        }
    }

    /// Returns whether the cluster has other nodes, from which this one can be repaired.
    pub(crate) fn has_peers(&self) -> bool {
        self.read(|known| known.is_some_and(|known| known.nodes.keys().any(|node| *node != known.node)))
    }

    /// Writes the identity again if its file is damaged. Returns whether it was.
    pub(crate) fn repair(&self) -> io::Result<bool> {
        let is_damaged = self.read(|known| known.map_or(Ok(false), |known| self.file.repair(&encode(known))))?;
        if is_damaged {
            instruments::repair(Part::Identity, &"the identity file is missing or damaged");
        }
        Ok(is_damaged)
    }

    /// Creates the log of a shard that is about to be listed. Does nothing if it is listed, so that a lost log is never
    /// replaced with an empty one.
    pub(crate) fn prepare(&self, shard: ShardId) -> io::Result<()> {
        self.create_unlisted(self.known.lock().as_ref(), shard)
    }

    fn create_unlisted(&self, known: Option<&Membership>, shard: ShardId) -> io::Result<()> {
        match known.is_some_and(|known| known.shards.contains(&shard)) {
            true => Ok(()),
            false => self.file.create_log(shard),
        }
    }

    pub(crate) fn get(&self) -> Option<Membership> {
        self.read(|known| known.cloned())
    }

    /// Passes the identity to `read` without copying it. The identity is locked meanwhile.
    pub(crate) fn read<T>(&self, read: impl FnOnce(Option<&Membership>) -> T) -> T {
        // A writer holds the lock while it saves the file.
        read(crate::scheduling::lock(&self.known).as_ref())
    }

    /// Waits until the nodes have changed since the previous call returned. Only one task may use it.
    pub(crate) async fn nodes_changed(&self) {
        self.nodes_changed.notified().await;
    }

    /// Saves `wanted` to the identity file and then updates the cached copy. Does nothing if the content is unchanged.
    ///
    /// Within a cluster, the site state is kept, so that a stale copy cannot take back a promise.
    pub(crate) fn set(&self, mut wanted: Membership) -> io::Result<()> {
        let mut known = self.known.lock();
        if let Some(known) = known.as_ref().filter(|known| known.cluster == wanted.cluster) {
            wanted.sites = known.sites.clone();
        }
        self.replace(&mut known, wanted)
    }

    /// Applies the closure `how` to this node's identity and saves the result. Returns `None` if this node belongs to
    /// no cluster.
    pub(crate) fn change<T>(&self, how: impl FnOnce(&mut Membership) -> T) -> io::Result<Option<T>> {
        let mut known = self.known.lock();
        let Some(mut wanted) = known.clone() else {
            return Ok(None);
        };
        let answer = how(&mut wanted);
        self.replace(&mut known, wanted)?;
        Ok(Some(answer))
    }

    fn replace(&self, known: &mut Option<Membership>, wanted: Membership) -> io::Result<()> {
        if known.as_ref() != Some(&wanted) {
            for &shard in &wanted.shards {
                self.create_unlisted(known.as_ref(), shard)?;
            }
            self.file.save(&encode(&wanted))?;
            let has_other_nodes = known.as_ref().is_none_or(|known| known.nodes != wanted.nodes);
            *known = Some(wanted);
            if has_other_nodes {
                self.nodes_changed.notify_one();
            }
        }
        Ok(())
    }
}

fn encode(known: &Membership) -> Vec<u8> {
    let content = codec::encode(known);
    [&MAGIC[..], &crc32fast::hash(&content).to_le_bytes(), &content].concat()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use futures::FutureExt;

    use super::*;
    use crate::environment::disk::IdentityOnDisk;

    #[derive(Default)]
    struct InMemory(Mutex<Option<bytes::Bytes>>);

    impl IdentityFile for InMemory {
        fn load(&self) -> io::Result<Option<bytes::Bytes>> {
            Ok(self.0.lock().clone())
        }

        fn save(&self, bytes: &[u8]) -> io::Result<()> {
            *self.0.lock() = Some(bytes::Bytes::copy_from_slice(bytes));
            Ok(())
        }
    }

    fn membership() -> Membership {
        Membership {
            node: NodeId(1),
            cluster: ClusterId(7),
            shards: BTreeSet::from([ShardId(0), ShardId(1)]),
            nodes: BTreeMap::new(),
            remote_shards: BTreeSet::new(),
            sites: Default::default(),
        }
    }

    #[test]
    fn remote_shards_are_persisted() {
        let file = Arc::new(InMemory::default());
        let identity = Identity::load(file.clone()).unwrap();
        assert_eq!(identity.change(|known| known.remote_shards.clear()).unwrap(), None);
        identity.set(membership()).unwrap();
        let is_new = identity.change(|known| known.remote_shards.insert(ShardId(1))).unwrap();
        assert_eq!(is_new, Some(true));
        let again = Identity::load(file).unwrap().get().unwrap();
        assert_eq!(again.held().collect::<Vec<_>>(), [ShardId(0)]);
        assert_eq!(Some(again), identity.get());
    }

    #[test]
    fn only_a_change_of_nodes_is_announced() {
        let identity = Identity::load(Arc::new(InMemory::default())).unwrap();
        let is_announced = || identity.nodes_changed().now_or_never().is_some();
        identity.set(membership()).unwrap();
        assert!(is_announced());
        identity.change(|known| known.remote_shards.insert(ShardId(1))).unwrap();
        assert!(!is_announced());
        let address: PeerAddress = "10.0.0.2:7000".parse().unwrap();
        identity.change(|known| known.nodes.insert(NodeId(2), address)).unwrap();
        assert!(is_announced());
    }

    fn on_disk(data: &Path) -> Identity {
        let folder = data.to_owned();
        Identity::load(Arc::new(IdentityOnDisk { folder })).unwrap()
    }

    #[test]
    fn lost_vote_of_a_released_replica_is_refused() {
        let data = tempfile::tempdir().unwrap();
        let identity = on_disk(data.path());
        identity.set(membership()).unwrap();
        identity.change(|known| known.remote_shards.insert(ShardId(1))).unwrap();
        identity.check_logs(NodeId(1)).unwrap();
        fs::remove_dir_all(data.path().join("shards/1")).unwrap();
        // None of these may replace the log with an empty one.
        identity.prepare(ShardId(1)).unwrap();
        identity.change(|known| known.remote_shards.clear()).unwrap();
        identity.change(|known| known.shards.insert(ShardId(2))).unwrap();
        let error = on_disk(data.path()).check_logs(NodeId(1)).unwrap_err().to_string();
        assert!(error.contains("shards/1/log"), "{error}");
    }

    #[test]
    fn crash_while_joining_is_not_mistaken_for_lost_data() {
        let data = tempfile::tempdir().unwrap();
        on_disk(data.path()).prepare(ShardId(0)).unwrap();
        fs::create_dir_all(data.path().join("shards/1/log/wal")).unwrap();
        let identity = on_disk(data.path());
        identity.check_logs(NodeId(1)).unwrap();
        identity.set(membership()).unwrap();
        on_disk(data.path()).check_logs(NodeId(1)).unwrap();
    }

    #[test]
    fn newer_of_the_two_files_wins() {
        for name in ["identity", "identity.copy"] {
            let data = tempfile::tempdir().unwrap();
            let (identity, path) = (on_disk(data.path()), data.path().join(name));
            identity.set(membership()).unwrap();
            let older = fs::read(&path).unwrap();
            for shard in [2, 3].map(ShardId) {
                identity.change(|known| known.shards.insert(shard)).unwrap();
            }
            fs::write(&path, &older).unwrap();
            let reloaded = on_disk(data.path());
            assert_eq!(reloaded.get(), identity.get(), "{name}");
            reloaded.repair().unwrap();
            assert_ne!(fs::read(&path).unwrap(), older);
        }
    }

    #[test]
    fn any_flipped_bit_is_detected() {
        let file = Arc::new(InMemory::default());
        Identity::load(file.clone()).unwrap().set(membership()).unwrap();
        assert_eq!(Identity::load(file.clone()).unwrap().get(), Some(membership()));
        let whole = file.load().unwrap().unwrap();
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            file.save(&damaged).unwrap();
            assert!(Identity::load(file.clone()).is_err(), "bit {bit}");
        }
    }
}
