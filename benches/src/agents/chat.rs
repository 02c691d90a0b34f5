//! What a chat's customer and agent have sent and received.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use local_cluster::ledger::{DeliveryLedger, Faults, Side, Stream, Unseen};
use routing::ids::{ConversationId, Epoch, Millis, Seq};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use super::recorder::{MissingMessage, Recorder, Timer};
use crate::modes::history::text::{Transcript, is_customer_turn};
use crate::run::record::Measure;

pub(super) const MESSAGES: usize = 20;

/// Who has a chat. `agent` is an index into the team's agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Waiting,
    Offered { agent: usize, epoch: Epoch },
    Assigned { agent: usize, epoch: Epoch },
}

/// The operations of one message that have not finished.
#[derive(Default)]
struct Progress {
    delivery: Option<Timer>,
    listing: Option<Timer>,
    /// The message's timestamp, once the agent has received it.
    at_ms: Option<Millis>,
}

/// One conversation. A message is identified by its *turn*: the customer writes the even ones, and the agent the odd.
pub(super) struct Chat {
    pub customer: String,
    pub name: String,
    pub texts: Vec<String>,
    pub id: Cell<Option<ConversationId>>,
    /// The conversation's number, once an agent has seen it.
    pub number: Cell<u64>,
    /// The ID of the last assignee.
    pub agent_id: RefCell<String>,
    pub stage: watch::Sender<Stage>,
    /// A lock for each side, which sends a message only after its previous one was answered.
    pub lanes: [Mutex<()>; 2],
    ledger: RefCell<DeliveryLedger>,
    progress: RefCell<[Progress; MESSAGES]>,
    /// The timestamp of the message that the agent's list shows.
    listed_ms: Cell<Millis>,
}

/// Returns a turn's stream and its number in that stream.
fn place(turn: usize) -> (Stream, u32) {
    let side = if is_customer_turn(turn as u64) {
        Side::Customer
    } else {
        Side::Agent
    };
    (Stream::of(side, 0), turn as u32 / 2)
}

impl Chat {
    /// Generates the chat with the given number.
    pub(super) fn new(seed: u64, number: u64) -> Self {
        let Transcript { name, mut messages, .. } = Transcript::generate(seed, number, MESSAGES as u64);
        // A received message is recognized by its text.
        for turn in 1..MESSAGES {
            while messages[..turn].contains(&messages[turn]) {
                messages[turn].push('!');
            }
        }
        Self {
            customer: format!("customer-{number}"),
            name,
            texts: messages,
            id: Cell::default(),
            number: Cell::default(),
            agent_id: RefCell::default(),
            stage: watch::Sender::new(Stage::Waiting),
            lanes: Default::default(),
            ledger: RefCell::default(),
            progress: RefCell::default(),
            listed_ms: Cell::default(),
        }
    }

    /// Records that a message is sent. Each side's turns must be sent in order.
    pub(super) fn sent(&self, turn: usize) {
        self.ledger.borrow_mut().sent(place(turn).0, 0);
    }

    /// Starts timing a message's delivery and, if the agent watches a list, its appearance there.
    pub(super) fn time(&self, recorder: &Recorder, turn: usize, intended: Instant, is_listed: bool) {
        let progress = &mut self.progress.borrow_mut()[turn];
        progress.delivery = Some(recorder.begin(Measure::MessageDelivery, intended));
        progress.listing = is_listed.then(|| recorder.begin(Measure::ListUpdate, intended));
    }

    /// Records the node's answer to a message: its sequence number, or `None` if it was refused.
    pub(super) fn answered(&self, recorder: &Recorder, turn: usize, seq: Option<Seq>) {
        let (stream, number) = place(turn);
        if let Some(seq) = seq {
            self.ledger.borrow_mut().acknowledged(stream, number, seq);
            return;
        }
        self.ledger.borrow_mut().refused(stream, number);
        let Progress { delivery, listing, .. } = std::mem::take(&mut self.progress.borrow_mut()[turn]);
        delivery
            .into_iter()
            .chain(listing)
            .for_each(|timer| recorder.cancel(timer));
    }

