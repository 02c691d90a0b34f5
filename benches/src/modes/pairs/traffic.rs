//! Sends messages in all conversations from one thread, and tracks each message's outcome. Messages are sent on
//! schedule regardless of the cluster's responses.
//!
//! Unlike [`crate::messages`], which is built for throughput, it uses the real client. The traffic therefore continues
//! through reconnects and reassignments, and every message's timeline is kept.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use client::Client;
use hdrhistogram::Histogram;
use local_cluster::ledger::{DeliveryLedger, Faults, Side, Stream};
use routing::event::Phase;
use routing::ids::{ConversationId, Epoch};
use tokio::task::JoinHandle;

use super::{Clients, Population};
use crate::messages::schedule::{Arrivals, Schedule};
use crate::modes::series::Span;
use crate::run::events::{ClientEventKind, ClientId, Purpose, WorldEvent, text_of};
use crate::run::record::{Summary, histogram, took};

/// The maximum time to wait for outstanding messages after the last one is sent.
const SETTLING: Duration = Duration::from_secs(30);
/// Above this rate, in messages per second, the sender wakes once per [`TICK`] instead of for each message and event.
/// Events have their own timestamps, and the delay in sending counts toward the measured latency.
const TICKS_ABOVE: f64 = 2_000.0;
const TICK: Duration = Duration::from_millis(1);

/// The parameters of the generated traffic: the message rate, the random seed, the message size, and whether customers,
/// agents or both send.
#[derive(Clone, Debug)]
pub(crate) struct Script {
    rate: f64,
    seed: u64,
    bytes: usize,
    sides: &'static [Side],
}

impl Script {
    /// Describes Poisson traffic of `rate` messages per second across all conversations. Each message has `bytes` bytes
    /// of text and is sent by one of `sides`.
    ///
    /// # Errors
    ///
    /// Fails if `rate` is not a positive, finite number or `bytes` exceeds the message size limit.
    pub(crate) fn new(rate: f64, seed: u64, bytes: usize, sides: &'static [Side]) -> Result<Self> {
        ensure!(rate > 0.0 && rate.is_finite(), "--rate must be greater than 0");
        ensure!(
            bytes <= routing::limits::BODY_MAX_BYTES,
            "--bytes exceeds the message size limit of 32 KiB"
        );
        Ok(Self {
            rate,
            seed,
            bytes,
            sides,
        })
    }
}

/// The timeline of one message, in microseconds from the start of the traffic. `u64::MAX` means that the event never
/// happened.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageTiming {
    pub pair: u32,
    pub side: Side,
    /// The index of the agent who sent the message, or `None` if the customer sent it.
    pub agent: Option<u32>,
    pub due_us: u64,
    /// The time at which the message was handed to the sending client, in microseconds since the traffic started.
    pub sent_us: u64,
    /// The time at which the message was acknowledged, in microseconds since the traffic started. `u64::MAX` if it
    /// never was.
    pub done_us: u64,
    /// The time at which the other participant received the message, in microseconds since the traffic started.
    /// `u64::MAX` if it never arrived.
    pub seen_us: u64,
}

impl MessageTiming {
    /// Returns the interval from the message's intended send time to its acknowledgment.
    pub(crate) fn span(&self) -> Span {
        Span {
            due_us: self.due_us,
            done_us: self.done_us,
        }
    }
}

/// The delivery record of a supervisor who follows a conversation without sending messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listener {
    pub ledger: DeliveryLedger,
    pub heard: u64,
}

/// The message timings, delivery faults and error counts of a finished traffic run.
pub(crate) struct TrafficResult {
    pub messages: Vec<MessageTiming>,
    pub accounts: Vec<DeliveryLedger>,
    pub faults: Faults,
    /// The number of rejected messages, by error code.
    pub refused: BTreeMap<String, u64>,
    /// The number of dropped connections and failed connection attempts.
    pub connections_lost: u64,
    /// The number of times that an agent lost an assignment involuntarily.
    pub owners_lost: u64,
    /// The number of clients that terminated, by reason.
    pub ended: BTreeMap<String, u64>,
    /// The delay from the intended to the actual send time, in microseconds.
    pub lag: Histogram<u64>,
    /// How late the async runtime's timers fired, in microseconds. High values indicate an overloaded load generator.
    pub late: Histogram<u64>,
    pub listeners: Vec<Listener>,
    /// The latency from a message's scheduled send time until each observing supervisor received it, in microseconds.
    pub listened: Histogram<u64>,
}

