//! Records the outcome of every benchmark message. Latency is measured from the scheduled send time, so it includes any
//! delay in sending.
//!
//! A message is settled once it is rejected, or acknowledged and received by both sides of its conversation.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use local_cluster::ledger::{DeliveryLedger, Faults, Side, Stream};

use crate::run::record::{histogram, took};

/// Identifies a message within a run by its sender and a per-sender counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageId {
    /// The sender's index. In conversation `n`, the customer is `2 * n` and the agent is `2 * n + 1`.
    pub sender: usize,
    /// The number of messages that the sender sent before this one.
    pub number: u32,
}

impl MessageId {
    /// Returns whether the customer or the agent sent the message.
    pub(super) fn side(self) -> Side {
        if self.sender.is_multiple_of(2) {
            Side::Customer
        } else {
            Side::Agent
        }
    }

    fn stream(self) -> Stream {
        Stream::of(self.side(), 0)
    }
}

/// The measurement window of a run, in microseconds from the start of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    /// The end of the warm-up. Messages scheduled earlier are not measured.
    pub from_us: u64,
    /// The end of the measurement window. No messages are scheduled after this time.
    pub until_us: u64,
}

/// Measures the latencies of one run and forwards every event to the conversation's [`DeliveryLedger`].
pub(crate) struct Recorder {
    window: Window,
    /// Whether each acknowledgment makes its sender send another message.
    pub(super) is_closed_loop: bool,
    conversations: Vec<DeliveryLedger>,
    open: u32,
    sent: u64,
    acknowledged: u64,
    acknowledged_in_window: u64,
    refused: BTreeMap<String, u64>,
    /// The time of the last acknowledgment in the measurement window.
    last_ack_us: u64,
    quiet_us: u64,
    ack_us: Histogram<u64>,
    delivery_us: Histogram<u64>,
    lag_us: Histogram<u64>,
}

/// The latencies and message counts of a finished run.
pub(crate) struct Outcome {
    /// The number of messages sent, including the warm-up.
    pub sent: u64,
    /// The number of messages acknowledged, including the warm-up.
    pub acknowledged: u64,
    /// Acknowledgments per second during the measurement window.
    pub throughput: f64,
    /// The longest time without an acknowledgment during the measurement window, in microseconds.
    pub quiet_us: u64,
    /// The counts of delivery faults, such as lost or duplicated messages.
    pub faults: Faults,
    /// The number of rejected messages, by error code.
    pub refused: BTreeMap<String, u64>,
    /// The latency from the intended send time to the acknowledgment, in microseconds.
    pub ack_us: Histogram<u64>,
    /// The latency from the intended send time to receipt by the other participant, in microseconds.
    pub delivery_us: Histogram<u64>,
    /// The delay from the intended to the actual send time, in microseconds.
    pub lag_us: Histogram<u64>,
}

impl Recorder {
    /// Creates an empty recorder for the given number of conversations.
    pub(super) fn new(conversations: usize, window: Window) -> Self {
        Self {
            window,
            is_closed_loop: false,
            conversations: vec![DeliveryLedger::default(); conversations],
            open: 0,
            sent: 0,
            acknowledged: 0,
            acknowledged_in_window: 0,
            refused: BTreeMap::new(),
            last_ack_us: window.from_us,
            quiet_us: 0,
            ack_us: histogram(),
            delivery_us: histogram(),
            lag_us: histogram(),
        }
    }

    /// Calls `act` with the delivery ledger of the sender's conversation, and updates the count of messages that await
    /// acknowledgment or delivery. Returns `None` for an unknown sender.
    fn with<T>(&mut self, sender: usize, act: impl FnOnce(&mut DeliveryLedger) -> T) -> Option<T> {
        let account = self.conversations.get_mut(sender / 2)?;
        let before = account.open();
        let done = act(account);
        self.open = self.open + account.open() - before;
        Some(done)
    }

    /// Records that `sender` sent its next message, and returns the message's ID.
    pub(super) fn sent(&mut self, sender: usize, intended_us: u64, now_us: u64) -> MessageId {
        let mut id = MessageId { sender, number: 0 };
        let number = self.with(sender, |account| account.sent(id.stream(), intended_us));
        id.number = number.unwrap_or_default();
        self.sent += 1;
        if intended_us >= self.window.from_us {
            took(&mut self.lag_us, now_us.saturating_sub(intended_us));
        }
        id
    }

