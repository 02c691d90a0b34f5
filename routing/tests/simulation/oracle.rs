//! Checks the invariants after every command, using a model that is built from events alone. The letters in the
//! comments identify the invariants listed in `simulation.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use routing::command::{Author, Body, Command, Envelope, IdempotencyKey, Timer};
use routing::event::{AgentItem, AgentItemKind, Entry, EntryKind, Event, Receipt};
use routing::helpdesk::MergeDirection;
use routing::ids::{AgentId, ConversationId, CustomerId, Epoch, Millis, QueueId, Seq};
use routing::invariants::results::ResultHistory;
use routing::invariants::{self, History, Violation};
use routing::rejection::Rejection;
use routing::settings::QueueSettings;
use routing::state::State;

use super::log::Outcome;
use super::run::Counts;
use super::world::TENANT;

/// Returns a violation of invariant `letter`, described by `what`, unless `holds` is true.
pub(super) fn must(letter: char, holds: bool, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds {
        Ok(())
    } else {
        Err(Violation { letter, what: what() })
    }
}

/// The conversation, agent and epoch of an agent's action.
type Act = (ConversationId, AgentId, Epoch);

/// What must be true of an agent for their command to be valid, such as holding the conversation's offer or being its
/// assignee.
enum Claim {
    /// The agent accepts an offer. The offer must be open, unless the agent is repeating an earlier acceptance.
    Accepts(Act),
    Declines(Act),
    /// The agent acts as the current assignee.
    Owns(Act),
    WrapsUp(Act),
}

/// A model of the tenant that is derived from events and from the messages that clients sent.
#[derive(Debug, Default)]
pub(super) struct Oracle {
    history: History,
    pub results: ResultHistory,
    at_ms: Millis,
    commands: u64,
    /// The result (receipt) of the first successful command with each idempotency key. Every retry must return the same
    /// result.
    first: BTreeMap<IdempotencyKey, Receipt>,
    timers: BTreeMap<Timer, Millis>,
    queues: BTreeMap<QueueId, Arc<QueueSettings>>,
    closed_queues: BTreeSet<QueueId>,
    /// The queue in which each conversation last waited.
    waits_in: BTreeMap<ConversationId, QueueId>,
    customers: BTreeMap<ConversationId, CustomerId>,
    /// The target of each merged conversation.
    merged_into: BTreeMap<ConversationId, ConversationId>,
    /// The current assignee and epoch of each conversation.
    owners: BTreeMap<ConversationId, (AgentId, Epoch)>,
    epochs: BTreeMap<ConversationId, Epoch>,
    offers: BTreeSet<Act>,
    wrap_ups: BTreeSet<Act>,
    /// The conversation that each message text was sent to.
    sent: BTreeMap<String, ConversationId>,
    /// The sequence number at which each message text appeared in a transcript.
    appeared: BTreeMap<String, Seq>,
}

impl Oracle {
    /// Records that a client sent this text to this conversation.
    pub(super) fn sends(&mut self, words: &str, to: ConversationId) {
        self.sent.insert(words.to_owned(), to);
    }

    /// Returns whether to hash the state's data before the next command. Hashing is expensive, so it is done for only 1
    /// command in 16.
    pub(super) fn samples(&self) -> bool {
        self.commands.is_multiple_of(16)
    }

    /// Checks the outcome of a command against the model. `before` is the hash of the state's data before the command,
    /// if one was computed.
    pub(super) fn applied(
        &mut self,
        state: &State,
        at_ms: Millis,
        envelope: &Envelope,
        outcome: &Outcome,
        before: Option<u64>,
        counts: &mut Counts,
    ) -> Result<(), Violation> {
        self.commands += 1;
        counts.commands += 1;
        counts.clamped += u64::from(at_ms < self.at_ms);
        self.at_ms = self.at_ms.max(at_ms);
        must('B', state.at_ms() == self.at_ms, || {
            format!("the state's time is {}, the log's {}", state.at_ms(), self.at_ms)
        })?;
        let done = self.answered(envelope, outcome, counts)?;
        if !done {
            let same = outcome.events.is_empty() && before.is_none_or(|before| state.rows_hash() == before);
            must('F', same, || {
                format!("{envelope:?} was not applied but had effects: {outcome:?}")
            })?;
        } else {
            self.done(&envelope.command, counts)?;
            self.follow_continued_start(&envelope.command, outcome)?;
        }
        for event in &outcome.events {
            self.history.observe(event)?;
            self.learn(event)?;
        }
        if done {
            self.check_transcript(&envelope.command, outcome)?;
        }
        let after = outcome.result.as_ref().ok().and_then(|receipt| receipt.conversation);
        let after = after.map_or(u128::from(self.commands) * 7_919 % 65_521, |id| id.0.saturating_sub(1));
        invariants::check_some(state, ConversationId(after), 4).0
    }

