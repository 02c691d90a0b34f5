//! Measures the CPU time of every request, and keeps expensive requests from delaying the others.
//!
//! No route declares its cost, so none can forget to. Each request has an allowance of CPU time, which includes the
//! blocking jobs that it starts. What it uses beyond that becomes a **debt** of its caller on its route, and what it
//! leaves unused repays the debt. A route that is rarely slow for a busy tenant therefore stays cheap.
//!
//! A request moves to low-priority threads when it has computed for long, or when its body turns out to be large. If the
//! caller's debt on the route is high, it moves before its handler starts, and first waits for one of the caller's turns.
//! It gives up the turn once it mostly waits, so a slow upload or a long poll does not hold up the caller's other work.
//!
//! The whole future moves, with its task-local values. The tasks that it spawns may serve other tenants, as a bundle of
//! commands does, so they run at normal priority. [`spawn`] is for those that continue the request.

use std::cell::RefCell;
use std::collections::HashMap;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::http::StatusCode;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use routing::ids::TenantId;
use rustix::time::{ClockId, clock_gettime};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::{JoinError, JoinHandle};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::metrics;
use crate::problem::Problem;

/// The CPU time that a request may use without adding to a debt. Unoptimized code needs more for ordinary requests.
const ALLOWANCE_US: u64 = if cfg!(debug_assertions) { 25_000 } else { 5_000 };
/// The CPU time of one request, and the debt on a route, above which requests are expensive.
const EXPENSIVE_US: u64 = 10 * ALLOWANCE_US;
/// The highest debt, which 100 cheap requests repay.
const DEBT_MAX_US: u64 = 100 * ALLOWANCE_US;
/// How long a party's debts are kept after the last increase.
const DEBT_TTL: Duration = Duration::from_secs(60);
/// The number of a party's expensive requests that compute at once.
const TURNS: usize = 2;
/// The number of a party's expensive requests that are in progress at once, including those that mostly wait.
const PLACES: usize = 32;
/// How long a request waits for its turn.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
/// A request gives up its turn after an interval of this length in which it used less than [`BUSY_US`].
const TURN_INTERVAL: Duration = Duration::from_millis(100);
const BUSY_US: u64 = 1_000;

thread_local! {
    /// The request for which this thread is working.
    static CURRENT: RefCell<Option<Arc<RequestCost>>> = const { RefCell::new(None) };
}

/// The caller to whom the cost of a request is attributed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Party {
    /// A tenant's staff and API keys.
    Tenant(TenantId),
    /// The anonymous clients and customers at an [`address_key`](crate::budgets::address_key).
    Address(IpAddr),
}

struct Account {
    /// The debt on each route that has one.
    debts_us: HashMap<String, u64>,
    increased_at: Instant,
    turns: Arc<Semaphore>,
    places: Arc<Semaphore>,
}

struct Accounts {
    by_party: HashMap<Party, Account>,
    pruned_at: Instant,
}

/// The debts of one listener's callers, and the threads for their expensive requests.
pub struct Workload {
    low_priority: Handle,
    accounts: Mutex<Accounts>,
}

impl Workload {
    /// Creates a workload without debts, whose expensive requests run on `low_priority`.
    pub fn new(low_priority: Handle) -> Arc<Self> {
        let accounts = Mutex::new(Accounts {
            by_party: HashMap::new(),
            pruned_at: Instant::now(),
        });
        Arc::new(Self { low_priority, accounts })
    }

    /// Runs and measures the `handler` of a request. Dropping the future cancels it.
    pub fn run<T: Send + 'static>(self: &Arc<Self>, handler: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
        let request = RequestCost {
            workload: Arc::clone(self),
            spent_us: AtomicU64::new(0),
            is_expensive: AtomicBool::new(false),
            caller: OnceLock::new(),
            turn: Mutex::new(None),
            place: Mutex::new(None),
        };
        drive(Arc::new(request), handler).boxed()
    }

    /// Returns the party's turns and places if the route is expensive for it.
    fn limits(&self, party: Party, route: &str) -> Option<(Arc<Semaphore>, Arc<Semaphore>)> {
        let accounts = self.accounts.lock();
        let account = accounts.by_party.get(&party)?;
        let is_expensive = *account.debts_us.get(route)? > EXPENSIVE_US;
        is_expensive.then(|| (Arc::clone(&account.turns), Arc::clone(&account.places)))
    }

    fn add_debt(&self, party: Party, route: &str, more_us: u64) {
        let (mut accounts, now) = (self.accounts.lock(), Instant::now());
        if now >= accounts.pruned_at + DEBT_TTL {
            accounts.pruned_at = now;
            let is_kept = |it: &Account| now < it.increased_at + DEBT_TTL || it.places.available_permits() < PLACES;
            accounts.by_party.retain(|_, account| is_kept(account));
        }
        let account = accounts.by_party.entry(party).or_insert_with(|| Account {
            debts_us: HashMap::new(),
            increased_at: now,
            turns: Arc::new(Semaphore::new(TURNS)),
            places: Arc::new(Semaphore::new(PLACES)),
        });
        account.increased_at = now;
        let debt_us = account.debts_us.entry(route.to_owned()).or_default();
        *debt_us = (*debt_us + more_us).min(DEBT_MAX_US);
    }

    fn repay(&self, party: Party, route: &str, unused_us: u64) {
        let mut accounts = self.accounts.lock();
        let account = accounts.by_party.get_mut(&party);
        if let Some(debt_us) = account.and_then(|account| account.debts_us.get_mut(route)) {
            *debt_us = debt_us.saturating_sub(unused_us);
        }
    }
}

