//! The single-threaded simulation of a run's agents and customers.
//!
//! Scheduled tasks run on time even if the cluster is slow. Client events are processed as they arrive.
//!
//! In a distributed run, each load generator simulates only some of the participants, so it may see only one side of a
//! conversation. A simulated customer then relies on the transcript to learn that the conversation was assigned,
//! transferred or closed.

mod agents;
mod customers;
pub(super) mod event_log;
mod peers;
pub(super) mod schedule;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::fmt;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use client::Client;
use local_cluster::ledger::{DeliveryLedger, Faults, Side, Stream};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use routing::ids::{ConversationId, Epoch};
use serde::{Deserialize, Serialize};

use super::events::{ClientEventKind, ClientId, EventSender, Turn, WorldEvent};
use super::fixture::Tenant;
use super::live::{Control, Live, SHOWN};
use super::record::{Count, Measure, Record};
use crate::scenario::{ArrivalPattern, Scenario};
use event_log::EventLog;
pub(super) use peers::{PeerLink, WorldCommand, WorldReply};
use schedule::{Layout, Schedule, Share, Times};

/// The maximum number of concurrent customers per generator. Further arrivals are dropped and counted.
const CUSTOMERS_MAX: usize = 200_000;
/// The setup timeout for assigning agents to the long-lived conversations, which stay open for the whole run.
pub(super) const STANDING_WAIT: Duration = Duration::from_secs(180);
/// The maximum number of lost messages that a report lists individually.
const LOST_NAMED_MAX: usize = 20;
/// The longest time between checks for a stop or abort request.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// An action that the simulation performs at a scheduled time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Fetches the customer arrivals that are due and schedules their conversations.
    Arrivals,
    Start(u32),
    LosesPatience(u32),
    CustomerSays(u32),
    AgentSays(u32, u64),
    Accept(u32, u64),
    HandleOver(u32, u64),
    WrapUpOver(u32, usize, u64),
    /// Sends the next scheduled message in one of a customer group's long-lived conversations. The value is the group's
    /// index in the scenario.
    Talk(usize),
    Break(usize),
    OffDuty(usize),
    Back(usize),
    ReconnectAgent(usize),
    ReconnectCustomer(u32),
    Disconnects(usize),
    Retire(u32),
    Tick,
}

/// The lifecycle state of a conversation, as seen by the generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Arriving,
    Waiting,
    Served,
    Closing,
    Gone,
}

/// The simulation's state for one conversation and its customer.
pub(super) struct Conversation {
    class: usize,
    /// The conversation's phase as seen by the customer.
    phase: Phase,
    /// The conversation's phase as seen by the agents that this process simulates. It can differ from the customer's
    /// view (`phase`) only in a distributed run.
    at_desk: Phase,
    intended_us: u64,
    id: Option<ConversationId>,
    client: Option<Client>,
    /// Whether an agent was available and the queue was empty when the customer arrived.
    had_room: bool,
    offered: bool,
    /// The time at which the agent was scheduled to accept the offer, in microseconds since the start of the run.
    accept_us: Option<u64>,
    answered: bool,
    abandoned: bool,
    transferred: bool,
    /// The index of the agent to whom the conversation is offered or assigned, and the epoch that identifies that offer
    /// or assignment.
    owner: Option<(usize, Epoch)>,
    /// When the conversation was last assigned to one of this load generator's agents, in Unix milliseconds by the
    /// cluster's clock. In a distributed run, messages sent before this time do not count toward the agent's delivery
    /// latency.
    owned_ms: Option<u64>,
    /// Whether the customer has received the transcript entry that closes the conversation. Also set if the
    /// conversation failed to start.
    saw_end: bool,
    account: DeliveryLedger,
    sent: [u32; 2],
    to_say: [u32; 2],
    broke_us: Option<u64>,
    retire_tries: u32,
}

/// A simulated agent and its client connection.
pub(super) struct Agent {
    /// The agent's number, unique across all tenants and generators.
    pub id: usize,
    pub plan: usize,
    pub tenant: usize,
    /// The index of the agent's group. Agents share a group if they have the same tenant and the same `[[agents]]`
    /// definition in the scenario.
    pub group: usize,
    pub client: Client,
    pub available: bool,
    /// The conversations that count against the agent's capacity, identified by number. They may be offered, assigned
    /// or in wrap-up.
    pub has: Vec<u32>,
    pub broke_us: Option<u64>,
}