    /// Records that `agent`, or else the customer, received a message. Returns whether the other side wrote it.
    pub(super) fn received(
        &self,
        recorder: &Recorder,
        agent: Option<usize>,
        text: &str,
        seq: Seq,
        at_ms: Millis,
    ) -> bool {
        let Some(turn) = self.texts.iter().position(|own| own == text) else {
            recorder.failure("a message that nobody sent");
            return false;
        };
        let (stream, number) = place(turn);
        let is_delivery = self.ledger.borrow_mut().seen(stream, number, agent, seq).is_some();
        let delivery = self.progress.borrow_mut()[turn].delivery.take_if(|_| is_delivery);
        delivery.into_iter().for_each(|timer| recorder.finish(timer));
        if agent.is_some() {
            self.progress.borrow_mut()[turn].at_ms = Some(at_ms);
            // The list may have been faster than the transcript.
            self.listed(recorder, self.listed_ms.get());
        }
        is_delivery
    }

    /// Records that the agent's list previews the message with the timestamp `at_ms`.
    pub(super) fn listed(&self, recorder: &Recorder, at_ms: Millis) {
        self.listed_ms.set(at_ms);
        for progress in self.progress.borrow_mut().iter_mut() {
            let is_shown = progress.at_ms.is_some_and(|own| own <= at_ms);
            if let Some(timer) = progress.listing.take_if(|_| is_shown) {
                recorder.finish(timer);
            }
        }
    }

    pub(super) fn assigned(&self, agent: usize, epoch: Epoch, at_ms: Millis) {
        self.ledger.borrow_mut().assigned(epoch.0, agent, at_ms);
        self.stage.send_replace(Stage::Assigned { agent, epoch });
    }

    /// Records the end of `agent`'s offer or assignment.
    pub(super) fn released(&self, agent: usize, at_ms: Millis) {
        self.ledger.borrow_mut().unassigned(agent, at_ms);
        let stage = *self.stage.borrow();
        if matches!(stage, Stage::Offered { agent: own, .. } | Stage::Assigned { agent: own, .. } if own == agent) {
            self.stage.send_replace(Stage::Waiting);
        }
    }

    /// Returns whether every message was refused, or acknowledged and received by both sides.
    pub(super) fn is_settled(&self) -> bool {
        self.ledger.borrow().open() == 0
    }

    /// Returns the messages that are lost so far. A chat that is waiting has no agent who could miss one.
    fn missing(&self) -> Vec<MissingMessage> {
        let (ledger, is_assigned) = (
            self.ledger.borrow(),
            matches!(*self.stage.borrow(), Stage::Assigned { .. }),
        );
        let lost = ledger.lost().filter(|unseen| is_assigned || unseen.by != Side::Agent);
        lost.map(
            |Unseen {
                 message: (stream, number),
                 seq,
                 ..
             }| MissingMessage {
                customer: self.customer.clone(),
                conversation: self.id.get().unwrap_or(ConversationId(0)),
                seq,
                text: self.texts[number as usize * 2 + usize::from(stream.side() == Side::Agent)].clone(),
            },
        )
        .collect()
    }

    /// Returns the violations of the delivery guarantees.
    fn faults(&self) -> Faults {
        Faults {
            lost: self.missing().len() as u64,
            ..self.ledger.borrow().close()
        }
    }

    fn report_faults(&self, recorder: &Recorder) {
        recorder.add_faults(&self.faults());
        recorder.add_missing(self.missing());
    }
}

/// The open chats of one team.
#[derive(Default)]
pub(super) struct Queue {
    /// The chats by customer ID.
    chats: RefCell<HashMap<String, Rc<Chat>>>,
    /// The free slots minus the waiting customers, not counting those that are paired.
    balance: Cell<isize>,
    /// One timer for each pair of a waiting customer and a free slot, oldest first. The node decides who is paired, so
    /// the team's next offer finishes the first.
    expected_offers: RefCell<VecDeque<Timer>>,
}

impl Queue {
    pub(super) fn add(&self, chat: &Rc<Chat>) {
        self.chats.borrow_mut().insert(chat.customer.clone(), Rc::clone(chat));
    }

    pub(super) fn get(&self, customer: &str) -> Option<Rc<Chat>> {
        self.chats.borrow().get(customer).cloned()
    }

    /// Forgets a chat that has ended, and reports its faults.
    pub(super) fn remove(&self, recorder: &Recorder, chat: &Chat) {
        self.chats.borrow_mut().remove(&chat.customer);
        chat.report_faults(recorder);
        for progress in chat.progress.take() {
            // The conversation has left the list.
            progress.listing.into_iter().for_each(|timer| recorder.cancel(timer));
        }
    }