    /// Like [`Self::sent`], for a sender whose message was just acknowledged. Returns `None` and records nothing unless
    /// the run is a closed loop whose window has not ended.
    pub(super) fn sent_again(&mut self, sender: usize, now_us: u64) -> Option<MessageId> {
        (self.is_closed_loop && now_us < self.window.until_us).then(|| self.sent(sender, now_us, now_us))
    }

    /// Records that a message was acknowledged with the sequence number `seq`.
    pub(super) fn acknowledged(&mut self, id: MessageId, seq: u64, now_us: u64) {
        self.acknowledged += 1;
        if (self.window.from_us..self.window.until_us).contains(&now_us) {
            self.acknowledged_in_window += 1;
            self.quiet_us = self.quiet_us.max(now_us.saturating_sub(self.last_ack_us));
            self.last_ack_us = now_us;
        }
        let intended_us = self.with(id.sender, |account| account.acknowledged(id.stream(), id.number, seq));
        if let Some(intended_us) = intended_us.flatten().filter(|at| *at >= self.window.from_us) {
            took(&mut self.ack_us, now_us.saturating_sub(intended_us));
        }
    }

    /// Records that a message was rejected with the error `code`.
    pub(super) fn refused(&mut self, id: MessageId, code: String) {
        self.with(id.sender, |account| account.refused(id.stream(), id.number));
        *self.refused.entry(code).or_default() += 1;
    }

    /// Records that the participant `by` received a message with the sequence number `seq`.
    pub(super) fn seen(&mut self, id: MessageId, by: Side, seq: u64, now_us: u64) {
        let agent = (by == Side::Agent).then_some(0);
        let intended_us = self.with(id.sender, |account| account.seen(id.stream(), id.number, agent, seq));
        if let Some(intended_us) = intended_us.flatten().filter(|at| *at >= self.window.from_us) {
            took(&mut self.delivery_us, now_us.saturating_sub(intended_us));
        }
    }

    /// Returns the number of messages that are still awaiting an acknowledgment or delivery.
    pub(super) fn open(&self) -> usize {
        self.open as usize
    }

