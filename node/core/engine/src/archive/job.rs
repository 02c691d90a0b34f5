//! Background work that an operator can ask for and wait for.

use std::time::Duration;

use tokio::sync::watch;

/// Connects the requests for a job with the worker that runs it. Concurrent requests share a run.
pub(crate) struct Job<T> {
    requested: watch::Sender<u64>,
    /// The last request that a run has served, and the result of that run.
    finished: watch::Sender<(u64, Option<T>)>,
}

impl<T: Clone> Job<T> {
    pub(super) fn new() -> Self {
        Self {
            requested: watch::Sender::new(0),
            finished: watch::Sender::new((0, None)),
        }
    }

    /// Returns the result of a run that starts after this call, or `None` if it takes longer than `timeout`.
    pub(super) async fn run(&self, timeout: Duration) -> Option<T> {
        let mut request = 0;
        self.requested.send_modify(|last| {
            *last += 1;
            request = *last;
        });
        let mut finished = self.finished.subscribe();
        let served = finished.wait_for(|(served, _)| *served >= request);
        let served = tokio::time::timeout(timeout, served).await.ok()?.ok()?;
        served.1.clone()
    }

    /// Returns whether a request has not been served yet.
    pub(crate) fn is_requested(&self) -> bool {
        let served = self.finished.borrow().0;
        *self.requested.borrow() > served
    }

    /// Waits up to `timeout` for a request, and returns the number to pass to [`Self::finish`].
    pub(crate) async fn next_request(&self, timeout: Duration) -> Option<u64> {
        let served = self.finished.borrow().0;
        let mut requested = self.requested.subscribe();
        let request = tokio::time::timeout(timeout, requested.wait_for(|last| *last > served));
        let request = *request.await.ok()?.ok()?;
        Some(request)
    }

    pub(crate) fn finish(&self, request: u64, result: T) {
        self.finished.send_replace((request, Some(result)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn run_that_began_earlier_does_not_serve_a_request() {
        let (job, long) = (Job::new(), Duration::from_secs(30));
        assert_eq!(job.run(Duration::ZERO).await, None);
        let first = job.next_request(long).await.unwrap();
        let worker = async {
            job.finish(first, "stale");
            job.finish(job.next_request(long).await.unwrap(), "fresh");
        };
        assert_eq!(futures::join!(job.run(long), worker).0, Some("fresh"));
        assert!(!job.is_requested());
    }
}
