//! The simulation's faults and the rates at which they are injected.

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use routing::invariants::Violation;
use routing::queue_manager::DecisionOutcome;

use super::leader::Leader;
use super::log::{Origin, Proposal, Replica};
use super::world::{REPLICAS, ScheduledEvent, World};

/// The maximum skew of a leader's clock, in milliseconds.
const SKEW_MAX_MS: i64 = 2_500;

/// The fault rates and delays of one run. Fields ending in `_ms` are in milliseconds. The other numbers are
/// probabilities in thousandths, where 0 disables the fault.
#[derive(Clone, Debug)]
pub(super) struct Rates {
    pub pace_ms: u64,
    pub commit_ms: u64,
    pub lag_ms: u64,
    pub hear_ms: u64,
    pub reply_lost: u32,
    pub unknown: u32,
    pub full: u32,
    pub doubled: u32,
    pub sluggish: u32,
    pub misled: u32,
    pub people_go_on: bool,
    depose_ms: u64,
    restore_ms: u64,
    jump_ms: u64,
    pause_ms: u64,
    /// Whether leader changes and snapshot restores are temporarily suspended.
    calm: bool,
}

impl Rates {
    pub(super) fn drawn(rng: &mut ChaCha8Rng) -> Self {
        let mut rate = |most: u32| {
            let absent = rng.random_ratio(1, 4);
            let rate = rng.random_range(1..=most);
            if absent { 0 } else { rate }
        };
        let (reply_lost, unknown, full) = (rate(80), rate(60), rate(20));
        let (doubled, sluggish, misled) = (rate(60), rate(60), rate(120));
        Self {
            pace_ms: rng.random_range(4..30),
            commit_ms: rng.random_range(2..40),
            lag_ms: rng.random_range(5..600),
            hear_ms: rng.random_range(0..20),
            reply_lost,
            unknown,
            full,
            doubled,
            sluggish,
            misled,
            people_go_on: true,
            depose_ms: rng.random_range(400..4_000),
            restore_ms: rng.random_range(300..4_000),
            jump_ms: rng.random_range(300..6_000),
            pause_ms: rng.random_range(300..5_000),
            calm: false,
        }
    }
}

impl World {
    /// Schedules the first occurrence of each recurring fault.
    pub(super) fn plan_faults(&mut self) {
        let Rates {
            depose_ms,
            restore_ms,
            jump_ms,
            pause_ms,
            ..
        } = self.rates;
        self.plan(depose_ms, ScheduledEvent::Depose);
        self.plan(restore_ms, ScheduledEvent::Restore);
        self.plan(jump_ms, ScheduledEvent::Jump);
        self.plan(pause_ms, ScheduledEvent::Pause);
        self.plan(3_000, ScheduledEvent::Weather);
    }

    pub(super) fn fault(&mut self, what: ScheduledEvent) -> Result<(), Violation> {
        match what {
            ScheduledEvent::Retire { term } => _ = self.leaders.remove(&term),
            ScheduledEvent::Elect { replica } => self.elect(replica)?,
            _ if self.healing => {}
            ScheduledEvent::Weather => {
                self.rates.calm = !self.rates.calm && self.rng.random_ratio(1, 3);
                self.plan(2_000, ScheduledEvent::Weather);
            }
            ScheduledEvent::Depose => {
                self.plan_again(self.rates.depose_ms, what);
                if !self.rates.calm && self.leading().is_some() {
                    self.depose();
                }
            }
            ScheduledEvent::Restore => {
                self.plan_again(self.rates.restore_ms, what);
                if !self.rates.calm {
                    self.restore()?;
                }
            }
            ScheduledEvent::Jump => {
                self.plan_again(self.rates.jump_ms, what);
                self.jump();
            }
            ScheduledEvent::Pause => {
                self.plan_again(self.rates.pause_ms, what);
                let replica = self.rng.random_range(0..REPLICAS);
                let leads = self
                    .leading()
                    .is_some_and(|term| self.leaders[&term].replica == replica);
                if !leads {
                    self.replicas[replica].paused_until_ms = self.now_ms + self.rng.random_range(100..2_500);
                }
            }
            other => unreachable!("not a fault: {other:?}"),
        }
        Ok(())
    }

