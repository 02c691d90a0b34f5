//! Spawns tasks and blocking jobs. See [`cluster::task`].

pub use cluster::task::spawn;
use tokio::task::JoinError;

/// Starts `work` on the blocking pool. It runs even if the result is not awaited. Its CPU time counts toward the request
/// that starts it, if any.
///
/// # Errors
///
/// The future returns an error if `work` panics or the runtime shuts down before it starts.
#[track_caller]
pub fn spawn_blocking<T, F>(work: F) -> impl Future<Output = Result<T, JoinError>> + Send + Unpin + 'static
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let request = crate::workload::current();
    cluster::task::spawn_blocking(move || {
        let _measurement = request.map(crate::workload::Measurement::start);
        work()
    })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::runtime::Handle;

    use super::*;
    use crate::workload::{Workload, current};

    #[tokio::test]
    async fn a_blocking_job_belongs_to_its_request_but_a_task_does_not() {
        let handler = async {
            let in_job = spawn_blocking(|| current().is_some()).await.unwrap();
            (in_job, spawn(async { current().is_some() }).await.unwrap())
        };
        let found = Workload::new(Handle::current()).run(handler.boxed()).await;
        assert_eq!(found, (true, false));
    }
}
