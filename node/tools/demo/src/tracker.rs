//! Statistics about the demo's simulated clients. Each conversation's acknowledged messages are kept in a [`Ledger`]
//! until they have been compared with the stored transcript.
//!
//! A message is identified by its sender and text. This is unambiguous because simulated clients never repeat a message
//! within a conversation.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::{Duration, Instant};

use local_cluster::ledger::{Ledger, Side, ViolationKind};
use parking_lot::Mutex;
use routing::ids::{ConversationId, Seq};
use serde::Serialize;

/// A message's sender and text, and its position in a transcript.
pub(super) type StoredMessage = ((Side, String), Seq);

/// A conversation whose transcript has not yet been checked for lost or duplicated messages.
#[derive(Debug, Default)]
struct Tracked {
    ledger: Ledger<(Side, String), Seq>,
    /// Whether a simulated client has seen the conversation end.
    closed: bool,
    answered: bool,
}

/// The counters shown in the cluster panel and in the final summary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Totals {
    /// The number of conversations that simulated customers started.
    pub started: u64,
    /// The number of conversations that an agent answered.
    pub answered: u64,
    /// The number of conversations that ended.
    pub closed: u64,
    /// The number of customers who left before an agent answered.
    pub gave_up: u64,
    /// The number of messages that the cluster acknowledged.
    pub acknowledged: u64,
    /// The number of messages that the cluster rejected.
    pub refused: u64,
    /// The number of conversations whose transcripts were verified.
    pub read_back: u64,
    /// The number of acknowledged messages found in transcripts, counted once per node.
    pub found: u64,
    /// The number of acknowledged messages that were missing from a transcript or at the wrong position.
    pub lost: u64,
    /// The number of messages that were stored more than once.
    pub duplicated: u64,
    /// The number of times that a client detected a missing transcript entry and had to request it again.
    pub gaps: u64,
}

/// The impact of a killed node on the simulated clients.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Outage {
    /// The ID of the node that was killed.
    pub node: u64,
    /// The time when the node was killed, in Unix milliseconds.
    pub at_ms: u64,
    /// The longest time that a command waited for its acknowledgment after the node was killed, in milliseconds. Only
    /// commands that were already pending or were sent in the next five seconds count.
    pub longest_ack_ms: u64,
    /// The number of commands whose acknowledgment latency was measured during the outage.
    pub acknowledgements: u64,
    /// The number of clients that lost their connection and reconnected.
    pub disconnected: u64,
    /// The longest time that a client took to reconnect, in milliseconds.
    pub longest_reconnect_ms: u64,
    /// How long each shard took to elect a new leader, in milliseconds, by shard ID. Only shards that the killed node
    /// was leading are included.
    pub elections: BTreeMap<u32, u64>,
    #[serde(skip)]
    since: Instant,
}

/// The length of the measurement period after a node is killed. Client delays in this period are attributed to the
/// outage.
const OUTAGE_WINDOW: Duration = Duration::from_secs(5);
/// The maximum number of fault descriptions that are stored.
const FAULTS_MAX: usize = 100;
/// The length of the throughput history in the cluster panel, in seconds.
const HISTORY_S: usize = 60;
/// The maximum number of conversations that are tracked at once.
const OPEN_MAX: usize = 20_000;

#[derive(Default)]
struct State {
    totals: Totals,
    open: HashMap<ConversationId, Tracked>,
    to_read: VecDeque<(Instant, ConversationId)>,
    outage: Option<Outage>,
    faults: Vec<String>,
    per_second: VecDeque<(u64, u32)>,
}

/// The statistics and records of acknowledged messages, shared by all simulated clients.
pub(super) struct Tracker {
    state: Mutex<State>,
    began: Instant,
}

impl Default for Tracker {
    fn default() -> Self {
        Self {
            state: Mutex::default(),
            began: Instant::now(),
        }
    }
}

impl Tracker {
    /// Records a new conversation and its first message. `took` is the acknowledgment latency.
    pub(super) fn started(&self, conversation: ConversationId, first: &str, took: Duration) {
        let mut state = self.state.lock();
        state.totals.started += 1;
        if state.open.len() < OPEN_MAX {
            state.open.entry(conversation).or_default();
        }
        self.acked(&mut state, conversation, Side::Customer, first, None, took);
    }

    /// Records an acknowledged message. `took` is the acknowledgment latency.
    pub(super) fn acknowledged(
        &self,
        conversation: ConversationId,
        by: Side,
        text: &str,
        seq: Option<Seq>,
        took: Duration,
    ) {
        self.acked(&mut self.state.lock(), conversation, by, text, seq, took);
    }

    fn acked(
        &self,
        state: &mut State,
        conversation: ConversationId,
        by: Side,
        text: &str,
        seq: Option<Seq>,
        took: Duration,
    ) {
        state.totals.acknowledged += 1;
        if let Some(tracked) = state.open.get_mut(&conversation) {
            tracked.ledger.acknowledged((by, text.to_owned()), seq);
        }
        let second = self.began.elapsed().as_secs();
        match state.per_second.back_mut() {
            Some((at, count)) if *at == second => *count += 1,
            _ => state.per_second.push_back((second, 1)),
        }
        while state
            .per_second
            .front()
            .is_some_and(|(at, _)| at + (HISTORY_S as u64) < second)
        {
            state.per_second.pop_front();
        }
        waited(state, took);
    }

