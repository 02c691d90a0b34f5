//! Monitors the nodes during a run by polling their shard status several times per second, and their metrics less
//! often.
//!
//! Each sample is compared with earlier ones as it arrives, and inconsistencies are logged and recorded as invariant
//! violations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use local_cluster::Scrape;
use parking_lot::Mutex;
use protocol::status::{ShardBody, StatusBody};
use tokio::task::JoinHandle;

/// The interval between two status polls.
const EVERY: Duration = Duration::from_millis(200);
/// The number of status polls per metrics scrape.
const SCRAPE_EVERY: u32 = 4;
/// The timeout for each request to a node.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(900);
/// The number of recent state hashes that the monitor keeps per shard in order to compare replicas.
const RETAINED_DIGESTS: usize = 4_096;
/// How long conversations may wait while an agent is free before the monitor reports a violation. The server guarantees
/// one second. The extra time allows for the polling interval and stale metrics.
const WAITING_MAX: Duration = Duration::from_millis(3_000);

/// A node process that the monitor polls.
#[derive(Clone, Debug)]
pub struct Target {
    /// The node's ID in the cluster.
    pub node: u64,
    /// The number of times that the node has been started, which lets the monitor recognize a restart.
    pub life: u32,
    /// The base URL of the node's admin API.
    pub url: String,
}

/// The aggregated results of monitoring the nodes during a run.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// The number of node status samples that were collected.
    pub samples: u64,
    /// The number of metrics scrapes that were collected.
    pub scrapes: u64,
    /// How many times the monitor compared two replicas' state hashes at the same Raft log index.
    pub digests_compared: u64,
    /// The peak resident memory of each node in MiB, by node ID.
    pub resident_max_mib: BTreeMap<u64, u64>,
    /// The number of Raft terms in which a leader was observed, summed over all shards.
    pub terms_led: u64,
    leaders: BTreeMap<(u32, u64), u64>,
    digests: BTreeMap<u32, BTreeMap<u64, (String, BTreeSet<u64>)>>,
    progress: BTreeMap<(u64, u32), Progress>,
    sampled: BTreeMap<char, String>,
    violations: BTreeMap<char, Vec<String>>,
    /// When the monitor first saw conversations waiting while agents had free capacity. `None` if that is not currently
    /// the case, or if faults are active.
    idle_beside_work: Option<Instant>,
    /// The longest time for which conversations waited even though agents had free capacity. Periods with active faults
    /// are excluded.
    pub longest_idle_beside_work: Duration,
    /// Whether all faults are healed. While faults are active, waiting conversations are not a violation.
    calm: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    life: u32,
    was_closed: bool,
    term: u64,
    commit: u64,
    applied: u64,
}

impl Observations {
    /// Checks that the invariant identified by `letter` was not violated, according to both the monitor and the nodes'
    /// self-checks.
    ///
    /// # Errors
    /// Returns an error that describes the first violation.
    pub fn no_violation(&self, letter: char) -> Result<()> {
        let seen = self.violations.get(&letter).and_then(|all| all.first());
        match seen.or(self.sampled.get(&letter)) {
            Some(what) => bail!("{what}"),
            None => Ok(()),
        }
    }

    fn violated(&mut self, letter: char, what: String) {
        tracing::error!(%letter, what, "invariant violated");
        self.violations.entry(letter).or_default().push(what);
    }

    fn saw(&mut self, target: &Target, status: &StatusBody) {
        self.samples += 1;
        for shard in &status.shards {
            self.saw_leader(target.node, shard);
            self.saw_progress(target, shard);
            self.saw_digest(target.node, shard);
        }
    }

    fn saw_leader(&mut self, node: u64, shard: &ShardBody) {
        if shard.role != "leader" {
            return;
        }
        let key = (shard.shard, shard.term);
        match self.leaders.get(&key) {
            None => {
                self.leaders.insert(key, node);
                self.terms_led += 1;
            }
            Some(other) if *other != node => {
                let what = format!(
                    "shard {}, term {}: nodes {other} and {node} both claim to be the leader",
                    shard.shard, shard.term
                );
                self.violated('G', what);
            }
            Some(_) => {}
        }
    }

