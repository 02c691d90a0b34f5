//! Moves a tenant between shards while it works.
//!
//! A move is a two-phase commit (Gray, "Notes on Data Base Operating Systems", 1978) whose participants and decision
//! record are all replicated. The source shard's leader coordinates it.
//!
//! ```text
//!   metadata    source                       target
//!   Copying     serves, keeps a journal  ──► Begin, snapshot, rows, journal
//!   Cutover     stops the tenant's sinks
//!               Freeze                   ──► rest of the journal: prepared    ┐
//!   Committed                                                                 │ requests wait
//!                                            Activate                         ┘
//!               Release                      has the archive's objects
//!   Completed
//! ```
//!
//! 1. **Copy.** The coordinator sends a snapshot of the tenant and its rows through the target's log, and then a
//!    journal of the commands and rows since. The target replays the commands on a parked copy and compares each
//!    receipt, so the pause does not depend on the tenant's size.
//! 2. **Cut over.** The tenant's sinks finish their work in flight and write their checkpoints, or are
//!    [canceled](crate::actors#cancellation). The source freezes the tenant, and the rest of the journal prepares the target.
//! 3. **Commit.** The metadata shard names the new owner, and the target activates the tenant. A request that either
//!    shard refused meanwhile waits and is sent again (`engine/moving.rs`). Each node registers the tenant's sockets
//!    with the new leader, and they read from their cursors.
//! 4. **Clean up.** Once a majority of the target's voters has the archive's objects, the source drops the state and
//!    keys. Each replica then removes its rows.
//!
//! The shards' state machines enforce ownership (`routing/src/state/moves.rs`), so stale routing costs only a retry.
//! Each attempt has an epoch that fences off delayed steps. The journal is only in memory, so only the coordinator that
//! claimed a move can commit it. Any other rolls it back, or carries out the decision that it finds. A frozen tenant
//! whose coordinator has failed or proposed the commit waits for the metadata shard.
//!
//! | Depends on the shard | After a move |
//! |---|---|
//! | Log indexes in row keys, the catalog and export cursors | They are *positions*: the index plus an offset that keeps them increasing (`routing/src/platform/residence.rs`). |
//! | Rows | Each stay has its own key space, so a returning tenant never meets old rows. Read rows only through `store/tenant_rows.rs`. |
//! | Time | Activation advances the target's time to the source's. A lead of more than 2 s rolls the move back. |
//! | The embedded search index | It follows the feed, which continues. A node that had no replica builds it after the move, and meanwhile forwards queries to a voter that has it. |
//! | Backups | Shards are captured at different moments, and a combination that straddles a step is refused (`moves/cut.rs`). |
//! | A standby site | Each step waits briefly until the standby has those before it. Only the release and the end of the move insist on that, so a promoted site always has a copy of the tenant. |
//!
//! Shards reach a standby separately, so a promoted site can have any combination of the steps before the release. A
//! rollback then loses the tenant's writes since the cutover. Under log version 1, the commit also insists on the standby.
//!
//! | The promoted metadata | Recovery |
//! |---|---|
//! | Has no record of the move | Each shard's leader undoes its part (`moves/forgotten.rs`). The target waits until the source serves the tenant. |
//! | Lacks the commit | The move rolls back, even if the target was activated. Its `error` reports that loss. |
//! | Has the commit | The source is frozen if it was not. The move completes if the target is prepared. Otherwise the commit is reverted, and `error` reports the loss. |
//!
//! The survivor of `kaiwa cluster recover` can also have the release without the commit. Nothing is undone then. A node
//! that has both shards records the commit again (`adopt_released`), and the move completes.
//!
//! The snapshot crosses the target's log as it is, with the tenant's key seeds, so the erasure deadline counts from the
//! end of a move (`docs/operators/moving-tenants.md`). Encrypting it would gain little, because `apply` would need the
//! key from the same log. The target decodes it in one `apply`, which delays its other tenants for that long.
//!
//! All of the coordinator's I/O goes through a trait, so `node/core/engine/tests/moves/` simulates it with the real
//! state machines, and compares the tenant with a copy that never moves.

mod coordinator;
mod cut;
mod forgotten;
mod rows;
mod worker;

pub use self::coordinator::{Port, Source, drive};
pub use self::cut::Cut;
pub use self::forgotten::{adopt_released, leaves_a_copy, undo_forgotten};
pub use self::rows::RowCursor;
pub use self::worker::{remove_rows, run};