impl TrafficResult {
    /// Summarizes the latency from the intended send time to the acknowledgment, for the messages that match `which`.
    pub(crate) fn acknowledged(&self, which: impl Fn(&MessageTiming) -> bool) -> Summary {
        self.summary(which, |message| message.done_us)
    }

    /// Summarizes the latency from the intended send time to receipt by the other participant, for the messages that
    /// match `which`.
    pub(crate) fn delivered(&self, which: impl Fn(&MessageTiming) -> bool) -> Summary {
        self.summary(which, |message| message.seen_us)
    }

    fn summary(&self, which: impl Fn(&MessageTiming) -> bool, end: fn(&MessageTiming) -> u64) -> Summary {
        let mut all = histogram();
        let ended = self
            .messages
            .iter()
            .filter(|message| which(message) && end(message) != u64::MAX);
        ended.for_each(|message| took(&mut all, end(message).saturating_sub(message.due_us)));
        (&all).into()
    }
}

/// A handle to a running traffic generator. Dropping it stops the traffic.
pub(crate) struct Traffic {
    pub started: Instant,
    over: Arc<AtomicBool>,
    open: Arc<AtomicU64>,
    playing: JoinHandle<Result<TrafficResult>>,
}

impl Traffic {
    /// Starts generating traffic on a blocking thread.
    pub(crate) fn begin(crowd: Population, script: Script) -> Self {
        // Start after a short delay so that the first messages are not late.
        let started = Instant::now() + Duration::from_millis(20);
        let (over, open) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let talker = TrafficGenerator::new(crowd, script, started, Arc::clone(&over), Arc::clone(&open));
        Self {
            started,
            over,
            open,
            playing: tokio::task::spawn_blocking(move || talker.play()),
        }
    }

    /// Returns the time since the traffic started, in microseconds.
    pub(crate) fn now_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    /// Returns the number of messages that have been neither acknowledged nor rejected.
    pub(crate) fn open(&self) -> u64 {
        self.open.load(Ordering::Relaxed)
    }

    /// Stops sending, waits for outstanding messages to settle and returns the results.
    ///
    /// # Errors
    ///
    /// Fails if the generator thread panicked or its event channel closed.
    pub(crate) async fn end(mut self) -> Result<TrafficResult> {
        self.over.store(true, Ordering::Relaxed);
        (&mut self.playing).await?
    }
}

impl Drop for Traffic {
    /// Stops the generator thread when a run fails. Otherwise the runtime would wait for the thread forever, and the
    /// error would never be reported.
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
    }
}

struct TrafficGenerator {
    clients: Arc<Clients>,
    script: Script,
    started: Instant,
    over: Arc<AtomicBool>,
    open: Arc<AtomicU64>,
    crowd: Population,
    /// The sent messages of each conversation, as indexes into `TrafficResult::messages`. The customer and the agent
    /// have separate lists.
    numbers: Vec<[Vec<u32>; 2]>,
    result: TrafficResult,
    unanswered: u64,
    unsettled: u64,
}

impl TrafficGenerator {
    fn new(crowd: Population, script: Script, started: Instant, over: Arc<AtomicBool>, open: Arc<AtomicU64>) -> Self {
        let pairs = crowd.clients.pairs.len();
        Self {
            result: TrafficResult {
                messages: Vec::new(),
                accounts: vec![DeliveryLedger::default(); pairs],
                faults: Faults::default(),
                refused: BTreeMap::new(),
                connections_lost: 0,
                owners_lost: 0,
                ended: BTreeMap::new(),
                lag: histogram(),
                late: histogram(),
                listeners: vec![Listener::default(); crowd.clients.listeners.len()],
                listened: histogram(),
            },
            clients: Arc::clone(&crowd.clients),
            numbers: vec![Default::default(); pairs],
            unanswered: 0,
            unsettled: 0,
            script,
            started,
            over,
            open,
            crowd,
        }
    }

