//! Supervised background workers.
//!
//! A worker is a ractor actor that runs one long-lived future. When the future panics, the worker's supervisor starts a new
//! actor after a delay given by [`RestartPolicy`]. A worker that keeps failing is listed by [`Workers::failing`], which fails
//! `/readyz` until the worker has run for [`STABLE_AFTER`].
//!
//! A worker's mailbox never holds more than its one start message. Workers wait on `watch` channels and `Notify`, which
//! coalesce wakeups, and read their work from the replicated state, so no backlog builds up and a restart loses nothing.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::metrics;

/// How long a restarted worker must run before its failure count and restart backoff are reset.
pub const STABLE_AFTER: Duration = Duration::from_secs(10);
/// The delay before the first restart. It doubles with each consecutive failure.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// The longest delay before a restart.
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The number of consecutive panics after which a worker is reported as failing and the node fails its readiness check.
const FAILING_AFTER: u32 = 3;

static FAILPOINTS_CHANGED: Notify = Notify::const_new();

/// Wakes every worker to check its fault injection point, `workers::NAME`. Call this after configuring a failpoint,
/// because an idle worker would not otherwise notice the change.
pub fn failpoints_changed() {
    FAILPOINTS_CHANGED.notify_waiters();
}

/// The exponential backoff for restarting a failed actor. The delay starts at 100 ms and doubles up to 10 s, and the
/// number of restarts is unlimited.
#[derive(Debug, Default)]
pub struct RestartPolicy {
    failures: u32,
}

impl RestartPolicy {
    /// Records a failure after the actor ran for `uptime`, and returns the delay before its next start.
    pub fn failed(&mut self, uptime: Duration) -> Duration {
        if uptime >= STABLE_AFTER {
            self.failures = 0;
        }
        let delay = BACKOFF_MIN.saturating_mul(2_u32.saturating_pow(self.failures));
        self.failures = self.failures.saturating_add(1);
        delay.min(BACKOFF_MAX)
    }

    fn is_failing(&self) -> bool {
        self.failures >= FAILING_AFTER
    }
}

/// A group of workers that stop together. Clones refer to the same group.
#[derive(Clone, Default)]
pub struct Workers {
    stop: CancellationToken,
    /// What the workers wait for before they first run.
    ready: Option<Shared<BoxFuture<'static, ()>>>,
    /// The number of failing workers by name, shared with child groups.
    failing: Arc<Mutex<BTreeMap<&'static str, usize>>>,
}

impl Workers {
    /// Spawns a background worker that runs the future returned by `run`. If the future panics, `run` is called again
    /// after a backoff delay. The worker ends when the future completes, and is canceled when this group stops.
    ///
    /// `name` is the `worker` label in metrics and names the failpoint `workers::NAME`. Several workers may share a
    /// name.
    pub fn spawn<Fut>(&self, name: &'static str, run: impl Fn() -> Fut + Send + Sync + 'static)
    where
        Fut: Future<Output = ()> + Send + 'static,
    {
        let worker = Worker {
            name,
            run: Arc::new(move || run().boxed()),
            group: self.clone(),
        };
        crate::task::spawn(worker.supervise());
    }

    /// Like [`Self::spawn`], but passes a clone of `arguments` to each run.
    pub fn spawn_with<A, Fut>(&self, name: &'static str, arguments: A, run: impl Fn(A) -> Fut + Send + Sync + 'static)
    where
        A: Clone + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        self.spawn(name, move || run(arguments.clone()));
    }

    /// Returns a child group of workers, which stops with this group and can also be stopped on its own. Both groups
    /// share one list of failing workers.
    pub fn child(&self) -> Self {
        Self {
            stop: self.stop.child_token(),
            ready: self.ready.clone(),
            failing: Arc::clone(&self.failing),
        }
    }

    /// Like [`Self::child`], but the child's workers do not run until `ready` has completed.
    pub fn child_after(&self, ready: impl Future<Output = ()> + Send + 'static) -> Self {
        Self {
            ready: Some(ready.boxed().shared()),
            ..self.child()
        }
    }

    /// Stops the workers of this group and of its children, without waiting for them.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Waits until this group is stopped.
    pub async fn stopped(&self) {
        self.stop.cancelled().await;
    }

    /// Returns the sorted names of the node's workers that keep failing.
    pub fn failing(&self) -> Vec<&'static str> {
        let failing = self.failing.lock();
        let names = failing.iter().filter(|(_, count)| **count > 0);
        names.map(|(name, _)| *name).collect()
    }
}

