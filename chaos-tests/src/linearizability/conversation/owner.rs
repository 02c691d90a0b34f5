//! The rules of the conversation model that check who owns a conversation.
//!
//! An assignment epoch is a counter that increases whenever the conversation is offered or reassigned. The model stores
//! the highest epoch seen so far and its owner. An operation with a higher epoch shows that the server has changed the
//! assignment since.

use super::{Conversation, Holder, State, must_be_open};
use crate::history::{By, Name};

impl State {
    pub(super) fn new_epoch(&mut self, epoch: u64, holder: Holder) {
        (self.epoch, self.holder) = (epoch, holder);
        self.passed.clear();
    }
}

impl Conversation {
    /// Advances the model to the assignment epoch `epoch`. Fails if a later epoch was already seen, or if advancing
    /// would unassign the owner and the rules forbid that.
    pub(super) fn reach_epoch(&self, state: &mut State, epoch: u64) -> Result<(), String> {
        if epoch < state.epoch {
            return Err(format!(
                "epoch {epoch} is stale because epoch {} was already seen",
                state.epoch
            ));
        }
        if epoch > state.epoch {
            if let (Holder::Agent(agent), true, false) = (&state.holder, state.open, self.rules.unassigns) {
                return Err(format!(
                    "epoch {epoch} began, but no client unassigned {agent}, the owner in epoch {}",
                    state.epoch
                ));
            }
            let lost = matches!(state.holder, Holder::Agent(_)) && epoch == state.epoch + 1;
            state.new_epoch(epoch, if lost { Holder::Lost } else { Holder::Unknown });
        }
        Ok(())
    }

    /// Records that the conversation has advanced beyond the assignment epoch `epoch`.
    pub(super) fn past(&self, state: &mut State, epoch: u64) -> Result<(), String> {
        match epoch < state.epoch {
            true => Ok(()),
            false => self.reach_epoch(state, epoch + 1),
        }
    }

    /// Records that `agent` owns the conversation in the current assignment epoch. Fails if that epoch is known to have
    /// a different owner or no owner.
    pub(super) fn holds(&self, state: &mut State, agent: &Name) -> Result<(), String> {
        let epoch = state.epoch;
        match &state.holder {
            Holder::Agent(holder) if holder == agent => Ok(()),
            Holder::Agent(holder) => Err(format!("epoch {epoch} belongs to {holder}, not {agent}")),
            Holder::Nobody => Err(format!("epoch {epoch} has no owner, so it cannot belong to {agent}")),
            Holder::Unknown | Holder::Lost => {
                state.holder = Holder::Agent(Name::clone(agent));
                Ok(())
            }
        }
    }

    /// Records that the conversation has no owner in the current assignment epoch by setting `state.holder` to `then`.
    /// Fails if an agent is known to own it.
    pub(super) fn nobody_holds(&self, state: &mut State, then: Holder) -> Result<(), String> {
        if let Holder::Agent(holder) = &state.holder {
            return Err(format!(
                "the conversation is shown without an owner, but epoch {} already belongs to {holder}",
                state.epoch
            ));
        }
        state.holder = then;
        Ok(())
    }

    /// Checks a request that an agent sent as the conversation's owner against what is known about ownership. Requests
    /// from other participants always pass.
    pub(super) fn act(&self, state: &mut State, by: &By) -> Result<(), String> {
        match by {
            By::Customer | By::Other => Ok(()),
            By::Owner {
                agent,
                epoch: Some(epoch),
            } => {
                self.reach_epoch(state, *epoch)?;
                self.holds(state, agent)
            }
            By::Owner { agent, epoch: None } => match &state.holder {
                Holder::Unknown | Holder::Lost => Ok(()),
                Holder::Agent(holder) if holder == agent => Ok(()),
                // The agent must own the conversation in a later epoch that the request did not specify.
                _ => self.reach_epoch(state, state.epoch + 1),
            },
        }
    }

