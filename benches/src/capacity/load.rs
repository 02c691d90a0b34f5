//! Generates the load of one trial.
//!
//! Each operation arrives as an independent Poisson process, and its latency counts from the scheduled time. This
//! avoids coordinated omission (Tene, "How NOT to Measure Latency", 2013).

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use local_cluster::ledger::Side;
use protocol::frames::{ClientFrame, RequestedPresence};
use protocol::token::Role;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout};

use super::Workload;
use super::metrics::Monitor;
use super::mix::Operation;
use super::requests::{Requests, retry};
use super::tenant::CHATS_PER_AGENT;
use super::trial::Trial;
use crate::messages::connection::LoadConnection;
use crate::messages::drive::{self, Plan};
use crate::messages::fixture::{Pair, SharedRecorders, start};
use crate::messages::schedule::{Arrivals, Schedule};
use crate::modes::history::text::Transcript;
use crate::run::record::{Summary, histogram, took};

const SETUP_CONCURRENCY: usize = 16;
/// The time limit for connecting one agent or opening one chat.
const SETUP_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of unanswered requests per operation at which a trial is aborted, to protect the cluster.
const IN_FLIGHT_MAX: usize = 1_024;
const TEXTS_PER_CHAT: u64 = 20;
const LAG_PROBE_INTERVAL: Duration = Duration::from_millis(10);

/// The chats of one trial. Reusing them would penalize later trials, because a longer transcript costs more to index.
pub(super) struct Chats {
    pairs: Arc<Vec<Pair>>,
    /// The customers' tokens, in the order of `pairs`.
    tokens: Vec<String>,
    recorders: SharedRecorders,
}

impl Chats {
    /// Connects the agents and customers, and waits until every chat is assigned.
    pub(super) async fn open(requests: &Requests, workload: &Workload, trial: u64) -> Result<Self> {
        let recorders = &SharedRecorders::default();
        let agents = set_up(workload.chats.div_ceil(CHATS_PER_AGENT), |number| async move {
            let token = requests.tenant.token(Role::Agent, &format!("agent-{number}"))?;
            let url = requests.url(number);
            let agent = LoadConnection::connect(url, token, recorders.clone(), Side::Agent, number).await?;
            let presence = RequestedPresence::Available;
            agent.command(ClientFrame::SignIn { number: 0, presence }).await?;
            anyhow::Ok(agent)
        });
        let agents: Vec<LoadConnection> = agents.await.context("failed to connect the agents")?;
        let agents = agents.as_slice();
        let chats = set_up(workload.chats, |number| async move {
            let token = requests
                .tenant
                .token(Role::Customer, &format!("chat-{trial}-{number}"))?;
            let url = requests.url(number + 1);
            let customer =
                LoadConnection::connect(url, token.clone(), recorders.clone(), Side::Customer, number).await?;
            let conversation = customer
                .command(start())
                .await?
                .context("the conversation ID is missing")?;
            let (agent, epoch) = recorders.owner(&conversation).await;
            let pair = Pair {
                conversation: conversation.into(),
                epoch,
                customer,
                agent: agents[agent].clone(),
                texts: texts(workload.seed + trial, number as u64),
            };
            anyhow::Ok((pair, token))
        });
        let chats = chats
            .await
            .context("failed to open the chats; check the cluster's limits, or lower --chats")?;
        let (pairs, tokens): (Vec<Pair>, Vec<String>) = chats.into_iter().unzip();
        Ok(Self {
            pairs: Arc::new(pairs),
            tokens,
            recorders: recorders.clone(),
        })
    }

    /// Closes the chats. It uses REST, because an overload may have broken the WebSockets.
    pub(super) async fn close(self, requests: &Requests) -> Result<()> {
        let closing = self
            .pairs
            .iter()
            .zip(&self.tokens)
            .map(|(pair, token)| retry(move |attempt| requests.close(attempt, &pair.conversation, token)));
        let closed = stream::iter(closing)
            .buffer_unordered(SETUP_CONCURRENCY)
            .try_collect::<()>()
            .await;
        closed.context("failed to close the chats of a trial")
    }
}

impl Drop for Chats {
    fn drop(&mut self) {
        // The sender is a thread, so canceling a trial does not stop it. Ending the recording does.
        self.recorders.end();
    }
}

/// Runs `step` for each number below `count`, a few at a time, and returns the results in order.
async fn set_up<T, F>(count: usize, step: impl Fn(usize) -> F) -> Result<Vec<T>>
where
    F: Future<Output = Result<T>>,
{
    let steps = (0..count).map(|number| timeout(SETUP_TIMEOUT, step(number)));
    let mut steps = stream::iter(steps).buffered(SETUP_CONCURRENCY);
    let mut results = Vec::new();
    while let Some(result) = steps.next().await {
        results.push(result.context("timed out")??);
    }
    Ok(results)
}

fn texts(seed: u64, chat: u64) -> Vec<Arc<str>> {
    let needs_escaping = |c: char| c.is_control() || matches!(c, '"' | '\\');
    let messages = Transcript::generate(seed, chat, TEXTS_PER_CHAT).messages;
    messages
        .iter()
        .map(|text| Arc::from(text.replace(needs_escaping, " ")))
        .collect()
}

/// The period of a trial, which any of its tasks can end early.
#[derive(Clone)]
struct Period {
    started: Instant,
    measured_from: Instant,
    until: Instant,
    aborted: Arc<watch::Sender<bool>>,
}

impl Period {
    fn abort(&self) {
        self.aborted.send_replace(true);
    }

