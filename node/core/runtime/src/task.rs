//! Spawns tasks and blocking jobs. See [`cluster::task`].

pub use cluster::task::{has_delegate as is_low_priority, spawn};
use futures::FutureExt;
use futures::future::{BoxFuture, lazy};
use tokio::task::{JoinError, JoinHandle};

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
    cluster::task::spawn_blocking(measured(work))
}

/// Runs `work` on the blocking pool, at normal priority even for an expensive request. Work that takes a state's lock needs
/// this, because the commit thread would otherwise wait for a thread that rarely gets a core.
///
/// # Errors
///
/// The future returns an error if `work` panics or the runtime shuts down before it starts.
pub fn block_at_normal_priority<T, F>(work: F) -> BoxFuture<'static, Result<T, JoinError>>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let work = measured(work);
    if !is_low_priority() {
        return cluster::task::spawn_blocking(work).boxed();
    }
    // A new thread inherits the priority of the one that starts it, so a normal worker must start the job.
    let task = spawn(lazy(move |_| cluster::task::spawn_blocking(work)).flatten());
    task.map(|result| -> Result<T, JoinError> { result? }).boxed()
}

/// Works like [`block_at_normal_priority`] for short `work`, which runs on a worker.
pub fn run_at_normal_priority<T, F>(work: F) -> JoinHandle<T>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let work = measured(work);
    spawn(lazy(move |_| work()))
}

/// Makes `work` count toward the current request, if any.
fn measured<T, F>(work: F) -> Box<dyn FnOnce() -> T + Send>
where
    T: 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let request = crate::workload::current();
    Box::new(move || {
        let _measurement = request.map(crate::workload::Measurement::start);
        work()
    })
}

#[cfg(test)]
mod tests {
    use tokio::runtime::{Builder, Handle};

    use super::*;
    use crate::workload::{Workload, current, init_low_priority_thread};

    #[tokio::test]
    async fn a_blocking_job_belongs_to_its_request_but_a_task_does_not() {
        let handler = async {
            let in_job = spawn_blocking(|| current().is_some()).await.unwrap();
            (in_job, spawn(async { current().is_some() }).await.unwrap())
        };
        let found = Workload::new(Handle::current()).run(handler.boxed()).await;
        assert_eq!(found, (true, false));
    }

    #[tokio::test]
    async fn an_expensive_request_can_run_work_at_normal_priority() {
        let normal = Handle::current();
        let threads = Builder::new_multi_thread()
            .worker_threads(1)
            .on_thread_start(move || init_low_priority_thread(normal.clone()))
            .build()
            .unwrap();
        let found = threads.spawn(async {
            [
                spawn_blocking(is_low_priority).await.unwrap(),
                block_at_normal_priority(is_low_priority).await.unwrap(),
                run_at_normal_priority(is_low_priority).await.unwrap(),
            ]
        });
        assert_eq!(found.await.unwrap(), [true, false, false]);
        threads.shutdown_background();
    }
}