    /// Checks that a command is applied at most once and that retries get the same receipt. Returns whether the command
    /// was newly applied.
    fn answered(&mut self, envelope: &Envelope, outcome: &Outcome, counts: &mut Counts) -> Result<bool, Violation> {
        let first = envelope.key.as_ref().and_then(|key| self.first.get(key));
        match &outcome.result {
            Ok(receipt) if receipt.repeated => {
                counts.repeats += 1;
                let repeat = first.map(|first| Receipt {
                    repeated: true,
                    ..first.clone()
                });
                must('A', repeat.as_ref() == Some(receipt), || {
                    format!("{envelope:?} returned {first:?} and then {receipt:?}")
                })?;
                Ok(false)
            }
            Ok(receipt) => {
                must('A', first.is_none(), || format!("{envelope:?} was applied twice"))?;
                must('B', receipt.at_ms == self.at_ms, || {
                    format!("{receipt:?} does not have the timestamp {}", self.at_ms)
                })?;
                if let Some(key) = &envelope.key {
                    self.first.insert(key.clone(), receipt.clone());
                }
                Ok(true)
            }
            Err(why) => {
                counts.too_old += u64::from(matches!(why, Rejection::TooOld { .. }));
                counts.not_due += u64::from(matches!(why, Rejection::NotDue { .. }));
                counts.stale += u64::from(matches!(
                    why,
                    Rejection::StaleEpoch { .. } | Rejection::OfferOver { .. }
                ));
                Ok(false)
            }
        }
    }

    /// Checks that an applied command was allowed: its timer was due, or its agent held the offer or assignment. Call
    /// this before recording the command's events.
    fn done(&mut self, command: &Command, counts: &mut Counts) -> Result<(), Violation> {
        if let Command::Fire { timer } = command {
            counts.fired += 1;
            let due_ms = self.timers.get(timer).copied();
            must('I', due_ms.is_some_and(|due_ms| due_ms <= self.at_ms), || {
                format!("{timer:?} fired at {}, due {due_ms:?}", self.at_ms)
            })?;
        }
        let Some(claim) = claim(command) else { return Ok(()) };
        let owns = |(conversation, agent, epoch): &Act| self.owners.get(conversation) == Some(&(*agent, *epoch));
        let right = match &claim {
            Claim::Accepts(act) => self.offers.contains(act) || owns(act),
            Claim::Declines(act) => self.offers.contains(act),
            Claim::Owns(act) => owns(act),
            Claim::WrapsUp(act) => self.wrap_ups.contains(act),
        };
        must('C', right, || format!("{command:?} was applied without authority"))
    }

    /// Handles a `StartConversation` command that continued an open conversation instead of creating one. Checks that
    /// the conversation belongs to the same customer, and records it as the destination of the command's message.
    fn follow_continued_start(&mut self, command: &Command, outcome: &Outcome) -> Result<(), Violation> {
        let Command::StartConversation {
            conversation,
            customer,
            message,
            ..
        } = command
        else {
            return Ok(());
        };
        let actual = outcome.result.as_ref().ok().and_then(|receipt| receipt.conversation);
        let Some(continued) = actual.filter(|actual| actual != conversation) else {
            return Ok(());
        };
        if let Some(body) = message {
            self.sends(&body.text, continued);
        }
        must('F', self.customers.get(&continued) == Some(customer), || {
            format!("{command:?} continues {continued}, which is another customer's")
        })
    }

