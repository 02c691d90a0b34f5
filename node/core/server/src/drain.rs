//! Moves leadership and clients off this node: gradually at an operator's request, or at once before shutdown.
//!
//! A gradual drain lasts until it is canceled or the process ends, because a drained node can still win an election.
//! Its progress is measured for each request, so a node stops being reported as safe to stop when a peer fails.
//!
//! The `drain` worker waits for load balancers, transfers one leadership at a time, and then paces the clients' `drain`
//! frames. Each progress request probes the other voters, and a draining voter counts as absent, so concurrent drains
//! cannot together take a quorum. SIGTERM skips the pacing and the probe.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use api::drain::{DrainAction, DrainBody, DrainResponse, DrainState};
use axum::http::StatusCode;
use cluster::shards::{Shards, VoterProbe};
use cluster::state_machine::ShardId;
use cluster::status::Role;
use cluster::transport::NodeId;
use engine::Engine;
use engine::metadata::MetadataCommand;
use futures::future::join_all;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// The interval between batches of clients, and between probes of a lagging voter.
const TICK: Duration = Duration::from_millis(250);
/// The interval between checks for regained leadership and for outdated cluster metadata.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a voter may take to respond, and to catch up, before it counts as unhealthy.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the next transfer waits for the previous shard to serve reads again.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest pause after a transfer, in which the new leader starts its actors.
const TRANSFER_PAUSE_MAX: Duration = Duration::from_millis(500);
/// A connection closes within five seconds of being asked. One that is still open after this time had a full inbox.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Serving,
    Draining { options: DrainBody, since: Instant },
    Stopping,
}

/// The controller of this node's drain. Clones share their state.
#[derive(Clone)]
pub(crate) struct Drainer {
    engine: Engine,
    mode: Arc<watch::Sender<Mode>>,
}

impl Drainer {
    /// Starts the `drain` worker, which is idle until a drain is requested.
    pub(crate) fn start(engine: &Engine) -> Self {
        let drainer = Self {
            engine: engine.clone(),
            mode: Arc::new(watch::channel(Mode::Serving).0),
        };
        engine.workers().spawn_with("drain", drainer.clone(), Self::run);
        drainer
    }

