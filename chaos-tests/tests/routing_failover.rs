//! Tests that routing operations in progress complete exactly once when first the leader, and then every node, is
//! killed with SIGKILL.
//!
//! The operations are skill relaxation, overflow to further agents, escalations, snoozes, callbacks, warm transfers,
//! conferences, parallel offers, invitations and inactivity timers.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chaos_tests::fixture::{Fixture, SECOND_STEP_MS, STEP_MS, now_ms};
use chaos_tests::oracle;
use chaos_tests::situations::SituationCounts;
use chaos_tests::situations::idle::{Idle, Returning, Silent};
use chaos_tests::situations::multiparty::{Conference, Unanswered, Warm};
use chaos_tests::situations::offered::{Expiring, Parallel};
use chaos_tests::situations::scheduled::{Callbacks, Scheduled};
use chaos_tests::situations::waiting::{Escalating, Night, Placed, Relaxed, Ringed};

/// The nodes to kill in one round of the failover test: the leader or all of them.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Killed {
    Leader,
    All,
}

/// The routing test cases without a short deadline. They are set up first, because they can wait while the timed cases
/// are set up.
struct Standing {
    warm: Warm,
    conference: Conference,
    parallel: Parallel,
    returning: Returning,
}

/// The routing test cases with short deadlines, which must expire while nodes are down. The earliest is [`STEP_MS`]
/// milliseconds after setup.
struct Running {
    relaxed: Relaxed,
    placed: Placed,
    ringed: Ringed,
    escalating: Escalating,
    night: Night,
    scheduled: Scheduled,
    unanswered: Unanswered,
    expiring: Expiring,
    idle: Idle,
    silent: Silent,
    callbacks: Callbacks,
}

impl Standing {
    async fn begin(stage: &Fixture) -> Result<Self> {
        let (warm, conference, parallel, returning) = tokio::try_join!(
            Warm::begin(stage),
            Conference::begin(stage),
            Parallel::begin(stage),
            Returning::begin(stage),
        )?;
        Ok(Self {
            warm,
            conference,
            parallel,
            returning,
        })
    }

    async fn check(self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        self.warm.check(stage, tally).await.context("warm transfers")?;
        self.conference.check(stage, tally).await.context("conferences")?;
        self.parallel.check(stage, tally).await.context("parallel offers")?;
        self.returning.check(stage, tally).await.context("returns")
    }
}

impl Running {
    async fn begin(stage: &Fixture, returning: &mut Returning) -> Result<Self> {
        // A customer counts as disconnected after two seconds, and only then does the hold begin. Delay the other
        // situations to match.
        let others = async {
            tokio::time::sleep(Duration::from_millis(1_500)).await;
            tokio::try_join!(
                Relaxed::begin(stage),
                Placed::begin(stage),
                Ringed::begin(stage),
                Escalating::begin(stage),
                Night::begin(stage),
                Scheduled::begin(stage),
                Unanswered::begin(stage),
                Expiring::begin(stage),
                Idle::begin(stage),
                Silent::begin(stage),
                returning.go_on(),
            )
        };
        let (callbacks, others) = tokio::try_join!(Callbacks::begin(stage), others)?;
        let (relaxed, placed, ringed, escalating, night, scheduled, unanswered, expiring, idle, silent, ()) = others;
        Ok(Self {
            relaxed,
            placed,
            ringed,
            escalating,
            night,
            scheduled,
            unanswered,
            expiring,
            idle,
            silent,
            callbacks,
        })
    }

    async fn check(&self, stage: &Fixture, tally: &mut SituationCounts) -> Result<()> {
        self.relaxed.check(stage, tally).await.context("relaxations")?;
        self.ringed.check(stage, tally).await.context("rings")?;
        self.escalating.check(stage, tally).await.context("escalations")?;
        self.night.check(stage, tally).await.context("closed hours")?;
        self.scheduled.check(stage, tally).await.context("schedules")?;
        self.unanswered.check(stage, tally).await.context("invitations")?;
        self.expiring.check(stage, tally).await.context("expiring offers")?;
        self.idle.check(stage, tally).await.context("idle pauses")?;
        self.silent.check(stage, tally).await.context("silent abandonment")?;
        self.callbacks.check(stage, tally).await.context("callbacks")?;
        self.placed.check(stage, tally).await.context("queue positions")
    }
}