    /// Records how long the server took to acknowledge a command other than a chat message. The latency is used only to
    /// measure the impact of a killed node.
    pub(super) fn done(&self, took: Duration) {
        waited(&mut self.state.lock(), took);
    }

    /// Counts a rejected message.
    pub(super) fn refused(&self) {
        self.state.lock().totals.refused += 1;
    }

    /// Records that an agent answered the conversation. Repeated calls have no effect.
    pub(super) fn answered(&self, conversation: ConversationId) {
        let mut state = self.state.lock();
        if let Some(tracked) = state.open.get_mut(&conversation)
            && !std::mem::replace(&mut tracked.answered, true)
        {
            state.totals.answered += 1;
        }
    }

    /// Records that the conversation ended, and queues it for verification. Repeated calls have no effect.
    pub(super) fn closed(&self, conversation: ConversationId) {
        let mut state = self.state.lock();
        if let Some(tracked) = state.open.get_mut(&conversation)
            && !std::mem::replace(&mut tracked.closed, true)
        {
            state.totals.closed += 1;
            state.to_read.push_back((Instant::now(), conversation));
        }
    }

    /// Counts a customer who left before an agent answered.
    pub(super) fn gave_up(&self) {
        self.state.lock().totals.gave_up += 1;
    }

    /// Increments the number of times that a client detected a missing transcript entry.
    pub(super) fn gap(&self) {
        self.state.lock().totals.gaps += 1;
    }

    /// Starts measuring how the loss of `node` affects clients. Discards the measurements of the previous outage.
    pub(super) fn outage_begins(&self, node: u64, at_ms: u64) {
        self.state.lock().outage = Some(Outage {
            node,
            at_ms,
            longest_ack_ms: 0,
            acknowledgements: 0,
            disconnected: 0,
            longest_reconnect_ms: 0,
            elections: BTreeMap::new(),
            since: Instant::now(),
        });
    }

    /// Records that a client reconnected after being disconnected for `took`.
    pub(super) fn reconnected(&self, took: Duration) {
        let mut state = self.state.lock();
        if let Some(outage) = &mut state.outage
            && outage.since.elapsed() < OUTAGE_WINDOW + took
        {
            outage.disconnected += 1;
            outage.longest_reconnect_ms = outage.longest_reconnect_ms.max(took.as_millis() as u64);
        }
    }

    /// Records that `shard` has elected a new leader after its previous leader, node `lost_by`, was killed.
    ///
    /// Returns the time since the kill, in milliseconds. Returns `None` if the election is already recorded or was not
    /// caused by the latest outage.
    pub(super) fn elected(&self, shard: u32, lost_by: u64) -> Option<u64> {
        let mut state = self.state.lock();
        let outage = state.outage.as_mut().filter(|outage| outage.node == lost_by)?;
        let took = outage.since.elapsed();
        if took > OUTAGE_WINDOW || outage.elections.contains_key(&shard) {
            return None;
        }
        let took_ms = took.as_millis() as u64;
        outage.elections.insert(shard, took_ms);
        Some(took_ms)
    }

    /// Returns statistics on how the most recently killed node affected clients, or `None` if no node has been killed.
    pub(super) fn outage(&self) -> Option<Outage> {
        self.state.lock().outage.clone()
    }

    /// Returns a copy of the current counters.
    pub(super) fn totals(&self) -> Totals {
        self.state.lock().totals
    }

    /// Records a fault that is not tied to a message, such as diverged replicas. Duplicates are ignored.
    pub(super) fn fault(&self, text: String) {
        let mut state = self.state.lock();
        if state.faults.len() < FAULTS_MAX && !state.faults.contains(&text) {
            state.faults.push(text);
        }
    }

    /// Returns the descriptions of the recorded faults.
    pub(super) fn faults(&self) -> Vec<String> {
        self.state.lock().faults.clone()
    }

    /// Returns the number of acknowledged messages in each of the last 60 complete seconds, oldest first.
    pub(super) fn history(&self) -> Vec<u32> {
        let state = self.state.lock();
        let now = self.began.elapsed().as_secs();
        let mut history = vec![0; HISTORY_S];
        for (at, count) in &state.per_second {
            if let Some(back) = now.checked_sub(at + 1).filter(|back| *back < HISTORY_S as u64) {
                history[HISTORY_S - 1 - back as usize] = *count;
            }
        }
        history
    }

    /// Dequeues the next conversation whose transcript should be verified. Returns `None` if no queued conversation has
    /// been closed for at least `ago`.
    pub(super) fn next_to_read(&self, ago: Duration) -> Option<ConversationId> {
        let mut state = self.state.lock();
        if state.to_read.front().is_some_and(|(at, _)| at.elapsed() >= ago) {
            state.to_read.pop_front().map(|(_, conversation)| conversation)
        } else {
            None
        }
    }

