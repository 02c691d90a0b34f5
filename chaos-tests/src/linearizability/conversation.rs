//! The sequential model of one conversation, as seen by its clients.
//!
//! The model enforces these rules:
//!
//! - **Entries** share one increasing sequence number, `seq`. System entries also use numbers and may go unobserved.
//!   The model therefore only requires an acknowledged entry's `seq` to exceed every `seq` acknowledged or read
//!   earlier.
//! - **Reads** return exactly the messages of the requested page that were linearized before them.
//! - **Epochs** only increase, and each has at most one owner. An action under a stale epoch or another agent's epoch
//!   is rejected. The system chooses the epoch of each offer.
//! - **A closed conversation** accepts no messages. It opens again only on request or, if [`Rules::words_reopen`] is
//!   set, when the customer writes.
//!
//! Unless [`Rules`] forbids it, the system may close a conversation without a request, for example when the customer
//! leaves or is inactive. It may also unassign the owner, for example after a lease expiry, sign-out or missed reply,
//! which starts a new epoch. It never reopens a conversation unprompted, gives an epoch to two agents, removes a
//! message or reuses an epoch.
//!
//! The position of each message is known in advance, from its acknowledgment or from the first read that shows it. The
//! linearized messages are thus always a prefix of the known ones, and the state stores only their count. A message
//! with an unknown outcome that no read shows matters only if it reopened the conversation.
//!
//! A history must begin with the start of the conversation and contain the messages of all participants.

use std::collections::{BTreeMap, HashMap};

use super::{Model, OperationOf};
use crate::history::{By, Input, Name, ObservedEntry, Operation, Outcome, Output, Phase};

pub(super) mod describe;
mod owner;

/// The changes that the system may make to a conversation without an explicit request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// Whether the system may close the conversation.
    pub closes: bool,
    /// Whether the system may unassign the conversation from its owner.
    pub unassigns: bool,
    /// Whether a customer's message may reopen a closed conversation. Reopening adds an entry directly before the
    /// message.
    pub words_reopen: bool,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            closes: true,
            unassigns: true,
            words_reopen: false,
        }
    }
}

/// The owner of a conversation in one assignment epoch, as far as the model knows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Holder {
    /// The agent with this ID owns the conversation.
    Agent(Name),
    /// The conversation has no owner, and assigning one would start a new assignment epoch.
    Nobody,
    /// The previous owner was unassigned, which started the current assignment epoch. Another participant may have
    /// become the owner since, but an offer would require a later epoch.
    Lost,
    /// The conversation has no owner yet, or the owner has not been observed.
    Unknown,
}

/// What the linearizability checker knows about a conversation after the operations that it has ordered so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    /// The number of messages that the search has placed in order so far. They form a prefix of the model's `messages`
    /// list.
    messages: usize,
    /// The highest sequence number that is known to exist in the transcript.
    last: u64,
    /// A lower bound on the conversation's current assignment epoch.
    epoch: u64,
    holder: Holder,
    /// The sorted IDs of the agents whose offer has ended in the current assignment epoch.
    passed: Vec<Name>,
    open: bool,
}

/// The sequential model of one conversation's transcript, ownership and lifecycle.
#[derive(Clone, Debug)]
pub struct Conversation {
    rules: Rules,
    /// All messages that were acknowledged or read, as `(seq, text)` in ascending order.
    messages: Vec<(u64, Name)>,
    /// Maps each message's text to its sequence number in the first transcript read that returned it.
    seen: HashMap<Name, u64>,
}

/// Groups the operations of a history by conversation ID. Operations that involve no conversation are omitted.
pub fn partitions(history: &[Operation]) -> BTreeMap<Name, Vec<Operation>> {
    let mut parts: BTreeMap<Name, Vec<Operation>> = BTreeMap::new();
    for operation in history {
        if let Some(conversation) = operation.input.conversation() {
            parts
                .entry(Name::clone(conversation))
                .or_default()
                .push(operation.clone());
        }
    }
    parts
}