#[derive(Clone)]
struct Worker {
    name: &'static str,
    run: Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
    group: Workers,
}

impl Worker {
    async fn supervise(self) {
        let name = self.name;
        let mut policy = RestartPolicy::default();
        let mut failing = None;
        metrics::worker_restarts(name, 0);
        metrics::workers_failing(name, 0.0);
        if let Some(ready) = self.group.ready.clone() {
            self.group.stop.run_until_cancelled(ready).await;
        }
        while !self.group.stop.is_cancelled() {
            metrics::workers_running(name, 1.0);
            let mut attempt = pin!(self.run_actor());
            let (ended_normally, uptime) = match timeout(STABLE_AFTER, &mut attempt).await {
                Ok(ended_normally) => (ended_normally, Duration::ZERO),
                Err(_) => {
                    if failing.take().is_some() {
                        tracing::info!(worker = name, "the worker has recovered");
                    }
                    (attempt.await, STABLE_AFTER)
                }
            };
            metrics::workers_running(name, -1.0);
            if ended_normally || self.group.stop.is_cancelled() {
                return;
            }
            let delay = policy.failed(uptime);
            tracing::error!(worker = name, ?delay, "a worker failed and will be restarted");
            metrics::worker_restarts(name, 1);
            if policy.is_failing() && failing.is_none() {
                failing = Some(Failing::new(self.clone()));
            }
            self.group.stop.run_until_cancelled(sleep(delay)).await;
        }
    }

    /// Runs the worker once, in a new actor. Returns `false` if the actor failed or did not start.
    async fn run_actor(&self) -> bool {
        let (done, ended) = oneshot::channel();
        match Actor::spawn(None, self.clone(), ()).await {
            Ok((actor, _)) => actor.cast(done).is_ok() && ended.await.is_ok(),
            Err(error) => {
                tracing::error!(worker = self.name, %error, "a worker did not start");
                false
            }
        }
    }

    async fn watch_failpoint(&self) {
        loop {
            let changed = FAILPOINTS_CHANGED.notified();
            cluster::fail_point!(&format!("workers::{}", self.name));
            changed.await;
        }
    }
}

impl Actor for Worker {
    type Msg = oneshot::Sender<()>;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Self::Msg>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(&self, myself: ActorRef<Self::Msg>, done: Self::Msg, _: &mut ()) -> Result<(), ActorProcessingErr> {
        tokio::select! {
            biased;
            () = self.group.stop.cancelled() => {}
            () = self.watch_failpoint(), if cluster::failpoints::ENABLED => {}
            () = (self.run)() => {}
        }
        // The supervisor is gone only when the runtime shuts down.
        let _ = done.send(());
        myself.stop(None);
        Ok(())
    }
}

/// A guard that reports a worker as failing, in metrics and in the readiness check, until the guard is dropped.
struct Failing(Worker);

impl Failing {
    fn new(worker: Worker) -> Self {
        *worker.group.failing.lock().entry(worker.name).or_default() += 1;
        metrics::workers_failing(worker.name, 1.0);
        Self(worker)
    }
}