    fn saw_progress(&mut self, target: &Target, shard: &ShardBody) {
        let before = self.progress.entry((target.node, shard.shard)).or_default();
        if target.life < before.life {
            return;
        }
        if shard.role == "stopped" {
            // A reopened replica replays its log as it does after a crash, so its indexes may decrease.
            before.was_closed = true;
            return;
        }
        let before = *before;
        let same_life = before.life == target.life && !before.was_closed;
        let mut back = Vec::new();
        if shard.term < before.term {
            back.push(("term", before.term, shard.term));
        }
        if same_life && shard.commit_index < before.commit {
            back.push(("commit index", before.commit, shard.commit_index));
        }
        if same_life && shard.applied_index < before.applied {
            back.push(("applied index", before.applied, shard.applied_index));
        }
        for (what, before, now) in back {
            let what = format!(
                "node {}, shard {}: the {what} decreased from {before} to {now}",
                target.node, shard.shard
            );
            self.violated('G', what);
        }
        let now = Progress {
            life: target.life,
            was_closed: false,
            term: shard.term,
            commit: shard.commit_index,
            applied: shard.applied_index,
        };
        self.progress.insert((target.node, shard.shard), now);
    }

    fn saw_digest(&mut self, node: u64, shard: &ShardBody) {
        if shard.digest_index == 0 {
            return;
        }
        let known = self.digests.entry(shard.shard).or_default();
        let (digest, nodes) = known
            .entry(shard.digest_index)
            .or_insert_with(|| (shard.digest.clone(), BTreeSet::new()));
        let differs = *digest != shard.digest;
        let what = format!(
            "shard {}, index {}: node {node} has the digest {}, nodes {nodes:?} have {digest}",
            shard.shard, shard.digest_index, shard.digest
        );
        self.digests_compared += u64::from(nodes.insert(node) && nodes.len() > 1);
        while known.len() > RETAINED_DIGESTS {
            known.pop_first();
        }
        if differs {
            self.violated('H', what);
        }
    }

    fn rewind(&mut self, shard: u32, last_index: u64) {
        let known = self.digests.entry(shard).or_default();
        known.retain(|index, _| *index <= last_index);
    }

    fn scraped(&mut self, target: &Target, scrape: &Scrape) {
        self.scrapes += 1;
        let mib = scrape.sum("process_resident_memory_bytes", "") as u64 >> 20;
        let highest = self.resident_max_mib.entry(target.node).or_default();
        *highest = mib.max(*highest);
        for letter in 'A'..='L' {
            let count = scrape.sum("kaiwa_invariant_violations_total", &format!("invariant=\"{letter}\""));
            if count > 0.0 {
                let what = format!(
                    "node {} reported {count} invariant violations; see its log",
                    target.node
                );
                self.sampled.entry(letter).or_insert(what);
            }
        }
    }

    /// Checks the nodes' latest metrics for conversations that are waiting while agents have free capacity. Records a
    /// violation if this lasts longer than `WAITING_MAX` with no active faults.
    fn queues(&mut self, scrapes: &[Scrape]) {
        let waiting: f64 = scrapes.iter().map(|scrape| scrape.sum("kaiwa_queue_depth", "")).sum();
        let free: f64 = scrapes
            .iter()
            .map(|scrape| scrape.sum("kaiwa_queue_eligible_free_slots", ""))
            .sum();
        if !self.calm || waiting == 0.0 || free == 0.0 {
            self.idle_beside_work = None;
            return;
        }
        let since = *self.idle_beside_work.get_or_insert_with(Instant::now);
        self.longest_idle_beside_work = self.longest_idle_beside_work.max(since.elapsed());
        if since.elapsed() > WAITING_MAX {
            let what = format!(
                "{waiting} conversations have been waiting for {:.1} s although agents have {free} free slots",
                since.elapsed().as_secs_f64()
            );
            self.violated('I', what);
            self.idle_beside_work = None;
        }
    }
}