    /// Sleeps until `at`. Returns `false` as soon as the trial is aborted.
    async fn reach(&self, at: Instant) -> bool {
        let mut aborted = self.aborted.subscribe();
        tokio::select! {
            biased;
            _ = aborted.wait_for(|aborted| *aborted) => false,
            () = sleep_until(at.into()) => true,
        }
    }
}

/// Offers `rate` operations per second, waits for the responses, and returns the measurements without judging them.
pub(super) async fn run(
    chats: &Chats,
    requests: &Arc<Requests>,
    monitor: &Monitor<'_>,
    workload: &Workload,
    number: u64,
    rate: f64,
) -> Result<Trial> {
    let plan = Plan {
        run: number,
        rate: rate * workload.mix.share(Operation::Chat),
        is_closed_loop: false,
        warm_up: Duration::from_millis(workload.warm_up_ms),
        length: Duration::from_millis(workload.length_ms),
        arrivals: Arrivals::Poisson,
        // The low bits are left for the operation.
        seed: (workload.seed << 32) + (number << 8),
        bytes: 0,
    };
    let baseline = monitor.sample().await?;
    let setup_gaps = chats.recorders.noted().gaps;
    let (started, sending) = drive::begin(&chats.pairs, &chats.recorders, plan);
    let total = plan.warm_up + plan.length;
    let period = Period {
        started,
        measured_from: started + plan.warm_up,
        until: started + total,
        aborted: Arc::new(watch::channel(false).0),
    };
    let mut streams = JoinSet::new();
    for operation in workload.mix.requests() {
        let (rate, seed) = (rate * workload.mix.share(operation), plan.seed + operation as u64);
        let schedule = Schedule::new(Arrivals::Poisson, rate, 1, total, seed);
        streams.spawn(offer(Arc::clone(requests), operation, schedule, period.clone()));
    }
    let lag = tokio::spawn(timer_lag(period.clone()));
    let chatting = async {
        if sending.await? {
            period.abort();
        }
        drive::settle(&chats.recorders, number).await;
        chats.recorders.end().context("the chat messages were not recorded")
    };
    let (recorded, usage) = tokio::try_join!(chatting, monitor.observe(baseline, period.reach(period.until)))?;
    let (chat, connections) = (recorded.recorder.close(), chats.recorders.noted());
    let mut trial = Trial {
        rate,
        sent: chat.sent,
        throughput: chat.throughput,
        generator_lag_ms: lag.await?.p99_ms.max(Summary::from(&chat.lag_us).p99_ms),
        faults: chat.faults.duplicated + chat.faults.misordered + connections.gaps - setup_gaps,
        errors: chat.refused,
        usage,
        ..Trial::default()
    };
    trial.add_latency("chat", &chat.ack_us);
    trial.add_latency("delivery", &chat.delivery_us);
    trial.add_errors("timeout", chat.faults.unanswered);
    trial.add_errors("disconnected", connections.disconnects);
    // A missing message proves a loss only if its recipient stayed connected and the cluster caught up.
    if connections.disconnects + chat.faults.unanswered == 0 {
        trial.faults += chat.faults.lost;
    } else {
        trial.add_errors("undelivered", chat.faults.lost);
    }
    for (operation, responses) in streams.join_all().await {
        record(&mut trial, operation, &responses, &period);
    }
    trial.aborted = *period.aborted.borrow();
    Ok(trial)
}

/// The timing and the error code of one request.
struct Response {
    due: Instant,
    done: Instant,
    error: Option<String>,
}

/// Starts each request at its scheduled time, whether or not earlier ones have been answered.
async fn offer(
    requests: Arc<Requests>,
    operation: Operation,
    schedule: Schedule,
    period: Period,
) -> (Operation, Vec<Response>) {
    let slots = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
    let (mut tasks, mut responses) = (JoinSet::<Response>::new(), Vec::new());
    for (node, planned) in schedule.enumerate() {
        let due = period.started + planned.at;
        if !period.reach(due).await {
            break;
        }
        let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else {
            period.abort();
            break;
        };
        let requests = Arc::clone(&requests);
        tasks.spawn(async move {
            let error = requests
                .perform(operation, node)
                .await
                .err()
                .map(|failure| failure.code);
            drop(slot);
            Response {
                due,
                done: Instant::now(),
                error,
            }
        });
        // A finished task keeps its memory until it is joined.
        while let Some(response) = tasks.try_join_next() {
            responses.push(response.expect("a request does not panic"));
        }
    }
    responses.extend(tasks.join_all().await);
    (operation, responses)
}

fn record(trial: &mut Trial, operation: Operation, responses: &[Response], period: &Period) {
    let (window, mut latency_us) = (period.measured_from..period.until, histogram());
    for response in responses {
        trial.sent += 1;
        if let Some(code) = &response.error {
            trial.add_errors(code, 1);
        } else if window.contains(&response.done) {
            trial.throughput += 1.0 / (window.end - window.start).as_secs_f64();
        }
        // Leaving out failures would hide the slowest requests, which end in a timeout.
        if window.contains(&response.due) {
            took(&mut latency_us, (response.done - response.due).as_micros() as u64);
        }
    }
    trial.add_latency(operation.name(), &latency_us);
}

/// Measures how late timers fire on the runtime that sends the requests and reads all responses.
async fn timer_lag(period: Period) -> Summary {
    let (mut due, mut lag_us) = (period.measured_from, histogram());
    while due < period.until && period.reach(due).await {
        took(&mut lag_us, due.elapsed().as_micros() as u64);
        due += LAG_PROBE_INTERVAL;
    }
    Summary::from(&lag_us)
}