impl Drop for Failing {
    fn drop(&mut self) {
        *self.0.group.failing.lock().entry(self.0.name).or_insert(1) -= 1;
        metrics::workers_failing(self.0.name, -1.0);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::sync::mpsc;
    use tokio::time::Instant;

    use super::*;

    /// Spawns a worker that panics the first `panics` times it starts. Returns a channel that receives the time of each
    /// start and closes once the worker has stopped permanently.
    fn spawn_flaky(workers: &Workers, panics: u32) -> mpsc::UnboundedReceiver<Instant> {
        let (started, starts) = mpsc::unbounded_channel();
        let count = AtomicU32::new(0);
        workers.spawn("flaky", move || {
            started.send(Instant::now()).unwrap();
            let is_healthy = count.fetch_add(1, Ordering::Relaxed) >= panics;
            async move {
                assert!(is_healthy, "a deliberate failure");
                pending::<()>().await;
            }
        });
        starts
    }

    #[tokio::test(start_paused = true)]
    async fn delayed_workers_wait_until_they_are_ready_or_stopped() {
        let (workers, began) = (Workers::default(), Instant::now());
        let delayed = workers.child_after(sleep(STABLE_AFTER));
        let mut never_ready = spawn_flaky(&workers.child_after(pending()), 0);
        for mut starts in [spawn_flaky(&delayed, 0), spawn_flaky(&delayed.child(), 0)] {
            assert!(starts.recv().await.unwrap() >= began + STABLE_AFTER);
        }
        workers.stop();
        assert_eq!(never_ready.recv().await, None);
    }

    #[test]
    fn the_delay_doubles_up_to_its_limit() {
        let mut policy = RestartPolicy::default();
        let delays_ms: Vec<u128> = (0..100).map(|_| policy.failed(Duration::ZERO).as_millis()).collect();
        assert_eq!(delays_ms[..8], [100, 200, 400, 800, 1_600, 3_200, 6_400, 10_000]);
        assert_eq!(delays_ms[99], 10_000);
    }

    #[test]
    fn a_stable_run_resets_the_policy() {
        let mut policy = RestartPolicy::default();
        for _ in 0..FAILING_AFTER {
            assert!(!policy.is_failing());
            policy.failed(STABLE_AFTER / 2);
        }
        assert!(policy.is_failing());
        assert_eq!(policy.failed(STABLE_AFTER), BACKOFF_MIN);
        assert!(!policy.is_failing());
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_is_restarted_with_backoff_and_is_failing_until_it_runs_stably() {
        let workers = Workers::default();
        let mut starts = spawn_flaky(&workers, FAILING_AFTER);
        let mut previous = starts.recv().await.unwrap();
        for (delay_ms, is_failing) in [(100, false), (200, true), (400, true)] {
            let start = starts.recv().await.unwrap();
            assert_eq!((start - previous).as_millis(), delay_ms);
            // Lets the supervisor see the end of this attempt.
            sleep(Duration::from_millis(1)).await;
            assert_eq!(workers.failing() == ["flaky"], is_failing);
            previous = start;
        }
        // The clock is paused, so these timeouts take no real time.
        assert!(timeout(STABLE_AFTER - BACKOFF_MIN, starts.recv()).await.is_err());
        assert_eq!(workers.failing(), ["flaky"]);
        assert!(timeout(2 * BACKOFF_MIN, starts.recv()).await.is_err());
        assert!(workers.failing().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn stopping_a_child_group_ends_its_workers_and_clears_their_failures() {
        let node = Workers::default();
        let term = node.child();
        let mut of_node = spawn_flaky(&node, 0);
        let mut of_term = spawn_flaky(&term, u32::MAX);
        for _ in 0..=FAILING_AFTER {
            of_term.recv().await.unwrap();
        }
        assert_eq!(node.failing(), ["flaky"]);
        term.stop();
        assert_eq!(of_term.recv().await, None);
        assert!(node.failing().is_empty());

        of_node.recv().await.unwrap();
        assert!(timeout(STABLE_AFTER, of_node.recv()).await.is_err());
        node.stop();
        assert_eq!(of_node.recv().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_that_returns_is_not_restarted() {
        let (started, mut starts) = mpsc::unbounded_channel();
        Workers::default().spawn("once", move || {
            started.send(()).unwrap();
            async {}
        });
        assert_eq!(starts.recv().await, Some(()));
        assert_eq!(starts.recv().await, None);
    }
}