    fn learn(&mut self, event: &Event) -> Result<(), Violation> {
        match event {
            Event::Queue(view) => {
                self.queues.insert(view.queue, view.settings.clone());
                match view.open {
                    true => _ = self.closed_queues.remove(&view.queue),
                    false => _ = self.closed_queues.insert(view.queue),
                }
            }
            Event::Demand(demand) => _ = self.waits_in.insert(demand.conversation, demand.queue),
            Event::Started {
                conversation, customer, ..
            } => _ = self.customers.insert(*conversation, customer.clone()),
            Event::QueueEnded { queue } => _ = self.queues.remove(queue),
            Event::TimerSet(due) => _ = self.timers.insert(due.timer, due.at_ms),
            Event::TimerCleared { timer } => _ = self.timers.remove(timer),
            &Event::Assigned {
                conversation,
                agent,
                epoch,
                ..
            } => {
                let last = self.epochs.insert(conversation, epoch);
                must('C', last.is_none_or(|last| last < epoch), || {
                    format!("{conversation} is assigned to {agent} with {epoch:?} after {last:?}")
                })?;
                let owner = self.owners.insert(conversation, (agent, epoch));
                must('C', owner.is_none(), || {
                    format!("{conversation} is assigned to {agent} while still assigned to {owner:?}")
                })?;
            }
            Event::Unassigned { conversation, .. } => _ = self.owners.remove(conversation),
            Event::Agent(item) => self.learn_item(item)?,
            Event::Entry(entry) => self.learn_entry(entry)?,
            // The ID may be reused by a new conversation, whose epochs start over.
            Event::Archived { conversation, .. } => _ = self.epochs.remove(conversation),
            _ => {}
        }
        Ok(())
    }

