//! Simulates two sites of three nodes, 80 ms apart, through switchovers, disasters, promotions and rejoins.
//!
//! Even seeds have a witness. An operator repeats each operation until it succeeds, while faults strike as nodes pass
//! through its steps. `sites/history.rs` has the invariants.

pub(crate) mod faults;
mod history;
mod world;

use std::time::Duration;

use tokio::time::{Instant, sleep};

use self::world::{EAST, LEASE, NODES, SHARDS, Site, Sites, WAN_DELAY, WEST, WITNESS};
use super::invariants::CheckResult;
use super::run::Report;
use super::world::address;
use cluster::shards::Shards;
use cluster::sites::{PromoteOptions, SiteError, SiteRole};
use cluster::transport::NodeId;

/// The simulated time after which an operation or a condition counts as stuck.
const PATIENCE: Duration = Duration::from_secs(150);

/// What a run of the site simulation does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scenario {
    /// Checks latency, lag, leases and refusals while parts of the deployment are unreachable.
    Outages,
    /// Runs one promotion without further faults.
    Promotion,
    /// Interrupts a promotion, and aborts it from the old site.
    Abort,
    /// Runs all operations under faults.
    Lifecycle,
}

pub(super) async fn run(seed: u64, scenario: Scenario) -> Report {
    let sites = Sites::new(seed, matches!(scenario, Scenario::Lifecycle));
    let outcome = sites.play(scenario).await;
    sites
        .oracle
        .check(outcome.map_err(|what| format!("{what}\n{}", sites.describe())));
    let report = sites.oracle.report();
    let history = sites.history.lock();
    Report {
        acknowledged: history.acknowledged(),
        ..report
    }
}