/// A background monitor that polls the nodes' status and metrics until it is dropped.
pub struct Watch {
    watched: Arc<Mutex<Observations>>,
    targets: Arc<Mutex<Vec<Target>>>,
    task: JoinHandle<()>,
}

impl Watch {
    /// Starts a monitor with no targets. `key` is the nodes' admin API key.
    pub fn start(key: &str) -> Self {
        let (watched, targets) = (
            Arc::<Mutex<Observations>>::default(),
            Arc::<Mutex<Vec<Target>>>::default(),
        );
        let http = reqwest::Client::builder().timeout(REQUEST_TIMEOUT);
        let observer = Observer {
            http: http.build().expect("failed to build the HTTP client"),
            key: key.to_owned(),
            watched: watched.clone(),
            targets: targets.clone(),
        };
        let task = tokio::spawn(observer.look());
        Self { watched, targets, task }
    }

    /// Replaces the list of nodes that the monitor polls.
    pub fn set_targets(&self, targets: Vec<Target>) {
        *self.targets.lock() = targets;
    }

    /// Discards the recorded Raft term and indexes of a node that was removed, or whose disk was replaced or damaged.
    pub fn forget(&self, node: u64) {
        self.watched.lock().progress.retain(|(of, _), _| *of != node);
    }

    /// Discards the digests of a shard after `last_index`, because a restored cluster reuses those log indexes.
    pub fn rewind(&self, shard: u32, last_index: u64) {
        self.watched.lock().rewind(shard, last_index);
    }

    /// Tells the monitor whether all faults are healed. While `calm` is true, it reports a violation if conversations
    /// keep waiting although agents have free capacity.
    pub fn set_calm(&self, calm: bool) {
        let mut watched = self.watched.lock();
        watched.calm = calm;
        watched.idle_beside_work = None;
    }

