//! `kaiwa-bench starts`: measures how many conversations per second are started, offered, accepted and closed.
//!
//! The load is a closed loop, so it saturates the cluster without building a backlog. A new customer connects whenever
//! another has left. The first fault ends the run with an error.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Write;
use std::ops::Range;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use client::{Client, ClientEvent, ClientEvents, ClientOptions, PendingAck};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt};
use hdrhistogram::Histogram;
use protocol::frames::{Attribute, EntryContent, ServerFrame};
use protocol::token::Role;
use routing::event::{OfferOutcome, UnassignReason};
use routing::ids::ConversationId;
use serde_json::json;
use tokio::time::{sleep, sleep_until, timeout_at};

use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, cpu, row};
use crate::indexing;
use crate::machine::load_average;
use crate::run::events::customer_name;
use crate::run::fixture::RunFixture;
use crate::run::record::{Summary, histogram, took};
use crate::run::sampler::Sample;
use crate::run::{self, LocalClusterArgs};
use crate::scenario::Scenario;
use crate::scenario::tenants::{KIND, agent_name};

/// The number of concurrent conversations per agent.
const SLOTS: usize = 3;
/// The time limit for connecting, for signing in an agent, and for the last conversations after the measurement.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The arguments of `kaiwa-bench starts`.
#[derive(Debug, Args)]
pub(crate) struct StartsArgs {
    /// Number of conversations in progress at a time. There is one agent for every three
    #[arg(long, default_value_t = 192, value_parser = clap::value_parser!(u16).range(1..))]
    in_flight: u16,
    /// Measurement duration, such as 30s or 10m
    #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = run::time)]
    length_ms: u64,
    /// Time before the measurement starts
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = run::time)]
    warm_up: u64,
    #[command(flatten)]
    own: LocalClusterArgs,
    #[command(flatten)]
    output: Output,
}

/// Runs the test and reports the results.
pub(super) fn run(args: &StartsArgs) -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    args.output.end(&runtime.block_on(make(args))?)
}

fn scenario(agents: usize) -> Result<Scenario> {
    let text = format!(
        "[scenario]\nname = \"starts\"\n\n[[queue]]\nname = \"general\"\nauto_accept = false\n\n\
         [[agents]]\nname = \"agents\"\nqueues = [\"general\"]\ncount = {agents}\nconcurrency = {SLOTS}\nhandle = \"1s\"\n\n\
         [[customers]]\nname = \"customers\"\nqueue = \"general\"\nstanding = 1\n"
    );
    Scenario::parse("starts", &text, Path::new("."))
}

async fn make(args: &StartsArgs) -> Result<Finding> {
    let temporary = tempfile::tempdir()?;
    let place = args.own.place(temporary.path())?;
    let (load_before, nonce): (String, u32) = (load_average(), rand::random());
    let agent_count = usize::from(args.in_flight).div_ceil(SLOTS);
    let scenario = scenario(agent_count)?;
    let mut stage = RunFixture::set(&place, &scenario, nonce).await?;
    args.output.introduce(&stage)?;
    let mut agents = Vec::new();
    for number in 0..agent_count {
        let name = agent_name(&scenario.agents[0], number);
        let signing_in = tokio::time::timeout(TIMEOUT, sign_in(&stage, &name));
        agents.push(signing_in.await.context("timed out while signing in an agent")??);
    }

    let began = Instant::now();
    let from = began + Duration::from_millis(args.warm_up);
    let length = Duration::from_millis(args.length_ms);
    let load = Load {
        stage: &stage,
        nonce,
        window: from..from + length,
        customers: Cell::new(0),
        accepted: Cell::new(0),
        assignments: RefCell::default(),
        answered_us: RefCell::new(histogram()),
    };
    let sample = load.play(args.in_flight, agents).await?;
    let (count, answered) = (load.customers.get(), Summary::from(&load.answered_us.into_inner()));
    let ended = Instant::now();
    let local = stage.local.as_ref().context("the test requires a local cluster")?;
    indexing::wait_for_closed(local, stage.tenants[0].id, u64::from(count)).await?;
    let indexing_s = ended.elapsed().as_secs_f64();
    let indexed_per_s = f64::from(count) / began.elapsed().as_secs_f64();
    let per_s = answered.count as f64 / length.as_secs_f64();

    let mut against = Failures::default();
    against.machine(&[&sample]);
    let mut out = format!(
        "\nstarts: {} conversations at a time, {agent_count} agents\n  {per_s:.0} conversations per second; \
         {indexed_per_s:.0} including the warm-up and {indexing_s:.1} s of waiting for the index\n",
        args.in_flight
    );
    row(&mut out, "connecting → an agent has joined", &answered);
    let _ = writeln!(out, "  {}", cpu(&sample));
    let metrics = json!({
        "in_flight": args.in_flight, "conversations": count, "per_s": per_s, "indexing_s": indexing_s,
        "indexed_per_s": indexed_per_s, "answered": answered, "cpu": sample,
    });
    let setting = ModeEnvironment::of(&stage, &place, load_before);
    stage.end().await?;
    Ok(Finding::new("starts", setting, against, metrics, out))
}

