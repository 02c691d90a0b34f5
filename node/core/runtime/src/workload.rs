//! Measures the CPU time of every request, and keeps expensive requests from delaying the others.
//!
//! No route declares its cost, so none can forget to. Each request has an allowance of CPU time, which includes the
//! blocking jobs that it starts. What it uses beyond that becomes a **debt** of its caller on its route, and what it
//! leaves unused repays the debt. A route that is rarely slow for a busy tenant therefore stays cheap.
//!
//! A request moves to low-priority threads when it has computed for long, or when its body turns out to be large. If the
//! caller's debt on the route is high, it moves before its handler starts, and first waits for one of the route's places.
//! On those threads, each poll takes one of the caller's turns. A request that waits holds no turn, and one that computes
//! for long alternates with the caller's other requests.
//!
//! The whole future moves, with its task-local values. The tasks that it spawns may serve other tenants, as a bundle of
//! commands does, so they run at normal priority. [`spawn`] is for those that continue the request.

use std::cell::RefCell;
use std::collections::HashMap;
use std::future::poll_fn;
use std::net::IpAddr;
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
use tokio_util::sync::PollSemaphore;
use tokio_util::task::AbortOnDropHandle;

use crate::low_priority::NICENESS;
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
/// The number of low-priority workers that poll a party's requests at once. Blocking jobs need no turn.
const TURNS: usize = 2;
/// The number of a party's requests for one expensive route that are in progress at once, including those that wait.
const PLACES: usize = 32;
/// How long a request waits for a place.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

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

/// A party's debt on one route.
struct Debt {
    amount_us: u64,
    places: Arc<Semaphore>,
}

struct Account {
    /// The debt on each route that has had one.
    debts: HashMap<String, Debt>,
    increased_at: Instant,
    turns: Arc<Semaphore>,
}

impl Account {
    fn is_in_use(&self) -> bool {
        let is_shared = |semaphore: &Arc<Semaphore>| Arc::strong_count(semaphore) > 1;
        is_shared(&self.turns) || self.debts.values().any(|debt| is_shared(&debt.places))
    }
}

struct Accounts {
    by_party: HashMap<Party, Account>,
    pruned_at: Instant,
}

impl Accounts {
    /// Returns the party's account, which is created if needed. Removes expired accounts from time to time.
    fn open(&mut self, party: Party) -> &mut Account {
        let now = Instant::now();
        if now >= self.pruned_at + DEBT_TTL {
            self.pruned_at = now;
            self.by_party
                .retain(|_, account| now < account.increased_at + DEBT_TTL || account.is_in_use());
        }
        self.by_party.entry(party).or_insert_with(|| Account {
            debts: HashMap::new(),
            increased_at: now,
            turns: Arc::new(Semaphore::new(TURNS)),
        })
    }
}

