//! Submits concurrent commands together, as a bundle, because an RPC, a timer and a retry each cost as much as a command.
//!
//! There is no batching timer. After the first command arrives, the tasks that are already runnable get to add theirs,
//! and the bundle is then passed to the leader, which may be this node. The leader sends one response per bundle. A
//! caller only waits for its outcome, and the bundle's task enforces every deadline.
//!
//! [Deferred](Lane::Deferred) commands wait for another one to join their bundle.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};

use super::Inner;
use super::forward::not_answered;
use super::outcomes::{Outcome, Ticket};
use crate::error::ProposeError;
use crate::known_bugs::is_injected;
use crate::limits::{BATCH_MAX_BYTES, BATCH_MAX_COMMANDS, DEFER_MAX};
use crate::raft::frames::{Lane, ProposeFrame, ProposeResponse, kind, pack, unpack};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// A shard, a client group (typically a tenant) and a priority. Only commands for which all are equal share a bundle,
/// so that others cannot delay them.
type Way = (ShardId, u64, Lane);

/// The bundles that still accept commands. Each has a task that will take it.
#[derive(Default)]
pub(super) struct Bundles(Mutex<BTreeMap<Way, OpenBundle>>);

struct OpenBundle {
    proposals: Vec<Proposal>,
    /// Present while all commands are deferred. Dropping it ends their wait.
    deferred: Option<oneshot::Sender<()>>,
}

struct Proposal {
    command: Bytes,
    deadline: Instant,
    /// `None` once the caller has its outcome.
    caller: Option<Caller>,
}

enum Caller {
    Waiting(oneshot::Sender<Outcome>),
    Queued(Ticket),
}

impl Caller {
    fn is_gone(&self) -> bool {
        match self {
            Self::Waiting(channel) => channel.is_closed(),
            Self::Queued(ticket) => ticket.is_closed(),
        }
    }
}

impl Proposal {
    fn finish(&mut self, outcome: Outcome) {
        match self.caller.take() {
            // The caller may have stopped waiting.
            Some(Caller::Waiting(channel)) => drop(channel.send(outcome)),
            Some(Caller::Queued(ticket)) => ticket.send(outcome),
            None => {}
        }
    }
}

impl Drop for Proposal {
    /// Answers the caller even if the bundle's task is dropped.
    fn drop(&mut self) {
        self.finish(Err(ProposeError::OutcomeUnknown));
    }
}

/// A task's claim on an open bundle. If the task is dropped first, so are the commands, and their callers stop waiting.
struct Claim {
    inner: Arc<Inner>,
    way: Option<Way>,
}

impl Claim {
    fn take(&mut self) -> Vec<Proposal> {
        let bundle = self.way.take().and_then(|way| self.inner.bundles.0.lock().remove(&way));
        bundle.map(|bundle| bundle.proposals).unwrap_or_default()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.take();
    }
}

impl Inner {
    /// Submits a command and waits for its outcome.
    pub(super) async fn propose(self: &Arc<Self>, way: Way, command: Bytes, deadline: Instant) -> Outcome {
        let (caller, outcome) = oneshot::channel();
        let proposal = Proposal {
            command,
            deadline,
            caller: Some(Caller::Waiting(caller)),
        };
        match way.2 {
            // Decisions must reach the proposer in the order of their first polls, and bundles can overtake each other.
            Lane::Decision => Box::pin(self.submit(way, vec![proposal])).await,
            Lane::Client | Lane::Deferred => self.add_to_bundle(way, proposal),
        }
        outcome.await.unwrap_or(Err(ProposeError::OutcomeUnknown))
    }

    /// Submits a client's command without waiting.
    pub(super) fn enqueue(self: &Arc<Self>, way: Way, command: Bytes, deadline: Instant, ticket: Ticket) {
        let proposal = Proposal {
            command,
            deadline,
            caller: Some(Caller::Queued(ticket)),
        };
        self.add_to_bundle(way, proposal);
    }