    /// Reports the faults of the chats that are still open.
    pub(super) fn close(&self, recorder: &Recorder) {
        for chat in self.chats.take().values() {
            chat.report_faults(recorder);
        }
    }

    /// Returns whether no message of an assigned chat is on its way.
    pub(super) fn is_settled(&self) -> bool {
        let is_assigned = |chat: &Chat| matches!(*chat.stage.borrow(), Stage::Assigned { .. });
        self.chats
            .borrow()
            .values()
            .all(|chat| chat.is_settled() || !is_assigned(chat))
    }

    /// Records that a customer starts a chat at `intended`. An offer is due if a slot is free.
    pub(super) fn customer_starts(&self, recorder: &Recorder, intended: Instant) {
        if self.balance.replace(self.balance.get() - 1) > 0 {
            self.expect_offer(recorder, intended);
        }
    }

    /// Records that an agent frees a slot at `intended`. Returns whether a customer is waiting, whose offer is then due.
    pub(super) fn slot_frees(&self, recorder: &Recorder, intended: Instant) -> bool {
        let is_awaited = self.balance.replace(self.balance.get() + 1) < 0;
        if is_awaited {
            self.expect_offer(recorder, intended);
        }
        is_awaited
    }

    fn expect_offer(&self, recorder: &Recorder, intended: Instant) {
        let timer = recorder.begin(Measure::StartOffer, intended);
        self.expected_offers.borrow_mut().push_back(timer);
    }

    /// Records the first offer of one of the team's chats.
    pub(super) fn offered(&self, recorder: &Recorder) {
        if let Some(timer) = self.expected_offers.borrow_mut().pop_front() {
            recorder.finish(timer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::plan::{Period, windows};

    /// Returns a chat in which the customer's first message was acknowledged and has come back to them.
    fn started() -> (Recorder, Chat) {
        let recorder = Recorder::new(windows([Period::Steady].into_iter(), 0, 600_000));
        recorder.start_at(Instant::now());
        let chat = Chat::new(1, 1);
        chat.sent(0);
        chat.time(&recorder, 0, Instant::now(), true);
        chat.answered(&recorder, 0, Some(1));
        assert!(!chat.received(&recorder, None, &chat.texts[0], 1, 50));
        (recorder, chat)
    }

    #[test]
    fn a_message_is_lost_only_if_an_assignee_does_not_receive_it() {
        let (recorder, chat) = started();
        assert_eq!(chat.faults(), Faults::default());
        chat.assigned(7, Epoch(1), 60);
        assert_eq!((chat.faults().lost, chat.is_settled()), (1, false));
        let missing = &chat.missing()[0];
        assert_eq!((missing.seq, &missing.text), (1, &chat.texts[0]));
        assert!(chat.received(&recorder, Some(7), &chat.texts[0], 1, 50));
        assert_eq!((chat.faults(), chat.is_settled()), (Faults::default(), true));
        assert!(!chat.received(&recorder, Some(7), &chat.texts[0], 2, 70));
        assert_eq!(chat.faults().duplicated, 1);
    }

    #[test]
    fn an_offer_is_due_only_when_a_customer_and_a_slot_are_both_there() {
        let recorder = Recorder::new(windows([Period::Steady].into_iter(), 0, 600_000));
        let (queue, now) = (Queue::default(), Instant::now());
        assert!(!queue.slot_frees(&recorder, now));
        assert!(recorder.is_idle());
        // A customer of a surge takes the slot from the one who was on the way to it.
        (0..2).for_each(|_| queue.customer_starts(&recorder, now));
        assert!(!recorder.is_idle());
        queue.offered(&recorder);
        assert!(recorder.is_idle());
        assert!(queue.slot_frees(&recorder, now));
        assert!(!recorder.is_idle());
    }

    #[test]
    fn a_list_update_counts_only_if_it_shows_the_message() {
        for (listed_ms, is_list_first) in [(49, true), (49, false), (50, true), (50, false)] {
            let (recorder, chat) = started();
            if is_list_first {
                chat.listed(&recorder, listed_ms);
            }
            chat.received(&recorder, Some(0), &chat.texts[0], 1, 50);
            if !is_list_first {
                chat.listed(&recorder, listed_ms);
            }
            assert_eq!(recorder.is_idle(), listed_ms == 50);
        }
    }
}