    fn at_us(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.started).as_micros() as u64
    }

    fn play(mut self) -> Result<TrafficResult> {
        self.crowd.wire.canary();
        for (pair, owner) in self.crowd.owners.iter().enumerate() {
            if let Some((agent, epoch)) = owner {
                self.result.accounts[pair].assigned(epoch.0, *agent, 0);
            }
        }
        let Script { rate, seed, sides, .. } = self.script;
        let senders = self.clients.pairs.len() * sides.len();
        let mut schedule = Schedule::new(Arrivals::Poisson, rate, senders, Duration::MAX, seed).peekable();
        while !self.over.load(Ordering::Relaxed)
            && let Some(&next) = schedule.peek()
        {
            let (due_us, now_us) = (next.at.as_micros() as u64, self.at_us(Instant::now()));
            if now_us >= due_us {
                schedule.next();
                self.say(
                    next.sender / sides.len(),
                    sides[next.sender % sides.len()],
                    due_us,
                    now_us,
                );
                self.hear_some();
            } else if rate > TICKS_ABOVE {
                std::thread::sleep(TICK);
                self.hear_some();
            } else {
                // Wait at most 50 ms, so that a stop request is noticed promptly.
                self.hear_for(Duration::from_micros((due_us - now_us).min(50_000)))?;
            }
        }
        let until = Instant::now() + SETTLING;
        while (self.unsettled > 0 || self.unanswered > 0 || self.unheard()) && Instant::now() < until {
            self.hear_for(Duration::from_millis(20))?;
        }
        // Listen a little longer to catch late duplicates.
        self.hear_for(Duration::from_millis(200))?;
        for account in &self.result.accounts {
            self.result.faults.add(&account.close());
        }
        Ok(self.result)
    }

    /// Returns whether any listening supervisor is still missing a message of the conversation that they follow.
    fn unheard(&self) -> bool {
        let first = self.numbers.first().map_or(0, |sides| sides.iter().map(Vec::len).sum());
        self.result
            .listeners
            .iter()
            .any(|listener| listener.heard < first as u64)
    }

    fn say(&mut self, pair: usize, side: Side, due_us: u64, now_us: u64) {
        let (conversation, owner) = (self.clients.pairs[pair].conversation, self.crowd.owners[pair]);
        let speaker = |owner: Option<(usize, Epoch)>| -> Option<(&Client, Option<Epoch>)> {
            match (side, owner) {
                (Side::Customer, _) => Some((&self.clients.pairs[pair].customer.client, None)),
                (Side::Agent, Some((agent, epoch))) => Some((&self.clients.agents[agent].client, Some(epoch))),
                (Side::Agent, None) => None,
            }
        };
        // If the conversation is unassigned, the customer sends the message instead, which keeps the rate constant.
        let (side, (client, epoch)) = match speaker(owner) {
            Some(found) => (side, found),
            None => (Side::Customer, (&self.clients.pairs[pair].customer.client, None)),
        };
        let stream = Stream::of(side, 0);
        let number = self.result.accounts[pair].sent(stream, due_us);
        let text = text_of(
            self.clients.nonce,
            (pair as u32, stream, number),
            None,
            self.script.bytes,
        );
        let pending = match epoch {
            Some(epoch) => client.message_under(conversation, epoch, text),
            None => client.message(conversation, text),
        };
        let purpose = Purpose::Message(pair as u32, side, number);
        self.crowd
            .wire
            .expect(pending, ClientId::Customer(pair as u32), purpose);
        self.numbers[pair][side as usize].push(self.result.messages.len() as u32);
        self.result.messages.push(MessageTiming {
            pair: pair as u32,
            side,
            agent: owner.filter(|_| side == Side::Agent).map(|(agent, _)| agent as u32),
            due_us,
            sent_us: now_us,
            done_us: u64::MAX,
            seen_us: u64::MAX,
        });
        took(&mut self.result.lag, now_us - due_us);
        self.unanswered += 1;
        self.unsettled += 1;
        self.open.store(self.unanswered, Ordering::Relaxed);
    }

    fn hear_for(&mut self, wait: Duration) -> Result<()> {
        match self.crowd.news.recv_timeout(wait) {
            Ok(first) => {
                self.hear(first);
                self.hear_some();
                Ok(())
            }
            Err(RecvTimeoutError::Timeout) => Ok(()),
            Err(RecvTimeoutError::Disconnected) => bail!("the client event channel closed unexpectedly"),
        }
    }

    fn hear_some(&mut self) {
        // Process a bounded batch, so that events are handled even when messages are due continuously.
        const AT_ONCE: usize = 64;
        for _ in 0..AT_ONCE {
            match self.crowd.news.try_recv() {
                Ok(piece) => self.hear(piece),
                Err(_) => return,
            }
        }
    }

    fn hear(&mut self, news: WorldEvent) {
        let at_us = self.at_us(news.at);
        match (news.who, news.what) {
            (_, ClientEventKind::Canary { intended }) => {
                let late = news.at.saturating_duration_since(intended);
                took(&mut self.result.late, late.as_micros() as u64);
            }
            (_, ClientEventKind::Answered { purpose, result }) => self.answered(purpose, result, at_us),
            (
                who,
                ClientEventKind::Message {
                    of,
                    stream,
                    number,
                    seq,
                    ..
                },
            ) => self.seen(who, (of as usize, stream.side(), number, seq), at_us),
            (_, ClientEventKind::Gap) => self.result.faults.gaps += 1,
            // Ignore the deliberate disconnects that moved clients to their home nodes before the start.
            (_, ClientEventKind::Disconnected) => self.result.connections_lost += u64::from(news.at >= self.started),
            (_, ClientEventKind::Ended(why)) => *self.result.ended.entry(why).or_default() += 1,
            (ClientId::Agent(agent), what) => self.agent_hears(agent, what),
            (ClientId::Customer(_), _) => {}
        }
    }

    fn answered(&mut self, purpose: Purpose, result: Result<(Option<ConversationId>, u64), String>, at_us: u64) {
        let Purpose::Message(pair, side, number) = purpose else {
            return;
        };
        let (account, stream) = (&mut self.result.accounts[pair as usize], Stream::of(side, 0));
        let open = account.open();
        match result {
            Ok((_, seq)) => {
                account.acknowledged(stream, number, seq);
                let at = self.numbers[pair as usize][side as usize][number as usize];
                self.result.messages[at as usize].done_us = at_us;
            }
            Err(code) => {
                account.refused(stream, number);
                *self.result.refused.entry(code).or_default() += 1;
            }
        }
        self.unsettled -= u64::from(open - account.open());
        self.unanswered -= 1;
        self.open.store(self.unanswered, Ordering::Relaxed);
    }

    fn seen(&mut self, who: ClientId, (pair, side, number, seq): (usize, Side, u32, u64), at_us: u64) {
        let agent = match who {
            ClientId::Agent(agent) => Some(agent),
            ClientId::Customer(_) => None,
        };
        let Some(position) = self
            .numbers
            .get(pair)
            .and_then(|numbers| numbers[side as usize].get(number as usize))
        else {
            return;
        };
        let message = &mut self.result.messages[*position as usize];
        if let Some(listener) = agent.and_then(|agent| agent.checked_sub(self.clients.agents.len())) {
            let Some(listener) = self.result.listeners.get_mut(listener) else {
                return;
            };
            listener.heard += 1;
            listener.ledger.seen(Stream::of(side, 0), number, agent, seq);
            took(&mut self.result.listened, at_us.saturating_sub(message.due_us));
            return;
        }
        let account = &mut self.result.accounts[pair];
        let open = account.open();
        if account.seen(Stream::of(side, 0), number, agent, seq).is_some() {
            message.seen_us = at_us;
        }
        self.unsettled -= u64::from(open - account.open());
    }

    fn pair_of(&self, conversation: ConversationId) -> Option<usize> {
        self.clients
            .pairs
            .iter()
            .position(|pair| pair.conversation == conversation)
    }

    fn agent_hears(&mut self, agent: usize, what: ClientEventKind) {
        match what {
            ClientEventKind::Assigned {
                customer, epoch, at_ms, ..
            } => self.owns(customer as usize, agent, epoch, at_ms),
            ClientEventKind::Unassigned {
                conversation,
                at_ms,
                wanted,
            } => {
                let Some(pair) = self.pair_of(conversation) else { return };
                self.result.accounts[pair].unassigned(agent, at_ms);
                self.result.owners_lost += u64::from(!wanted);
                let owner = &mut self.crowd.owners[pair];
                *owner = owner.filter(|(owner, _)| *owner != agent);
            }
            ClientEventKind::Desk { at_ms, has } => {
                let held = has
                    .iter()
                    .filter(|(.., phase, _)| matches!(phase, Phase::Assigned | Phase::Paused));
                let held: BTreeMap<u32, Epoch> = held.map(|(_, customer, _, epoch)| (*customer, *epoch)).collect();
                for (pair, owner) in self.crowd.owners.iter_mut().enumerate() {
                    if owner.is_some_and(|(owner, _)| owner == agent) && !held.contains_key(&(pair as u32)) {
                        *owner = None;
                        self.result.owners_lost += 1;
                        self.result.accounts[pair].unassigned(agent, at_ms);
                    }
                }
                for (customer, epoch) in held {
                    self.owns(customer as usize, agent, epoch, at_ms);
                }
            }
            _ => {}
        }
    }

    fn owns(&mut self, pair: usize, agent: usize, epoch: Epoch, at_ms: u64) {
        let Some(owner) = self.crowd.owners.get_mut(pair) else {
            return;
        };
        if owner.is_none_or(|(_, known)| known <= epoch) {
            *owner = Some((agent, epoch));
        }
        self.result.accounts[pair].assigned(epoch.0, agent, at_ms);
    }
}
