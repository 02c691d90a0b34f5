//! Polls the admin API for the status of the nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use tokio::time::sleep;

use super::fixture::Fixture;
use super::ticker::Kind;
use local_cluster::LocalCluster;
use protocol::status::{ShardBody, StatusBody};
use runtime::clock::now_ms;

/// The node processes, shared by the cluster panel, the status poller and the auditor.
pub(super) type Nodes = Arc<tokio::sync::Mutex<LocalCluster>>;

const LOOK_EVERY: Duration = Duration::from_millis(300);
/// The interval for polling node status just after a node is killed. It is short so that the duration of the leader
/// election can be measured accurately.
const LOOK_EVERY_CLOSELY: Duration = Duration::from_millis(25);
const CLOSELY_FOR: Duration = Duration::from_secs(3);
const ANSWER_WITHIN: Duration = Duration::from_millis(800);

/// The most recently polled status of a node.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct NodeSeen {
    /// The node's ID in the cluster.
    pub id: u64,
    /// Whether the node's process is running.
    pub alive: bool,
    /// Whether the node responded to the status request.
    pub answers: bool,
    /// The process ID, or `None` if the node is not running.
    pub pid: Option<u32>,
    /// The base URL of the node's public API.
    pub api: String,
    /// The status of each shard replica on the node.
    pub shards: Vec<ShardBody>,
    /// The node's replication lag in log entries, by shard, as reported by the leaders.
    pub lag: BTreeMap<u32, u64>,
}

/// The most recently polled state of the cluster and the sample tenant.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Seen {
    /// The status of each node, ordered by ID.
    pub nodes: Vec<NodeSeen>,
    /// The leader's node ID and term, by shard.
    pub leaders: BTreeMap<u32, (u64, u64)>,
    /// The shard that hosts the sample tenant, or `None` before the first successful poll.
    pub tenant_shard: Option<u64>,
}

/// The cluster state that the poller updates and the cluster panel reads.
pub(super) type SharedView = Arc<Mutex<Seen>>;

struct Watch {
    fixture: Arc<Fixture>,
    nodes: Nodes,
    view: SharedView,
    http: reqwest::Client,
    admin_urls: BTreeMap<u64, String>,
    key: String,
    was_alive: BTreeMap<u64, bool>,
    /// The last known leader and term of each shard, retained while the shard has no leader.
    led: BTreeMap<u32, (u64, u64)>,
}

/// Polls the cluster and updates `view` until the future is dropped.
pub(super) async fn run(fixture: Arc<Fixture>, nodes: Nodes, view: SharedView) -> anyhow::Result<()> {
    let (admin_urls, key) = {
        let cluster = nodes.lock().await;
        let urls = cluster.ids().into_iter().map(|id| Ok((id, cluster.admin_url(id)?)));
        (urls.collect::<anyhow::Result<_>>()?, cluster.admin_key().to_owned())
    };
    let http = reqwest::Client::builder().timeout(ANSWER_WITHIN).no_proxy().build()?;
    let mut watch = Watch {
        fixture,
        nodes,
        view,
        http,
        admin_urls,
        key,
        was_alive: BTreeMap::new(),
        led: BTreeMap::new(),
    };
    let mut nudges = watch.fixture.nudge.subscribe();
    let mut closely_until = Instant::now();
    loop {
        watch.look().await;
        watch.find_tenant_shard().await;
        let every = if Instant::now() < closely_until {
            LOOK_EVERY_CLOSELY
        } else {
            LOOK_EVERY
        };
        tokio::select! {
            () = sleep(every) => {}
            _ = nudges.changed() => closely_until = Instant::now() + CLOSELY_FOR,
        }
    }
}

impl Watch {
    async fn get(&self, id: u64, path: &str) -> anyhow::Result<Value> {
        let url = format!("{}{path}", self.admin_urls[&id]);
        let answer = self.http.get(url).bearer_auth(&self.key).send().await?;
        Ok(answer.error_for_status()?.json().await?)
    }

    async fn look(&mut self) {
        let processes: Vec<(u64, bool, Option<u32>, String)> = {
            let mut cluster = self.nodes.lock().await;
            let running = cluster.running();
            let url = |id| cluster.api_url(id).unwrap_or_default();
            let of = |id: &u64| (*id, running.contains(id), cluster.pid(*id), url(*id));
            self.admin_urls.keys().map(of).collect()
        };
        let looks = processes.into_iter().map(|(id, alive, pid, api)| {
            let watch = &*self;
            async move {
                let status = match alive {
                    true => watch.get(id, "/v1/admin/cluster/status").await.ok(),
                    false => None,
                };
                let status: Option<StatusBody> = status.and_then(|status| serde_json::from_value(status).ok());
                NodeSeen {
                    id,
                    alive,
                    answers: status.is_some(),
                    pid: pid.filter(|_| alive),
                    api,
                    shards: status.map(|status| status.shards).unwrap_or_default(),
                    lag: BTreeMap::new(),
                }
            }
        });
        let mut nodes = futures::future::join_all(looks).await;
        let leaders = leaders(&nodes);
        note_lag(&mut nodes);
        self.log_process_changes(&nodes);
        self.log_elections(&leaders);
        for (shard, index) in differing(&nodes) {
            let text = format!("replicas of shard {shard} differ at index {index}");
            self.fixture.tracker.fault(text.clone());
            self.fixture.ticker.log_activity(Kind::Fault, text);
        }
        let mut view = self.view.lock();
        view.nodes = nodes;
        view.leaders = leaders;
    }

