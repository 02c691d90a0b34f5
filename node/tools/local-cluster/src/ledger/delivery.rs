//! Checks message delivery and agent assignment for one conversation during a load test.
//!
//! If a test uses several load generators, each keeps a ledger for its own clients. Duplicates and ordering errors are
//! detected per client. Losses, conflicting positions and double assignments are detected after
//! [`DeliveryLedger::merge`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The highest message number that is tracked, so that a corrupt number cannot cause a huge allocation.
const NUMBERS_MAX: u32 = 1 << 20;

/// The customer or agent side of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Side {
    /// The conversation's customer.
    Customer,
    /// Any agent who handles the conversation.
    Agent,
}

/// Identifies a sequence of messages in a load test conversation. Messages are numbered from 0 within each stream.
///
/// The customer has one stream. Each load generator has one more, which all of its agents share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stream(u16);

impl Stream {
    /// The stream of messages that the customer sends.
    pub const CUSTOMER: Self = Self(0);

    /// Returns the stream of messages sent by the agents of the load generator with index `generator`.
    pub fn agents_of(generator: usize) -> Self {
        Self(generator as u16 + 1)
    }

    /// Returns the stream for messages that `side` sends from the load generator with index `generator`.
    pub fn of(side: Side, generator: usize) -> Self {
        match side {
            Side::Customer => Self::CUSTOMER,
            Side::Agent => Self::agents_of(generator),
        }
    }

    /// Returns the side that sends this stream.
    pub fn side(self) -> Side {
        if self == Self::CUSTOMER {
            Side::Customer
        } else {
            Side::Agent
        }
    }

    /// Returns the label that identifies the stream in a message's text: `c`, `a`, `a1`, ...
    pub fn letter(self) -> String {
        match self.0 {
            0 => "c".to_owned(),
            1 => "a".to_owned(),
            n => format!("a{}", n - 1),
        }
    }

    /// Parses a label produced by [`Stream::letter`]. Returns `None` if the label is invalid.
    pub fn from_letter(text: &str) -> Option<Self> {
        match text {
            "c" => Some(Self::CUSTOMER),
            "a" => Some(Self(1)),
            _ => Some(Self::agents_of(text.strip_prefix('a')?.parse::<u16>().ok()?.into())),
        }
    }
}

/// An acknowledged message that either the customer or the agent has not received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unseen {
    /// The message's stream and its number within that stream.
    pub message: (Stream, u32),
    /// The message's position in the transcript, as reported in its acknowledgment.
    pub seq: u64,
    /// The side that has not received the message.
    pub by: Side,
}

/// Counts of violated delivery guarantees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Faults {
    /// The number of acknowledged messages that did not reach both the customer and an agent.
    pub lost: u64,
    /// The number of times that a client received a message that it already had.
    pub duplicated: u64,
    /// The number of messages that arrived out of order or had inconsistent transcript positions. A position is
    /// inconsistent if two clients disagree on it, or if it differs from the acknowledgment.
    pub misordered: u64,
    /// The number of times that one conversation was assigned to two agents at once.
    pub doubly_assigned: u64,
    /// The number of assignments that exceeded an agent's capacity. The ledger does not detect these, so the caller
    /// must count them.
    pub over_capacity: u64,
    /// The number of commands that were neither acknowledged nor rejected.
    pub unanswered: u64,
    /// The number of times that a client found transcript entries missing, even if it recovered them. The ledger does
    /// not detect these, so the caller must count them.
    pub gaps: u64,
}