/// Prepares a thread of the runtime for expensive requests. The work that other requests may wait for goes to `normal`.
pub fn init_low_priority_thread(normal: Handle) {
    // Other systems have only one priority for the whole process.
    if cfg!(target_os = "linux") {
        cluster::scheduling::yield_to_foreground(NICENESS);
    }
    cluster::task::delegate_to(normal);
    policy::rules::use_background_parsers();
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
            place: Mutex::new(None),
        };
        drive(Arc::new(request), handler).boxed()
    }

    /// Returns the party's places on the route if the route is expensive for it.
    fn places(&self, party: Party, route: &str) -> Option<Arc<Semaphore>> {
        let accounts = self.accounts.lock();
        let debt = accounts.by_party.get(&party)?.debts.get(route)?;
        (debt.amount_us > EXPENSIVE_US).then(|| Arc::clone(&debt.places))
    }

    fn turns(&self, party: Party) -> PollSemaphore {
        PollSemaphore::new(Arc::clone(&self.accounts.lock().open(party).turns))
    }

    fn add_debt(&self, party: Party, route: &str, more_us: u64) {
        let mut accounts = self.accounts.lock();
        let account = accounts.open(party);
        account.increased_at = Instant::now();
        let debt = account.debts.entry(route.to_owned()).or_insert_with(|| Debt {
            amount_us: 0,
            places: Arc::new(Semaphore::new(PLACES)),
        });
        debt.amount_us = (debt.amount_us + more_us).min(DEBT_MAX_US);
    }

    fn repay(&self, party: Party, route: &str, unused_us: u64) {
        let mut accounts = self.accounts.lock();
        let account = accounts.by_party.get_mut(&party);
        if let Some(debt) = account.and_then(|account| account.debts.get_mut(route)) {
            debt.amount_us = debt.amount_us.saturating_sub(unused_us);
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

/// Returns the CPU time of this thread, which does not grow on a busy machine, plus the elapsed time of the expression
/// parsers that it has waited for.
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
    let mut turns: Option<PollSemaphore> = None;
    poll_fn(|context| {
        if turns.is_none() {
            turns = request.caller.get().map(|(party, _)| request.workload.turns(*party));
        }
        let _turn = match &mut turns {
            Some(turns) => ready!(turns.poll_acquire(context)),
            None => None,
        };
        let _measurement = Measurement::start(Arc::clone(&request));
        work.poll_unpin(context)
    })
    .await
}

/// Attributes the current request to `party` and `route`, and waits for a place if the route is expensive for the party.
/// Call it before the request has any effect. It does nothing outside [`Workload::run`], or for a nested request.
///
/// # Errors
/// Returns `too_many_expensive_requests` (429) if no place is free in time.
pub async fn admit(party: Party, route: String) -> Result<(), Problem> {
    // A nested request must not wait for a place while it holds one.
    let Some(request) = current().filter(|request| request.caller.get().is_none()) else {
        return Ok(());
    };
    let places = request.workload.places(party, &route);
    let is_expensive = places.is_some();
    if let Some(places) = places {
        let Ok(Ok(place)) = Box::pin(timeout(QUEUE_TIMEOUT, places.acquire_owned())).await else {
            metrics::rate_limited("expensive_requests");
            return Err(Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                "too_many_expensive_requests",
                "too many expensive requests of your workspace or address are in progress; retry later",
            ));
        };
        *request.place.lock() = Some(place);
    }
    // Only now, so that a refused request repays nothing.
    request.caller.get_or_init(|| (party, route));
    if is_expensive {
        poll_fn(poll_low_priority).await;
    }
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
    async fn waiting_requests_hold_only_a_place_on_their_route() {
        let workload = Workload::new(Handle::current());
        workload.add_debt(BUSY, "export", DEBT_MAX_US);
        workload.add_debt(BUSY, "search", DEBT_MAX_US);
        workload.add_debt(OTHER, "export", DEBT_MAX_US);
        let began = Instant::now();
        let (started, mut starts) = mpsc::unbounded_channel();
        for _ in 0..PLACES {
            let started = started.clone();
            let handler = async move {
                admit(BUSY, "export".to_owned()).await.unwrap();
                // As with a second tool call of one MCP request.
                started.send(admit(BUSY, "export".to_owned()).await).unwrap();
                std::future::pending::<()>().await;
            };
            cluster::task::spawn(workload.run(handler.boxed()));
        }
        for _ in 0..PLACES {
            assert_eq!(starts.recv().await, Some(Ok(())));
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
        assert!(call(&workload, BUSY, "search", 0).await.is_ok());
        let refused = call(&workload, BUSY, "export", 0).await.unwrap_err();
        assert_eq!(refused.code, "too_many_expensive_requests");
        assert!(refused.retry_after_ms.is_some());
        assert!(call(&workload, BUSY, "message", 0).await.is_ok());
        assert!(call(&workload, OTHER, "export", 0).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn long_requests_leave_turns_for_the_others() {
        let workload = Workload::new(Handle::current());
        workload.add_debt(BUSY, "export", DEBT_MAX_US);
        workload.add_debt(BUSY, "search", DEBT_MAX_US);
        for _ in 0..TURNS {
            let handler = async {
                admit(BUSY, "export".to_owned()).await.unwrap();
                for _ in 0..10_000 {
                    current().unwrap().spend(ALLOWANCE_US);
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            cluster::task::spawn(workload.run(handler.boxed()));
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let handler = async {
            admit(BUSY, "search".to_owned()).await.unwrap();
            let request = current().unwrap();
            request.workload.turns(BUSY).available_permits()
        };
        assert_eq!(workload.run(handler.boxed()).await, TURNS - 1);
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