    fn log_process_changes(&mut self, nodes: &[NodeSeen]) {
        for node in nodes {
            match self.was_alive.insert(node.id, node.alive) {
                Some(true) if !node.alive => {
                    // A kill from the cluster panel has already been logged, with its exact time.
                    let known_outage = self.fixture.tracker.outage();
                    if known_outage.is_none_or(|outage| outage.node != node.id || now_ms() > outage.at_ms + 5_000) {
                        self.fixture.tracker.outage_begins(node.id, now_ms());
                        self.fixture.nudge.send_modify(|count| *count += 1);
                        let text = format!("Node {} has exited", node.id);
                        self.fixture.ticker.log_activity(Kind::Node, text);
                    }
                }
                Some(false) if node.alive => {
                    let text = format!("Node {} was restarted", node.id);
                    self.fixture.ticker.log_activity(Kind::Node, text);
                }
                _ => {}
            }
        }
    }

    fn log_elections(&mut self, leaders: &BTreeMap<u32, (u64, u64)>) {
        for (shard, (leader, term)) in leaders {
            let Some((old, old_term)) = self.led.insert(*shard, (*leader, *term)) else {
                continue;
            };
            if old_term >= *term {
                self.led.insert(*shard, (old, old_term));
                continue;
            }
            let name = match shard {
                0 => "the metadata shard".to_owned(),
                shard => format!("shard {shard}"),
            };
            let pause = self.fixture.tracker.elected(*shard, old);
            let pause = pause.map_or(String::new(), |ms| format!(", {ms} ms after node {old} was killed"));
            let text = format!("Node {leader} is the new leader of {name} (term {term}){pause}");
            self.fixture.ticker.log_activity(Kind::Election, text);
        }
    }

    async fn find_tenant_shard(&self) {
        let path = format!("/v1/admin/tenants/{}", self.fixture.issuer.tenant);
        for id in self.admin_urls.keys() {
            let is_known = self.view.lock().tenant_shard.is_some();
            if !is_known && let Ok(tenant) = self.get(*id, &path).await {
                self.view.lock().tenant_shard = tenant["shard"].as_u64();
            }
        }
    }
}

/// Returns the leader's node ID and term for each shard. If several nodes claim to lead, the highest term wins.
fn leaders(nodes: &[NodeSeen]) -> BTreeMap<u32, (u64, u64)> {
    let mut leaders: BTreeMap<u32, (u64, u64)> = BTreeMap::new();
    for node in nodes {
        for shard in node.shards.iter().filter(|shard| shard.role == "leader") {
            let leader = leaders.entry(shard.shard).or_insert((node.id, shard.term));
            if shard.term > leader.1 {
                *leader = (node.id, shard.term);
            }
        }
    }
    leaders
}

fn note_lag(nodes: &mut [NodeSeen]) {
    let mut lag: BTreeMap<(u64, u32), u64> = BTreeMap::new();
    for shard in nodes
        .iter()
        .flat_map(|node| &node.shards)
        .filter(|shard| shard.role == "leader")
    {
        for (node, entries) in &shard.lag {
            // The key is either `n2` or `2`.
            if let Ok(node) = node.trim_start_matches(|c: char| !c.is_ascii_digit()).parse() {
                lag.insert((node, shard.shard), *entries);
            }
        }
    }
    for node in nodes {
        node.lag = lag
            .iter()
            .filter(|((of, _), _)| *of == node.id)
            .map(|((_, shard), entries)| (*shard, *entries))
            .collect();
    }
}

/// Detects diverged replicas. Returns the `(shard, log index)` pairs for which two replicas report different state
/// digests.
fn differing(nodes: &[NodeSeen]) -> Vec<(u32, u64)> {
    let mut digests: BTreeMap<(u32, u64), &str> = BTreeMap::new();
    let mut differing = Vec::new();
    for shard in nodes
        .iter()
        .flat_map(|node| &node.shards)
        .filter(|shard| shard.digest_index > 0)
    {
        let at = (shard.shard, shard.digest_index);
        if *digests.entry(at).or_insert(&shard.digest) != shard.digest {
            differing.push(at);
        }
    }
    differing
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn node(id: u64, shards: Value) -> NodeSeen {
        NodeSeen {
            id,
            alive: true,
            answers: true,
            shards: serde_json::from_value(shards).unwrap(),
            ..NodeSeen::default()
        }
    }

    fn shard(role: &str, term: u64, digest: &str) -> Value {
        json!({
            "shard": 1, "role": role, "term": term, "leader": null, "voters": [1, 2], "learners": [], "last_index": 9,
            "commit_index": 9, "applied_index": 9, "snapshot_index": 0, "purged_index": 0, "digest_index": 8,
            "digest": digest, "pending": 0, "lag": if role == "leader" { json!({"2": 3}) } else { json!({}) },
        })
    }

    #[test]
    fn leader_with_the_highest_term_wins() {
        let mut nodes = [
            node(1, json!([shard("leader", 4, "aa")])),
            node(2, json!([shard("leader", 5, "aa")])),
            node(3, json!([shard("follower", 5, "aa")])),
        ];
        assert_eq!(leaders(&nodes), BTreeMap::from([(1, (2, 5))]));
        note_lag(&mut nodes);
        assert_eq!(nodes[1].lag, BTreeMap::from([(1, 3)]));
        assert!(nodes[0].lag.is_empty());
    }

    #[test]
    fn diverged_replicas_are_detected() {
        let same = [
            node(1, json!([shard("leader", 4, "aa")])),
            node(2, json!([shard("follower", 4, "aa")])),
        ];
        assert!(differing(&same).is_empty());
        let other = [
            node(1, json!([shard("leader", 4, "aa")])),
            node(2, json!([shard("follower", 4, "ab")])),
        ];
        assert_eq!(differing(&other), [(1, 8)]);
    }
}
