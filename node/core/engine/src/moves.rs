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
//! The target replays the journal on its copy, so the pause does not depend on the tenant's size. Ownership is enforced
//! by the shards' state machines, and never by routing. Only the coordinator that claimed a move can commit it. Any
//! other rolls it back, or carries out the decision that it finds.

mod coordinator;
mod cut;
mod rows;
mod worker;

pub use self::coordinator::{Port, Source, drive};
pub use self::cut::Cut;
pub use self::rows::RowCursor;
pub use self::worker::{remove_rows, run};