    /// Returns a copy of the observations made so far.
    pub fn watched(&self) -> Observations {
        self.watched.lock().clone()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Observer {
    http: reqwest::Client,
    key: String,
    watched: Arc<Mutex<Observations>>,
    targets: Arc<Mutex<Vec<Target>>>,
}

impl Observer {
    async fn look(self) {
        for round in 0u32.. {
            let targets = self.targets.lock().clone();
            let looks = targets.iter().map(|target| self.status(target));
            for (target, status) in targets.iter().zip(futures::future::join_all(looks).await) {
                if let Some(status) = status {
                    self.watched.lock().saw(target, &status);
                }
            }
            if round.is_multiple_of(SCRAPE_EVERY) {
                self.scrape(&targets).await;
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    async fn scrape(&self, targets: &[Target]) {
        let reads = targets.iter().map(|target| self.get(target, "/metrics"));
        let mut scrapes = Vec::new();
        for (target, text) in targets.iter().zip(futures::future::join_all(reads).await) {
            if let Some(text) = text {
                let scrape = Scrape::parse(&text);
                self.watched.lock().scraped(target, &scrape);
                scrapes.push(scrape);
            }
        }
        // A leader that did not answer would look like an empty queue.
        if scrapes.len() == targets.len() {
            self.watched.lock().queues(&scrapes);
        }
    }

    async fn status(&self, target: &Target) -> Option<StatusBody> {
        serde_json::from_str(&self.get(target, "/v1/admin/cluster/status").await?).ok()
    }

    async fn get(&self, target: &Target, path: &str) -> Option<String> {
        let request = self.http.get(format!("{}{path}", target.url)).bearer_auth(&self.key);
        request.send().await.ok()?.error_for_status().ok()?.text().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{Observations, Scrape, Target};
    use protocol::status::{ShardBody, StatusBody};

    fn seen(watched: &mut Observations, node: u64, life: u32, change: impl FnOnce(&mut ShardBody)) {
        let mut shard = ShardBody {
            shard: 1,
            role: "follower".into(),
            term: 5,
            leader: None,
            voters: vec![1, 2, 3],
            learners: vec![],
            last_index: 10,
            commit_index: 10,
            applied_index: 10,
            snapshot_index: 0,
            purged_index: 0,
            digest_index: 10,
            digest: "aa".into(),
            version: 1,
            closed: None,
            pending: 0,
            lag: BTreeMap::new(),
        };
        change(&mut shard);
        let status = StatusBody {
            node,
            cluster: None,
            nodes: BTreeMap::new(),
            public_urls: BTreeMap::new(),
            draining: vec![],
            non_voting: vec![],
            versions: BTreeMap::new(),
            upgrade: None,
            time_zones: None,
            shards: vec![shard],
            remote_shards: vec![],
            catching_up: Vec::new(),
            repairing: Vec::new(),
            health: BTreeMap::new(),
            replicas: None,
            zones: BTreeMap::new(),
        };
        let target = Target {
            node,
            life,
            url: String::new(),
        };
        watched.saw(&target, &status);
    }

    #[test]
    fn two_leaders_in_one_term_are_detected() {
        let mut watched = Observations::default();
        seen(&mut watched, 1, 1, |shard| shard.role = "leader".into());
        seen(&mut watched, 1, 2, |shard| shard.role = "leader".into());
        assert!(watched.no_violation('G').is_ok());
        seen(&mut watched, 2, 1, |shard| shard.role = "leader".into());
        assert!(watched.no_violation('G').is_err());
    }

    #[test]
    fn decreasing_term_or_index_is_detected() {
        let mut watched = Observations::default();
        seen(&mut watched, 1, 1, |_| {});
        // A restarted node replays its log, but keeps its term.
        seen(&mut watched, 1, 2, |shard| {
            (shard.commit_index, shard.applied_index) = (3, 3)
        });
        assert!(watched.no_violation('G').is_ok());
        // The same applies when a replica is closed and reopened.
        seen(&mut watched, 1, 2, |shard| shard.role = "stopped".into());
        seen(&mut watched, 1, 2, |shard| {
            (shard.commit_index, shard.applied_index) = (2, 2)
        });
        assert!(watched.no_violation('G').is_ok());
        seen(&mut watched, 1, 2, |shard| shard.applied_index = 1);
        assert!(watched.no_violation('G').is_err());
        let mut watched = Observations::default();
        seen(&mut watched, 1, 1, |_| {});
        seen(&mut watched, 1, 2, |shard| shard.term = 4);
        assert!(watched.no_violation('G').is_err());
    }

    #[test]
    fn digests_are_compared_at_equal_index() {
        let mut watched = Observations::default();
        seen(&mut watched, 1, 1, |_| {});
        seen(&mut watched, 2, 1, |shard| {
            (shard.digest_index, shard.digest) = (11, "bb".into())
        });
        assert!(watched.no_violation('H').is_ok());
        assert_eq!(watched.digests_compared, 0);
        seen(&mut watched, 3, 1, |shard| shard.digest = "bb".into());
        assert!(watched.no_violation('H').is_err());
    }

    #[test]
    fn digests_are_compared_across_a_restore_only_up_to_the_backup() {
        for (last_index, holds) in [(9, true), (10, false)] {
            let mut watched = Observations::default();
            seen(&mut watched, 1, 1, |shard| shard.shard = 0);
            watched.rewind(0, last_index);
            seen(&mut watched, 1, 2, |shard| {
                (shard.shard, shard.digest) = (0, "bb".into())
            });
            assert_eq!(watched.no_violation('H').is_ok(), holds);
        }
    }

    #[test]
    fn violation_reported_by_a_node_is_detected() {
        let mut watched = Observations::default();
        let target = Target {
            node: 1,
            life: 1,
            url: String::new(),
        };
        watched.scraped(
            &target,
            &Scrape::parse("kaiwa_invariant_violations_total{invariant=\"D\"} 2\n"),
        );
        assert!(watched.no_violation('C').is_ok());
        assert!(watched.no_violation('D').is_err());
    }
}
