//! The sequential model of one agent, as seen by the agent and by supervisors.
//!
//! The model enforces these rules:
//!
//! - **Presence** is the value set by the last sign-in, sign-out or presence change. The system may also set an
//!   available agent to away after offer timeouts, and a draining agent to away once drained. It may temporarily show a
//!   signed-in agent as disconnected, and sign out an agent who does not reconnect in time. It never makes an agent
//!   available or signs one in.
//! - **Offers** are made to and accepted by available agents only. Nothing is assigned to an offline agent.
//! - **Conversations** only move forward within an epoch, from offered to owned, in wrap-up and finished. An older
//!   epoch never returns. Customers, deadlines and supervisors can also end a conversation (see
//!   [`Rules::ends_by_others`]).
//! - **Capacity** is never exceeded in any response (see [`Rules::capacity`]). Offers and wrap-ups count toward it.
//! - **The sequence number** of the agent's event stream never decreases.
//!
//! The conversation model checks that a conversation has only one owner (invariant C). A history may begin at any point
//! in an agent's life, so state that has not been observed yet is consistent with any response.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::conversation::describe;
use super::{Model, OperationOf};
use crate::history::{AssignedConversation, By, Input, Name, Operation, Outcome, Output, Phase, Presence};

/// The away reason that the system sets after an agent lets too many offers expire.
const OFFER_TIMEOUTS: &str = "offer_timeouts";
/// The away reason that the system sets when a draining agent has finished all conversations.
const DRAINED: &str = "drained";

/// The configuration of the agent model: which changes the server may make without a client request, and how many
/// conversations an agent may handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// Whether the system may set an agent to away after too many expired offers.
    pub times_out: bool,
    /// Whether the server may sign out an agent who stays disconnected until the presence lease expires.
    pub leases_end: bool,
    /// Whether an agent's conversations may end without the agent's action.
    ///
    /// If this is false and no conversation is paused, the model applies two more checks. A read of the agent's
    /// conversations must list every conversation assigned to the agent, and every accepted offer counts toward the
    /// agent's capacity.
    pub ends_by_others: bool,
    /// The maximum number of concurrent conversations per agent, or `None` to skip capacity checks.
    pub capacity: Option<u32>,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            times_out: true,
            leases_end: true,
            ends_by_others: true,
            capacity: None,
        }
    }
}

/// The progress of one offer or assignment of a conversation, from offered to finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Stage {
    Offered,
    Owned,
    WrapUp,
    Over,
}

/// What the linearizability checker knows about an agent after the operations that it has ordered so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    /// The presence, or `None` if it has not been set or read yet. `Disconnected` is never stored, because reconnecting
    /// restores the previous presence.
    presence: Option<Presence>,
    agent_seq: u64,
    /// For each conversation, the latest known assignment epoch and the furthest stage (such as offered or owned)
    /// observed in that epoch.
    conversations: Arc<BTreeMap<Name, (u64, Stage)>>,
}

/// The sequential model of one agent's presence, conversations and capacity.
#[derive(Clone, Debug)]
pub struct Agent {
    name: Name,
    rules: Rules,
}

/// Groups the operations of a history by agent ID. An operation that involves two agents appears in both groups.
pub fn partitions(history: &[Operation]) -> BTreeMap<Name, Vec<OperationOf<Agent>>> {
    let mut parts: BTreeMap<Name, Vec<Operation>> = BTreeMap::new();
    for operation in history {
        for agent in operation.input.agents() {
            parts.entry(Name::clone(agent)).or_default().push(operation.clone());
        }
    }
    parts
}

impl State {
    fn at(&self, conversation: &Name) -> Option<(u64, Stage)> {
        self.conversations.get(conversation).copied()
    }

    fn put(&mut self, conversation: &Name, epoch: u64, stage: Stage) {
        Arc::make_mut(&mut self.conversations).insert(Name::clone(conversation), (epoch, stage));
    }

    fn available(&self) -> Result<(), String> {
        match &self.presence {
            None | Some(Presence::Available) => Ok(()),
            Some(other) => Err(format!("the agent's presence was {}", describe::presence(other))),
        }
    }