    /// Records that the conversation was offered to an agent in the assignment epoch `epoch`. Fails if that epoch is
    /// stale or cannot have had an offer.
    pub(super) fn reach_offer(&self, state: &mut State, epoch: u64) -> Result<(), String> {
        self.reach_epoch(state, epoch)?;
        match state.holder {
            Holder::Nobody => Err(format!(
                "the conversation was waiting in epoch {epoch}, so an offer needs a later epoch"
            )),
            Holder::Lost => Err(format!(
                "the owner was unassigned in epoch {epoch}, so an offer needs a later epoch"
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn accept(&self, state: &mut State, agent: &Name, epoch: u64) -> Result<(), String> {
        must_be_open(state)?;
        self.reach_offer(state, epoch)?;
        if state.passed.contains(agent) {
            return Err(format!("the offer of epoch {epoch} to {agent} had already ended"));
        }
        self.holds(state, agent)
    }

    pub(super) fn decline(&self, state: &mut State, agent: &Name, epoch: u64) -> Result<(), String> {
        must_be_open(state)?;
        self.reach_offer(state, epoch)?;
        if let Holder::Agent(holder) = &state.holder {
            return Err(format!("epoch {epoch} already belongs to {holder}"));
        }
        pass(state, agent);
        Ok(())
    }

    /// Records that the conversation was assigned directly to `agent`, without an offer. `given` is the new assignment
    /// epoch from the server's response, if known.
    pub(super) fn assign(&self, state: &mut State, agent: &Name, given: Option<u64>) -> Result<(), String> {
        must_be_open(state)?;
        match given {
            Some(epoch) if epoch <= state.epoch => Err(format!(
                "the new epoch is {epoch}, but {} was already seen",
                state.epoch
            )),
            Some(epoch) => {
                state.new_epoch(epoch, Holder::Agent(Name::clone(agent)));
                Ok(())
            }
            None => {
                state.new_epoch(state.epoch + 1, Holder::Unknown);
                Ok(())
            }
        }
    }

    /// Applies a transfer to a queue or another agent, which starts a new epoch.
    pub(super) fn hand_over(&self, state: &mut State, by: &By, given: Option<u64>, to: Holder) -> Result<(), String> {
        must_be_open(state)?;
        self.act(state, by)?;
        let exact = matches!(by, By::Owner { epoch: Some(_), .. });
        match given {
            Some(epoch) if epoch <= state.epoch => Err(format!(
                "the new epoch is {epoch}, but {} was already seen",
                state.epoch
            )),
            Some(epoch) => {
                state.new_epoch(epoch, to);
                Ok(())
            }
            None => {
                let known = exact || to == Holder::Nobody;
                state.new_epoch(state.epoch + 1, if known { to } else { Holder::Unknown });
                Ok(())
            }
        }
    }

    /// Records that `agent` does not own the conversation in the assignment epoch `epoch`, as a rejected request
    /// revealed. Fails if the agent is known to be the owner.
    pub(super) fn not_held_by(&self, state: &mut State, agent: &Name, epoch: u64) -> Result<(), String> {
        if epoch > state.epoch {
            return self.reach_epoch(state, epoch);
        }
        match &state.holder {
            Holder::Agent(holder) if holder == agent && epoch == state.epoch => {
                Err(format!("epoch {epoch} belongs to {agent}"))
            }
            _ => Ok(()),
        }
    }

    /// Updates the model after `agent` tried to accept an offer and was told that another agent owns the conversation
    /// (`offer_taken`).
    pub(super) fn taken(&self, state: &mut State, agent: &Name, epoch: u64) -> Result<(), String> {
        if epoch > state.epoch {
            self.reach_epoch(state, epoch)?;
        }
        match &state.holder {
            Holder::Agent(holder) if holder == agent => self.past(state, state.epoch),
            Holder::Nobody => self.past(state, state.epoch),
            Holder::Agent(_) => Ok(()),
            Holder::Unknown | Holder::Lost => {
                if epoch == state.epoch {
                    pass(state, agent);
                }
                Ok(())
            }
        }
    }

    /// Updates the model after `agent` tried to accept an offer and was told that the offer had ended (`offer_over`).
    pub(super) fn over(&self, state: &mut State, agent: &Name, epoch: u64) -> Result<(), String> {
        if epoch > state.epoch {
            self.reach_epoch(state, epoch)?;
        }
        // The current owner can receive the same rejection.
        if epoch == state.epoch && state.holder == Holder::Unknown {
            pass(state, agent);
        }
        Ok(())
    }
}

fn pass(state: &mut State, agent: &Name) {
    if let Err(at) = state.passed.binary_search(agent) {
        state.passed.insert(at, Name::clone(agent));
    }
}
