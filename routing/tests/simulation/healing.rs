//! The recovery phase, which runs with one leader and no faults. Waiting conversations must be offered, due timers must
//! fire, every request must get a reply, and all replicas must agree.

use routing::ids::Millis;
use routing::invariants::Violation;
use routing::state::State;

use super::clients::Known;
use super::leader::started_from;
use super::naive::Naive;
use super::oracle::must;
use super::world::{REPLICAS, World};

/// How long clients keep creating requests after the faults end, in milliseconds.
const PEOPLE_MS: Millis = 4_000;
/// The timeout for all outstanding requests to get a reply, in milliseconds. It starts when clients stop creating
/// requests.
const ANSWERS_MS: Millis = 12_000;
/// The maximum allowed delay in making a possible offer or firing a due timer during recovery, in milliseconds.
const SERVICE_MS: Millis = 1_000;
/// The interval between checks for possible offers, in milliseconds.
const LOOK_MS: Millis = 100;

impl World {
    pub(super) fn heal(&mut self) -> Result<(), Violation> {
        self.healing = true;
        self.rates.commit_ms = 5;
        self.rates.hear_ms = 2;
        for replica in &mut self.replicas {
            replica.paused_until_ms = 0;
        }
        self.depose();
        self.leaders.clear();
        self.elect((self.term % REPLICAS as u64) as usize)?;
        let ends_ms = self.now_ms + PEOPLE_MS;
        self.serve_until(ends_ms, |_| false)?;
        self.rates.people_go_on = false;
        let ends_ms = self.now_ms + ANSWERS_MS;
        self.serve_until(ends_ms, |world| world.clients.open().next().is_none())?;
        let open: Vec<_> = self
            .clients
            .open()
            .map(|at| self.clients.requests[at].clone())
            .collect();
        must('I', open.is_empty(), || format!("requests got no reply: {open:?}"))?;
        self.quiesce()?;
        self.all_agree()
    }

    /// Runs until the time `ends_ms` or until the predicate `enough` returns true. Checks that every possible offer is
    /// made within `SERVICE_MS`.
    fn serve_until(&mut self, ends_ms: Millis, enough: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        let (mut look_ms, mut unserved_ms) = (self.now_ms, None);
        while self.next_ms().is_some_and(|at_ms| at_ms <= ends_ms) && !enough(self) {
            self.next()?;
            if self.now_ms < look_ms {
                continue;
            }
            look_ms = self.now_ms + LOOK_MS;
            let Some(next) = self.unserved() else {
                unserved_ms = None;
                continue;
            };
            let since_ms = *unserved_ms.get_or_insert(self.now_ms);
            must('I', self.now_ms - since_ms <= SERVICE_MS, || {
                format!(
                    "for {} ms, the possible offer {next} was not made",
                    self.now_ms - since_ms
                )
            })?;
        }
        Ok(())
    }

    /// Returns a description of an offer that the leader could make but has not proposed, or `None` if there is none.
    fn unserved(&self) -> Option<String> {
        let leader = &self.leaders[&self.leading()?];
        let tenant = self.replicas[leader.replica].tenant()?;
        let mut naive = Naive {
            now_ms: leader.time_ms(self.now_ms),
            reserved: leader.reserved(),
            ..Naive::default()
        };
        started_from(&mut naive, &tenant.views());
        naive.next().map(|next| format!("{next:?}"))
    }

    /// Runs the simulation until it is idle: no proposal is in flight, no timer is due and no offer is possible.
    fn quiesce(&mut self) -> Result<(), Violation> {
        let Some(term) = self.leading() else {
            return must('I', false, || "there is no leader".to_owned());
        };
        let latest_ms = self.now_ms + 2 * SERVICE_MS;
        loop {
            let leader = &self.leaders[&term];
            let heard = leader.has_heard(self.log.entries.len());
            let due = leader.next_wakeup_ms().is_some_and(|at_ms| at_ms <= self.now_ms + 1);
            let next_ms = self.next_ms().unwrap_or(Millis::MAX);
            // A barrier resolves any decisions that are still in flight.
            let quiet = leader.is_quiet() && heard && !due && next_ms > self.now_ms;
            // A recently rejected offer may still be in backoff.
            let unserved = if quiet { self.unserved() } else { None };
            if quiet && unserved.is_none() {
                break;
            }
            must('I', next_ms <= latest_ms, || {
                format!("the leader never becomes idle (possible offer: {unserved:?}): {leader:?}")
            })?;
            self.next()?;
        }
        self.oracle.overdue(SERVICE_MS)
    }

    /// Checks that all replicas are equal and contain every acknowledged command. Some runs also compare them with a
    /// replay of the log from the start.
    fn all_agree(&mut self) -> Result<(), Violation> {
        for replica in 0..REPLICAS {
            self.apply_up_to(replica, usize::MAX)?;
        }
        let mut states: Vec<&State> = self.replicas.iter().map(|replica| &replica.state).collect();
        let mut again = super::log::initial_state();
        if self.term.is_multiple_of(4) {
            for (entry, index) in self.log.entries.iter().zip(1..) {
                for proposal in &entry.proposals {
                    let _ = again.apply(index, entry.at_ms, &proposal.envelope, &mut Vec::new());
                }
            }
            states.push(&again);
        }
        let whole = |state: &State| (state.index(), state.digest(), state.full_hash());
        for state in &states[1..] {
            must('H', whole(state) == whole(states[0]), || {
                format!("the final states differ: {:?} and {:?}", whole(state), whole(states[0]))
            })?;
        }
        self.oracle.check_whole(states[0])?;
        for request in &self.clients.requests {
            if let Known::Done(receipt) = &request.known {
                self.oracle.acknowledged(&request.key, receipt, &request.command)?;
            }
        }
        let Some(term) = self.leading() else { return Ok(()) };
        let replica = self.leaders[&term].replica;
        let (Some(leader), Some(tenant)) = (self.leaders.get_mut(&term), self.replicas[replica].tenant()) else {
            return Ok(());
        };
        leader.is_as_new(tenant)
    }
}