/// A group of simulated customers that share a tenant and a `[[customers]]` definition in the scenario.
pub(super) struct Class {
    pub plan: usize,
    pub tenant: usize,
    /// The indexes of the agent groups that can serve these customers.
    groups: Vec<usize>,
    /// The index of the customers' queue, unique across all tenants.
    queue: usize,
    standing: Vec<u32>,
    /// The times of the messages still to be sent in these customers' long-lived conversations, in seconds since the
    /// start of the run.
    talk: Times,
    /// The number of scheduled messages processed so far. It seeds the random choice of the next sender.
    messages_scheduled: u64,
}

/// An acknowledged message that a participant had not received by the end of the run or conversation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Lost {
    /// The index of the conversation's tenant among all tenants in the run.
    pub tenant: usize,
    pub customer: u32,
    pub conversation: Option<ConversationId>,
    /// Identifies the message by its sender (`Stream`) and its sequence number among that sender's messages.
    pub message: (Stream, u32),
    /// The message's position in the transcript, according to its acknowledgment.
    pub seq: u64,
    pub unseen_by: Side,
    /// Whether the stored transcript contains the message at `seq`, or `None` if the transcript could not be read.
    pub on_record: Option<bool>,
}

impl fmt::Display for Lost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (stream, number) = self.message;
        match self.conversation {
            Some(conversation) => write!(f, "{conversation}")?,
            None => write!(f, "a conversation that never started")?,
        }
        let by = match self.unseen_by {
            Side::Customer => "customer",
            Side::Agent => "agent",
        };
        let record = match self.on_record {
            Some(true) => "it is in the transcript",
            Some(false) => "it is not in the transcript",
            None => "the transcript could not be read",
        };
        let (place, letter) = (self.seq, stream.letter());
        write!(
            f,
            ", position {place} (message {letter}{number}): the {by} did not receive it; {record}"
        )
    }
}

/// The counters of commands, errors and correctness violations for a whole run, including the warm-up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunCounters {
    pub faults: Faults,
    /// Details of the first few lost messages. Distributed runs leave this empty.
    pub lost: Vec<Lost>,
    /// The number of rejected commands, by error code.
    pub refused: BTreeMap<String, u64>,
    /// The number of commands rejected because the conversation had just been closed or reassigned.
    pub overtaken: u64,
    /// The number of commands sent.
    pub commands: u64,
    /// The number of arrivals skipped because the generator had reached its limit on concurrent customers.
    pub dropped: u64,
    /// The number of unexpected disconnections. Those that the scenario causes on purpose are not counted.
    pub connections_lost: u64,
    /// The number of times an agent was unassigned for a reason other than a close or transfer.
    pub owners_lost: u64,
    pub transfers: u64,
    pub customers_most: usize,
    /// The number of clients that stopped with an error, by error message.
    pub ended: BTreeMap<String, u64>,
}

impl RunCounters {
    /// Adds another generator's counters to these.
    pub(crate) fn add(&mut self, other: Self) {
        let add = |sum: &mut BTreeMap<String, u64>, more: BTreeMap<String, u64>| {
            for (name, count) in more {
                *sum.entry(name).or_default() += count;
            }
        };
        self.faults.add(&other.faults);
        self.lost.extend(other.lost);
        add(&mut self.refused, other.refused);
        add(&mut self.ended, other.ended);
        self.overtaken += other.overtaken;
        self.commands += other.commands;
        self.dropped += other.dropped;
        self.connections_lost += other.connections_lost;
        self.owners_lost += other.owners_lost;
        self.transfers += other.transfers;
        self.customers_most += other.customers_most;
    }
}

/// The simulation of all agents and customers that this generator runs.
pub(super) struct World {
    pub(super) scenario: Arc<Scenario>,
    pub(super) seed: u64,
    pub(super) urls: Vec<String>,
    pub(super) tenants: Vec<Tenant>,
    pub(super) wire: EventSender,
    pub(super) agents: Vec<Agent>,
    /// The spare capacity of each agent group, in conversations.
    pub(super) free: Vec<i64>,
    classes: Vec<Class>,
    schedule: Schedule,
    conversations: Vec<Conversation>,
    ids: HashMap<ConversationId, u32>,
    /// The number of waiting conversations in each queue.
    waiting: Vec<i64>,
    present: usize,
    tasks: BinaryHeap<Reverse<(u64, u64, Task)>>,
    tasks_count: u64,
    started: Instant,
    /// When the simulation stops running scheduled tasks, in microseconds since the start of the run.
    until_us: u64,
    outstanding: i64,
    record: Record,
    tally: RunCounters,
    live: Arc<Mutex<Live>>,
    control: Arc<Control>,
    pub(super) share: Share,
    company: Option<PeerLink>,
    /// The events to merge with those of other generators. `None` unless the run is distributed.
    event_log: Option<EventLog>,
    begun: bool,
}