/// What one request has cost. It lives until the request's tasks and blocking jobs have ended.
pub(crate) struct RequestCost {
    workload: Arc<Workload>,
    spent_us: AtomicU64,
    is_expensive: AtomicBool,
    /// The party and the route, once [`admit`] knows them.
    caller: OnceLock<(Party, String)>,
    turn: Mutex<Option<OwnedSemaphorePermit>>,
    place: Mutex<Option<OwnedSemaphorePermit>>,
}

impl RequestCost {
    fn spend(&self, more_us: u64) {
        let before_us = self.spent_us.fetch_add(more_us, Relaxed);
        let total_us = before_us + more_us;
        if total_us > EXPENSIVE_US {
            self.is_expensive.store(true, Relaxed);
        }
        let excess_us = total_us.saturating_sub(before_us.max(ALLOWANCE_US));
        if excess_us > 0
            && let Some((party, route)) = self.caller.get()
        {
            self.workload.add_debt(*party, route, excess_us);
        }
    }
}

impl Drop for RequestCost {
    fn drop(&mut self) {
        if let Some((party, route)) = self.caller.get() {
            let unused_us = ALLOWANCE_US.saturating_sub(self.spent_us.load(Relaxed));
            self.workload.repay(*party, route, unused_us);
        }
    }
}

/// Attributes this thread's work to a request until it is dropped.
pub(crate) struct Measurement {
    outer: Option<Arc<RequestCost>>,
    started_us: u64,
}

impl Measurement {
    pub(crate) fn start(request: Arc<RequestCost>) -> Self {
        Self {
            outer: CURRENT.replace(Some(request)),
            started_us: thread_time_us(),
        }
    }
}

impl Drop for Measurement {
    fn drop(&mut self) {
        if let Some(request) = CURRENT.replace(self.outer.take()) {
            request.spend(thread_time_us().saturating_sub(self.started_us));
        }
    }
}

/// Returns the CPU time of this thread and of the expression parsers that it has waited for. Unlike elapsed time, it does
/// not grow on a busy machine.
fn thread_time_us() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000 + policy::rules::parser_time().as_micros() as u64
}

pub(crate) fn current() -> Option<Arc<RequestCost>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}

/// Polls `work` on the calling runtime until the request is expensive, and from then on at low priority.
async fn drive<T: Send + 'static>(request: Arc<RequestCost>, mut work: BoxFuture<'static, T>) -> T {
    let finished = poll_fn(|context| {
        if request.is_expensive.load(Relaxed) {
            return Poll::Ready(None);
        }
        let _measurement = Measurement::start(Arc::clone(&request));
        work.poll_unpin(context).map(Some)
    });
    if let Some(output) = finished.await {
        return output;
    }
    metrics::expensive_request();
    let threads = request.workload.low_priority.clone();
    let task = AbortOnDropHandle::new(threads.spawn(drive_expensive(request, work)));
    match task.await.map_err(JoinError::try_into_panic) {
        Ok(output) => output,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and the caller's is next.
        Err(Err(_)) => std::future::pending().await,
    }
}

async fn drive_expensive<T>(request: Arc<RequestCost>, mut work: BoxFuture<'static, T>) -> T {
    let mut measured = pin!(poll_fn(|context| {
        let _measurement = Measurement::start(Arc::clone(&request));
        work.poll_unpin(context)
    }));
    loop {
        let before_us = request.spent_us.load(Relaxed);
        if let Ok(output) = timeout(TURN_INTERVAL, measured.as_mut()).await {
            return output;
        }
        if request.spent_us.load(Relaxed) - before_us < BUSY_US {
            break;
        }
    }
    *request.turn.lock() = None;
    measured.await
}

/// Attributes the current request to `party` and `route`, and waits for a turn if the route is expensive for the party.
/// Call it before the request has any effect. It does nothing outside [`Workload::run`].
///
/// # Errors
/// Returns `too_many_expensive_requests` (429) if no turn is free in time.
pub async fn admit(party: Party, route: String) -> Result<(), Problem> {
    let Some(request) = current() else { return Ok(()) };
    if let Some((turns, places)) = request.workload.limits(party, &route) {
        let acquiring = async move { Some((places.acquire_owned().await.ok()?, turns.acquire_owned().await.ok()?)) };
        let Ok(Some((place, turn))) = Box::pin(timeout(QUEUE_TIMEOUT, acquiring)).await else {
            metrics::rate_limited("expensive_requests");
            return Err(Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                "too_many_expensive_requests",
                "too many expensive requests of your workspace or address are in progress; retry later",
            ));
        };
        *request.place.lock() = Some(place);
        *request.turn.lock() = Some(turn);
        poll_fn(poll_low_priority).await;
    }
    // Only now, so that a refused request repays nothing.
    request.caller.get_or_init(|| (party, route));
    Ok(())
}

