//! Kills and partitions that strike just as a node reaches a step of a site operation.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::super::invariants::CheckResult;
use super::world::{EAST, NODES, Sites, WEST, WITNESS};
use cluster::sites::SiteRole;
use cluster::state_machine::Row;

/// The steps at which faults strike.
pub(crate) const STEPS: [&str; 9] = [
    "joint consensus",
    "voters replaced",
    "leader changed",
    "frozen",
    "installing",
    "reopened",
    "fenced",
    "rejoining",
    "rejoined",
];
const FAULTS_PER_OPERATION: usize = 4;
const FAULT_MAX_MS: u64 = 3_000;

struct Observation {
    role: SiteRole,
    epoch: u64,
    /// The number of voters and the leader of each shard.
    shards: Vec<(usize, Option<u64>)>,
}

fn step_between(before: &Observation, now: &Observation) -> Option<&'static str> {
    use SiteRole::{Fenced, Promoting, Rejoining};
    Some(match (before.role, now.role) {
        (_, Promoting) if before.epoch != now.epoch => "installing",
        (Promoting, Promoting) | (Fenced, Fenced) => return None,
        (_, Promoting) => "frozen",
        (_, Fenced) => "fenced",
        (Promoting, _) => "reopened",
        (Fenced, _) => "rejoining",
        (Rejoining, role) if role != Rejoining => "rejoined",
        _ => match before
            .shards
            .iter()
            .zip(&now.shards)
            .find(|(before, now)| before != now)?
        {
            (_, (6, _)) => "joint consensus",
            ((6, _), _) => "voters replaced",
            _ => "leader changed",
        },
    })
}

impl Sites {
    /// Runs `operation` under faults, and then waits until they have ended.
    pub(super) async fn with_faults<T>(&self, operation: impl Future<Output = T>) -> T {
        if !self.has_faults {
            return operation.await;
        }
        let mut faults = Vec::new();
        let inject = async {
            let mut seen = BTreeMap::new();
            while faults.len() < FAULTS_PER_OPERATION {
                sleep(Duration::from_millis(3)).await;
                for (node, now) in NODES.filter_map(|node| Some((node, self.observe(node)?))) {
                    if let Some(step) = seen.get(&node).and_then(|before| step_between(before, &now))
                        && self.chance(if step == "leader changed" { 0.05 } else { 0.2 })
                    {
                        self.oracle.fired(step);
                        faults.push(tokio::spawn(self.clone().strike(node)));
                    }
                    seen.insert(node, now);
                }
            }
            std::future::pending().await
        };
        let result = tokio::select! {
            biased;
            result = operation => result,
            never = inject => never,
        };
        futures::future::join_all(faults).await;
        sleep(Duration::from_millis(100)).await;
        result
    }

    /// Gives an idle replica a row that is ahead of every standby log, as an interrupted snapshot transfer does.
    pub(super) fn add_row_of_lost_entry(&self, node: u64) -> CheckResult {
        let shards = self.running(node)?;
        let (replica, rows) = (shards.status().shards.remove(0), shards.rows());
        if replica.applied_index < replica.last_index {
            return Ok(());
        }
        self.oracle.fired("row of a lost entry");
        let (index, value) = (replica.last_index + 1_000, Some("lost".into()));
        let written = rows.write(
            replica.shard,
            index,
            vec![Row {
                table: 0,
                key: vec![1],
                value,
            }],
        );
        written
            .and_then(|()| rows.barrier(replica.shard, index))
            .map_err(|error| error.to_string())
    }

    fn observe(&self, node: u64) -> Option<Observation> {
        let shards = self.running(node).ok()?;
        let replicas = shards.status().shards.into_iter();
        Some(Observation {
            role: shards.site_role()?,
            epoch: shards.promotions().len() as u64,
            shards: replicas
                .map(|it| (it.voters.len(), it.leader.map(|node| node.0)))
                .collect(),
        })
    }

    async fn strike(self, node: u64) {
        let site = if EAST.nodes.contains(&node) { EAST } else { WEST };
        let others: Vec<u64> = (1..=WITNESS).filter(|&other| other != node).collect();
        let _faults = match self.below(8) {
            0..3 => vec![self.keep_down(node)],
            3 => vec![self.keep_down(self.any_of(site))],
            4 => site.nodes.map(|node| self.keep_down(node)).into(),
            5 => vec![self.cut(&[node], &others)],
            6 => vec![self.cut(&EAST.nodes, &WEST.nodes)],
            _ => vec![self.keep_down(WITNESS)],
        };
        self.pause(10..FAULT_MAX_MS).await;
    }
}
