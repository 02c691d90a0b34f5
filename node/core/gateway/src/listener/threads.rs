//! A dedicated Tokio runtime for client connections.
//!
//! On a shared runtime, Raft and routing tasks would queue behind thousands of socket tasks, and throughput would fall
//! as load rose. With separate threads, the OS scheduler divides the CPU between them.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

/// A Tokio runtime for client connections, with one thread per core. Dropping it cancels its tasks without waiting for
/// them.
pub struct ClientThreads(Option<Runtime>);

impl ClientThreads {
    /// Starts the runtime and its worker threads.
    ///
    /// # Errors
    /// Returns an error if the OS cannot provide the threads or file descriptors.
    pub fn start() -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        cluster::socket_threads::mark(&mut builder);
        let runtime = builder.thread_name("clients").enable_all().build();
        runtime.map(Some).map(Self)
    }

    /// Returns a handle to the runtime.
    pub fn handle(&self) -> Handle {
        self.0
            .as_ref()
            .expect("the runtime is present until drop")
            .handle()
            .clone()
    }

    /// Spawns a listener's future on this runtime. Tasks that the listener spawns also run here.
    pub fn spawn(&self, listener: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.handle().spawn(listener)
    }
}

impl Drop for ClientThreads {
    fn drop(&mut self) {
        // Dropping a runtime blocks, which is not allowed inside another runtime's task.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
