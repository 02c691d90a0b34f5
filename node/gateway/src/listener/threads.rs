//! Threads of their own for clients.
//!
//! A runtime runs its tasks in turn. Beside thousands of sockets, each step of a vote, a commit or an offer would wait until all of
//! those had had theirs: the more customers came, the fewer would be served. Between threads the system shares the cores out.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

/// A runtime with a thread for each core. Its tasks end when it is dropped, which does not wait for them.
pub struct ClientThreads(Option<Runtime>);

impl ClientThreads {
    /// Starts them.
    ///
    /// # Errors
    /// The system gives no thread or no descriptor.
    pub fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread().thread_name("clients").enable_all().build();
        runtime.map(Some).map(Self)
    }

    /// Returns a handle to the runtime.
    pub fn handle(&self) -> Handle {
        self.0.as_ref().expect("it is there until the drop").handle().clone()
    }

    /// Runs a listener there, and with it all that it accepts and starts.
    pub fn spawn(&self, listener: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.handle().spawn(listener)
    }
}

impl Drop for ClientThreads {
    fn drop(&mut self) {
        // The usual end of a runtime waits, which a task of another must not.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
