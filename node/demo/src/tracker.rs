//! Counts what the simulated clients do and keeps a [`Ledger`] per conversation until its transcript has been verified.
//!
//! A message is identified by its sender and text. The scenarios never repeat a sentence within a conversation.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::{Duration, Instant};

use local_cluster::ledger::{Ledger, Side, ViolationKind};
use parking_lot::Mutex;
use routing::ids::{ConversationId, Seq};
use serde::Serialize;

/// A message's sender and text, and its position in a transcript.
pub(super) type StoredMessage = ((Side, String), Seq);

/// A conversation that has not been verified yet.
#[derive(Debug, Default)]
struct Tracked {
    ledger: Ledger<(Side, String), Seq>,
    /// The close was acknowledged, or both sides saw it.
    closed: bool,
    answered: bool,
}

/// Numbers for people.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Totals {
    /// Conversations that simulated customers began.
    pub started: u64,
    /// Of those, met an agent.
    pub answered: u64,
    /// Of those, ended.
    pub closed: u64,
    /// Customers whose patience ended before an agent came.
    pub gave_up: u64,
    /// Messages whose acknowledgement came.
    pub acknowledged: u64,
    /// Messages that were refused.
    pub refused: u64,
    /// Conversations that were read back and compared.
    pub read_back: u64,
    /// Messages that were found again, counting every node that was asked.
    pub found: u64,
    /// Acknowledged messages that were missing, or not as acknowledged.
    pub lost: u64,
    /// Messages that were there twice.
    pub duplicated: u64,
    /// Times a client was given an entry that did not follow on the one before (it then reads again).
    pub gaps: u64,
}

/// What clients went through when a node was killed.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Outage {
    /// Which node.
    pub node: u64,
    /// When, Unix milliseconds.
    pub at_ms: u64,
    /// Longest that a simulated client waited for an acknowledgement, of what it sent from shortly before the kill until
    /// five seconds after it; counted from the kill on.
    pub longest_ack_ms: u64,
    /// How many acknowledgements that is the longest of.
    pub acknowledgements: u64,
    /// Clients that lost their connection.
    pub disconnected: u64,
    /// Longest time without a connection.
    pub longest_reconnect_ms: u64,
    /// Shards that the node led, and how long each was without a leader.
    pub elections: BTreeMap<u32, u64>,
    #[serde(skip)]
    since: Instant,
}

/// How long after a kill what is sent still tells of it.
const OUTAGE_WINDOW: Duration = Duration::from_secs(5);
/// Faults that are kept in words; all are counted.
const FAULTS_MAX: usize = 100;
/// Seconds of history for the page.
const HISTORY_S: usize = 60;
/// The most conversations that are tracked at once.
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

