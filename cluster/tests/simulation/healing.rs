//! The final phase of a simulation run, after the faults stop. The cluster must recover on its own, serve requests,
//! converge and retain every acknowledged write.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::oracle::CommandId;
use super::world::{SHARD, World, disk_behaviour};
use cluster::status::ShardStatus;
use cluster::transport::NodeId;

/// How long the cluster has to serve requests again and bring all replicas up to date after the faults end.
const WITHIN: Duration = Duration::from_secs(20);
/// How long an unfinished membership change has to complete after the faults end.
const CHANGES_WITHIN: Duration = Duration::from_secs(40);
const AGAIN: Duration = Duration::from_millis(50);

impl World {
    /// Removes all faults, and checks that the cluster recovers and that every replica has the expected data.
    pub(super) async fn heal(&self, changes: JoinHandle<()>) {
        self.take_faults_away().await;
        if tokio::time::timeout(CHANGES_WITHIN, changes).await.is_err() {
            let states = self.states();
            self.oracle
                .violated(format!("I: a membership change did not finish in time: {states:?}"));
            return;
        }
        // Repeat this for nodes that were added in the meantime.
        self.take_faults_away().await;
        self.clients_run.store(false, Ordering::Relaxed);
        let deadline = Instant::now() + WITHIN;
        if self.is_served_everywhere(deadline).await && self.agrees(deadline).await {
            self.compare_rows();
        }
    }

    async fn take_faults_away(&self) {
        self.net.clear_up();
        for node in self.members.all() {
            let life = self.with_node(node, |node| {
                node.disk.set_behavior(disk_behaviour(2_000));
                node.disk.fill(false);
                node.disk.fail_flushes(false);
                node.clock.drift(0);
                node.life.clone()
            });
            if life.is_none() {
                self.start_or_blame(node).await;
            }
            self.net.announce(NodeId(node));
        }
    }

    async fn is_served_everywhere(&self, deadline: Instant) -> bool {
        for node in self.members.all() {
            loop {
                if self.oracle.is_violated() {
                    return false;
                }
                if Instant::now() > deadline {
                    let states = self.states();
                    self.oracle.violated(format!(
                        "I: no command was acknowledged through node {node}: {states:?}"
                    ));
                    return false;
                }
                if let Some(life) = self.life(node)
                    && self.propose(&life, 200).await
                {
                    break;
                }
                tokio::time::sleep(AGAIN).await;
            }
        }
        true
    }

    async fn agrees(&self, deadline: Instant) -> bool {
        while !self.all_equal() {
            if Instant::now() > deadline {
                let (wanted, states) = (self.members.all(), self.states());
                self.oracle.violated(format!(
                    "I: the replicas on nodes {wanted:?} did not converge in time: {states:?}"
                ));
                return false;
            }
            tokio::time::sleep(AGAIN).await;
        }
        true
    }

    fn compare_rows(&self) {
        for node in self.members.all() {
            let Some(shards) = self.shards(node) else {
                continue;
            };
            let rows = shards.rows().scan(SHARD, 0, &[], &[0xff; 9], usize::MAX);
            let rows = rows.expect("rows of a running node can be read");
            let commands: BTreeSet<CommandId> = rows
                .iter()
                .map(|(key, _)| CommandId::from_le_bytes(key[..8].try_into().expect("keys are commands")))
                .collect();
            self.oracle.ends_with(node, &commands);
        }
    }

    fn states(&self) -> Vec<ShardStatus> {
        let running = self.members.all().into_iter().filter_map(|node| self.shards(node));
        running.flat_map(|shards| shards.status().shards).collect()
    }

    fn all_equal(&self) -> bool {
        let (states, members) = (self.states(), self.members.all());
        let wanted: Vec<NodeId> = members.iter().copied().map(NodeId).collect();
        let first = states.first().map(|state| (state.applied_index, state.digest));
        let is_repaired = |&node: &u64| self.with_node(node, |node| node.files.is_intact());
        let lacks_rows = |&node: &u64| self.shards(node).is_some_and(|shards| shards.lacks_rows(SHARD));
        states.len() == members.len()
            && members.iter().all(is_repaired)
            && !members.iter().any(lacks_rows)
            && states
                .iter()
                .all(|state| Some((state.applied_index, state.digest)) == first && state.voters == wanted)
    }
}