/// Declares the current request expensive. Returns `Pending` once, so that it continues on a low-priority thread.
pub fn poll_low_priority(context: &mut Context<'_>) -> Poll<()> {
    if current().is_none_or(|request| request.is_expensive.swap(true, Relaxed)) {
        return Poll::Ready(());
    }
    context.waker().wake_by_ref();
    Poll::Pending
}

/// Spawns a task that continues the current request, with its cost and priority.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    match current() {
        Some(request) => cluster::task::spawn(drive(request, work.boxed())),
        None => cluster::task::spawn(work),
    }
}

/// Computes a response's `parts` as work of the current request. Otherwise the connection's thread would compute them.
pub fn spawn_stream<T: Send + 'static>(mut parts: BoxStream<'static, T>) -> BoxStream<'static, T> {
    let (sender, mut receiver) = mpsc::channel(1);
    let mut task = spawn(async move {
        while let Ok(room) = sender.reserve().await {
            let Some(part) = parts.next().await else { break };
            room.send(part);
        }
    });
    let received = futures::stream::poll_fn(move |context| match ready!(receiver.poll_recv(context)) {
        Some(part) => Poll::Ready(Some(part)),
        // A truncated response must not look complete.
        None => task.poll_unpin(context).map(|ended| {
            assert!(ended.is_ok(), "the task that computes a response failed");
            None
        }),
    });
    received.fuse().boxed()
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;

    use super::*;

    const BUSY: Party = Party::Tenant(TenantId(1));
    const OTHER: Party = Party::Tenant(TenantId(2));

    fn is_low_priority() -> bool {
        std::thread::current().name() == Some("slow")
    }

    /// Runs a request that costs `cost_us`. Returns whether it started and whether it ended at low priority.
    async fn call(workload: &Arc<Workload>, party: Party, route: &str, cost_us: u64) -> Result<[bool; 2], Problem> {
        let route = route.to_owned();
        let handler = async move {
            admit(party, route).await?;
            let at_start = is_low_priority();
            current().unwrap().spend(cost_us);
            tokio::task::yield_now().await;
            Ok::<_, Problem>([at_start, is_low_priority()])
        };
        workload.run(handler.boxed()).await
    }

    #[tokio::test]
    async fn a_route_is_expensive_only_for_its_caller_and_until_the_debt_is_repaid() {
        let threads = Builder::new_multi_thread().thread_name("slow").enable_all().build();
        let threads = threads.unwrap();
        let workload = Workload::new(threads.handle().clone());
        assert_eq!(call(&workload, BUSY, "report", DEBT_MAX_US).await, Ok([false, true]));
        assert_eq!(call(&workload, BUSY, "report", 0).await, Ok([true, true]));
        assert_eq!(call(&workload, BUSY, "message", 0).await, Ok([false, false]));
        assert_eq!(call(&workload, OTHER, "report", 0).await, Ok([false, false]));
        for _ in 0..200 {
            call(&workload, BUSY, "report", 0).await.unwrap();
        }
        assert_eq!(call(&workload, BUSY, "report", 0).await, Ok([false, false]));
        threads.shutdown_background();
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_give_up_their_turn_but_keep_their_place() {
        let workload = Workload::new(Handle::current());
        workload.add_debt(BUSY, "export", DEBT_MAX_US);
        workload.add_debt(OTHER, "export", DEBT_MAX_US);
        let (started, mut starts) = mpsc::unbounded_channel();
        for _ in 0..PLACES {
            let started = started.clone();
            let handler = async move {
                started.send(admit(BUSY, "export".to_owned()).await).unwrap();
                std::future::pending::<()>().await;
            };
            cluster::task::spawn(workload.run(handler.boxed()));
        }
        for _ in 0..PLACES {
            assert_eq!(starts.recv().await, Some(Ok(())));
        }
        let refused = call(&workload, BUSY, "export", 0).await.unwrap_err();
        assert_eq!(refused.code, "too_many_expensive_requests");
        assert!(refused.retry_after_ms.is_some());
        assert!(call(&workload, BUSY, "message", 0).await.is_ok());
        assert!(call(&workload, OTHER, "export", 0).await.is_ok());
    }

    #[tokio::test]
    async fn spawned_tasks_and_streams_belong_to_their_request() {
        let handler = async {
            let in_task = spawn(async { current().is_some() }).await.unwrap();
            let parts = futures::stream::once(async { current().is_some() });
            (in_task, spawn_stream(parts.boxed()).next().await)
        };
        let found = Workload::new(Handle::current()).run(handler.boxed()).await;
        assert_eq!(found, (true, Some(true)));
        assert!(current().is_none());
    }
}