impl Conversation {
    /// Creates the model for one conversation. It takes the position of each message from `operations`, which must all
    /// belong to that conversation.
    pub fn of(operations: &[OperationOf<Self>], rules: Rules) -> Self {
        let mut seen = HashMap::new();
        for operation in operations {
            if let Outcome::Done(Output::Entries { entries, .. }) = &operation.outcome {
                for ObservedEntry { seq, text } in entries {
                    if let Some(text) = text {
                        seen.entry(Name::clone(text)).or_insert(*seq);
                    }
                }
            }
        }
        let mut messages = BTreeMap::new();
        for operation in operations {
            let Input::Post { text, .. } = &operation.input else {
                continue;
            };
            let seq = match &operation.outcome {
                Outcome::Done(Output::Ack { seq, .. }) => *seq,
                Outcome::Unknown => seen.get(text).copied(),
                _ => None,
            };
            if let Some(seq) = seq {
                messages.entry(seq).or_insert_with(|| Name::clone(text));
            }
        }
        Self {
            rules,
            messages: messages.into_iter().collect(),
            seen,
        }
    }

    fn reopens(&self, by: &By) -> bool {
        self.rules.words_reopen && matches!(by, By::Customer)
    }

    fn post(&self, state: &mut State, text: &Name, by: &By, ack: Option<u64>) -> Result<(), String> {
        let seq = ack.or_else(|| self.seen.get(text).copied());
        if !state.open && self.reopens(by) {
            self.reopen(state, seq.map(|seq| seq.saturating_sub(1)), true)?;
            if seq.is_none() {
                return Ok(());
            }
        }
        must_be_open(state)?;
        self.act(state, by)?;
        let Some(seq) = seq else {
            return Err("the message has no acknowledged seq and appears in no read".to_owned());
        };
        if seq <= state.last {
            return Err(format!("the seq is {seq}, but {} was already seen", state.last));
        }
        match self.messages.get(state.messages) {
            Some((next, known)) if *next == seq && known == text => {
                (state.messages, state.last) = (state.messages + 1, seq);
                Ok(())
            }
            Some((next, known)) if *next == seq => Err(format!("seq {seq} already belongs to `{known}`")),
            Some((next, known)) => Err(format!(
                "the seq is {seq}, but `{known}` at {next} has not been posted yet"
            )),
            None => Err(format!("seq {seq} belongs to a different entry")),
        }
    }

    /// Records that an acknowledged request added a transcript entry with the sequence number `seq`, if any. Fails
    /// unless `seq` is higher than every number seen so far.
    fn entry(&self, state: &mut State, seq: Option<u64>) -> Result<(), String> {
        let Some(seq) = seq else { return Ok(()) };
        if seq <= state.last {
            return Err(format!("the seq is {seq}, but {} was already seen", state.last));
        }
        self.reach(state, seq)
    }

    /// Records that entries up to `seq` exist. Fails if they include a message that has not been linearized yet.
    fn reach(&self, state: &mut State, seq: u64) -> Result<(), String> {
        match self.messages.get(state.messages) {
            Some((next, text)) if *next <= seq => {
                return Err(format!(
                    "entries exist up to {seq}, but `{text}` at {next} has not been posted yet"
                ));
            }
            _ => state.last = state.last.max(seq),
        }
        Ok(())
    }

    fn read(
        &self,
        state: &mut State,
        (after, staff): (u64, bool),
        entries: &[ObservedEntry],
        more: bool,
    ) -> Result<(), String> {
        let up_to = entries.last().map_or(after, |entry| entry.seq);
        let rises = entries.iter().try_fold(after, |before, entry| match entry.seq {
            seq if staff && seq != before + 1 => Err(format!("the read shows seq {seq} directly after {before}")),
            seq if seq <= before => Err(format!("the read shows seq {seq} directly after {before}")),
            seq => Ok(seq),
        });
        rises?;
        // Select the linearized messages that belong on this page.
        let there = &self.messages[..state.messages];
        let from = there.partition_point(|(seq, _)| *seq <= after);
        let to = match more {
            true => there.partition_point(|(seq, _)| *seq <= up_to),
            false => there.len(),
        };
        let mut expected = there[from.min(to)..to].iter();
        let shown = entries
            .iter()
            .filter_map(|entry| Some((entry.seq, entry.text.as_ref()?)));
        for (seq, text) in shown {
            match expected.next() {
                Some((at, known)) if *at == seq && known == text => {}
                Some((at, known)) if *at < seq => return Err(format!("the read is missing `{known}` at {at}")),
                _ => {
                    return Err(format!(
                        "the read shows `{text}` at {seq}, where it has not been posted"
                    ));
                }
            }
        }
        if let Some((at, known)) = expected.next() {
            return Err(format!("the read is missing `{known}` at {at}"));
        }
        if staff && !more && up_to < state.last && after < state.last {
            return Err(format!(
                "the read ends at seq {up_to}, but {} was already seen",
                state.last
            ));
        }
        match entries.is_empty() {
            true => Ok(()),
            false => self.reach(state, up_to),
        }
    }

