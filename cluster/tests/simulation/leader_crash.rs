//! A crash of the leader of three nodes. It runs without other faults, to measure the failover.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::links::Weather;
use super::world::{SHARD, World};
use cluster::transport::NodeId;

/// The simulated time within which each step of the failover must finish.
const DEADLINE: Duration = Duration::from_secs(10);

/// The circumstances of the crash.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderCrash {
    /// The number of entries that all nodes get before the crash.
    pub entries: u64,
    /// Whether the survivor with the lower ID, whose turn to campaign comes first, misses one more committed entry.
    pub first_survivor_lags: bool,
    /// Whether each survivor's first probe of the leader is reset instead of refused.
    pub resets_probes: bool,
}

/// The cost of a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Failover {
    /// The simulated time from the crash until a survivor leads.
    pub elected_after: Duration,
    /// The number of append requests that the other survivor receives until the new leader has committed an entry.
    pub appends: u64,
}

/// Crashes the leader, and waits until its successor has committed an entry, which both survivors must then have.
pub(super) async fn fail_over(world: &World, crash: LeaderCrash) -> Failover {
    // Every frame then takes one tick of the timer, so the result depends little on the seed.
    world.net.set_weather(Weather {
        delay_max_us: 200,
        loss: 0.0,
        copies: 0.0,
    });
    sleep(Duration::from_secs(1)).await;
    let old = world.leader().expect("a healthy cluster has a leader");
    let life = world.life(old).expect("the leader is running");
    let survivors: Vec<u64> = world.members.all().into_iter().filter(|&node| node != old).collect();
    let first = NodeId(survivors[0]);
    for _ in 0..crash.entries {
        assert!(world.propose(&life, 0).await);
    }
    // The survivors need a moment to apply the last entry.
    let settle = || sleep(Duration::from_millis(10));
    settle().await;
    if crash.first_survivor_lags {
        world.net.cut(NodeId(old), first);
        assert!(world.propose(&life, 0).await);
        settle().await;
        world.net.restore_link(NodeId(old), first);
    }
    if crash.resets_probes {
        for &survivor in &survivors {
            world.net.reset_next_probe(NodeId(survivor), NodeId(old));
        }
    }

    let (began, appends_before) = (Instant::now(), world.net.appends());
    world.crash(old, true, false);
    let new = wait("an election", || world.leader()).await;
    let elected_after = began.elapsed();
    assert!(
        !crash.first_survivor_lags || new != first.0,
        "the first survivor did not lag"
    );
    let shards = world.shards(new).expect("the new leader is running");
    let leadership = shards.leadership(SHARD).expect("the new leader has a replica");
    wait("the first commit", || leadership.borrow().ready.then_some(())).await;
    Failover {
        elected_after,
        appends: world.net.appends() - appends_before,
    }
}

async fn wait<T>(what: &str, probe: impl Fn() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(began.elapsed() < DEADLINE, "timed out waiting for {what}");
        sleep(Duration::from_millis(1)).await;
    }
}
