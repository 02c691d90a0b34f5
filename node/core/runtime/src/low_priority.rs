//! Low-priority threads, which keep computations from delaying routing.
//!
//! Short jobs, such as ranking articles, share a [`Pool`]. A long job, such as planning a schedule, gets a thread of its
//! own from [`run_long`], so it never occupies a pool. Tokio's blocking threads suit neither, because they are reused
//! and a thread cannot raise its priority again.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::process::{getpid, getpriority_process, setpriority_process};
use tokio::sync::oneshot;

/// The usual increase of a thread's nice value. It leaves the thread about a tenth of a core that another thread also
/// wants, so a job on a busy node still ends.
pub const NICENESS: i32 = 10;
/// The maximum number of waiting jobs in each lane.
const QUEUED_MAX: usize = 1_024;
/// How long a thread waits for a job before it exits.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The reason why a job has no result.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    /// Too many jobs are waiting in the job's lane.
    #[error("too many jobs are waiting")]
    QueueFull,
    /// The operating system refused to start a thread.
    #[error("failed to start a thread: {0}")]
    Spawn(io::Error),
    /// The job panicked. The panic hook has logged the cause.
    #[error("the job panicked")]
    Panicked,
}

/// A queue of a [`Pool`]. A job starts only if all earlier lanes are empty.
#[derive(Clone, Copy, Debug)]
pub enum Lane {
    /// Work that must still respond while the other lanes are overloaded.
    Urgent,
    /// Work that a person is waiting for.
    Interactive,
    /// Work that can wait until the pool is otherwise idle.
    Background,
}

type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Queues {
    lanes: [VecDeque<Job>; 3],
    threads: usize,
}

/// A bounded pool whose threads start on demand.
pub struct Pool {
    name: &'static str,
    threads_max: usize,
    queues: Mutex<Queues>,
    queued: Condvar,
}

impl Pool {
    /// Creates a pool of up to `threads_max` threads called `name`. A limit of 0 counts as 1.
    pub fn new(name: &'static str, threads_max: usize) -> Arc<Self> {
        Arc::new(Self {
            name,
            threads_max: threads_max.max(1),
            queues: Mutex::default(),
            queued: Condvar::new(),
        })
    }

    /// Runs a short job. If the future is dropped before the job starts, the job is skipped.
    ///
    /// # Errors
    /// Fails if `lane` is full, a thread cannot be started or `work` panics.
    pub async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JobError> {
        let (job, result) = job(work);
        self.push(lane, job)?;
        result.await.map_err(|_| JobError::Panicked)
    }

    fn push(self: &Arc<Self>, lane: Lane, job: Job) -> Result<(), JobError> {
        let mut queues = self.queues.lock();
        if queues.lanes[lane as usize].len() >= QUEUED_MAX {
            return Err(JobError::QueueFull);
        }
        if !self.queued.notify_one() && queues.threads < self.threads_max {
            let pool = Arc::clone(self);
            spawn(self.name, NICENESS, Box::new(move || pool.work()))?;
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

/// Runs `work` on a new thread called `name`, whose nice value is raised by `niceness`, usually [`NICENESS`]. Dropping the
/// future does not stop the work. The caller must limit the number of concurrent jobs.
///
/// # Errors
/// Fails if the thread cannot be started or `work` panics.
pub async fn run_long<T: Send + 'static>(
    name: &str,
    niceness: i32,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JobError> {
    let (sender, result) = oneshot::channel();
    spawn(name, niceness, Box::new(move || drop(sender.send(work()))))?;
    result.await.map_err(|_| JobError::Panicked)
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

fn spawn(name: &str, niceness: i32, job: Job) -> Result<(), JobError> {
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(move || {
        // Other systems have only one priority for the whole process.
        if cfg!(target_os = "linux") {
            // Relative to the main thread, because the thread that starts this one may have a low priority itself.
            let base = getpriority_process(Some(getpid())).unwrap_or(0);
            let _ = setpriority_process(None, base + niceness);
        }
        job();
    });
    spawned.map(drop).map_err(JobError::Spawn)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures::executor::block_on;

    use super::*;

    #[tokio::test]
    async fn urgent_jobs_overtake_and_abandoned_jobs_are_skipped() {
        let pool = Pool::new("test", 1);
        let (release, blocked) = mpsc::channel::<()>();
        pool.push(Lane::Urgent, Box::new(move || blocked.recv().unwrap()))
            .unwrap();
        let (log, order) = mpsc::channel();
        let submit = |lane: Lane, name: &'static str| {
            let log = log.clone();
            let (job, result) = job(move || log.send(name).unwrap());
            pool.push(lane, job).unwrap();
            result
        };
        let last = submit(Lane::Background, "background");
        drop(submit(Lane::Interactive, "abandoned"));
        let _waiting = [submit(Lane::Interactive, "interactive"), submit(Lane::Urgent, "urgent")];
        release.send(()).unwrap();
        last.await.unwrap();
        assert_eq!(
            Vec::from_iter(order.try_iter()),
            ["urgent", "interactive", "background"]
        );
    }

    #[test]
    fn niceness_does_not_add_up() {
        let own = || getpriority_process(None).unwrap();
        let nested = move || (own(), block_on(run_long("inner", 1, own)).unwrap());
        let (outer, inner) = block_on(run_long("outer", 1, nested)).unwrap();
        assert_eq!(inner, outer);
    }

    #[tokio::test]
    async fn a_panic_fails_only_its_job() {
        let pool = Pool::new("test", 1);
        let failed: Result<(), JobError> = pool.run(Lane::Urgent, || panic!("a deliberate failure")).await;
        assert!(matches!(failed, Err(JobError::Panicked)));
        assert_eq!(pool.run(Lane::Urgent, || 7).await.unwrap(), 7);
    }
}
