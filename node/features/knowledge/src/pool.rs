//! Low-priority threads for model inference and ranking, which keep this work from delaying routing.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use axum::http::StatusCode;
use parking_lot::{Condvar, Mutex, MutexGuard};
use runtime::problem::Problem;
use tokio::sync::oneshot;

/// With this nice value, a thread gets about a tenth of a core that another thread also wants.
const NICE: i32 = 10;
/// The maximum number of waiting jobs in each lane.
const QUEUED_MAX: usize = 1_024;
/// How long a thread waits for a job before it exits.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A queue of the pool. A job starts only if all earlier lanes are empty.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lane {
    /// Comes first, so that keyword search still responds while the model is overloaded.
    Ranking,
    Questions,
    Background,
}

type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Queues {
    lanes: [VecDeque<Job>; 3],
    threads: usize,
}

/// A bounded pool whose threads start on demand.
pub(crate) struct Pool {
    threads_max: usize,
    queues: Mutex<Queues>,
    queued: Condvar,
}

impl Pool {
    pub(crate) fn new(threads_max: usize) -> Arc<Self> {
        Arc::new(Self {
            threads_max: threads_max.max(1),
            queues: Mutex::default(),
            queued: Condvar::new(),
        })
    }

    /// Runs a short job. If the future is dropped before the job starts, the job is skipped.
    pub(crate) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let (job, result) = job(work);
        self.push(lane, job)?;
        result.await.map_err(|_| Problem::internal())
    }

    fn push(self: &Arc<Self>, lane: Lane, job: Job) -> Result<(), Problem> {
        let mut queues = self.queues.lock();
        if queues.lanes[lane as usize].len() >= QUEUED_MAX {
            return Err(unavailable(
                "too many searches are waiting; increase `embeddings.threads`",
            ));
        }
        if !self.queued.notify_one() && queues.threads < self.threads_max {
            let pool = Arc::clone(self);
            spawn(Box::new(move || pool.work())).map_err(unavailable)?;
            queues.threads += 1;
        }
        queues.lanes[lane as usize].push_back(job);
        Ok(())
    }

    fn work(&self) {
        let mut queues = self.queues.lock();
        loop {
            if let Some(job) = queues.lanes.iter_mut().find_map(VecDeque::pop_front) {
                // The panic hook logs a panic, and the caller sees a closed channel.
                let _ = MutexGuard::unlocked(&mut queues, || catch_unwind(AssertUnwindSafe(job)));
            } else if self.queued.wait_for(&mut queues, IDLE_TIMEOUT).timed_out()
                && queues.lanes.iter().all(VecDeque::is_empty)
            {
                queues.threads -= 1;
                return;
            }
        }
    }
}

/// Runs a job that may take seconds on a low-priority thread of its own, where it does not hold up searches.
pub(crate) async fn run_long<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    let (job, result) = job(work);
    spawn(job).map_err(unavailable)?;
    result.await.map_err(|_| Problem::internal())
}

fn job<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> (Job, oneshot::Receiver<T>) {
    let (sender, result) = oneshot::channel();
    let job = move || {
        if !sender.is_closed() {
            let _ = sender.send(work());
        }
    };
    (Box::new(job), result)
}

fn spawn(job: Job) -> io::Result<()> {
    let spawned = thread::Builder::new().name("retrieval".to_owned()).spawn(move || {
        cluster::scheduling::yield_to_foreground(NICE);
        job();
    });
    spawned.map(drop)
}

pub(crate) fn unavailable(why: impl std::fmt::Display) -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "embeddings_unavailable",
        why.to_string(),
    )
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn urgent_jobs_overtake_and_abandoned_jobs_are_skipped() {
        let pool = Pool::new(1);
        let (release, blocked) = mpsc::channel::<()>();
        pool.push(Lane::Ranking, Box::new(move || blocked.recv().unwrap()))
            .unwrap();
        let (log, order) = mpsc::channel();
        let submit = |lane: Lane, name: &'static str| {
            let log = log.clone();
            let (job, result) = job(move || log.send(name).unwrap());
            pool.push(lane, job).unwrap();
            result
        };
        let last = submit(Lane::Background, "background");
        drop(submit(Lane::Questions, "abandoned"));
        let _waiting = [submit(Lane::Questions, "question"), submit(Lane::Ranking, "ranking")];
        release.send(()).unwrap();
        last.await.unwrap();
        assert_eq!(Vec::from_iter(order.try_iter()), ["ranking", "question", "background"]);
    }

    #[tokio::test]
    async fn a_panic_fails_only_its_job() {
        let pool = Pool::new(1);
        let failed: Result<(), Problem> = pool.run(Lane::Ranking, || panic!("a deliberate failure")).await;
        assert!(failed.is_err());
        assert_eq!(pool.run(Lane::Ranking, || 7).await, Ok(7));
    }
}