/// Sets up every routing test case, kills nodes, waits for all deadlines to pass, restarts the nodes and checks the
/// results.
async fn round(stage: &mut Fixture, killed: Killed, tally: &mut SituationCounts) -> Result<()> {
    let begun = Instant::now();
    let mut standing = Standing::begin(stage)
        .await
        .context("cannot set up the situations without deadlines")?;
    let standing_after = begun.elapsed();
    let first_ms = now_ms() + STEP_MS;
    let running = Running::begin(stage, &mut standing.returning)
        .await
        .context("cannot set up the situations with deadlines")?;
    let last_ms = now_ms() + SECOND_STEP_MS;
    eprintln!(
        "round {}: set up in {standing_after:?} and {:?}",
        stage.round,
        begun.elapsed()
    );
    let leader = stage.world.leader().await?;
    standing.parallel.reach_for_half(stage).await?;
    standing.warm.reach_for_some(stage);
    ensure!(
        now_ms() < first_ms,
        "setup was too slow: the first deadline passed before any node was killed"
    );
    match killed {
        Killed::Leader => stage.world.cluster.kill(leader)?,
        Killed::All => stage.world.cluster.kill_all()?,
    }
    while now_ms() < last_ms {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for id in stage.world.cluster.ids() {
        if killed == Killed::All || id == leader {
            stage.world.cluster.start_node(id)?;
        }
    }
    stage.world.cluster.wait_ready(Duration::from_secs(60)).await?;
    eprintln!(
        "round {}: {killed:?} killed and restarted after {:?}",
        stage.round,
        begun.elapsed()
    );
    let (mut of_running, mut of_standing) = (SituationCounts::default(), SituationCounts::default());
    tokio::try_join!(
        running.check(stage, &mut of_running),
        standing.check(stage, &mut of_standing)
    )?;
    for (what, many) in of_running.all().chain(of_standing.all()) {
        tally.add(what, many);
    }
    stage.close_all().await?;
    eprintln!("round {}: finished after {:?}", stage.round, begun.elapsed());
    stage.round += 1;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn in_flight_routing_completes_once_and_on_time_after_kills() -> Result<()> {
    let _alone = super::alone().await;
    let mut stage = Fixture::open().await?;
    let mut tally = SituationCounts::default();
    for killed in [Killed::Leader, Killed::All] {
        round(&mut stage, killed, &mut tally)
            .await
            .with_context(|| format!("{killed:?} killed"))?;
    }
    let pause = stage.pulse.longest_pause();
    stage.pulse.stop();
    stage.world.wait_equal(Duration::from_secs(60)).await?;
    let verdict = oracle::check(&mut stage.world, &stage.client_log, pause).await?;
    eprintln!("longest time without any acknowledgment {pause:?}; {tally}; {verdict:?}");
    let expected = [
        ("relaxed", 16),
        ("kept their place", 16),
        ("rings", 16),
        ("escalations", 16),
        ("closed hours", 16),
        ("schedules", 16),
        ("callbacks", 16),
        ("messages left behind", 8),
        ("abandoned", 16),
        ("warm transfers", 32),
        ("conferences", 8),
        ("expired invitations", 16),
        ("parallel offers", 16),
        ("expired offers", 32),
        ("idle pauses", 16),
        ("silent abandonments", 16),
        ("returns", 16),
    ];
    for (what, many) in expected {
        let counted = tally.all().find(|(counted, _)| *counted == what);
        ensure!(
            counted == Some((what, many)),
            "{what}: counted {counted:?}, expected {many}"
        );
    }
    ensure!(verdict.messages > 500, "too few messages were sent: {verdict:?}");
    Ok(())
}