impl Faults {
    /// Returns each count with its label.
    pub fn all(&self) -> [(&'static str, u64); 7] {
        [
            ("lost", self.lost),
            ("duplicated", self.duplicated),
            ("misordered", self.misordered),
            ("doubly assigned", self.doubly_assigned),
            ("over capacity", self.over_capacity),
            ("unanswered", self.unanswered),
            ("gaps", self.gaps),
        ]
    }

    /// Returns the total number of violations of all kinds.
    pub fn count(&self) -> u64 {
        self.all().iter().map(|(_, count)| count).sum()
    }

    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        self.lost += other.lost;
        self.duplicated += other.duplicated;
        self.misordered += other.misordered;
        self.doubly_assigned += other.doubly_assigned;
        self.over_capacity += other.over_capacity;
        self.unanswered += other.unanswered;
        self.gaps += other.gaps;
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(from = "(u8, u64)", into = "(u8, u64)")]
struct Message {
    intended_us: u64,
    seq: Option<u64>,
    /// Whether this load generator sent the message.
    sent: bool,
    acknowledged: bool,
    refused: bool,
    seen: [bool; 2],
}

/// Encodes a message's delivery state compactly for the load test's coordinator. The result is a set of bit flags and
/// the transcript position (0 if unknown).
impl From<Message> for (u8, u64) {
    fn from(message: Message) -> Self {
        let [customer, agent] = message.seen;
        let flags = [message.sent, message.acknowledged, message.refused, customer, agent];
        let bits = flags.iter().rev().fold(0, |bits, is| bits << 1 | u8::from(*is));
        (bits, message.seq.unwrap_or(0))
    }
}

impl From<(u8, u64)> for Message {
    fn from((bits, seq): (u8, u64)) -> Self {
        let is = |n: u8| bits >> n & 1 == 1;
        Self {
            intended_us: 0,
            seq: (seq > 0).then_some(seq),
            sent: is(0),
            acknowledged: is(1),
            refused: is(2),
            seen: [is(3), is(4)],
        }
    }
}

impl Message {
    /// Returns whether the message needs no further tracking: it was rejected, or it was acknowledged and reached all
    /// of this load generator's clients.
    ///
    /// `readers` indicates whether this generator simulates the customer (index 0) and the agent (index 1).
    fn settled(&self, readers: [bool; 2]) -> bool {
        let seen = |side: usize| self.seen[side] || !readers[side];
        self.refused || (self.acknowledged && seen(0) && seen(1))
    }
}

/// The delivery progress of one client in the conversation, either the customer or an agent.
#[derive(Clone, Debug)]
struct Reader {
    /// The agent's index, or `None` for the customer.
    agent: Option<usize>,
    last_seq: u64,
    /// For each stream, the lowest message number that this client may receive next. A lower number is a duplicate or
    /// out of order.
    next: Vec<(Stream, u32)>,
}

/// An assignment of the conversation to an agent, with the cluster's timestamps of its start and end.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Ownership {
    epoch: u64,
    agent: usize,
    from_ms: u64,
    until_ms: Option<u64>,
}

/// A record of one conversation's message deliveries and agent assignments, used to detect faults in a load test.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeliveryLedger {
    messages: Vec<(Stream, Vec<Message>)>,
    owners: Vec<Ownership>,
    faults: Faults,
    #[serde(skip)]
    readers: Vec<Reader>,
    /// Whether this load generator is known to simulate the customer (index 0) and the agent (index 1).
    #[serde(skip)]
    here: [bool; 2],
    #[serde(skip)]
    open: u32,
}

impl Default for DeliveryLedger {
    fn default() -> Self {
        Self {
            messages: Vec::new(),
            owners: Vec::new(),
            faults: Faults::default(),
            readers: Vec::new(),
            here: [true; 2],
            open: 0,
        }
    }
}

impl Reader {
    fn next(&self, stream: Stream) -> u32 {
        let of = self.next.iter().find(|(of, _)| *of == stream);
        of.map_or(0, |(_, next)| *next)
    }

    fn expect(&mut self, stream: Stream, number: u32) {
        match self.next.iter_mut().find(|(of, _)| *of == stream) {
            Some((_, next)) => *next = number,
            None => self.next.push((stream, number)),
        }
    }
}

impl DeliveryLedger {
    /// Creates a ledger for a conversation that may be split across load generators. `customer_is_here` indicates
    /// whether this generator simulates the customer.
    pub fn in_part(customer_is_here: bool) -> Self {
        Self {
            here: [customer_is_here, false],
            ..Self::default()
        }
    }

