//! Checks that SLAs, automation rules and reports follow `docs/concepts/responses.md`, on an in-memory node with a simulated
//! clock.
//!
//! [`days`] compares generated days with an independent [`model`]. `KAIWA_SIMULATION_SEEDS=100..200` selects the seeds.
//! [`table`] checks what each author and kind of entry means to each consumer.
//!
//! These tests have their own binary, because failpoints are global to the process.

mod days;
mod generator;
mod ledger;
mod measurements;
mod model;
mod node;
mod table;

use parking_lot::RwLock;

/// A test that enables a failpoint holds the write lock, and every other test a read lock.
static FAILPOINTS: RwLock<()> = RwLock::new(());

/// Runs `future` on a runtime of its own, so that no task outlives its node.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(future)
}