    /// Validates a response that reports the conversation's phase, owner, assignment epoch and last sequence number.
    /// Updates `state` with what the response reveals.
    fn look(
        &self,
        state: &mut State,
        phase: Phase,
        agent: Option<&Name>,
        (epoch, last_seq): (u64, u64),
    ) -> Result<(), String> {
        if last_seq < state.last {
            return Err(format!(
                "the last seq is {last_seq}, but {} was already seen",
                state.last
            ));
        }
        self.reach(state, last_seq)?;
        if phase.open() && !state.open {
            return Err("the closed conversation is shown as open without being reopened".to_owned());
        }
        match phase {
            Phase::Offered => self.reach_offer(state, epoch)?,
            _ => self.reach_epoch(state, epoch)?,
        }
        match (phase, agent) {
            (Phase::Waiting | Phase::Scheduled, _) => self.nobody_holds(state, Holder::Nobody)?,
            (Phase::Offered, _) => self.nobody_holds(state, Holder::Unknown)?,
            (Phase::Assigned | Phase::Paused | Phase::WrapUp, Some(agent)) => self.holds(state, agent)?,
            _ => {}
        }
        match phase.open() {
            true => Ok(()),
            false => self.close(state),
        }
    }

    fn close(&self, state: &mut State) -> Result<(), String> {
        if state.open && !self.rules.closes {
            return Err("the conversation is closed, but no client closed it".to_owned());
        }
        state.open = false;
        Ok(())
    }

    fn done(&self, state: &mut State, input: &Input, output: Option<&Output>) -> Result<(), String> {
        let (seq, given) = match output {
            Some(Output::Ack { seq, epoch }) => (*seq, *epoch),
            _ => (None, None),
        };
        match (input, output) {
            (Input::Post { text, by, .. }, _) => self.post(state, text, by, seq),
            (Input::Entry { by, .. }, _) => {
                // Notes and ratings are also allowed after closing, and only some entries require ownership.
                if let (By::Owner { epoch: Some(_), .. }, true) = (by, state.open) {
                    self.act(state, by)?;
                }
                self.entry(state, seq)
            }
            (Input::Entries { after, staff, .. }, Some(Output::Entries { entries, more })) => {
                self.read(state, (*after, *staff), entries, *more)
            }
            (
                Input::Look { .. },
                Some(Output::Look {
                    phase,
                    agent,
                    epoch,
                    last_seq,
                }),
            ) => self.look(state, *phase, agent.as_ref(), (*epoch, *last_seq)),
            (Input::Accept { agent, epoch, .. }, _) => self.accept(state, agent, *epoch),
            (Input::Decline { agent, epoch, .. }, _) => self.decline(state, agent, *epoch),
            (Input::Assign { agent, .. }, _) => self.assign(state, agent, given),
            (Input::Transfer { by, .. }, _) => {
                self.hand_over(state, by, given, Holder::Nobody)?;
                self.entry(state, seq)
            }
            (Input::CompleteTransfer { by, to, .. }, _) => {
                self.hand_over(state, by, given, Holder::Agent(Name::clone(to)))?;
                self.entry(state, seq)
            }
            (Input::Close { by, .. }, _) => {
                must_be_open(state)?;
                self.act(state, by)?;
                state.open = false;
                self.entry(state, seq)
            }
            (Input::Reopen { .. }, _) => self.reopen(state, seq, output.is_some()),
            (Input::FinishWrapUp { agent, epoch, .. }, _) => {
                self.reach_epoch(state, *epoch)?;
                self.holds(state, agent)?;
                self.close(state)
            }
            _ => Err("the response type does not match the request".to_owned()),
        }
    }

    fn reopen(&self, state: &mut State, seq: Option<u64>, known: bool) -> Result<(), String> {
        match (state.open, known) {
            // A reopen with an unknown outcome has no effect on an open conversation.
            (true, false) => return Err("the conversation is already open".to_owned()),
            (true, true) => self.close(state)?,
            _ => {}
        }
        state.open = true;
        state.new_epoch(state.epoch + 1, Holder::Nobody);
        self.entry(state, seq)
    }

