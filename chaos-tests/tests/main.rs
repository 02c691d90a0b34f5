//! Tests of failover and cluster membership changes, using real node processes on the loopback interface. Run them with
//! `cargo xtask suite failover`. They do not require root.

use tokio::sync::{Mutex, MutexGuard};

mod failover;
mod membership;
mod routing_failover;

/// Acquires a global lock so that only one test runs at a time. Load from concurrent tests could cause missed
/// deadlines.
async fn alone() -> MutexGuard<'static, ()> {
    static ONE: Mutex<()> = Mutex::const_new(());
    ONE.lock().await
}
