//! Repeats the erasures that came after a restore's point in time.
//!
//! A later key tree shows what was erased, whether it comes from the archived log or from a backup. Conversations that are
//! in memory are closed and erased by ordinary commands. Everything else only loses its key.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cluster::log_archive::Epilogue;
use parking_lot::Mutex;
use routing::ids::{Millis, TenantId};
use routing::platform::keys::{Erasures, Keys};

use super::log_codec;
use super::state_machine::SharedState;

/// The key trees that each tenant had after the restore's point in time. A tenant that has moved can have several.
pub type LaterKeys = BTreeMap<TenantId, Vec<Arc<Keys>>>;

/// The erasures that a restore repeats. Clones share them.
#[derive(Clone, Default)]
pub struct RepeatedErasures {
    later: Arc<LaterKeys>,
    found: Arc<Mutex<BTreeMap<TenantId, Erasures>>>,
}

impl RepeatedErasures {
    /// Prepares to repeat what `later` has erased.
    pub fn new(later: LaterKeys) -> Self {
        Self {
            later: Arc::new(later),
            found: Arc::default(),
        }
    }

    /// Returns each tenant's erasures, for the shards that have been restored so far.
    pub fn found(&self) -> BTreeMap<TenantId, Erasures> {
        self.found.lock().clone()
    }

    /// Returns the epilogue of the replay whose state machine uses `state`. Its entries are dated `at_ms`.
    pub fn epilogue(&self, state: SharedState, at_ms: Millis) -> Epilogue {
        let (this, mut previous) = (self.clone(), Vec::<Bytes>::new());
        let next = move || -> io::Result<Vec<Bytes>> {
            let commands = this.next(&state)?;
            if !commands.is_empty() && commands == previous {
                let why = "cannot repeat an erasure; pass --undo-erasures, and erase the data again afterward";
                return Err(io::Error::other(why));
            }
            previous.clone_from(&commands);
            Ok(commands)
        };
        let next = Box::new(next);
        Epilogue { at_ms, next }
    }

    /// Returns the next commands. If none are left, destroys the remaining keys.
    fn next(&self, state: &SharedState) -> io::Result<Vec<Bytes>> {
        let (mut state, mut found, mut commands) = (state.write(), self.found.lock(), Vec::new());
        for (id, tenant) in state.tenants() {
            let Some(later) = self.later.get(&id) else { continue };
            let erasures = found.entry(id).or_insert_with(|| {
                let mut erasures = Erasures::default();
                for keys in later {
                    erasures.add(tenant.keys(), keys);
                }
                erasures
            });
            for command in tenant.commands_to_repeat(erasures) {
                let encoded = log_codec::encode(id, None, command);
                commands.push(encoded.map_err(|_| io::Error::other("a command of the restore is too large"))?);
            }
        }
        if commands.is_empty() {
            for (id, erasures) in found.iter() {
                state.repeat_erasures(*id, erasures);
            }
        }
        Ok(commands)
    }
}