    /// Returns the possible states of the conversation after the server rejected `input` with the error `code`. If the
    /// code reveals nothing about the conversation, the state is unchanged.
    fn refused(&self, state: &State, input: &Input, code: &str) -> Result<Vec<State>, String> {
        let one = |change: &dyn Fn(&mut State) -> Result<(), String>| {
            let mut after = state.clone();
            change(&mut after).map(|()| vec![after])
        };
        match (input, code) {
            (Input::Post { by, .. } | Input::Close { by, .. }, "wrong_state" | "unknown_conversation") => match by {
                By::Owner {
                    agent,
                    epoch: Some(epoch),
                } => {
                    let closed = one(&|after| self.close(after));
                    let not_theirs = one(&|after| self.not_held_by(after, agent, *epoch));
                    match (closed, not_theirs) {
                        (Err(closed), Err(not_theirs)) => Err(format!("{closed}; {not_theirs}")),
                        (closed, not_theirs) => Ok([closed, not_theirs].into_iter().flatten().flatten().collect()),
                    }
                }
                By::Owner { epoch: None, .. } => Ok(vec![state.clone()]),
                By::Customer | By::Other => one(&|after| self.close(after)),
            },
            (_, "stale_epoch") => match named(input) {
                Some((_, epoch)) => one(&|after| self.past(after, epoch)),
                None => Ok(vec![state.clone()]),
            },
            (Input::Reopen { .. }, "wrong_state") => must_be_open(state).map(|()| vec![state.clone()]),
            (Input::Accept { agent, epoch, .. }, "offer_taken") => one(&|after| self.taken(after, agent, *epoch)),
            (Input::Accept { agent, epoch, .. }, "offer_over") => one(&|after| self.over(after, agent, *epoch)),
            _ => Ok(vec![state.clone()]),
        }
    }
}

fn must_be_open(state: &State) -> Result<(), String> {
    match state.open {
        true => Ok(()),
        false => Err("the conversation was already closed".to_owned()),
    }
}

/// Returns the agent ID and assignment epoch in a request from the conversation's owner. Returns `None` if someone else
/// sent the request or it specifies no epoch.
fn named(input: &Input) -> Option<(&Name, u64)> {
    match input {
        Input::Post { by, .. }
        | Input::Entry { by, .. }
        | Input::Transfer { by, .. }
        | Input::CompleteTransfer { by, .. }
        | Input::Close { by, .. } => match by {
            By::Owner {
                agent,
                epoch: Some(epoch),
            } => Some((agent, *epoch)),
            _ => None,
        },
        Input::FinishWrapUp { agent, epoch, .. } => Some((agent, *epoch)),
        _ => None,
    }
}

impl Model for Conversation {
    type State = State;
    type Input = Input;
    type Output = Output;

    fn start(&self) -> State {
        State {
            messages: 0,
            last: 0,
            epoch: 0,
            holder: Holder::Nobody,
            passed: Vec::new(),
            open: true,
        }
    }

    fn step(&self, state: &State, input: &Input, outcome: &Outcome<Output>) -> Result<Vec<State>, String> {
        let output = match outcome {
            Outcome::Done(output) => Some(output),
            Outcome::Unknown => None,
            Outcome::Refused(code) => return self.refused(state, input, code),
        };
        let mut after = state.clone();
        self.done(&mut after, input, output)?;
        Ok(vec![after])
    }

    fn observes(&self, input: &Input, outcome: &Outcome<Output>) -> bool {
        match (input, outcome) {
            (_, Outcome::Refused(_)) => true,
            (Input::Post { text, by, .. }, Outcome::Unknown) => !self.seen.contains_key(text) && !self.reopens(by),
            (Input::Post { .. } | Input::Reopen { .. }, _) => false,
            // These count as observations if the system can make the same change without a request.
            (Input::Transfer { .. } | Input::CompleteTransfer { .. } | Input::Assign { .. }, _) => self.rules.unassigns,
            (Input::Close { .. }, _) => self.rules.closes,
            // All other operations only rule out possibilities.
            _ => true,
        }
    }

    fn describe_operation(&self, input: &Input, outcome: &Outcome<Output>) -> String {
        describe::operation(input, outcome)
    }

    fn describe_state(&self, state: &State) -> String {
        describe::state(state)
    }
}

#[cfg(test)]
mod tests;