    fn signed_in(&self) -> Result<(), String> {
        match &self.presence {
            Some(Presence::Offline) => Err("the agent's presence was offline".to_owned()),
            _ => Ok(()),
        }
    }

    /// Records that a conversation has reached `stage` in the assignment epoch `epoch`. Fails if a later epoch, or a
    /// later stage of the same epoch, was already observed.
    fn advance(&mut self, conversation: &Name, epoch: u64, stage: Stage) -> Result<(), String> {
        match self.at(conversation) {
            Some((known, _)) if epoch < known => Err(format!(
                "{conversation}: epoch {epoch} is stale because epoch {known} was already seen"
            )),
            Some((known, before)) if epoch == known && stage < before => Err(format!(
                "{conversation} in epoch {epoch} was already {}",
                stage_word(before)
            )),
            _ => {
                self.put(conversation, epoch, stage);
                Ok(())
            }
        }
    }
}

fn stage_word(stage: Stage) -> &'static str {
    match stage {
        Stage::Offered => "offered",
        Stage::Owned => "owned",
        Stage::WrapUp => "closed",
        Stage::Over => "finished",
    }
}

impl Agent {
    /// Creates the model for the agent whose ID is `name`.
    pub fn of(name: Name, rules: Rules) -> Self {
        Self { name, rules }
    }

    fn is_shown(&self, state: &mut State, presence: &Presence) -> Result<(), String> {
        let Some(before) = &state.presence else {
            if *presence != Presence::Disconnected {
                state.presence = Some(presence.clone());
            }
            return Ok(());
        };
        let sent_away = match (before, presence) {
            (Presence::Available, Presence::Away(reason)) => self.rules.times_out && &**reason == OFFER_TIMEOUTS,
            (Presence::Draining, Presence::Away(reason)) => &**reason == DRAINED,
            _ => false,
        };
        let may_be = match presence {
            _ if before == presence || sent_away => true,
            Presence::Disconnected => *before != Presence::Offline,
            Presence::Offline => self.rules.leases_end,
            _ => false,
        };
        if !may_be {
            let (is, was) = (describe::presence(presence), describe::presence(before));
            return Err(format!("the response shows {is}, but the agent's presence was {was}"));
        }
        if *presence != Presence::Disconnected {
            state.presence = Some(presence.clone());
        }
        Ok(())
    }

    fn within(&self, many: usize, what: &str) -> Result<(), String> {
        match self.rules.capacity {
            Some(capacity) if many > capacity as usize => {
                Err(format!("{many} {what} exceed the capacity of {capacity}"))
            }
            _ => Ok(()),
        }
    }

    fn desk(&self, state: &mut State, conversations: &[AssignedConversation]) -> Result<(), String> {
        let occupy = |held: &&AssignedConversation| held.own && !matches!(held.phase, Phase::Paused);
        self.within(conversations.iter().filter(occupy).count(), "conversations")?;
        for held in conversations.iter().filter(|held| held.own) {
            let stage = match held.phase {
                Phase::Offered => Stage::Offered,
                Phase::Assigned | Phase::Paused => Stage::Owned,
                Phase::WrapUp => Stage::WrapUp,
                Phase::Waiting | Phase::Closed | Phase::Scheduled => {
                    return Err(format!(
                        "the snapshot includes {}, which is {}",
                        held.conversation,
                        describe::phase(held.phase)
                    ));
                }
            };
            let offended = match held.phase {
                Phase::Offered => state.available(),
                Phase::Paused => Ok(()),
                _ => state.signed_in(),
            };
            offended.map_err(|why| format!("{} is {}, but {why}", held.conversation, describe::phase(held.phase)))?;
            state.advance(&held.conversation, held.epoch, stage)?;
        }
        let absent: Vec<(Name, u64, Stage)> = state
            .conversations
            .iter()
            .filter(|(_, (_, stage))| *stage != Stage::Over)
            .filter(|(id, _)| !conversations.iter().any(|held| held.own && held.conversation == **id))
            .map(|(id, (epoch, stage))| (Name::clone(id), *epoch, *stage))
            .collect();
        for (id, epoch, stage) in absent {
            if stage == Stage::Owned && !self.rules.ends_by_others {
                return Err(format!(
                    "the snapshot is missing {id}, which the agent owns in epoch {epoch}"
                ));
            }
            state.put(&id, epoch, Stage::Over);
        }
        Ok(())
    }