    fn add_to_bundle(self: &Arc<Self>, (shard, group, lane): Way, proposal: Proposal) {
        let (way, is_deferred) = ((shard, group, Lane::Client), lane == Lane::Deferred);
        let joined = match self.bundles.0.lock().entry(way) {
            Entry::Occupied(mut open) => {
                let open = open.get_mut();
                open.proposals.push(proposal);
                open.deferred.take_if(|_| !is_deferred);
                return;
            }
            Entry::Vacant(none) => {
                let (deferred, joined) = is_deferred.then(oneshot::channel).unzip();
                let proposals = vec![proposal];
                none.insert(OpenBundle { proposals, deferred });
                joined
            }
        };
        let mut claim = Claim {
            inner: self.clone(),
            way: Some(way),
        };
        // On the caller's runtime, the response reaches all callers with one wakeup of their thread.
        self.tasks.spawn_here(async move {
            if let Some(joined) = joined {
                let _ = timeout(DEFER_MAX, joined).await;
            }
            // Tokio runs a new task ahead of all others, except on kaiwa's single-threaded runtimes.
            if Handle::current().metrics().num_workers() > 1 {
                tokio::task::yield_now().await;
            }
            let mut proposals = claim.take();
            while let Some(rest) = split_full(&mut proposals) {
                let (inner, full) = (claim.inner.clone(), std::mem::replace(&mut proposals, rest));
                let submitted = async move { inner.submit(way, full).await };
                claim.inner.tasks.spawn_here(submitted);
            }
            claim.inner.submit(way, proposals).await;
        });
    }

    /// Offers a bundle to the shard's leader until every caller has an outcome.
    async fn submit(&self, way: Way, mut proposals: Vec<Proposal>) {
        let (shard, mut hint) = (way.0, None);
        for attempt in 0.. {
            if self.stop.is_cancelled() {
                return finish_all(&mut proposals, None, &ProposeError::Stopped);
            }
            finish_all(&mut proposals, Some(Instant::now()), &ProposeError::NoLeader(shard));
            let is_wanted = |caller: &Caller| attempt == 0 || !caller.is_gone();
            proposals.retain(|proposal| proposal.caller.as_ref().is_some_and(is_wanted));
            let leadership = self.watch_leader(shard);
            let permit = self.sites.permit();
            let to = permit.and_then(|_| self.ask(shard, hint.take(), attempt));
            if let Some(to) = to.filter(|_| !proposals.is_empty()) {
                let mut responses = self.await_responses(to, way, &mut proposals).await.into_iter();
                // Another site may have been promoted without the commands.
                let has_permit = self.sites.permit() == permit;
                for proposal in &mut proposals {
                    match outcome_of(shard, responses.next(), has_permit) {
                        Ok(outcome) => proposal.finish(outcome),
                        Err(leader) => hint = leader,
                    }
                }
            }
            // The remaining commands were definitely not proposed, so it is safe to retry them.
            let Some(deadline) = first_deadline(&proposals) else {
                return;
            };
            // Boxed because it is rarely needed and would otherwise enlarge the future of every bundle.
            Box::pin(leadership.changed(deadline)).await;
        }
    }

