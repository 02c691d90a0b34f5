//! The threads that serve clients.
//!
//! On a runtime shared with Raft and routing, those would queue behind thousands of socket tasks, and throughput would
//! fall as load rose. With separate threads, the OS scheduler divides the CPU between them.
//!
//! A connection stays on one thread with its own runtime, because a work-stealing runtime wakes a second thread for
//! nearly every update that reaches a socket. Request handlers can compute for long, so they run on a work-stealing
//! runtime, where they delay no socket. [Expensive requests](runtime::workload) move on to a low-priority runtime.

use std::io;

use runtime::workload::init_low_priority_thread;
use tokio::runtime::{Builder, Handle, Runtime};

/// The runtimes for clients. Dropping this value cancels their tasks without waiting for them.
pub struct ClientThreads(Vec<Runtime>);

impl ClientThreads {
    /// Starts as many threads for connections, and for request handlers, as the calling runtime has workers. That is one
    /// per core by default. Expensive requests get twice as many, so that one caller's turns do not occupy them all.
    ///
    /// # Errors
    /// Returns an error if the OS cannot provide the threads or file descriptors.
    pub fn start() -> io::Result<Self> {
        let (mut threads, count) = (Self(Vec::new()), Handle::current().metrics().num_workers());
        threads.add(
            Builder::new_multi_thread()
                .worker_threads(count)
                .thread_name("requests"),
        )?;
        let requests = threads.requests().clone();
        threads.add(
            Builder::new_multi_thread()
                .worker_threads(2 * count.max(2))
                .thread_name("expensive")
                .on_thread_start(move || init_low_priority_thread(requests.clone())),
        )?;
        for _ in 0..count {
            // Unlike a current-thread runtime, this supports `block_in_place`.
            let mut builder = Builder::new_multi_thread();
            // Running tasks in the order of their wakeups lets the commands of all ready sockets share a bundle.
            threads.add(builder.worker_threads(1).disable_lifo_slot().thread_name("clients"))?;
        }
        Ok(threads)
    }

    fn add(&mut self, builder: &mut Builder) -> io::Result<()> {
        self.0
            .push(cluster::socket_threads::mark(builder).enable_all().build()?);
        Ok(())
    }

    /// Returns the runtime for listeners and request handlers.
    pub fn requests(&self) -> &Handle {
        self.0[0].handle()
    }

    /// Returns the runtime for expensive requests.
    pub(super) fn low_priority(&self) -> &Handle {
        self.0[1].handle()
    }

    /// Returns the runtime of each thread for connections.
    pub(super) fn connections(&self) -> Vec<Handle> {
        self.0[2..].iter().map(|runtime| runtime.handle().clone()).collect()
    }
}

impl Drop for ClientThreads {
    fn drop(&mut self) {
        // Dropping a runtime blocks, which is not allowed inside another runtime's task.
        self.0.drain(..).for_each(Runtime::shutdown_background);
    }
}