fn ensure(holds: bool, what: &str) -> CheckResult {
    holds.then_some(()).ok_or_else(|| what.to_owned())
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) -> CheckResult {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        ensure(Instant::now() < deadline, &format!("liveness: timed out until {what}"))?;
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

impl Sites {
    async fn play(&self, scenario: Scenario) -> CheckResult {
        self.create().await?;
        self.run_clients();
        sleep(Duration::from_secs(1)).await;
        match scenario {
            Scenario::Outages => self.outages().await,
            Scenario::Promotion => self.disaster(EAST, WEST).await,
            Scenario::Abort => self.abort().await,
            Scenario::Lifecycle => self.lifecycle().await,
        }
    }

    async fn create(&self) -> CheckResult {
        for node in NODES.chain([WITNESS]) {
            self.start(node).await;
        }
        let founders = if self.has_faults && self.chance(0.5) { 3 } else { 6 };
        let first = self.running(1)?;
        let nodes = (1..=founders).map(|node| (NodeId(node), address(node))).collect();
        first.init(nodes, 1).await.map_err(|error| error.to_string())?;
        for node in NODES.filter(|&node| node > founders) {
            let added = first.add_node(NodeId(node), address(node)).await;
            added.map_err(|error| error.to_string())?;
        }
        self.settle_at(EAST).await
    }

    async fn lifecycle(&self) -> CheckResult {
        let (mut active, mut standby) = (EAST, WEST);
        if self.chance(0.5) {
            self.switch_to(standby).await?;
            (active, standby) = (standby, active);
        }
        for _ in 0..if self.chance(0.3) { 2 } else { 1 } {
            self.disaster(active, standby).await?;
            (active, standby) = (standby, active);
            self.with_faults(self.rejoin()).await?;
            self.settle_at(active).await?;
        }
        self.switch_to(standby).await?;
        self.check_final_state().await
    }

    async fn abort(&self) -> CheckResult {
        let options = PromoteOptions {
            confirm_down: !self.has_witness,
            ..PromoteOptions::default()
        };
        let (partition, standby) = (self.cut(&EAST.nodes, &WEST.nodes), self.running(4)?);
        let frozen = async {
            while self.role(4) != Some(SiteRole::Promoting) {
                sleep(Duration::from_millis(1)).await;
            }
            if self.has_witness {
                sleep(LEASE / 2).await;
            }
        };
        tokio::select! {
            biased;
            () = frozen => {}
            result = standby.promote_site(options) => return Err(format!("the promotion was not interrupted: {result:?}")),
        }
        drop(partition);
        // The history learns of no promotion, so it allows no loss.
        self.operate(EAST, async |shards| shards.promote_site(options).await)
            .await?;
        self.rejoin().await?;
        self.settle_at(EAST).await?;
        self.check_final_state().await
    }

    async fn check_final_state(&self) -> CheckResult {
        self.stop_clients().await;
        until("all replicas are equal", || self.have_converged()).await?;
        NODES.into_iter().try_for_each(|node| self.check_replicas(node))
    }

    /// Repeats an operation on random nodes of `site` until it succeeds.
    async fn operate<T>(
        &self,
        site: Site,
        operation: impl AsyncFn(Shards) -> Result<T, SiteError>,
    ) -> Result<T, String> {
        let (deadline, mut last) = (Instant::now() + PATIENCE, None);
        while Instant::now() < deadline {
            if let Some(process) = self.process(self.any_of(site)) {
                match operation(process.shards.clone()).await {
                    Ok(done) if process.is_alive() => return Ok(done),
                    failed => last = failed.err(),
                }
                self.oracle.fired("operation repeated");
            }
            sleep(Duration::from_millis(300)).await;
        }
        Err(format!(
            "liveness: an operation at {} keeps failing: {last:?}",
            site.name
        ))
    }

    async fn switch_to(&self, site: Site) -> CheckResult {
        let from = if self.chance(0.5) { EAST } else { WEST };
        let switch = self.operate(from, async |shards| shards.switch_over(site.name).await);
        self.with_faults(switch).await?;
        self.settle_at(site).await
    }

    /// Waits until every node agrees that the voters and leaders are at `site`, and that all others are learners.
    async fn settle_at(&self, site: Site) -> CheckResult {
        let voters = site.nodes.map(NodeId);
        let agrees = |shards: Shards| {
            shards.status().shards.iter().all(|shard| {
                let is_led = shard.leader.is_some_and(|leader| voters.contains(&leader));
                is_led && shard.voters == voters && shard.learners.len() == 3
            })
        };
        until("one site is active", || {
            NODES.into_iter().all(|node| self.running(node).is_ok_and(agrees))
        })
        .await
    }

    async fn disaster(&self, old: Site, new: Site) -> CheckResult {
        // One standby node falls behind, so the choice of the source matters.
        let laggard = if self.has_faults {
            self.any_of(new)
        } else {
            new.nodes[0]
        };
        let laggard = self.cut(&old.nodes, &[laggard]);
        self.pause(300..1_200).await;
        let mut switchover = None;
        drop(laggard);
        if self.has_faults && self.chance(0.3) {
            self.oracle.fired("disaster during a switchover");
            let shards = self.running(self.any_of(old))?;
            switchover = Some(tokio::spawn(async move {
                // It is refused until the link to the laggard has reconnected.
                while let Err(error) = shards.switch_over(new.name).await {
                    tracing::debug!(%error, "repeating the switchover");
                    sleep(Duration::from_millis(300)).await;
                }
            }));
            let shards = self.running(self.any_of(new))?;
            let votes = || shards.status().shards[1].voters.contains(&shards.node());
            until("the switchover has begun", votes).await?;
        }
        let old_epoch = self.epoch(old.nodes[0]);
        let partition = self.cut(&old.nodes, &new.nodes);
        switchover.inspect(|task| task.abort());
        let witness_partition = self.chance(0.5).then(|| self.cut(&old.nodes, &[WITNESS]));
        // The old site keeps working, and reaches higher terms than the promotion will choose.
        for turn in 0..6 {
            let shards = self.running(old.nodes[0])?;
            let transfer = shards.transfer_leader(SHARDS[0], NodeId(old.nodes[turn % 3]));
            let _ = tokio::time::timeout(Duration::from_millis(200), transfer).await;
        }
        sleep(2 * WAN_DELAY).await;
        let is_destroyed = self.has_faults && self.chance(0.4);
        let destroyed = old.nodes.map(|node| is_destroyed.then(|| self.keep_down(node)));
        let absent = (self.has_faults && self.chance(0.25)).then(|| self.keep_down(self.any_of(new)));

        if self.has_faults && absent.is_none() && self.chance(0.5) {
            self.add_row_of_lost_entry(self.any_of(new))?;
        }

        let options = PromoteOptions {
            confirm_down: !self.has_witness,
            ..PromoteOptions::default()
        };
        let promote = || self.operate(new, async |shards| shards.promote_site(options).await);
        let rival = async {
            if self.has_faults && self.chance(0.3) {
                self.pause(0..3_000).await;
                if let Ok(shards) = self.running(self.any_of(new)) {
                    self.oracle.fired("concurrent promotion");
                    let _ = shards.promote_site(options).await;
                }
            }
        };
        // A promotion may have to wait for the absent node, if an interrupted attempt has fenced another one.
        let returns = async {
            if absent.is_some() {
                self.pause(3_000..9_000).await;
            }
            drop(absent);
        };
        let mut report = self
            .with_faults(futures::future::join3(promote(), rival, returns))
            .await
            .0?;
        if self.has_faults {
            report = promote().await?;
        }
        ensure(
            report.witnessed == self.has_witness,
            "the report is wrong about the witness",
        )?;
        self.history.lock().promoted(old_epoch, report)?;
        self.pause(300..1_000).await;

        drop((partition, witness_partition, destroyed));
        self.with_faults(sleep(Duration::from_millis(500))).await;
        sleep(Duration::from_secs(1)).await;
        self.history.lock().fenced(old_epoch);
        let restarted = self.any_of(old);
        let isolation = self.cut(&old.nodes, &[&new.nodes[..], &[WITNESS]].concat());
        drop(self.keep_down(restarted));
        sleep(Duration::from_millis(500)).await;
        let is_fenced = |&node: &u64| self.role(node) == Some(SiteRole::Fenced);
        ensure(
            old.nodes.iter().all(is_fenced),
            "fencing: the old site is not durably fenced",
        )?;
        let refused = self.running(restarted)?.promote_site(options).await;
        ensure(refused == Err(SiteError::Fenced), "fencing: a fenced site was promoted")?;
        drop(isolation);
        let write = async |shards: Shards| {
            let is_written = self.write(shards.node().0, SHARDS[0]).await;
            is_written
                .then_some(())
                .ok_or(SiteError::Interrupted("no write succeeds".into()))
        };
        self.operate(new, write).await
    }

    async fn rejoin(&self) -> CheckResult {
        let has_joined = |node| matches!(self.role(node), Some(SiteRole::Active | SiteRole::Standby));
        let rejoin = async |shards: Shards| {
            shards.rejoin_site().await?;
            NODES.into_iter().all(has_joined).then_some(()).ok_or(SiteError::Fenced)
        };
        self.operate(EAST, rejoin).await
    }

    /// Checks that every active node writes and reads in less than a one-way trip to the standby.
    async fn serves_locally(&self, when: &str) -> CheckResult {
        for node in EAST.nodes {
            let started = Instant::now();
            let served = self.write(node, SHARDS[1]).await && self.read(node, SHARDS[1]).await;
            ensure(
                served && started.elapsed() < WAN_DELAY,
                &format!("node {node} is slow or unavailable {when}"),
            )?;
        }
        Ok(())
    }

    async fn outages(&self) -> CheckResult {
        let (active, standby) = (self.running(1)?, self.running(4)?);
        let lag_ms = || {
            active
                .site_status()
                .and_then(|status| Some(status.shards.get(&SHARDS[1])?.lag_ms))
        };
        let promote = |confirm_down, dry_run| {
            standby.promote_site(PromoteOptions {
                confirm_down,
                accept_lost_logs: false,
                dry_run,
            })
        };
        self.serves_locally("without any fault").await?;
        ensure(
            active.transfer_leader(SHARDS[1], NodeId(4)).await.is_err(),
            "a standby node became a leader",
        )?;
        ensure(
            promote(true, false).await == Err(SiteError::ActiveSiteAvailable),
            "a needless promotion",
        )?;

        let witness = self.keep_down(WITNESS);
        sleep(2 * LEASE).await;
        self.serves_locally("without the witness").await?;
        drop(witness);
        let partition = self.cut(&EAST.nodes, &WEST.nodes);
        sleep(Duration::from_secs(20)).await;
        self.serves_locally("without the standby").await?;
        ensure(
            lag_ms().is_some_and(|ms| (19_000..21_000).contains(&ms)),
            "the lag is not the length of the outage",
        )?;
        let estimate = promote(false, true).await.map_err(|error| error.to_string())?;
        let knows_loss = estimate.shards[&SHARDS[1]].known_lost_entries > 50;
        ensure(
            knows_loss == self.has_witness,
            "only the witness knows how far the other site is",
        )?;

        let _witness = self.keep_down(WITNESS);
        sleep(LEASE).await;
        ensure(
            active.is_serving() != self.has_witness,
            "only a lease stops an isolated site",
        )?;
        let unconfirmed = promote(false, false).await;
        ensure(
            matches!(unconfirmed, Err(SiteError::ConfirmationRequired(_))),
            "an unconfirmed promotion",
        )?;
        drop(partition);
        until("the lag ends", || lag_ms().is_some_and(|ms| ms < 500)).await?;
        sleep(LEASE).await;
        self.serves_locally("after the outage").await?;
        ensure(
            self.oracle.report().snapshots_received == 0,
            "the log was not retained for the standby",
        )?;

        let _lost = EAST.nodes.map(|node| self.keep_down(node));
        promote(true, false).await.map_err(|error| error.to_string())?;
        sleep(2 * LEASE).await;
        ensure(
            self.write(4, SHARDS[1]).await,
            "a promoted site depends on the lost witness",
        )
    }
}
