//! What the state machine tells the task that starts snapshots and purges the log.

use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::load::CommandRate;

/// A replica's progress since its last snapshot.
#[derive(Default)]
pub(crate) struct LogGrowth {
    /// The total size of the commands applied since the state was last captured or restored.
    pub(crate) bytes: AtomicU64,
    /// The log index of the last snapshot that this replica built.
    pub(crate) built_index: AtomicU64,
    /// Notified when a snapshot has been built.
    pub(crate) built: Notify,
    /// How fast commands arrive. Snapshots do not reset it.
    pub(crate) rate: Mutex<CommandRate>,
}