    fn learn_item(&mut self, item: &AgentItem) -> Result<(), Violation> {
        let agent = item.agent;
        match item.kind {
            AgentItemKind::Offered {
                conversation,
                epoch,
                deadline_ms,
                queue,
                ..
            } => {
                self.offers.insert((conversation, agent, epoch));
                let wanted = self.queues.get(&queue).map(|queue| self.at_ms + queue.offer_timeout_ms);
                must('I', wanted == Some(deadline_ms), || {
                    format!("the offer of {conversation} ends at {deadline_ms}, not {wanted:?}")
                })
            }
            AgentItemKind::OfferEnded {
                conversation, epoch, ..
            } => {
                self.offers.remove(&(conversation, agent, epoch));
                Ok(())
            }
            AgentItemKind::WrapUp {
                conversation, epoch, ..
            } => {
                self.wrap_ups.insert((conversation, agent, epoch));
                Ok(())
            }
            AgentItemKind::WrapUpEnded { conversation, epoch } => {
                self.wrap_ups.remove(&(conversation, agent, epoch));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Checks that the message in a transcript entry was sent to that conversation by a client, and that it appears
    /// only once.
    fn learn_entry(&mut self, entry: &Entry) -> Result<(), Violation> {
        match entry.kind {
            EntryKind::Merged {
                conversation,
                direction: MergeDirection::Into,
                ..
            } => _ = self.merged_into.insert(entry.conversation, conversation),
            EntryKind::Reopened => _ = self.merged_into.remove(&entry.conversation),
            _ => {}
        }
        let body = match &entry.kind {
            EntryKind::Message { author, .. } if *author == Author::System => return Ok(()),
            EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => body,
            _ => return Ok(()),
        };
        let to = self.sent.get(&body.text);
        must(
            'F',
            to.is_some_and(|to| *to == entry.conversation || self.follows_merge(*to, entry)),
            || format!("{entry:?} was sent to {to:?}"),
        )?;
        let before = self.appeared.insert(body.text.clone(), entry.seq);
        must('A', before.is_none(), || {
            format!("{entry:?} appeared before, as {before:?}")
        })
    }

    /// Returns whether `entry` is a customer's message in a conversation of their own into which `source` was merged.
    fn follows_merge(&self, source: ConversationId, entry: &Entry) -> bool {
        let targets = std::iter::successors(self.merged_into.get(&source), |id| self.merged_into.get(*id));
        matches!(
            entry.kind,
            EntryKind::Message {
                author: Author::Customer,
                ..
            }
        ) && self.customers.get(&source) == self.customers.get(&entry.conversation)
            && targets.take(self.merged_into.len()).any(|id| *id == entry.conversation)
    }

    /// Checks that an applied message is in the transcript at the position given in its receipt.
    fn check_transcript(&self, command: &Command, outcome: &Outcome) -> Result<(), Violation> {
        let (Some((_, body)), Ok(receipt)) = (message_of(command), &outcome.result) else {
            return Ok(());
        };
        let is = self.appeared.get(&body.text).copied();
        let there = is.is_some() && (receipt.seq.is_none() || receipt.seq == is);
        must('A', there, || {
            format!("{command:?} returned {receipt:?}, but its message is at {is:?}")
        })
    }

    /// Checks that a success reply received by a client matches a command that was actually applied.
    pub(super) fn acknowledged(
        &self,
        key: &IdempotencyKey,
        receipt: &Receipt,
        command: &Command,
    ) -> Result<(), Violation> {
        let first = self.first.get(key);
        let same = first.is_some_and(|first| {
            let repeated = receipt.repeated;
            Receipt {
                repeated,
                ..first.clone()
            } == *receipt
        });
        must('A', same, || {
            format!("a client received {receipt:?}, but the first receipt was {first:?}")
        })?;
        match message_of(command) {
            Some((_, body)) => must('A', self.appeared.contains_key(&body.text), || {
                format!("{command:?} was acknowledged but is in no transcript")
            }),
            None => Ok(()),
        }
    }

    /// Checks all invariants on the whole state, and compares the state with the event history.
    pub(super) fn check_whole(&self, state: &State) -> Result<(), Violation> {
        invariants::check(state)?;
        let Some(tenant) = state.tenant(TENANT) else {
            return Ok(());
        };
        self.history.check(tenant)?;
        for view in tenant.conversations(None) {
            let last = self.owners.get(&view.conversation);
            let is = view.agent.filter(|_| {
                use routing::event::Phase;
                matches!(view.phase, Phase::Assigned | Phase::Paused)
            });
            must('C', last.copied() == is.map(|agent| (agent, view.epoch)), || {
                format!(
                    "{} is assigned to {is:?} with {:?}, but the events show {last:?}",
                    view.conversation, view.epoch
                )
            })?;
        }
        Ok(())
    }

    /// Returns whether the timer is suspended because its conversation's queue is outside business hours. The state may
    /// reject such a timer even when it is due.
    fn is_suspended(&self, timer: Timer) -> bool {
        match timer {
            Timer::Escalation { conversation, .. }
            | Timer::Relaxation { conversation, .. }
            | Timer::RingOpens { conversation, .. }
            | Timer::PreferenceEnd { conversation } => {
                let queue = self.waits_in.get(&conversation);
                queue.is_some_and(|queue| self.closed_queues.contains(queue))
            }
            _ => false,
        }
    }

    /// Checks that no timer is overdue by more than `grace_ms` milliseconds.
    pub(super) fn overdue(&self, grace_ms: u64) -> Result<(), Violation> {
        let mut running = self.timers.iter().filter(|(timer, _)| !self.is_suspended(**timer));
        let late = running.find(|(_, due_ms)| **due_ms + grace_ms < self.at_ms);
        must('I', late.is_none(), || {
            format!("at {}, the overdue timer {late:?} has not fired", self.at_ms)
        })
    }
}

/// Returns the conversation and message body of a command, if it carries a message.
pub(super) fn message_of(command: &Command) -> Option<(ConversationId, &Body)> {
    match command {
        Command::PostMessage { conversation, body, .. }
        | Command::PostNote { conversation, body, .. }
        | Command::PostWhisper { conversation, body, .. } => Some((*conversation, body)),
        Command::StartConversation {
            conversation, message, ..
        } => message.as_ref().map(|body| (*conversation, body)),
        _ => None,
    }
}

fn claim(command: &Command) -> Option<Claim> {
    Some(match command {
        &Command::AcceptOffer {
            conversation,
            agent,
            epoch,
        } => Claim::Accepts((conversation, agent, epoch)),
        &Command::DeclineOffer {
            conversation,
            agent,
            epoch,
            ..
        } => Claim::Declines((conversation, agent, epoch)),
        &Command::FinishWrapUp {
            conversation,
            agent,
            epoch,
            ..
        }
        | &Command::ExtendWrapUp {
            conversation,
            agent,
            epoch,
            ..
        } => Claim::WrapsUp((conversation, agent, epoch)),
        &Command::Pause {
            conversation,
            agent,
            epoch,
        } => Claim::Owns((conversation, agent, epoch)),
        &Command::Transfer {
            conversation,
            by,
            epoch,
            ..
        }
        | &Command::Invite {
            conversation,
            by,
            epoch,
            ..
        }
        | &Command::RemoveParticipant {
            conversation,
            by,
            epoch,
            ..
        }
        | &Command::CompleteTransfer {
            conversation,
            by,
            epoch,
            ..
        } => Claim::Owns((conversation, by, epoch)),
        Command::PostMessage {
            conversation,
            author: Author::Agent { agent, epoch },
            ..
        }
        | Command::Close {
            conversation,
            by: Author::Agent { agent, epoch },
            ..
        }
        | Command::Resume {
            conversation,
            by: Author::Agent { agent, epoch },
        }
        | Command::Schedule {
            conversation,
            by: Author::Agent { agent, epoch },
            ..
        } => Claim::Owns((*conversation, *agent, *epoch)),
        _ => return None,
    })
}