/// The statistics and ledgers that all simulated clients share.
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
    /// A customer's conversation was acknowledged.
    pub(super) fn started(&self, conversation: ConversationId, first: &str, took: Duration) {
        let mut state = self.state.lock();
        state.totals.started += 1;
        if state.open.len() < OPEN_MAX {
            state.open.entry(conversation).or_default();
        }
        self.acked(&mut state, conversation, Side::Customer, first, None, took);
    }

    /// A message was acknowledged.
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

    /// A command that is no message was acknowledged: it counts for the pause only.
    pub(super) fn done(&self, took: Duration) {
        waited(&mut self.state.lock(), took);
    }

    /// Counts a rejected message.
    pub(super) fn refused(&self) {
        self.state.lock().totals.refused += 1;
    }

    /// An agent came.
    pub(super) fn answered(&self, conversation: ConversationId) {
        let mut state = self.state.lock();
        if let Some(tracked) = state.open.get_mut(&conversation)
            && !std::mem::replace(&mut tracked.answered, true)
        {
            state.totals.answered += 1;
        }
    }

    /// It has ended, and may be read back.
    pub(super) fn closed(&self, conversation: ConversationId) {
        let mut state = self.state.lock();
        if let Some(tracked) = state.open.get_mut(&conversation)
            && !std::mem::replace(&mut tracked.closed, true)
        {
            state.totals.closed += 1;
            state.to_read.push_back((Instant::now(), conversation));
        }
    }

    /// A customer's patience ended.
    pub(super) fn gave_up(&self) {
        self.state.lock().totals.gave_up += 1;
    }

    /// A client saw a gap.
    pub(super) fn gap(&self) {
        self.state.lock().totals.gaps += 1;
    }

    /// A node is about to be killed.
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

    /// A client was without a connection for so long, until now.
    pub(super) fn reconnected(&self, took: Duration) {
        let mut state = self.state.lock();
        if let Some(outage) = &mut state.outage
            && outage.since.elapsed() < OUTAGE_WINDOW + took
        {
            outage.disconnected += 1;
            outage.longest_reconnect_ms = outage.longest_reconnect_ms.max(took.as_millis() as u64);
        }
    }

    /// A shard has a leader again; how long it had none, if it lost the one before at the last kill.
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

    /// What clients went through at the last kill.
    pub(super) fn outage(&self) -> Option<Outage> {
        self.state.lock().outage.clone()
    }

    /// The numbers.
    pub(super) fn totals(&self) -> Totals {
        self.state.lock().totals
    }

    /// Something is wrong that no message shows.
    pub(super) fn fault(&self, text: String) {
        let mut state = self.state.lock();
        if state.faults.len() < FAULTS_MAX && !state.faults.contains(&text) {
            state.faults.push(text);
        }
    }

    /// What was found wrong, in sentences.
    pub(super) fn faults(&self) -> Vec<String> {
        self.state.lock().faults.clone()
    }

    /// Acknowledgements in each of the last sixty seconds, the oldest first, the current second left out.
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

    /// A conversation that ended at least `ago` ago and was not yet read back.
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

    /// Audits the transcript that each node returned and stops tracking the conversation.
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
                    // The demo's user may write in any conversation, so only acknowledgements are recorded.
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
    // Sent before the window's end, and not settled before the kill.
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

    fn said(seq: Seq, by: Side, text: &str) -> StoredMessage {
        ((by, text.to_owned()), seq)
    }

    fn tracker() -> Tracker {
        let tracker = Tracker::default();
        tracker.started(CONVERSATION, "hello", Duration::ZERO);
        tracker.acknowledged(CONVERSATION, Side::Agent, "how can I help?", Some(3), Duration::ZERO);
        tracker
    }

    #[test]
    fn what_is_all_there_is_found() {
        let tracker = tracker();
        let all = vec![
            said(1, Side::Customer, "hello"),
            said(3, Side::Agent, "how can I help?"),
            said(4, Side::Customer, "never acknowledged, but there: allowed"),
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
    fn what_is_missing_twice_or_elsewhere_is_told() {
        let tracker = tracker();
        let missing = vec![said(1, Side::Customer, "hello")];
        let twice = vec![
            said(1, Side::Customer, "hello"),
            said(2, Side::Customer, "hello"),
            said(4, Side::Agent, "how can I help?"),
        ];
        tracker.compare(CONVERSATION, &[(1, missing), (2, twice)]);
        let totals = tracker.totals();
        assert_eq!((totals.found, totals.lost, totals.duplicated), (2, 2, 1));
        let faults = tracker.faults();
        assert_eq!(faults.len(), 3, "{faults:#?}");
        assert!(faults[0].contains("node 1") && faults[0].contains("how can I help?"));
    }

    #[test]
    fn the_pause_is_the_longest_wait_since_the_kill() {
        let tracker = tracker();
        tracker.outage_begins(2, 1_000);
        tracker.acknowledged(CONVERSATION, Side::Customer, "a", None, Duration::from_secs(9));
        let outage = tracker.outage().expect("it has begun");
        assert_eq!(outage.acknowledgements, 1);
        assert!(
            outage.longest_ack_ms < 5_000,
            "what it waited before the kill does not count: {outage:?}"
        );
        assert_eq!(tracker.elected(1, 3), None, "another node's shard");
        assert!(tracker.elected(1, 2).is_some());
        assert_eq!(tracker.elected(1, 2), None, "told once");
    }

    #[test]
    fn only_what_ended_is_read_back() {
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