    /// Records that the agent now owns the conversation.
    fn owns(&self, state: &mut State, conversation: &Name, epoch: u64) -> Result<(), String> {
        state.advance(conversation, epoch, Stage::Owned)?;
        if self.rules.ends_by_others {
            return Ok(());
        }
        let owned = state.conversations.values().filter(|(_, stage)| *stage == Stage::Owned);
        self.within(owned.count(), "owned conversations")
    }

    fn accept(&self, state: &mut State, conversation: &Name, epoch: u64) -> Result<(), String> {
        // A repeated accept by the current owner succeeds regardless of presence.
        if state.at(conversation) != Some((epoch, Stage::Owned)) {
            state.available()?;
        }
        self.owns(state, conversation, epoch)
    }

    /// Records that the agent closed or transferred the conversation, which moves it to `stage`. Uses the assignment
    /// epoch from the request, or the latest known epoch if the request has none.
    fn gives_up(&self, state: &mut State, conversation: &Name, by: &By, stage: Stage) -> Result<(), String> {
        let By::Owner { agent, epoch } = by else { return Ok(()) };
        if *agent != self.name {
            return Ok(());
        }
        match (epoch, state.at(conversation)) {
            (Some(epoch), known) if known.is_some_and(|(at, stage)| at == *epoch && stage > Stage::Owned) => {
                Err(format!("{conversation} in epoch {epoch} was already finished"))
            }
            (Some(epoch), _) => state.advance(conversation, *epoch, stage),
            // The request specified no epoch. If the known epoch has already ended, the request applied to a later one.
            (None, Some((epoch, before))) if before <= Stage::Owned => state.advance(conversation, epoch, stage),
            (None, _) => Ok(()),
        }
    }

    fn record(&self, state: &mut State, presence: &Presence, (load, agent_seq): (u32, u64)) -> Result<(), String> {
        self.is_shown(state, presence)?;
        self.within(load as usize, "conversations in the reported load")?;
        if agent_seq < state.agent_seq {
            let before = state.agent_seq;
            return Err(format!("the agent seq is {agent_seq}, but {before} was already seen"));
        }
        state.agent_seq = agent_seq;
        Ok(())
    }

    fn sign_out(&self, state: &mut State) {
        state.presence = Some(Presence::Offline);
        if !self.rules.ends_by_others {
            for (_, stage) in Arc::make_mut(&mut state.conversations).values_mut() {
                *stage = Stage::Over;
            }
        }
    }

    /// Records that the agent declined an offer or finished a wrap-up. Fails if the conversation is already past
    /// `last`, the latest stage that allows the action.
    fn ends(&self, state: &mut State, conversation: &Name, epoch: u64, last: Stage) -> Result<(), String> {
        match state.at(conversation) {
            Some((at, stage)) if at == epoch && stage > last => Err(format!(
                "{conversation} in epoch {epoch} was already {}",
                stage_word(stage)
            )),
            _ => state.advance(conversation, epoch, Stage::Over),
        }
    }