    /// Performs `action` and returns the resulting progress. Fails with `quorum_at_risk` or `stopping`.
    pub(crate) async fn handle(self, action: DrainAction) -> Result<DrainResponse, Problem> {
        let is_accepted = match action {
            DrainAction::Inspect => true,
            DrainAction::Cancel => self.switch(Mode::Serving),
            DrainAction::Start(options) => {
                if !options.force && self.mode() == Mode::Serving {
                    self.check_quorum().await?;
                }
                let since = match self.mode() {
                    Mode::Draining { since, .. } => since,
                    Mode::Serving | Mode::Stopping => Instant::now(),
                };
                self.switch(Mode::Draining { options, since })
            }
        };
        if !is_accepted {
            let detail = "the node is already shutting down";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "stopping", detail));
        }
        Ok(self.progress().await)
    }

    /// Moves everything without pacing or a quorum check, replacing any gradual drain. Returns once all client
    /// connections have closed.
    pub(crate) async fn shut_down(&self) {
        self.switch(Mode::Stopping);
        announce(&self.engine).await;
        let (shards, subscriptions) = (self.engine.shards(), self.engine.subscriptions());
        if shards.status().nodes.len() == 1 {
            shards.finish_side_effects().await;
        } else if let Err(error) = shards.transfer_all_leaderships().await {
            tracing::warn!(%error, "failed to transfer leadership of some shards");
        }
        redirect(&self.engine, &subscriptions.sockets(), 0);
        subscriptions.all_sockets_closed().await;
    }

    fn mode(&self) -> Mode {
        *self.mode.borrow()
    }

    /// Changes the mode. Returns `false` if the node is stopping, which is final.
    fn switch(&self, next: Mode) -> bool {
        // The channel's lock keeps the flag and the gauge consistent with the mode.
        self.mode.send_if_modified(|mode| {
            if *mode == Mode::Stopping || *mode == next {
                return false;
            }
            match next {
                Mode::Serving => tracing::info!("the drain was canceled"),
                Mode::Draining { options, .. } => tracing::info!(?options, "draining"),
                Mode::Stopping => tracing::info!("draining before shutdown"),
            }
            *mode = next;
            self.engine.shards().set_draining(next != Mode::Serving);
            metrics::draining(next != Mode::Serving);
            true
        });
        self.mode() != Mode::Stopping
    }

    async fn check_quorum(&self) -> Result<(), Problem> {
        let node = self.engine.shards().node();
        for (shard, probe) in probe_all(self.engine.shards()).await {
            if is_needed_for_quorum(node, &probe) {
                let voters: BTreeSet<u64> = probe.voter_sets.iter().flatten().map(|voter| voter.0).collect();
                let healthy: BTreeSet<u64> = probe.peers.keys().map(|peer| peer.0).collect();
                let detail = format!(
                    "stopping node {node} would leave shard {shard} without a quorum (voters: {voters:?}, other healthy voters: {healthy:?}); \
                     restore the nodes that are down, draining, lagging or low on disk space, or force the drain"
                );
                return Err(Problem::new(StatusCode::CONFLICT, "quorum_at_risk", detail));
            }
        }
        Ok(())
    }

    async fn progress(&self) -> DrainResponse {
        let shards = self.engine.shards();
        // The peers are probed after this node is known to be draining. Of two nodes that start at the same time, at
        // least one therefore sees the other's drain.
        let mode = self.mode();
        let probes = probe_all(shards).await;
        let led = led_shards(shards);
        let connections = self.engine.subscriptions().sockets().len() as u64;
        let mut is_moving = connections > 0;
        let mut shards_at_risk = Vec::new();
        for (shard, probe) in &probes {
            is_moving |= led.contains(shard) && !probe.peers.is_empty();
            if is_needed_for_quorum(shards.node(), probe) {
                shards_at_risk.push(shard.0);
            }
        }
        let state = match self.mode() {
            Mode::Serving => DrainState::Serving,
            current if current != mode || is_moving => DrainState::Draining,
            Mode::Stopping => DrainState::Draining,
            Mode::Draining { options, since } if since.elapsed().as_secs() < options.delay_s => DrainState::Draining,
            Mode::Draining { options, .. } if options.force || shards_at_risk.is_empty() => DrainState::Drained,
            Mode::Draining { .. } => DrainState::Blocked,
        };
        DrainResponse {
            state,
            shards_led: led.iter().map(|shard| shard.0).collect(),
            connections,
            shards_at_risk,
        }
    }

    async fn run(self) {
        let mut modes = self.mode.subscribe();
        loop {
            let mode = *modes.borrow_and_update();
            tokio::select! {
                biased;
                // This cannot fail, because `self` owns the sender.
                _ = modes.changed() => {}
                () = maintain(&self.engine, mode) => {}
            }
        }
    }
}

/// Does the background work of `mode`. Never returns.
async fn maintain(engine: &Engine, mode: Mode) {
    match mode {
        Mode::Serving => {
            while announce(engine).await {
                sleep(RECHECK_INTERVAL).await;
            }
        }
        Mode::Draining { options, since } => {
            let period = Duration::from_secs(options.period_s);
            tokio::join!(keep_announcing(engine), async {
                sleep_until(since + Duration::from_secs(options.delay_s)).await;
                // Leadership moves first, so that an agent does not reconnect while its shard is changing leaders.
                move_leaderships(engine.shards(), period).await;
                tokio::join!(move_clients(engine, period), shed_leaderships(engine.shards(), period));
            });
        }
        Mode::Stopping => {}
    }
    std::future::pending::<()>().await;
}

/// Records in the cluster metadata whether this node is draining. Returns whether the local copy was outdated.
async fn announce(engine: &Engine) -> bool {
    let (node, draining) = (engine.shards().node().0, engine.draining());
    let is_outdated = engine.metadata().draining.contains(&node) != draining;
    let command = MetadataCommand::SetDraining { node, draining };
    if is_outdated && let Err(error) = engine.propose_metadata(command).await {
        tracing::warn!(%error, draining, "failed to announce the drain to other nodes");
    }
    is_outdated
}