/// The inputs needed to create a [`World`].
pub(super) struct Parts {
    pub scenario: Arc<Scenario>,
    pub seed: u64,
    pub scale: f64,
    pub urls: Vec<String>,
    pub tenants: Vec<Tenant>,
    pub wire: EventSender,
    pub live: Arc<Mutex<Live>>,
    pub control: Arc<Control>,
    /// The channels to the coordinator of a distributed run, or `None` if this process is the only load generator.
    pub company: Option<PeerLink>,
}

/// The measurements and counters of a finished simulation.
pub(super) struct WorldResult {
    pub record: Record,
    pub tally: RunCounters,
    pub event_log: EventLog,
    /// The time at which the run was stopped early, in microseconds since its start. `None` if it ran to completion.
    pub cut_us: Option<u64>,
}

/// Returns a deterministic random number generator for one decision in the simulation.
///
/// `kind` is the type of decision, `number` is the participant, and `turn` distinguishes repeated decisions. Each
/// combination has its own random sequence, so the result does not depend on the order of other events.
pub(super) fn lot(seed: u64, kind: u64, number: u64, turn: u64) -> ChaCha8Rng {
    let mut mixed = seed;
    for part in [kind, number, turn] {
        // The SplitMix64 finalizer (Steele, Lea and Flood 2014).
        mixed = (mixed ^ part).wrapping_add(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;
    }
    ChaCha8Rng::seed_from_u64(mixed)
}

impl World {
    /// Creates a simulation with no connected agents or customers.
    pub(super) fn new(parts: Parts) -> Self {
        let scenario = parts.scenario;
        let from_us = scenario.warm_up_ms * 1_000;
        let until_us = from_us + scenario.length_ms * 1_000;
        let plans: Vec<usize> = parts.tenants.iter().map(|tenant| tenant.plan).collect();
        let layout = Layout::new(&scenario, &plans);
        let (mut classes, mut arriving) = (Vec::new(), Vec::new());
        let times = schedule::schedules(&scenario, &layout, parts.seed, parts.scale, until_us);
        for (plan, times) in layout.classes.iter().zip(times) {
            let customers = &scenario.customers[plan.plan];
            let arrives = matches!(customers.arrival, ArrivalPattern::Arriving(_));
            let nobody: Times = Box::new(std::iter::empty());
            let (arrivals, talk) = if arrives { (Some(times), nobody) } else { (None, times) };
            arriving.push(arrivals.map(|times| (times, customers.connect_ahead_ms * 1_000)));
            classes.push(Class {
                plan: plan.plan,
                tenant: plan.tenant,
                groups: plan.groups.clone(),
                queue: plan.queue,
                standing: Vec::new(),
                talk,
                messages_scheduled: 0,
            });
        }
        let alone = parts.company.is_none();
        Self {
            waiting: vec![0; layout.queues],
            free: layout.places,
            record: if alone {
                Record::new(from_us, until_us)
            } else {
                Record::in_part(from_us, until_us)
            },
            scenario,
            seed: parts.seed,
            urls: parts.urls,
            tenants: parts.tenants,
            wire: parts.wire,
            agents: Vec::new(),
            classes,
            schedule: Schedule::new(arriving),
            conversations: Vec::new(),
            ids: HashMap::new(),
            present: 0,
            tasks: BinaryHeap::new(),
            tasks_count: 0,
            started: Instant::now(),
            until_us,
            outstanding: 0,
            tally: RunCounters::default(),
            live: parts.live,
            control: parts.control,
            share: parts.company.as_ref().map_or(Share::WHOLE, |company| company.share),
            event_log: (!alone).then(EventLog::default),
            company: parts.company,
            begun: false,
        }
    }

    pub(super) fn at_us(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.started).as_micros() as u64
    }

    fn now_us(&self) -> u64 {
        self.at_us(Instant::now())
    }

    pub(super) fn plan(&mut self, at_us: u64, task: Task) {
        self.tasks_count += 1;
        self.tasks.push(Reverse((at_us, self.tasks_count, task)));
    }

    /// Runs the simulation to the end of its schedule and waits for outstanding responses. Blocks the calling thread.
    ///
    /// # Errors
    ///
    /// Returns an error if the run is aborted, the conversations opened before the run are not assigned in time, or the
    /// event channel or coordinator disconnects.
    pub(super) fn play(mut self, news: &Receiver<WorldEvent>) -> Result<WorldResult> {
        let planned_us = self.until_us;
        self.gather_standing(news)?;
        // Start slightly in the future so that the first tasks are not already late.
        self.started = match &self.company {
            None => Instant::now() + Duration::from_millis(20),
            Some(company) => {
                let _ = company.answers.send(WorldReply::Ready);
                self.wait_for_begin(news)?
            }
        };
        self.begun = true;
        self.live
            .lock()
            .expect("the live statistics lock is not poisoned")
            .started = Some(self.started);
        self.wire.canary();
        self.schedule_initial_tasks();
        loop {
            let now_us = self.now_us();
            ensure!(!self.control.aborted(), "the run was aborted");
            if let Some(stop_us) = self.control.stops_at().filter(|stop_us| *stop_us < self.until_us) {
                // The stop time cannot be in the past.
                self.until_us = stop_us.max(now_us);
                self.record.ends_at(self.until_us);
            }
            if now_us >= self.until_us {
                break;
            }
            let next_us = match self.tasks.peek() {
                Some(Reverse((at_us, ..))) if *at_us <= now_us => {
                    let Some(Reverse((at_us, _, task))) = self.tasks.pop() else {
                        continue;
                    };
                    self.act(at_us, task);
                    // Process events between tasks, so that a backlog of tasks cannot starve them.
                    self.hear_some(news);
                    continue;
                }
                Some(Reverse((at_us, ..))) => (*at_us).min(self.until_us),
                None => self.until_us,
            };
            self.hear_for(news, Duration::from_micros(next_us - now_us).min(LOOK_EVERY))?;
        }
        self.settle(news)?;
        Ok(WorldResult {
            cut_us: (self.until_us < planned_us).then_some(self.until_us),
            record: self.record,
            tally: self.tally,
            event_log: self.event_log.unwrap_or_default(),
        })
    }

    /// Runs all tasks that are due. Used during setup, before the main loop starts.
    fn act_due(&mut self) {
        let now_us = self.now_us();
        while let Some(Reverse((at_us, ..))) = self.tasks.peek()
            && *at_us <= now_us
            && let Some(Reverse((at_us, _, task))) = self.tasks.pop()
        {
            self.act(at_us, task);
        }
    }

    fn hear_for(&mut self, news: &Receiver<WorldEvent>, wait: Duration) -> Result<()> {
        match news.recv_timeout(wait) {
            Ok(first) => {
                self.hear(first);
                self.hear_some(news);
                Ok(())
            }
            Err(RecvTimeoutError::Timeout) => Ok(()),
            Err(RecvTimeoutError::Disconnected) => anyhow::bail!("the client event channel closed unexpectedly"),
        }
    }

    fn hear_some(&mut self, news: &Receiver<WorldEvent>) {
        const AT_ONCE: usize = 64;
        for _ in 0..AT_ONCE {
            match news.try_recv() {
                Ok(piece) => self.hear(piece),
                Err(_) => return,
            }
        }
    }

    /// Finishes the run. Waits up to the scenario's `settle_ms` for outstanding responses and deliveries, then counts
    /// correctness violations and closes all clients.
    fn settle(&mut self, news: &Receiver<WorldEvent>) -> Result<()> {
        self.live
            .lock()
            .expect("the live statistics lock is not poisoned")
            .settling = Some(Instant::now());
        let until = Instant::now() + Duration::from_millis(self.scenario.settle_ms);
        loop {
            self.hear_for(news, Duration::from_millis(20))?;
            ensure!(!self.control.aborted(), "the run was aborted");
            let open: u32 = self
                .conversations
                .iter()
                .map(|conversation| conversation.account.open())
                .sum();
            if open == 0 && self.outstanding <= 0 || Instant::now() > until {
                break;
            }
        }
        if self.company.is_some() {
            self.stay(news)?;
        }
        self.tally.faults.unanswered += self.outstanding.max(0) as u64;
        let mut unanswered_messages = 0;
        // In a distributed run, the coordinator checks the merged ledgers instead.
        if self.event_log.is_none() {
            unanswered_messages = (0..self.conversations.len()).map(|number| self.judge(number)).sum();
        }
        // Unanswered messages are also counted as outstanding commands.
        self.tally.faults.unanswered -= unanswered_messages.min(self.tally.faults.unanswered);
        for client in self
            .conversations
            .iter()
            .filter_map(|conversation| conversation.client.as_ref())
        {
            client.close();
        }
        self.agents.iter().for_each(|agent| agent.client.close());
        Ok(())
    }

    /// Makes the final delivery check for a conversation, and records violations such as lost messages. Returns the
    /// number of messages that got no response, so that the caller can avoid counting them twice.
    fn judge(&mut self, number: usize) -> u64 {
        let conversation = &mut self.conversations[number];
        let account = std::mem::take(&mut conversation.account);
        let room = LOST_NAMED_MAX.saturating_sub(self.tally.lost.len());
        let lost = account.lost().take(room).map(|unseen| Lost {
            tenant: self.classes[conversation.class].tenant,
            customer: number as u32,
            conversation: conversation.id,
            message: unseen.message,
            seq: unseen.seq,
            unseen_by: unseen.by,
            on_record: None,
        });
        self.tally.lost.extend(lost);
        let mut faults = account.close();
        let unanswered = std::mem::take(&mut faults.unanswered);
        self.tally.faults.add(&faults);
        unanswered
    }

    fn gather_standing(&mut self, news: &Receiver<WorldEvent>) -> Result<()> {
        let wanted = self.start_standing();
        let until = Instant::now() + STANDING_WAIT;
        let mut served = 0;
        while served < wanted {
            ensure!(
                Instant::now() < until,
                "only {served} of {wanted} long-lived (`standing`) conversations were assigned to agents within {STANDING_WAIT:?}"
            );
            self.act_due();
            self.hear_for(news, Duration::from_millis(2))?;
            ensure!(!self.control.aborted(), "the run was aborted");
            let mine = self.conversations.iter().enumerate();
            served = mine
                .filter(|(number, conversation)| self.share.has(*number) && conversation.phase == Phase::Served)
                .count();
        }
        Ok(())
    }

    fn act(&mut self, at_us: u64, task: Task) {
        match task {
            Task::Arrivals => self.schedule_arrivals(at_us),
            Task::Start(number) => self.start(number, at_us),
            Task::LosesPatience(number) => self.loses_patience(number, at_us),
            Task::CustomerSays(number) => self.customer_says(number, at_us),
            Task::AgentSays(number, epoch) => self.agent_says(number, epoch, at_us),
            Task::Accept(number, epoch) => self.accept(number, epoch, at_us),
            Task::HandleOver(number, epoch) => self.handle_over(number, epoch, at_us),
            Task::WrapUpOver(number, agent, epoch) => self.wrap_up_over(number, agent, epoch, at_us),
            Task::Talk(class) => self.talk(class, at_us),
            Task::Break(agent) => self.take_break(agent, at_us),
            Task::OffDuty(agent) => self.go_away(agent, at_us),
            Task::Back(agent) => self.become_available(agent, at_us),
            Task::ReconnectAgent(agent) => self.reconnect_agent(agent, at_us),
            Task::ReconnectCustomer(number) => self.reconnect_customer(number, at_us),
            Task::Disconnects(number) => self.disconnects(number, at_us),
            Task::Retire(number) => self.retire(number, at_us),
            Task::Tick => self.tick(at_us),
        }
    }

    /// Records how late an action is running, given that it was due at `at_us`. Returns the current time in
    /// microseconds since the start of the run.
    pub(super) fn done(&mut self, at_us: u64) -> u64 {
        let now_us = self.now_us();
        self.record.took(Measure::Lag, at_us, now_us);
        now_us
    }

    /// Reads ahead in the arrival schedule until conversation `number` exists locally, and returns `false` if the
    /// schedule ends first. This is needed because another load generator may start a conversation slightly early.
    fn knows(&mut self, number: u32) -> bool {
        while self.conversations.len() <= number as usize {
            if !self.next_of_roll() {
                return false;
            }
        }
        true
    }

    fn hear(&mut self, news: WorldEvent) {
        let at_us = self.at_us(news.at);
        let known = match &news.what {
            ClientEventKind::Message { of: number, .. }
            | ClientEventKind::Offered { customer: number, .. }
            | ClientEventKind::Assigned { customer: number, .. } => self.knows(*number),
            ClientEventKind::Desk { has, .. } => has.iter().all(|(_, number, ..)| self.knows(*number)),
            _ => true,
        };
        if !known {
            return;
        }
        match (news.who, news.what) {
            (_, ClientEventKind::Canary { intended }) => {
                let intended_us = self.at_us(intended);
                self.record.took(Measure::Runtime, intended_us, at_us);
            }
            (who, ClientEventKind::Answered { purpose, result }) => self.answered(who, purpose, result, at_us),
            (
                who,
                ClientEventKind::Message {
                    of,
                    stream,
                    number,
                    intended_us,
                    seq,
                    at_ms,
                },
            ) => {
                let agent = match who {
                    ClientId::Agent(agent) => Some(self.agents[agent].id),
                    ClientId::Customer(_) => None,
                };
                let shared = self.shared();
                let conversation = &mut self.conversations[of as usize];
                if let Some(own_us) = conversation.account.seen(stream, number, agent, seq) {
                    // A message sent before this agent's assignment is history, so it has no meaningful delivery
                    // latency.
                    let read_up =
                        shared && agent.is_some() && conversation.owned_ms.is_none_or(|from_ms| at_ms < from_ms);
                    if !read_up {
                        let intended_us = intended_us.unwrap_or(own_us);
                        self.record.took(Measure::MessageDelivery, intended_us, at_us);
                    }
                }
            }
            (ClientId::Customer(number), ClientEventKind::Turned { turn, .. }) => {
                self.customer_learns(number, turn, at_us)
            }
            (ClientId::Agent(_), ClientEventKind::Turned { conversation, turn }) => {
                if turn == Turn::Left(true)
                    && let Some(&number) = self.ids.get(&conversation)
                {
                    self.conversations[number as usize].transferred = true;
                }
            }
            (_, ClientEventKind::Gap) => self.tally.faults.gaps += 1,
            (_, ClientEventKind::Ended(why)) => *self.tally.ended.entry(why).or_default() += 1,
            (who, ClientEventKind::Connected) => self.connected(who, at_us),
            (who, ClientEventKind::Disconnected) => self.disconnected(who, at_us),
            (ClientId::Agent(agent), what) => self.agent_hears(agent, what, at_us),
            (ClientId::Customer(_), _) => {}
        }
    }

    fn connected(&mut self, who: ClientId, at_us: u64) {
        let broke_us = match who {
            ClientId::Agent(agent) => self.agents[agent].broke_us.take(),
            ClientId::Customer(number) => self.conversations[number as usize].broke_us.take(),
        };
        if let Some(broke_us) = broke_us {
            self.record.took(Measure::Reconnect, broke_us, at_us);
        }
    }

    fn disconnected(&mut self, who: ClientId, at_us: u64) {
        let broke_us = match who {
            ClientId::Agent(agent) => &mut self.agents[agent].broke_us,
            ClientId::Customer(number) => &mut self.conversations[number as usize].broke_us,
        };
        if broke_us.is_none() {
            *broke_us = Some(at_us);
            self.tally.connections_lost += 1;
        }
    }

    fn tick(&mut self, at_us: u64) {
        let waiting: i64 = self.waiting.iter().sum();
        let busy: usize = self.agents.iter().map(|agent| agent.has.len()).sum();
        let every_us = self.record.interval_us();
        self.record
            .level(at_us.saturating_sub(1), waiting.max(0) as u64, busy as u64);
        let present = self.present;
        // Show the interval before the one that just ended, because most of its responses have arrived.
        let shown_us = at_us.saturating_sub(every_us + 1);
        let mut live = self.live.lock().expect("the live statistics lock is not poisoned");
        live.at_s = at_us as f64 / 1e6;
        live.interval_s = every_us as f64 / 1e6;
        live.arrivals = self.record.counted(Count::Arrivals, shown_us);
        live.assigned = self.record.counted(Count::Assigned, shown_us);
        live.messages = self.record.counted(Count::Messages, shown_us);
        live.acknowledged = self.record.counted(Count::Acknowledged, shown_us);
        for measure in SHOWN {
            live.last[measure as usize] = self.record.at(measure, shown_us);
            if live.watched {
                let whole = self.record.whole(measure);
                live.so_far[measure as usize] = (whole.count > 0).then_some(whole);
            }
        }
        if self.event_log.is_some() {
            live.packed = self.record.packed_at(&SHOWN, shown_us);
        }
        (live.waiting, live.busy, live.present) = (waiting.max(0) as u64, busy as u64, present as u64);
        live.totals =
            [Count::Arrivals, Count::InTarget, Count::Abandoned, Count::Messages].map(|count| self.record.total(count));
        live.faults = self.tally.faults;
        live.refused = self.tally.refused.values().sum();
        live.ticked();
        drop(live);
        self.plan(at_us + every_us, Task::Tick);
    }
}