    fn done(&self, state: &mut State, input: &Input, output: Option<&Output>) -> Result<(), String> {
        let given = match output {
            Some(Output::Ack { epoch, .. }) => *epoch,
            _ => None,
        };
        match (input, output) {
            (Input::SignIn { presence, .. }, _) => state.presence = Some(presence.clone()),
            (Input::SignOut { .. }, _) => self.sign_out(state),
            (Input::SetPresence { presence, .. }, _) => {
                state.signed_in()?;
                state.presence = Some(presence.clone());
            }
            (
                Input::Record { .. },
                Some(Output::Record {
                    presence,
                    load,
                    agent_seq,
                }),
            ) => self.record(state, presence, (*load, *agent_seq))?,
            (Input::Desk { .. }, Some(Output::Desk { conversations })) => self.desk(state, conversations)?,
            (
                Input::Accept {
                    conversation, epoch, ..
                },
                _,
            ) => self.accept(state, conversation, *epoch)?,
            (
                Input::Decline {
                    conversation, epoch, ..
                },
                _,
            ) => {
                state.available()?;
                self.ends(state, conversation, *epoch, Stage::Offered)?;
            }
            (Input::Assign { conversation, .. }, _) => {
                state.signed_in()?;
                if let Some(epoch) = given {
                    self.owns(state, conversation, epoch)?;
                }
            }
            (Input::Transfer { conversation, by }, _) => self.gives_up(state, conversation, by, Stage::Over)?,
            (Input::Close { conversation, by }, _) => self.gives_up(state, conversation, by, Stage::WrapUp)?,
            (Input::CompleteTransfer { conversation, by, to }, _) => {
                self.gives_up(state, conversation, by, Stage::Over)?;
                if let (true, Some(epoch)) = (*to == self.name, given) {
                    state.signed_in()?;
                    self.owns(state, conversation, epoch)?;
                }
            }
            (
                Input::FinishWrapUp {
                    conversation, epoch, ..
                },
                _,
            ) => {
                self.ends(state, conversation, *epoch, Stage::WrapUp)?;
            }
            _ => return Err("the response type does not match the request".to_owned()),
        }
        Ok(())
    }
}

impl Model for Agent {
    type State = State;
    type Input = Input;
    type Output = Output;

    fn start(&self) -> State {
        State {
            presence: None,
            agent_seq: 0,
            conversations: Arc::default(),
        }
    }

    fn step(&self, state: &State, input: &Input, outcome: &Outcome<Output>) -> Result<Vec<State>, String> {
        let mut after = state.clone();
        match (outcome, input) {
            (Outcome::Done(output), _) => self.done(&mut after, input, Some(output))?,
            (Outcome::Unknown, _) => self.done(&mut after, input, None)?,
            // This rejection implies that the agent is offline.
            (Outcome::Refused(code), Input::SetPresence { .. }) if code == "wrong_presence" => {
                self.is_shown(&mut after, &Presence::Offline)?;
            }
            (Outcome::Refused(_), _) => {}
        }
        Ok(vec![after])
    }

    fn observes(&self, input: &Input, outcome: &Outcome<Output>) -> bool {
        match (input, outcome) {
            (_, Outcome::Refused(_)) => true,
            (Input::SignIn { .. } | Input::SignOut { .. } | Input::SetPresence { .. }, _) => false,
            // These count as observations if the system can make the same change without a request.
            (Input::Decline { .. } | Input::Transfer { .. } | Input::CompleteTransfer { .. }, _) => {
                self.rules.ends_by_others
            }
            (Input::Close { .. } | Input::FinishWrapUp { .. }, _) => self.rules.ends_by_others,
            // All other operations only rule out possibilities.
            _ => true,
        }
    }

    fn describe_operation(&self, input: &Input, outcome: &Outcome<Output>) -> String {
        let operation = describe::operation(input, outcome);
        match input.conversation() {
            Some(conversation) => format!("{conversation}: {operation}"),
            None => operation,
        }
    }

    fn describe_state(&self, state: &State) -> String {
        let here = state
            .conversations
            .iter()
            .filter(|(_, (_, stage))| *stage != Stage::Over);
        let here: Vec<String> = here
            .map(|(id, (epoch, stage))| format!("{id} {} in epoch {epoch}", stage_word(*stage)))
            .collect();
        let presence = state.presence.as_ref();
        format!(
            "{}, agent seq at least {}, last known: [{}]",
            presence.map_or_else(|| "presence unknown".to_owned(), describe::presence),
            state.agent_seq,
            here.join(", ")
        )
    }
}

#[cfg(test)]
mod tests;