    /// Returns the conversations that have not been verified yet.
    pub(super) fn not_read(&self) -> Vec<ConversationId> {
        self.state.lock().open.keys().copied().collect()
    }

    /// Compares each node's copy of a transcript with the acknowledged messages, and records any that were lost or
    /// duplicated. Then stops tracking the conversation.
    pub(super) fn compare(&self, conversation: ConversationId, answers: &[(u64, Vec<StoredMessage>)]) {
        let mut state = self.state.lock();
        let Some(tracked) = state.open.remove(&conversation) else {
            return;
        };
        state.totals.read_back += 1;
        for (node, stored) in answers {
            state.totals.found += tracked.ledger.acknowledgements() as u64;
            for violation in tracked.ledger.audit(stored.iter().cloned()) {
                match violation.kind {
                    ViolationKind::Lost | ViolationKind::Misplaced => {
                        state.totals.found -= 1;
                        state.totals.lost += 1;
                    }
                    ViolationKind::Duplicated => state.totals.duplicated += 1,
                    // The demo's user may write in any conversation, so only acknowledgments are recorded.
                    ViolationKind::Phantom | ViolationKind::StoredAfterRejection => continue,
                }
                if state.faults.len() < FAULTS_MAX {
                    state
                        .faults
                        .push(format!("{conversation}, read from node {node}: {violation}"));
                }
            }
        }
    }
}

fn waited(state: &mut State, took: Duration) {
    let Some(outage) = &mut state.outage else { return };
    let since_kill = outage.since.elapsed();
    // Count commands that were sent before the end of the window.
    if since_kill.saturating_sub(took) < OUTAGE_WINDOW {
        outage.acknowledgements += 1;
        let waited_ms = took.min(since_kill).as_millis() as u64;
        outage.longest_ack_ms = outage.longest_ack_ms.max(waited_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONVERSATION: ConversationId = ConversationId(7);

    fn stored_message(seq: Seq, by: Side, text: &str) -> StoredMessage {
        ((by, text.to_owned()), seq)
    }

    fn tracker() -> Tracker {
        let tracker = Tracker::default();
        tracker.started(CONVERSATION, "hello", Duration::ZERO);
        tracker.acknowledged(CONVERSATION, Side::Agent, "how can I help?", Some(3), Duration::ZERO);
        tracker
    }

    #[test]
    fn complete_transcripts_pass_verification() {
        let tracker = tracker();
        let all = vec![
            stored_message(1, Side::Customer, "hello"),
            stored_message(3, Side::Agent, "how can I help?"),
            stored_message(4, Side::Customer, "never acknowledged, but there: allowed"),
        ];
        tracker.compare(CONVERSATION, &[(1, all.clone()), (2, all)]);
        let totals = tracker.totals();
        assert_eq!(
            (totals.found, totals.lost, totals.duplicated, totals.read_back),
            (4, 0, 0, 1)
        );
        assert!(tracker.not_read().is_empty(), "it is no longer tracked");
    }

    #[test]
    fn lost_duplicated_and_misplaced_messages_are_reported() {
        let tracker = tracker();
        let missing = vec![stored_message(1, Side::Customer, "hello")];
        let twice = vec![
            stored_message(1, Side::Customer, "hello"),
            stored_message(2, Side::Customer, "hello"),
            stored_message(4, Side::Agent, "how can I help?"),
        ];
        tracker.compare(CONVERSATION, &[(1, missing), (2, twice)]);
        let totals = tracker.totals();
        assert_eq!((totals.found, totals.lost, totals.duplicated), (2, 2, 1));
        let faults = tracker.faults();
        assert_eq!(faults.len(), 3, "{faults:#?}");
        assert!(faults[0].contains("node 1") && faults[0].contains("how can I help?"));
    }

    #[test]
    fn outage_latency_is_measured_from_the_kill() {
        let tracker = tracker();
        tracker.outage_begins(2, 1_000);
        tracker.acknowledged(CONVERSATION, Side::Customer, "a", None, Duration::from_secs(9));
        let outage = tracker.outage().expect("the outage has begun");
        assert_eq!(outage.acknowledgements, 1);
        assert!(
            outage.longest_ack_ms < 5_000,
            "time before the kill does not count: {outage:?}"
        );
        assert_eq!(tracker.elected(1, 3), None, "another node's shard");
        assert!(tracker.elected(1, 2).is_some());
        assert_eq!(tracker.elected(1, 2), None, "an election is reported once");
    }

    #[test]
    fn only_closed_conversations_are_queued_for_verification() {
        let tracker = tracker();
        assert_eq!(tracker.next_to_read(Duration::ZERO), None);
        tracker.closed(CONVERSATION);
        tracker.closed(CONVERSATION);
        assert_eq!(tracker.totals().closed, 1);
        assert_eq!(tracker.next_to_read(Duration::from_secs(60)), None);
        assert_eq!(tracker.next_to_read(Duration::ZERO), Some(CONVERSATION));
        assert_eq!(tracker.next_to_read(Duration::ZERO), None);
    }
}