    /// Returns whether nothing has been recorded.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.owners.is_empty() && self.faults == Faults::default()
    }

    fn stream(&mut self, stream: Stream) -> &mut Vec<Message> {
        let at = match self.messages.iter().position(|(of, _)| *of == stream) {
            Some(at) => at,
            None => {
                self.messages.push((stream, Vec::new()));
                self.messages.len() - 1
            }
        };
        &mut self.messages[at].1
    }

    /// Records a sent message that was scheduled for time `intended_us` (in microseconds), and returns its number in
    /// `stream`.
    pub fn sent(&mut self, stream: Stream, intended_us: u64) -> u32 {
        let messages = self.stream(stream);
        messages.push(Message {
            intended_us,
            sent: true,
            ..Message::default()
        });
        let number = messages.len() as u32 - 1;
        self.open += 1;
        number
    }

    /// Records that a message was acknowledged at the transcript position `seq`. Returns its scheduled send time in
    /// microseconds, or `None` if the message is unknown.
    pub fn acknowledged(&mut self, stream: Stream, number: u32, seq: u64) -> Option<u64> {
        let here = self.here;
        let message = self.stream(stream).get_mut(number as usize)?;
        message.acknowledged = true;
        let elsewhere = *message.seq.get_or_insert(seq) != seq;
        let (settled, intended_us) = (message.settled(here), message.intended_us);
        self.faults.misordered += u64::from(elsewhere);
        self.open -= u32::from(settled);
        Some(intended_us)
    }

    /// Records that a message was rejected.
    pub fn refused(&mut self, stream: Stream, number: u32) {
        let here = self.here;
        if let Some(message) = self.stream(stream).get_mut(number as usize)
            && !message.settled(here)
        {
            message.refused = true;
            self.open -= 1;
        }
    }

    fn reader(&mut self, agent: Option<usize>) -> usize {
        if let Some(at) = self.readers.iter().position(|reader| reader.agent == agent) {
            return at;
        }
        self.readers.push(Reader {
            agent,
            last_seq: 0,
            next: Vec::new(),
        });
        self.readers.len() - 1
    }

    /// Records that a client received a message at the transcript position `seq`. `agent` is the receiving agent's
    /// index, or `None` for the customer.
    ///
    /// Returns the message's scheduled send time in microseconds if this is its first delivery to the other party, and
    /// `None` otherwise. The time is 0 if another load generator sent the message.
    pub fn seen(&mut self, stream: Stream, number: u32, agent: Option<usize>, seq: u64) -> Option<u64> {
        if number > NUMBERS_MAX {
            return None;
        }
        let (here, by) = (self.here, usize::from(agent.is_some()));
        let at = self.reader(agent);
        let (next, last_seq) = (self.readers[at].next(stream), self.readers[at].last_seq);
        let messages = self.stream(stream);
        if messages.len() <= number as usize {
            // Sent by another generator.
            messages.resize(number as usize + 1, Message::default());
        }
        let message = &mut messages[number as usize];
        let (settled, was_seen) = (message.settled(here), message.seen[by]);
        let late = number < next;
        let elsewhere = !late && *message.seq.get_or_insert(seq) != seq;
        message.seen[by] = true;
        let settles = message.sent && !settled && message.settled(here);
        let intended_us = message.intended_us;
        if late {
            // A number that the reader skipped is out of order. Any other is a duplicate.
            if was_seen {
                self.faults.duplicated += 1
            } else {
                self.faults.misordered += 1
            }
        } else {
            self.faults.misordered += u64::from(seq <= last_seq || elsewhere);
            self.readers[at].expect(stream, number + 1);
        }
        let reader = &mut self.readers[at];
        reader.last_seq = reader.last_seq.max(seq);
        self.open -= u32::from(settles);
        (!was_seen && by != stream.side() as usize).then_some(intended_us)
    }

    /// Records that the conversation was assigned to `agent`. `from_ms` is the cluster's timestamp of the assignment,
    /// in milliseconds.
    pub fn assigned(&mut self, epoch: u64, agent: usize, from_ms: u64) {
        if !self
            .owners
            .iter()
            .any(|owner| owner.epoch == epoch && owner.agent == agent)
        {
            self.owners.push(Ownership {
                epoch,
                agent,
                from_ms,
                until_ms: None,
            });
        }
    }

    /// Records that the assignment to `agent` ended. `at_ms` is the cluster's timestamp of the end, in milliseconds.
    pub fn unassigned(&mut self, agent: usize, at_ms: u64) {
        let of_agent = |owner: &&mut Ownership| owner.agent == agent && owner.until_ms.is_none();
        if let Some(owner) = self.owners.iter_mut().rev().find(of_agent) {
            owner.until_ms = Some(at_ms);
        }
    }

    fn all(&self) -> impl Iterator<Item = ((Stream, u32), &Message)> {
        self.messages.iter().flat_map(|(stream, messages)| {
            let ids = (0..).map(|number| (*stream, number));
            ids.zip(messages)
        })
    }

    /// Returns each acknowledged message as its stream and number, with its transcript position (0 if unknown).
    pub fn places(&self) -> impl Iterator<Item = ((Stream, u32), u64)> {
        let acknowledged = self.all().filter(|(_, message)| message.acknowledged);
        acknowledged.map(|(id, message)| (id, message.seq.unwrap_or(0)))
    }

    /// Returns the number of sent messages that still await a response or a delivery.
    pub fn open(&self) -> u32 {
        self.open
    }

    /// Merges in another load generator's ledger of the same conversation.
    pub fn merge(&mut self, other: Self) {
        for (stream, theirs) in other.messages {
            let mut elsewhere = 0;
            let ours = self.stream(stream);
            if ours.len() < theirs.len() {
                ours.resize(theirs.len(), Message::default());
            }
            for (message, their) in ours.iter_mut().zip(theirs) {
                message.sent |= their.sent;
                message.acknowledged |= their.acknowledged;
                message.refused |= their.refused;
                (0..2).for_each(|side| message.seen[side] |= their.seen[side]);
                elsewhere += u64::from(matches!((message.seq, their.seq), (Some(a), Some(b)) if a != b));
                message.seq = message.seq.or(their.seq);
            }
            self.faults.misordered += elsewhere;
        }
        self.owners.extend(other.owners);
        self.faults.add(&other.faults);
    }

    /// Returns the number of acknowledged messages.
    pub fn acknowledgements(&self) -> u64 {
        self.places().count() as u64
    }

    /// Returns the acknowledged messages that the customer or the agent has not received.
    pub fn lost(&self) -> impl Iterator<Item = Unseen> {
        let lost = self
            .all()
            .filter(|(_, message)| message.acknowledged && message.seen != [true; 2]);
        lost.map(|(id, message)| Unseen {
            message: id,
            seq: message.seq.unwrap_or(0),
            by: if message.seen[0] { Side::Agent } else { Side::Customer },
        })
    }

    /// Counts the messages that the ledger `sender` records as acknowledged but that no client in this ledger received.
    ///
    /// Use this to check an observer, who only follows the conversation and has a separate ledger.
    pub fn missed(&self, sender: &Self) -> u64 {
        let seen = self.all().filter(|(_, message)| message.seen.contains(&true));
        let seen: BTreeSet<(Stream, u32)> = seen.map(|(id, _)| id).collect();
        sender.places().filter(|(id, _)| !seen.contains(id)).count() as u64
    }

    /// Returns the final violation counts. Messages that still await a delivery or a response count as lost or
    /// unanswered.
    pub fn close(&self) -> Faults {
        let mut faults = self.faults;
        faults.lost += self.lost().count() as u64;
        for (_, message) in self.all() {
            faults.unanswered += u64::from(message.sent && !message.acknowledged && !message.refused);
        }
        let mut owners = self.owners.clone();
        owners.sort_by_key(|owner| owner.epoch);
        let twice = |pair: &[Ownership]| {
            let overlap = pair[0].until_ms.is_none_or(|until_ms| until_ms > pair[1].from_ms);
            pair[0].agent != pair[1].agent && (pair[0].epoch == pair[1].epoch || overlap)
        };
        faults.doubly_assigned += owners.windows(2).filter(|pair| twice(pair)).count() as u64;
        faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(messages: u32) -> DeliveryLedger {
        let mut ledger = DeliveryLedger::default();
        for n in 0..messages {
            assert_eq!(ledger.sent(Stream::CUSTOMER, 100 * u64::from(n)), n);
        }
        ledger
    }

    fn both_see(ledger: &mut DeliveryLedger, number: u32, seq: u64) {
        ledger.seen(Stream::CUSTOMER, number, None, seq);
        ledger.seen(Stream::CUSTOMER, number, Some(7), seq);
        ledger.acknowledged(Stream::CUSTOMER, number, seq);
    }

    #[test]
    fn correct_delivery_has_no_faults() {
        let mut ledger = with(3);
        assert_eq!(ledger.seen(Stream::CUSTOMER, 0, None, 5), None, "the sender itself");
        assert_eq!(ledger.seen(Stream::CUSTOMER, 0, Some(7), 5), Some(0));
        assert_eq!(ledger.acknowledged(Stream::CUSTOMER, 0, 5), Some(0));
        ledger.refused(Stream::CUSTOMER, 1);
        both_see(&mut ledger, 2, 8);
        assert_eq!((ledger.open(), ledger.close()), (0, Faults::default()));
        // The next assignee reads from the beginning.
        assert_eq!(ledger.seen(Stream::CUSTOMER, 0, Some(9), 5), None);
        ledger.seen(Stream::CUSTOMER, 2, Some(9), 8);
        assert_eq!(ledger.close(), Faults::default());
    }

    #[test]
    fn lost_and_unanswered_are_counted_separately() {
        let mut ledger = with(3);
        ledger.acknowledged(Stream::CUSTOMER, 0, 1);
        ledger.seen(Stream::CUSTOMER, 0, None, 1);
        ledger.refused(Stream::CUSTOMER, 1);
        assert_eq!(ledger.open(), 2);
        let faults = ledger.close();
        assert_eq!((faults.lost, faults.unanswered, faults.count()), (1, 1, 2));
        let lost: Vec<_> = ledger.lost().map(|lost| (lost.message, lost.seq, lost.by)).collect();
        assert_eq!(
            lost,
            [((Stream::CUSTOMER, 0), 1, Side::Agent)],
            "the agent missed message 0"
        );
    }

    #[test]
    fn detects_duplicates_and_reordering() {
        let mut ledger = with(3);
        both_see(&mut ledger, 0, 1);
        ledger.seen(Stream::CUSTOMER, 0, Some(7), 1);
        assert_eq!(ledger.close().duplicated, 1);
        ledger.seen(Stream::CUSTOMER, 0, Some(7), 4); // the same message at another position
        assert_eq!(ledger.close().duplicated, 2);
        ledger.seen(Stream::CUSTOMER, 2, Some(7), 6);
        ledger.seen(Stream::CUSTOMER, 1, Some(7), 5); // after a later one
        assert_eq!(ledger.close().misordered, 1);
        ledger.acknowledged(Stream::CUSTOMER, 2, 8); // conflicts with the delivered position
        assert_eq!(ledger.close().misordered, 2);
    }

    #[test]
    fn a_follower_that_skips_a_message_has_missed_it() {
        let mut sender = with(3);
        both_see(&mut sender, 0, 1);
        both_see(&mut sender, 1, 2);
        let mut follower = DeliveryLedger::default();
        follower.seen(Stream::CUSTOMER, 1, Some(0), 2);
        follower.seen(Stream::CUSTOMER, 2, Some(0), 3);
        assert_eq!(
            follower.missed(&sender),
            1,
            "an unacknowledged message does not make up for it"
        );
        follower.seen(Stream::CUSTOMER, 0, Some(0), 1);
        let faults = follower.close();
        assert_eq!((follower.missed(&sender), faults.misordered, faults.count()), (0, 1, 1));
    }

    #[test]
    fn detects_overlapping_assignments() {
        let owners = |list: &[(u64, usize, u64, Option<u64>)]| {
            let mut ledger = DeliveryLedger::default();
            for &(epoch, agent, from_ms, until_ms) in list {
                ledger.assigned(epoch, agent, from_ms);
                if let Some(until_ms) = until_ms {
                    ledger.unassigned(agent, until_ms);
                }
            }
            ledger.close().doubly_assigned
        };
        assert_eq!(owners(&[(1, 4, 10, Some(20)), (2, 5, 20, None)]), 0);
        assert_eq!(
            owners(&[(2, 5, 20, None), (1, 4, 10, Some(20))]),
            0,
            "recording order does not matter"
        );
        assert_eq!(owners(&[(1, 4, 10, Some(30)), (2, 5, 20, None)]), 1, "overlap");
        assert_eq!(owners(&[(1, 4, 10, None), (2, 5, 20, None)]), 1, "never ended");
        assert_eq!(owners(&[(1, 4, 10, Some(20)), (1, 5, 20, None)]), 1, "same epoch");
        assert_eq!(
            owners(&[(1, 4, 10, None), (1, 4, 10, None)]),
            0,
            "duplicate notification"
        );
    }

    const FIRST: Stream = Stream(1);

    /// Returns the ledgers of two load generators, one simulating the customer and one the agent. The customer sends
    /// two messages, and the agent receives both and sends one reply.
    fn two_sides() -> (DeliveryLedger, DeliveryLedger) {
        let (mut customers, mut agents) = (DeliveryLedger::in_part(true), DeliveryLedger::in_part(false));
        for (number, seq) in [(0, 3), (1, 4)] {
            assert_eq!(customers.sent(Stream::CUSTOMER, 10), number);
            customers.seen(Stream::CUSTOMER, number, None, seq);
            customers.acknowledged(Stream::CUSTOMER, number, seq);
            assert_eq!(agents.seen(Stream::CUSTOMER, number, Some(7), seq), Some(0));
        }
        agents.sent(FIRST, 20);
        agents.acknowledged(FIRST, 0, 5);
        agents.seen(FIRST, 0, Some(7), 5);
        (customers, agents)
    }

    fn wired(ledger: &DeliveryLedger) -> DeliveryLedger {
        serde_json::from_str(&serde_json::to_string(ledger).unwrap()).unwrap()
    }

    fn merged(customers: &DeliveryLedger, agents: &DeliveryLedger) -> Faults {
        let mut whole = wired(customers);
        whole.merge(wired(agents));
        let mut other_way = wired(agents);
        other_way.merge(wired(customers));
        assert_eq!(whole.close(), other_way.close(), "merge order does not matter");
        whole.close()
    }

    #[test]
    fn stream_labels_round_trip() {
        for stream in [Stream::CUSTOMER, Stream::agents_of(0), Stream::agents_of(12)] {
            assert_eq!(Stream::from_letter(&stream.letter()), Some(stream));
        }
        assert_eq!(Stream::agents_of(0).letter(), "a");
        assert_eq!((Stream::from_letter("b"), Stream::from_letter("ax")), (None, None));
    }

    #[test]
    fn consistent_partial_ledgers_have_no_faults() {
        let (mut customers, agents) = two_sides();
        assert_eq!(
            (customers.open(), agents.open()),
            (0, 0),
            "no local deliveries are pending"
        );
        customers.seen(FIRST, 0, None, 5);
        assert_eq!(merged(&customers, &agents), Faults::default());
        customers.merge(agents);
        assert_eq!(customers.acknowledgements(), 3);
    }

    #[test]
    fn a_message_that_the_other_generator_did_not_see_is_lost() {
        let (customers, agents) = two_sides();
        let faults = merged(&customers, &agents);
        assert_eq!(
            (faults.lost, faults.count()),
            (1, 1),
            "the customer did not receive the reply"
        );
    }

    #[test]
    fn detects_duplicates_and_reordering_across_generators() {
        let (mut customers, mut agents) = two_sides();
        customers.seen(FIRST, 0, None, 5);
        customers.seen(FIRST, 0, None, 5);
        assert_eq!(merged(&customers, &agents).duplicated, 1);
        agents.sent(FIRST, 30);
        agents.sent(FIRST, 31);
        for (number, seq) in [(1, 6), (2, 7)] {
            agents.acknowledged(FIRST, number, seq);
            agents.seen(FIRST, number, Some(7), seq);
        }
        customers.seen(FIRST, 2, None, 7);
        customers.seen(FIRST, 1, None, 6);
        let faults = merged(&customers, &agents);
        assert_eq!((faults.misordered, faults.duplicated, faults.lost), (1, 1, 0));
    }

    #[test]
    fn conflicting_positions_are_detected_only_after_merge() {
        let (mut customers, agents) = two_sides();
        customers.seen(FIRST, 0, None, 6);
        assert_eq!((customers.close().misordered, agents.close().misordered), (0, 0));
        assert_eq!(merged(&customers, &agents).misordered, 1);
    }

    #[test]
    fn merge_compares_assignments_across_generators() {
        let owner = |epoch, agent, from_ms, until_ms| {
            let mut ledger = DeliveryLedger::in_part(false);
            ledger.assigned(epoch, agent, from_ms);
            ledger.unassigned(agent, until_ms);
            ledger
        };
        assert_eq!(merged(&owner(1, 4, 10, 20), &owner(2, 5, 20, 30)).doubly_assigned, 0);
        assert_eq!(merged(&owner(1, 4, 10, 25), &owner(2, 5, 20, 30)).doubly_assigned, 1);
    }

    #[test]
    fn generators_number_agent_messages_independently() {
        let (mut customers, mut agents) = two_sides();
        customers.seen(FIRST, 0, None, 5);
        let mut others = DeliveryLedger::in_part(false);
        let second = Stream::agents_of(1);
        for (number, seq) in [(0, 3), (1, 4)] {
            others.seen(Stream::CUSTOMER, number, Some(8), seq);
        }
        assert_eq!(others.sent(second, 50), 0);
        others.acknowledged(second, 0, 9);
        others.seen(second, 0, Some(8), 9);
        customers.seen(second, 0, None, 9);
        agents.merge(others);
        assert_eq!(merged(&customers, &agents), Faults::default());
    }
}