async fn keep_announcing(engine: &Engine) {
    loop {
        announce(engine).await;
        sleep(RECHECK_INTERVAL).await;
    }
}

/// Probes the voters of `shard`, and keeps only the peers that reach the highest applied index of the first round.
async fn probe_healthy(shards: &Shards, shard: ShardId) -> VoterProbe {
    let mut probe = shards.probe_voters(shard, PROBE_TIMEOUT).await;
    let target = probe.peers.values().copied().fold(probe.applied, u64::max);
    let deadline = Instant::now() + PROBE_TIMEOUT;
    while probe.peers.values().any(|applied| *applied < target) && Instant::now() < deadline {
        sleep(TICK).await;
        probe = shards.probe_voters(shard, PROBE_TIMEOUT).await;
    }
    probe.peers.retain(|_, applied| *applied >= target);
    probe
}

async fn probe_all(shards: &Shards) -> Vec<(ShardId, VoterProbe)> {
    let local = shards.local_shards().into_iter();
    join_all(local.map(|shard| async move { (shard, probe_healthy(shards, shard).await) })).await
}

/// Returns whether `node` belongs to a set of voters in which the healthy peers alone are not a majority.
fn is_needed_for_quorum(node: NodeId, probe: &VoterProbe) -> bool {
    probe.voter_sets.iter().any(|voters| {
        let healthy = voters.iter().filter(|&voter| probe.peers.contains_key(voter)).count();
        voters.contains(&node) && healthy <= voters.len() / 2
    })
}

fn led_shards(shards: &Shards) -> Vec<ShardId> {
    let replicas = shards.status().shards.into_iter();
    let led = replicas.filter(|replica| replica.role == Role::Leader);
    led.map(|replica| replica.shard).collect()
}

/// Returns the healthy peer that leads the fewest of this node's shards.
fn successor(shards: &Shards, probe: &VoterProbe) -> Option<NodeId> {
    let replicas = shards.status().shards;
    let peers = probe.peers.keys().copied();
    peers.min_by_key(|peer| replicas.iter().filter(|replica| replica.leader == Some(*peer)).count())
}

/// Tries once to transfer each shard that this node leads, one at a time. The pauses add up to at most `period`.
async fn move_leaderships(shards: &Shards, period: Duration) {
    let led = led_shards(shards);
    let pause = TRANSFER_PAUSE_MAX.min(period / led.len().max(1) as u32);
    for shard in led {
        let probe = probe_healthy(shards, shard).await;
        let Some(to) = successor(shards, &probe) else {
            continue;
        };
        // A transfer cannot be recalled. Its own task keeps side effects paused even if the drain is canceled.
        let owned = shards.clone();
        let transfer = runtime::task::spawn(async move { owned.drain_leadership(shard, to).await });
        if !transfer.await.unwrap_or(false) {
            tracing::warn!(%shard, %to, "failed to transfer leadership; will retry");
        } else if let Err(error) = shards.read_barrier(shard, TAKEOVER_TIMEOUT).await {
            tracing::warn!(%shard, %to, %error, "the shard's new leader is not serving yet");
        }
        sleep(pause).await;
    }
}

/// Retries failed transfers, and passes on any leadership that this node regains.
async fn shed_leaderships(shards: &Shards, period: Duration) {
    loop {
        sleep(RECHECK_INTERVAL).await;
        move_leaderships(shards, period).await;
    }
}

/// Asks the clients to reconnect at an even rate. Never returns, because a handshake may still be in progress.
async fn move_clients(engine: &Engine, period: Duration) {
    let started = Instant::now();
    let mut pacer = ReconnectPacer::new(period);
    loop {
        let turn = pacer.asked.len();
        let batch = pacer.next_batch(engine.subscriptions().sockets(), started.elapsed());
        if !batch.is_empty() {
            redirect(engine, &batch, turn);
        }
        sleep(TICK).await;
    }
}