/// A connected customer or agent.
struct Person {
    client: Client,
    events: ClientEvents,
}

impl Person {
    fn connect(stage: &RunFixture, role: Role, name: &str) -> Result<Self> {
        let token = stage.tenants[0].token(role, name)?;
        let (client, events) = Client::connect_with(ClientOptions {
            connect_deadline: TIMEOUT,
            ..ClientOptions::new(stage.urls.clone(), token, 1)
        });
        Ok(Self { client, events })
    }

    /// Returns the next frame. A lost connection or a gap in a transcript is an error. It is cancel safe.
    async fn frame(&mut self) -> Result<ServerFrame> {
        loop {
            match self.events.recv().await.context("a client has stopped")? {
                ClientEvent::Connected { .. } => {}
                ClientEvent::Frame(frame) => return Ok(frame),
                other => bail!("a client reported {other:?}"),
            }
        }
    }

    /// Waits for a transcript entry for which `is_wanted` returns `true`.
    async fn entry(&mut self, is_wanted: fn(&EntryContent) -> bool) -> Result<()> {
        loop {
            if let ServerFrame::Entry(entry) = self.frame().await?
                && is_wanted(&entry.content)
            {
                return Ok(());
            }
        }
    }
}

async fn sign_in(stage: &RunFixture, name: &str) -> Result<Person> {
    let mut agent = Person::connect(stage, Role::Agent, name)?;
    // An offer that preceded the snapshot would arrive only as a part of it.
    while !matches!(agent.frame().await?, ServerFrame::Snapshot { .. }) {}
    agent.client.sign_in().await.context("an agent could not sign in")?;
    Ok(agent)
}

/// Checks the agents' notifications.
#[derive(Default)]
struct Assignments {
    /// The conversations that were offered to each agent and are not closed yet.
    held: HashMap<usize, HashSet<ConversationId>>,
    /// Every conversation that was assigned.
    assigned: HashSet<ConversationId>,
    closed: u32,
}

impl Assignments {
    /// Fails unless each conversation is offered within its agent's capacity, assigned once, and then closed.
    fn check(&mut self, agent: usize, frame: &ServerFrame) -> Result<()> {
        let held = self.held.entry(agent).or_default();
        let is_correct = match frame {
            ServerFrame::Offered { conversation, .. } => held.insert(*conversation) && held.len() <= SLOTS,
            ServerFrame::OfferEnded { outcome, .. } => *outcome == OfferOutcome::Accepted,
            ServerFrame::Assigned { conversation, .. } => {
                held.contains(conversation) && self.assigned.insert(*conversation)
            }
            ServerFrame::Unassigned {
                conversation, reason, ..
            } => {
                self.closed += 1;
                *reason == UnassignReason::Closed && held.remove(conversation) && self.assigned.contains(conversation)
            }
            _ => true,
        };
        ensure!(is_correct, "agent {agent}, who holds {held:?}, received {frame:?}");
        Ok(())
    }
}

/// The state that all customers and agents share.
struct Load<'a> {
    stage: &'a RunFixture,
    nonce: u32,
    /// The period of the measurement.
    window: Range<Instant>,
    /// The number of customers so far. Each has one conversation.
    customers: Cell<u32>,
    /// The number of acknowledged `accept` commands.
    accepted: Cell<u32>,
    assignments: RefCell<Assignments>,
    /// The time from connecting until an agent joined, for each customer who saw that within the window.
    answered_us: RefCell<Histogram<u64>>,
}

