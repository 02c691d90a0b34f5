//! A reference implementation of a conversation, and a brute-force linearizability check. Tests compare the real
//! checker against them.
//!
//! The check tries every order of client operations and server-initiated changes, without any optimization. It is
//! simple enough to trust, but too slow for more than a few operations.

use std::collections::BTreeSet;

use crate::history::{By, Input, Name, ObservedEntry, Operation, Outcome, Output, Phase};

/// The lifecycle stage of the conversation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Waiting,
    /// An open offer, with the agents who have declined it.
    Offered(BTreeSet<Name>),
    Assigned(Name),
    Closed,
}

/// The complete state of a conversation in the reference implementation. The transcript entry at index `n` has the
/// sequence number `n + 1`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReferenceConversation {
    pub(super) entries: Vec<Option<Name>>,
    pub(super) epoch: u64,
    pub(super) stage: Stage,
}

impl ReferenceConversation {
    pub(super) fn new() -> Self {
        Self {
            entries: Vec::new(),
            epoch: 0,
            stage: Stage::Waiting,
        }
    }

    /// Returns every state that can follow from one server-initiated change: adding an entry, making or ending an
    /// offer, unassigning the owner or closing the conversation.
    pub(super) fn moves(&self) -> Vec<Self> {
        let mut moves = Vec::new();
        let mut to = |entry: bool, epoch: u64, stage: Stage| {
            let mut next = self.clone();
            next.entries.extend(entry.then_some(None));
            (next.epoch, next.stage) = (epoch, stage);
            moves.push(next);
        };
        to(true, self.epoch, self.stage.clone());
        match &self.stage {
            Stage::Waiting => to(false, self.epoch + 1, Stage::Offered(BTreeSet::new())),
            Stage::Offered(_) => to(false, self.epoch, Stage::Waiting),
            Stage::Assigned(_) => to(false, self.epoch + 1, Stage::Waiting),
            Stage::Closed => return moves,
        }
        to(false, self.epoch, Stage::Closed);
        moves
    }

    fn owner(&self, by: &By) -> Result<(), &'static str> {
        let By::Owner {
            agent,
            epoch: Some(epoch),
        } = by
        else {
            return Ok(());
        };
        match &self.stage {
            // A real client never uses an epoch that has not begun.
            _ if *epoch > self.epoch => Err("not_begun"),
            _ if *epoch < self.epoch => Err("stale_epoch"),
            Stage::Assigned(owner) if owner == agent => Ok(()),
            Stage::Assigned(_) => Err("not_permitted"),
            _ => Err("wrong_state"),
        }
    }

    fn says(&mut self, text: Option<&Name>) -> Option<u64> {
        self.entries.push(text.cloned());
        Some(self.entries.len() as u64)
    }

    fn look(&self) -> Output {
        let (phase, agent) = match &self.stage {
            Stage::Waiting => (Phase::Waiting, None),
            Stage::Offered(_) => (Phase::Offered, None),
            Stage::Assigned(agent) => (Phase::Assigned, Some(agent.clone())),
            Stage::Closed => (Phase::Closed, None),
        };
        Output::Look {
            phase,
            agent,
            epoch: self.epoch,
            last_seq: self.entries.len() as u64,
        }
    }

    /// Applies a request and returns its response, or the error code if it is rejected.
    pub(super) fn apply(&mut self, input: &Input) -> Result<Output, &'static str> {
        let mut ack = (None, None);
        match input {
            Input::Entries { .. } => {
                let entries = (1..).zip(self.entries.iter().cloned());
                return Ok(Output::Entries {
                    entries: entries.map(|(seq, text)| ObservedEntry { seq, text }).collect(),
                    more: false,
                });
            }
            Input::Look { .. } => return Ok(self.look()),
            Input::Reopen { .. } => {
                if self.stage != Stage::Closed {
                    return Err("wrong_state");
                }
                (self.epoch, self.stage) = (self.epoch + 1, Stage::Waiting);
                ack.0 = self.says(None);
            }
            Input::Accept { agent, epoch, .. } => {
                match &self.stage {
                    Stage::Assigned(owner) if owner == agent && *epoch == self.epoch => {}
                    Stage::Offered(passed) if *epoch == self.epoch && !passed.contains(agent) => {
                        self.stage = Stage::Assigned(agent.clone());
                    }
                    _ if *epoch > self.epoch => return Err("nothing_outstanding"),
                    Stage::Assigned(owner) if owner != agent => return Err("offer_taken"),
                    _ => return Err("offer_over"),
                }
                ack.1 = Some(*epoch);
            }
            Input::Decline { agent, epoch, .. } => match &mut self.stage {
                Stage::Offered(passed) if *epoch == self.epoch && !passed.contains(agent) => {
                    passed.insert(agent.clone());
                    ack.1 = Some(*epoch);
                }
                _ => return Err("offer_over"),
            },
            _ if self.stage == Stage::Closed => return Err("wrong_state"),
            Input::Post { text, by, .. } => {
                self.owner(by)?;
                ack.0 = self.says(Some(text));
            }
            Input::Close { by, .. } => {
                self.owner(by)?;
                self.stage = Stage::Closed;
                ack.0 = self.says(None);
            }
            Input::Transfer { by, .. } => {
                self.owner(by)?;
                (self.epoch, self.stage) = (self.epoch + 1, Stage::Waiting);
                ack = (self.says(None), Some(self.epoch));
            }
            other => panic!("the reference implementation does not support: {other:?}"),
        }
        Ok(Output::Ack {
            seq: ack.0,
            epoch: ack.1,
        })
    }
}

