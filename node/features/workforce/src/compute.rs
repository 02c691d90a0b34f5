//! Keeps computations away from the threads that route conversations.

use std::sync::Arc;

use engine::service::cpu_slots::CpuSlots;
use planning::Control;
use planning::schedule::ScheduleConflict;
use runtime::low_priority::{self, JobError};
use runtime::problem::Problem;
use tokio::sync::OwnedSemaphorePermit;

/// The slots for the short computations of requests, such as checking a schedule.
pub(crate) static REQUEST_SLOTS: CpuSlots = CpuSlots::new(2);

/// Unit tests run beside builds, which would slow a low-priority job tenfold.
const NICENESS: i32 = if cfg!(test) { 0 } else { low_priority::NICENESS };

/// The reason why a job has no result.
#[derive(Debug)]
pub(crate) struct Failure {
    pub problem: Box<Problem>,
    pub conflicts: Vec<ScheduleConflict>,
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self {
            problem: Box::new(problem),
            conflicts: Vec::new(),
        }
    }
}

/// Reports that an algorithm cannot use its input.
pub(crate) fn unusable(reason: impl ToString) -> Problem {
    Problem::unprocessable("planning_failed", reason.to_string())
}

/// A job's right to compute on this node. Dropping it cancels the computation.
pub(crate) struct Computation {
    control: Arc<Control>,
    permit: Arc<OwnedSemaphorePermit>,
}

impl Computation {
    pub(crate) fn new(permit: OwnedSemaphorePermit) -> Self {
        Self {
            control: Arc::default(),
            permit: Arc::new(permit),
        }
    }

    pub(crate) fn percent(&self) -> u8 {
        self.control.percent()
    }

    /// Runs `work` on a new thread with a low priority.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Control) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let (control, permit) = (Arc::clone(&self.control), Arc::clone(&self.permit));
        let job = low_priority::run_long("planning", NICENESS, move || {
            // The next job must wait until a canceled one has really stopped.
            let _permit = permit;
            runtime::fail_point!("workforce::job");
            work(&control)
        });
        job.await.map_err(|error| {
            if let JobError::Spawn(error) = error {
                tracing::error!(%error, "failed to start a planning thread");
            }
            Problem::internal()
        })?
    }
}

impl Drop for Computation {
    fn drop(&mut self) {
        self.control.cancel();
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{Semaphore, oneshot};

    use super::*;

    async fn computation(slots: &Arc<Semaphore>) -> Computation {
        Computation::new(Arc::clone(slots).acquire_owned().await.unwrap())
    }

    #[tokio::test]
    async fn a_dropped_computation_is_canceled_and_keeps_its_slot_until_it_stops() {
        let slots = Arc::new(Semaphore::new(1));
        let running = computation(&slots).await;
        let (resume, paused) = std::sync::mpsc::channel();
        let (report, reported) = oneshot::channel();
        tokio::select! {
            biased;
            _ = running.run(move |control| Ok(paused.recv().map(|()| report.send(control.report(0.5))))) => unreachable!(),
            () = std::future::ready(()) => {}
        }
        drop(running);
        assert_eq!(slots.available_permits(), 0);
        resume.send(()).unwrap();
        assert_eq!(reported.await.unwrap(), Err(planning::Canceled));
        computation(&slots).await;
    }

    #[tokio::test]
    async fn a_panic_is_an_internal_error() {
        let running = computation(&Arc::new(Semaphore::new(1))).await;
        let failure = running
            .run::<()>(|_| panic!("a bug in an algorithm"))
            .await
            .unwrap_err();
        assert_eq!(failure.problem.code, "internal");
    }
}