impl Load<'_> {
    /// Runs until every conversation is closed, and returns the CPU use during the window.
    async fn play(&self, in_flight: u16, agents: Vec<Person>) -> Result<Sample> {
        let agents = agents.into_iter().enumerate();
        let mut agents: FuturesUnordered<_> = agents.map(|(number, agent)| self.serve(number, agent)).collect();
        let work = futures::future::try_join(self.run_customers(in_flight), self.watch_cpu());
        tokio::select! {
            Some(Err(error)) = agents.next() => Err(error),
            done = timeout_at((self.window.end + TIMEOUT).into(), work) => {
                let ((), sample) = done.context("timed out: a command is unanswered, or a frame was lost")??;
                Ok(sample)
            }
        }
    }

    async fn watch_cpu(&self) -> Result<Sample> {
        sleep_until(self.window.start.into()).await;
        let monitor = CpuMonitor::begin(&self.stage.pids(), &[std::process::id()])?;
        sleep_until(self.window.end.into()).await;
        monitor.end()
    }

    /// Keeps `in_flight` conversations in progress until the window ends, and waits for the agents to see them close.
    async fn run_customers(&self, in_flight: u16) -> Result<()> {
        let loops: FuturesUnordered<_> = (0..in_flight).map(|_| self.run_loop()).collect();
        loops.try_collect::<()>().await?;
        while !self.is_settled() {
            sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    fn is_settled(&self) -> bool {
        let count = self.customers.get();
        self.accepted.get() == count && self.assignments.borrow().closed == count
    }

    async fn run_loop(&self) -> Result<()> {
        while Instant::now() < self.window.end {
            let number = self.customers.replace(self.customers.get() + 1);
            self.converse(number)
                .await
                .with_context(|| format!("customer {number}"))?;
        }
        Ok(())
    }

    /// Connects a customer, who starts a conversation and closes it as soon as an agent has joined.
    async fn converse(&self, number: u32) -> Result<()> {
        let began = Instant::now();
        let mut customer = Person::connect(self.stage, Role::Customer, &customer_name(self.nonce, number))?;
        let attributes = BTreeMap::from([(KIND.to_owned(), Attribute::Text("customers".to_owned()))]);
        let ack = customer.client.start(attributes, None).await?;
        let conversation = ack.conversation.context("the acknowledgment has no conversation ID")?;
        customer
            .entry(|entry| matches!(entry, EntryContent::Joined { .. }))
            .await?;
        if self.window.contains(&Instant::now()) {
            took(&mut self.answered_us.borrow_mut(), began.elapsed().as_micros() as u64);
        }
        customer.client.close_conversation(conversation).await?;
        customer
            .entry(|entry| matches!(entry, EntryContent::Closed { .. }))
            .await
    }

    /// Accepts every offer at once. Returns only after a fault.
    async fn serve(&self, number: usize, mut agent: Person) -> Result<()> {
        let mut accepts = FuturesUnordered::<PendingAck>::new();
        loop {
            tokio::select! {
                Some(result) = accepts.next() => {
                    result.context("an offer could not be accepted")?;
                    self.accepted.set(self.accepted.get() + 1);
                }
                frame = agent.frame() => {
                    let frame = frame?;
                    self.assignments.borrow_mut().check(number, &frame)?;
                    if let ServerFrame::Offered { conversation, epoch, .. } = frame {
                        accepts.push(agent.client.accept(conversation, epoch));
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use routing::ids::QueueId;

    use super::*;

    /// Returns whether the notifications, given as `(agent, type, conversation)`, pass the checks.
    fn passes(notifications: &[(usize, &str, u128)]) -> bool {
        let mut assignments = Assignments::default();
        notifications.iter().all(|&(agent, kind, conversation)| {
            let frame = json!({
                "type": kind, "agent_seq": 1, "at_ms": 1, "conversation": ConversationId(conversation), "epoch": 1,
                "deadline_ms": 2, "queue": QueueId(1), "channel": "web_chat", "customer": "ann", "reason": "closed",
            });
            let frame = ServerFrame::parse(&frame.to_string()).unwrap();
            assignments.check(agent, &frame).is_ok()
        })
    }

    #[test]
    fn double_assignments_and_excess_offers_are_faults() {
        let full = [
            (0, "offered", 1),
            (0, "offered", 2),
            (0, "offered", 3),
            (0, "assigned", 1),
        ];
        let then = |more: &[(usize, &'static str, u128)]| passes(&[full.as_slice(), more].concat());
        assert!(then(&[(0, "unassigned", 1), (0, "offered", 4)]));
        assert!(!then(&[(0, "offered", 4)]));
        assert!(!then(&[(1, "offered", 1), (1, "assigned", 1)]));
        assert!(!then(&[(1, "assigned", 2)]));
        assert!(!then(&[(0, "unassigned", 2)]));
    }

    #[test]
    fn agents_must_accept_their_offers() {
        let scenario = scenario(2).unwrap();
        assert!(!scenario.queues[0].auto_accept);
        assert_eq!((scenario.agents[0].count, scenario.agents[0].concurrency), (2, SLOTS));
    }
}