/// An exhaustive search for an order of operations and system transitions that produces the recorded responses.
pub(super) struct BruteForce<'a> {
    operations: &'a [Operation],
    /// The highest sequence number in the history. Together with `epoch_max`, it bounds the search.
    last_max: usize,
    epoch_max: u64,
}

impl<'a> BruteForce<'a> {
    pub(super) fn new(operations: &'a [Operation]) -> Self {
        let (mut last_max, mut epoch_max) = (0, 0);
        for operation in operations {
            let (last, epoch) = match &operation.outcome {
                Outcome::Done(Output::Ack { seq, epoch }) => (seq.unwrap_or(0), epoch.unwrap_or(0)),
                Outcome::Done(Output::Entries { entries, .. }) => (entries.last().map_or(0, |entry| entry.seq), 0),
                Outcome::Done(Output::Look { epoch, last_seq, .. }) => (*last_seq, *epoch),
                _ => (0, 0),
            };
            let named = match &operation.input {
                Input::Accept { epoch, .. } | Input::Decline { epoch, .. } => *epoch,
                Input::Post { by, .. } | Input::Transfer { by, .. } => match by {
                    By::Owner { epoch, .. } => epoch.unwrap_or(0),
                    _ => 0,
                },
                _ => 0,
            };
            last_max = last_max.max(last as usize);
            epoch_max = epoch_max.max(epoch).max(named);
        }
        Self {
            operations,
            last_max,
            // Allow a few more epochs than were observed, so that a late rejection can be explained.
            epoch_max: epoch_max + 2,
        }
    }

    pub(super) fn linearizable(&self) -> bool {
        self.from(0, &self.all_after(BTreeSet::from([ReferenceConversation::new()])))
    }

    fn from(&self, placed: u32, states: &BTreeSet<ReferenceConversation>) -> bool {
        let left = |at: &usize| placed & (1 << at) == 0;
        let rest = || (0..self.operations.len()).filter(left);
        let first_return = rest().filter_map(|at| self.operations[at].ends()).min();
        let Some(first_return) = first_return else {
            return true;
        };
        rest().any(|at| {
            let one = &self.operations[at];
            if one.call > first_return {
                return false;
            }
            let after = states.iter().filter_map(|state| {
                let mut after = state.clone();
                match (after.apply(&one.input), &one.outcome) {
                    (Ok(given), Outcome::Done(output)) => (given == *output).then_some(after),
                    (Err(given), Outcome::Refused(code)) => (given == code).then_some(after),
                    (Ok(_), Outcome::Unknown) => Some(after),
                    _ => None,
                }
            });
            let after = self.all_after(after.collect());
            !after.is_empty() && self.from(placed | 1 << at, &after)
        })
    }

    /// Returns all states reachable from `states` through server-initiated changes. `last_max` and `epoch_max` limit
    /// the transcript length and the epoch.
    fn all_after(&self, mut states: BTreeSet<ReferenceConversation>) -> BTreeSet<ReferenceConversation> {
        let mut new: Vec<ReferenceConversation> = states.iter().cloned().collect();
        while let Some(state) = new.pop() {
            for next in state.moves() {
                // A message with an unknown outcome may follow every observed entry.
                if next.entries.len() <= self.last_max + 1
                    && next.epoch <= self.epoch_max
                    && states.insert(next.clone())
                {
                    new.push(next);
                }
            }
        }
        states
    }
}