    /// Sends a bundle to the node `to`, and returns the responses, or none if they are unknown. A caller whose deadline
    /// passes in the meantime gets an error at once.
    async fn await_responses(&self, to: NodeId, way: Way, proposals: &mut [Proposal]) -> Vec<ProposeResponse> {
        let ((shard, group, lane), now) = (way, Instant::now());
        let frame = |proposal: &Proposal| ProposeFrame {
            group,
            lane,
            command: proposal.command.clone(),
            deadline_ms: proposal.deadline.duration_since(now).as_millis() as u64,
        };
        let frames: Vec<_> = proposals.iter().map(frame).collect();
        let last = proposals.iter().map(|proposal| proposal.deadline).max().unwrap_or(now);
        let mut responses = pin!(async {
            if to == self.node {
                let (respond, responses) = oneshot::channel();
                self.offer(shard, frames, Box::new(move |all| drop(respond.send(all))));
                return responses.await.unwrap_or_default();
            }
            let body = pack(shard, &frames);
            match self.call_leader(to, shard, kind::PROPOSE_MANY, body, last - now).await {
                Ok(body) => unpack(&body).map(|(_, responses)| responses).unwrap_or_default(),
                Err(error) => vec![not_answered(&error); frames.len()],
            }
        });
        while let Some(deadline) = first_deadline(proposals) {
            tokio::select! {
                biased;
                responses = &mut responses => return responses,
                () = self.stop.cancelled() => break,
                () = sleep_until(deadline) => finish_all(proposals, Some(deadline), &unknown(shard)),
            }
        }
        Vec::new()
    }
}

/// If `proposals` exceed the size of one log entry, shortens them to that and returns the rest.
fn split_full(proposals: &mut Vec<Proposal>) -> Option<Vec<Proposal>> {
    let mut bytes = 0;
    let fitting = proposals.iter().take(BATCH_MAX_COMMANDS).take_while(|proposal| {
        bytes += proposal.command.len();
        bytes <= BATCH_MAX_BYTES
    });
    let count = fitting.count().max(1);
    (count < proposals.len()).then(|| proposals.split_off(count))
}

fn first_deadline(proposals: &[Proposal]) -> Option<Instant> {
    let waiting = proposals.iter().filter(|proposal| proposal.caller.is_some());
    waiting.map(|proposal| proposal.deadline).min()
}

/// Fails the commands whose deadline is not after `due`, or all of them without it.
fn finish_all(proposals: &mut [Proposal], due: Option<Instant>, error: &ProposeError) {
    for proposal in proposals {
        if due.is_none_or(|due| proposal.deadline <= due) {
            proposal.finish(Err(error.clone()));
        }
    }
}

fn unknown(shard: ShardId) -> ProposeError {
    match is_injected("cluster::unknown_called_failed") {
        true => ProposeError::NoLeader(shard),
        false => ProposeError::OutcomeUnknown,
    }
}

/// Returns what a response means for the caller or, if the command must be retried, the leader that it names.
fn outcome_of(shard: ShardId, response: Option<ProposeResponse>, has_permit: bool) -> Result<Outcome, Option<NodeId>> {
    Ok(match response.unwrap_or(ProposeResponse::Unknown) {
        ProposeResponse::Done(proposed) if has_permit => Ok(proposed),
        ProposeResponse::Done(_) => Err(ProposeError::OutcomeUnknown),
        ProposeResponse::Unknown => Err(unknown(shard)),
        ProposeResponse::Overloaded { retry_after_ms } => Err(ProposeError::Overloaded { retry_after_ms }),
        ProposeResponse::TooLarge => Err(ProposeError::TooLarge),
        ProposeResponse::DiskFull => Err(ProposeError::DiskFull),
        ProposeResponse::Invalid(why) => Err(ProposeError::Invalid(why)),
        ProposeResponse::NotLeader(leader) => return Err(leader),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shards::outcomes::Outcomes;

    #[test]
    fn proposal_has_one_outcome_even_if_it_is_dropped() {
        let mut outcomes = Outcomes::default();
        let [mut refused, dropped] = [(); 2].map(|()| Proposal {
            command: Bytes::new(),
            deadline: Instant::now(),
            caller: Some(Caller::Queued(outcomes.ticket())),
        });
        refused.finish(Err(ProposeError::DiskFull));
        drop((refused, dropped));
        assert!(matches!(outcomes.pop(), Some((1, Err(ProposeError::DiskFull)))));
        assert!(matches!(outcomes.pop(), Some((2, Err(ProposeError::OutcomeUnknown)))));
        assert!(outcomes.pop().is_none());
    }
}