    /// Finishes the run and returns its results. Outstanding messages count as lost or unanswered.
    pub(crate) fn close(self) -> Outcome {
        let mut faults = Faults::default();
        self.conversations
            .iter()
            .for_each(|account| faults.add(&account.close()));
        let seconds = (self.window.until_us - self.window.from_us) as f64 / 1e6;
        Outcome {
            sent: self.sent,
            acknowledged: self.acknowledged,
            throughput: self.acknowledged_in_window as f64 / seconds,
            quiet_us: self.quiet_us.max(self.window.until_us.saturating_sub(self.last_ack_us)),
            faults,
            refused: self.refused,
            ack_us: self.ack_us,
            delivery_us: self.delivery_us,
            lag_us: self.lag_us,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window {
        from_us: 1_000,
        until_us: 2_001_000,
    };

    /// Returns a recorder with one conversation, in which the customer has sent `messages` messages 10 µs apart,
    /// starting at 5,000 µs.
    fn with(messages: u64) -> (Recorder, Vec<MessageId>) {
        let mut recorder = Recorder::new(1, WINDOW);
        let ids = (0..messages)
            .map(|n| recorder.sent(0, 5_000 + 10 * n, 5_004 + 10 * n))
            .collect();
        (recorder, ids)
    }

    fn settle(recorder: &mut Recorder, id: MessageId, seq: u64) {
        recorder.acknowledged(id, seq, 6_000);
        recorder.seen(id, Side::Customer, seq, 6_100);
        recorder.seen(id, Side::Agent, seq, 7_000);
    }

    #[test]
    fn latency_is_measured_from_intended_send_time() {
        let (mut recorder, ids) = with(2);
        let late = recorder.sent(1, 4_000, 9_000);
        assert_eq!(late.side(), Side::Agent);
        settle(&mut recorder, ids[0], 1);
        settle(&mut recorder, ids[1], 2);
        assert_eq!(recorder.open(), 1);
        settle(&mut recorder, late, 3);
        assert_eq!(recorder.open(), 0);
        let outcome = recorder.close();
        assert_eq!(outcome.faults.count(), 0);
        assert_eq!(
            (outcome.ack_us.min(), outcome.ack_us.max(), outcome.ack_us.len()),
            (990, 2_000, 3)
        );
        // The agent's message is delivered when the customer receives it: 6,100 - 4,000.
        assert_eq!((outcome.delivery_us.min(), outcome.delivery_us.len()), (1_990, 3));
        assert_eq!(outcome.delivery_us.max(), 2_101); // 2,100 to three significant digits
        assert_eq!((outcome.lag_us.min(), outcome.lag_us.max()), (4, 5_003)); // 5,000 to three significant digits
        assert_eq!(outcome.throughput, 1.5);
    }

    #[test]
    fn a_closed_loop_sends_until_the_window_ends() {
        let (mut recorder, _) = with(1);
        assert_eq!(recorder.sent_again(0, 6_000), None);
        recorder.is_closed_loop = true;
        assert_eq!(recorder.sent_again(0, 6_000), Some(MessageId { sender: 0, number: 1 }));
        assert_eq!(recorder.sent_again(0, WINDOW.until_us), None);
        assert_eq!(recorder.close().faults.unanswered, 2);
    }

    #[test]
    fn warm_up_is_checked_but_not_measured() {
        let mut recorder = Recorder::new(1, WINDOW);
        let id = recorder.sent(0, 500, 500);
        recorder.acknowledged(id, 1, 900);
        recorder.seen(id, Side::Customer, 1, 900);
        let outcome = recorder.close();
        assert_eq!(
            (outcome.ack_us.len(), outcome.lag_us.len(), outcome.throughput),
            (0, 0, 0.0)
        );
        assert_eq!(outcome.faults.lost, 1);
    }

    #[test]
    fn rejections_are_counted_by_code_and_are_not_faults() {
        let (mut recorder, ids) = with(2);
        settle(&mut recorder, ids[0], 1);
        recorder.refused(ids[1], "overloaded".to_owned());
        recorder.seen(MessageId { sender: 9, number: 0 }, Side::Agent, 1, 6_000);
        assert_eq!(recorder.open(), 0);
        let outcome = recorder.close();
        assert_eq!(
            (outcome.faults.count(), outcome.refused.get("overloaded")),
            (0, Some(&1))
        );
    }

    #[test]
    fn lost_and_unanswered_messages_are_counted_separately() {
        let (mut recorder, ids) = with(3);
        recorder.acknowledged(ids[0], 1, 6_000);
        recorder.seen(ids[0], Side::Customer, 1, 6_000);
        recorder.refused(ids[1], "overloaded".to_owned());
        assert_eq!(recorder.open(), 2);
        let outcome = recorder.close();
        let expected = Faults {
            lost: 1,
            unanswered: 1,
            ..Faults::default()
        };
        assert_eq!(outcome.faults, expected);
        assert_eq!(outcome.refused.get("overloaded"), Some(&1));
    }

    #[test]
    fn duplicated_and_misordered_messages_are_detected() {
        let (mut recorder, ids) = with(3);
        settle(&mut recorder, ids[0], 1);
        recorder.seen(ids[0], Side::Agent, 1, 7_000);
        recorder.seen(ids[2], Side::Agent, 3, 7_000);
        recorder.seen(ids[1], Side::Agent, 2, 7_000); // after a later message
        recorder.seen(ids[1], Side::Customer, 9, 7_000);
        recorder.seen(ids[2], Side::Customer, 3, 7_000); // `seq` is below an earlier message's
        recorder.acknowledged(ids[1], 2, 7_000); // the customer saw another `seq`
        recorder.acknowledged(ids[2], 4, 7_000); // both sides saw another `seq`
        let faults = recorder.close().faults;
        assert_eq!((faults.lost, faults.duplicated, faults.misordered), (0, 1, 4));
    }

    #[test]
    fn unknown_messages_are_ignored() {
        let (mut recorder, _) = with(1);
        recorder.seen(MessageId { sender: 9, number: 0 }, Side::Agent, 1, 6_000);
        recorder.seen(MessageId { sender: 0, number: 1 }, Side::Agent, 1, 6_000);
        assert_eq!(recorder.open(), 1);
        let faults = recorder.close().faults;
        assert_eq!(
            (faults.unanswered, faults.count()),
            (1, 1),
            "only the sent message counts"
        );
    }
}