/// Directs `sockets` round-robin to the nodes that are in service, starting at position `turn`.
fn redirect(engine: &Engine, sockets: &[u64], turn: usize) {
    let (metadata, status) = (engine.metadata(), engine.shards().status());
    let (mut responding, mut silent) = (Vec::new(), Vec::new());
    for (&node, url) in &metadata.nodes {
        if node != status.node.0 && !metadata.draining.contains(&node) {
            let is_nearby = engine.shards().site_of(NodeId(node)) == engine.shards().site_of(status.node);
            match is_nearby && status.versions.contains_key(&NodeId(node)) {
                true => responding.push(url.clone()),
                false => silent.push(url.clone()),
            }
        }
    }
    // If no peer responds, this node is probably the one that is cut off.
    let urls = if responding.is_empty() { silent } else { responding };
    for (index, &socket) in sockets.iter().enumerate() {
        let url = urls.get((turn + index) % urls.len().max(1)).cloned();
        engine.subscriptions().drain(socket, url);
    }
}

/// A schedule that spreads requests to reconnect evenly over a period.
struct ReconnectPacer {
    period: Duration,
    /// When each socket was last asked, measured from the start of the period. Includes closed sockets.
    asked: HashMap<u64, Duration>,
}

impl ReconnectPacer {
    fn new(period: Duration) -> Self {
        let asked = HashMap::new();
        Self { period, asked }
    }

    /// Returns which of the `open` sockets to ask at the time `elapsed`.
    fn next_batch(&mut self, open: Vec<u64>, elapsed: Duration) -> Vec<u64> {
        let (mut batch, mut waiting): (Vec<u64>, Vec<u64>) =
            open.into_iter().partition(|socket| self.asked.contains_key(socket));
        batch.retain(|socket| elapsed >= self.asked[socket] + ASK_AGAIN_AFTER);
        if elapsed < self.period {
            let total = (self.asked.len() + waiting.len()) as u128;
            let due = (total * elapsed.as_nanos()).div_ceil(self.period.as_nanos()) as usize;
            waiting.truncate(due.saturating_sub(self.asked.len()));
        }
        batch.append(&mut waiting);
        self.asked.extend(batch.iter().map(|&socket| (socket, elapsed)));
        batch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_needed(voter_sets: &[&[u64]], healthy: &[u64]) -> bool {
        let sets = voter_sets.iter().map(|set| set.iter().copied().map(NodeId).collect());
        let probe = VoterProbe {
            voter_sets: sets.collect(),
            applied: 0,
            peers: healthy.iter().map(|&peer| (NodeId(peer), 0)).collect(),
        };
        is_needed_for_quorum(NodeId(1), &probe)
    }

    #[test]
    fn the_other_voters_must_be_a_majority_of_every_set() {
        assert!(is_needed(&[&[1]], &[]));
        assert!(is_needed(&[&[1, 2]], &[2]));
        assert!(is_needed(&[&[1, 2, 3]], &[2]));
        assert!(!is_needed(&[&[1, 2, 3]], &[2, 3]));
        assert!(is_needed(&[&[1, 2, 3, 4]], &[2, 3]));
        assert!(!is_needed(&[&[1, 2, 3, 4, 5]], &[2, 3, 4]));
        assert!(is_needed(&[&[1, 2, 3], &[1, 2, 4]], &[2, 3]), "joint consensus");
        assert!(!is_needed(&[&[2, 3, 4]], &[2]), "a learner has no vote");
    }

    #[test]
    fn clients_are_asked_once_at_an_even_rate() {
        let mut pacer = ReconnectPacer::new(TICK * 10);
        let mut asked = Vec::new();
        for tick in 1..=10u32 {
            // Only some of the clients that were asked have left.
            let open = (u64::from(tick - 1) * 5..100).collect();
            let batch = pacer.next_batch(open, TICK * tick);
            assert_eq!(batch.len(), 10);
            asked.extend(batch);
        }
        assert_eq!(asked, (0..100).collect::<Vec<u64>>());
    }

    #[test]
    fn late_and_lingering_clients_are_asked_after_the_period() {
        let mut pacer = ReconnectPacer::new(Duration::ZERO);
        assert_eq!(pacer.next_batch(vec![1, 2], Duration::ZERO), [1, 2]);
        assert_eq!(pacer.next_batch(vec![2, 3], TICK), [3]);
        assert_eq!(pacer.next_batch(vec![2, 3], ASK_AGAIN_AFTER), [2]);
    }
}
