//! The thread that runs Raft, the peer links and `apply` for all shards of a node.
//!
//! A command passes through about ten short tasks on each replica. On a runtime with several workers, most of those
//! steps would wake another thread, which costs more than the step itself.
//!
//! Nothing may block this thread, because the node would then miss heartbeats on every shard. Work that can take more
//! than a few milliseconds goes through [`block_in_place`](crate::scheduling::block_in_place), which passes the other
//! tasks to a spare thread. That is also how busy shards come to use more cores: their entries are large, and are
//! applied in that way. The runtime has one worker instead of being a current-thread runtime for this reason.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

use crate::environment::Blocking;

/// Keeps the commit thread running.
pub(crate) struct CommitThread {
    pub(crate) runtime: Handle,
    _keep_running: oneshot::Sender<()>,
}

/// A runtime that can be dropped within another one.
struct Detached(Option<Runtime>);

impl Drop for Detached {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl CommitThread {
    /// Starts the thread. It ends when the result is dropped or the calling runtime shuts down. A simulation gets its
    /// own runtime instead.
    pub(crate) fn start(blocking: Blocking) -> io::Result<Self> {
        let (_keep_running, dropped) = oneshot::channel();
        let mut runtime = Handle::current();
        if blocking == Blocking::Threads {
            let mut builder = Builder::new_multi_thread();
            // Running tasks in the order of their wakeups lets the frames of all shards share a write to each peer.
            builder.disable_lifo_slot();
            let own = builder.worker_threads(1).thread_name("commit").enable_all().build()?;
            runtime = own.handle().clone();
            let own = Detached(Some(own));
            crate::task::spawn(async move {
                let _ = dropped.await;
                drop(own);
            });
        }
        Ok(Self { runtime, _keep_running })
    }

    /// Updates the counter of the time that the thread has been busy.
    pub(crate) fn report_metrics(&self) {
        let busy = self.runtime.metrics().worker_total_busy_duration(0);
        metrics::counter!("kaiwa_raft_commit_thread_busy_seconds_total").absolute(busy.as_secs());
    }
}