    fn plan_again(&mut self, mean_ms: u64, what: ScheduledEvent) {
        let after_ms = self.rng.random_range(1..=mean_ms * 2);
        self.plan(after_ms, what);
    }

    /// Deposes the leader. A prefix of its pending proposals is committed and the rest is lost. The deposed leader
    /// keeps running for up to 2.5 s.
    pub(super) fn depose(&mut self) {
        let Some(term) = self.leading() else { return };
        let Some(leader) = self.leaders.get_mut(&term) else {
            return;
        };
        leader.deposed = true;
        let mut pending: Vec<Proposal> = leader.pending.drain(..).collect();
        let lost = pending.split_off(self.rng.random_range(0..=pending.len()));
        for proposal in pending {
            self.commit(vec![proposal]);
        }
        for Proposal { origin, .. } in lost {
            self.counts.lost += 1;
            if let Origin::Decision { term, id } = origin {
                let result = DecisionOutcome::Unknown;
                self.plan(500, ScheduledEvent::Settle { term, id, result });
            }
        }
        let goes_on_ms = self.rng.random_range(0..2_500);
        self.plan(goes_on_ms, ScheduledEvent::Retire { term });
        let (replica, after_ms) = (self.rng.random_range(0..REPLICAS), self.rng.random_range(0..300));
        self.plan(after_ms, ScheduledEvent::Elect { replica });
    }

    /// Makes a replica the leader. It first applies all committed entries, then starts a queue manager from its state.
    pub(super) fn elect(&mut self, replica: usize) -> Result<(), Violation> {
        self.replicas[replica].paused_until_ms = 0;
        // A previous leader on this replica has stepped down by now.
        self.leaders
            .retain(|_, leader| leader.deposed && leader.replica != replica);
        self.apply_up_to(replica, usize::MAX)?;
        self.term += 1;
        self.counts.terms += 1;
        let clock_ms = match self.healing {
            // Clock faults have ended, so continue from the log's current time.
            true => self.log_is_ahead_ms(),
            false => self.rng.random_range(-SKEW_MAX_MS / 5..=SKEW_MAX_MS / 5),
        };
        let state = &self.replicas[replica].state;
        if let Some(tenant) = self.replicas[replica].tenant() {
            let leader = Leader::new(self.term, replica, clock_ms, state.index(), tenant);
            self.leaders.insert(self.term, leader);
        }
        let term = self.term;
        self.plan(0, ScheduledEvent::Hear { term });
        self.plan(200, ScheduledEvent::Barrier { term });
        Ok(())
    }

    fn log_is_ahead_ms(&self) -> i64 {
        let latest_ms = self.replicas.iter().map(|replica| replica.state.at_ms()).max();
        latest_ms.unwrap_or(0).saturating_sub(self.now_ms) as i64
    }

    /// Restores a random replica from the snapshot of another random replica, possibly itself. Does nothing if the
    /// target hosts a leader or is ahead of the source.
    fn restore(&mut self) -> Result<(), Violation> {
        let replica = self.rng.random_range(0..REPLICAS);
        let source = self.rng.random_range(0..REPLICAS);
        let led = self.leaders.values().any(|leader| leader.replica == replica);
        if led || self.replicas[source].at() < self.replicas[replica].at() {
            return Ok(());
        }
        let bytes = self.replicas[source].snapshot();
        let state = Replica::restored(&bytes)?;
        self.replicas[replica].state = state;
        self.counts.restored += 1;
        self.plan_restored_check(replica, source)
    }

    fn plan_restored_check(&self, replica: usize, source: usize) -> Result<(), Violation> {
        let (restored, source) = (&self.replicas[replica], &self.replicas[source]);
        let same = restored.state.digest() == source.state.digest() && restored.at() == source.at();
        super::oracle::must('H', same, || {
            format!(
                "the state restored from the snapshot at {} differs from its source",
                source.at()
            )
        })
    }

    fn jump(&mut self) {
        let Some(term) = self.leading() else { return };
        let jump_ms = self.rng.random_range(-SKEW_MAX_MS..=SKEW_MAX_MS);
        if let Some(leader) = self.leaders.get_mut(&term) {
            leader.clock_ms = jump_ms;
            self.counts.jumps += 1;
            // After the jump, its next timer may already be due.
            leader.wakes_at_ms = None;
            self.plan(0, ScheduledEvent::Hear { term });
        }
    }
}
