//! The log entries with which a tenant moves between shards. See [`crate::moves`].

use std::sync::Arc;

use bytes::Bytes;
use cluster::codec::{self, CodecError};
use cluster::limits::COMMAND_MAX_BYTES;
use cluster::scheduling::block_in_place;
use cluster::state_machine::Row;
use parking_lot::RwLock;
use routing::conversation::files::Blob;
use routing::ids::TenantId;
use routing::state::{MoveRefusal, State};
use serde::{Deserialize, Serialize};

use super::journal::{Journals, Record};
use super::log_encryption::{self, LogCipher, Subkeys};
use super::tenant_rows;

const MOVE_SCHEMA: u8 = 5;

/// A step of a move, addressed to its source or target. Its reply is a `Result<(), MoveRefusal>`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MoveCommand {
    /// The tenant that moves.
    pub tenant: TenantId,
    /// The move's epoch.
    pub epoch: u64,
    /// What the shard is to do.
    pub step: Step,
}

/// An idempotent step of a move.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    /// See [`State::begin_move`].
    Begin,
    /// A part of an encoded list of [`Record`]s. See [`State::receive_part`].
    Part {
        /// The number of parts that the move has sent before.
        number: u64,
        /// The part's bytes.
        content: Blob,
        /// Whether the list is complete.
        is_last: bool,
    },
    /// See [`State::freeze`].
    Freeze,
    /// See [`State::activate`].
    Activate,
    /// See [`State::release`].
    Release,
    /// See [`State::roll_back_move`]. Refused with [`MoveRefusal::Misplaced`] if the tenant was activated.
    RollBack,
    /// Rolls back even if the tenant was activated.
    Revoke,
}

impl MoveCommand {
    /// Encodes the command for the log.
    pub fn encode(&self) -> Bytes {
        codec::encode_after(&[MOVE_SCHEMA], self)
    }

    /// Decodes a command from the log. Returns `None` if it is not a step of a move.
    pub(super) fn decode(bytes: &[u8]) -> Result<Option<Self>, CodecError> {
        let encoded = bytes.strip_prefix(&[MOVE_SCHEMA]);
        encoded
            .map(|encoded| codec::decode(encoded, COMMAND_MAX_BYTES))
            .transpose()
    }

    /// Applies the step, and appends the rows that it writes to `rows`.
    pub(super) fn apply(
        self,
        state: &RwLock<State>,
        journals: &Journals,
        rows: &mut Vec<Row>,
    ) -> Result<(), MoveRefusal> {
        let Self { tenant, epoch, step } = self;
        let is_superseded = state
            .read()
            .moves()
            .get(&tenant)
            .is_some_and(|known| known.epoch > epoch);
        let is_activated = state
            .read()
            .tenant(tenant)
            .is_some_and(|here| here.residence().epoch == epoch);
        match step {
            // A later move proves that this one has ended, although the metadata of a promoted standby may not know yet.
            Step::Activate | Step::Release | Step::RollBack | Step::Revoke if is_superseded => Ok(()),
            Step::RollBack if is_activated => Err(MoveRefusal::Misplaced),
            Step::Begin => state.write().begin_move(tenant, epoch),
            Step::Part {
                number,
                content,
                is_last,
            } => {
                let Some(parts) = state.write().receive_part(tenant, epoch, number, content, is_last)? else {
                    return Ok(());
                };
                // Decoding a large tenant must not hold up the heartbeats that share this worker.
                let received = block_in_place(|| receive(state, tenant, epoch, parts, rows));
                if received.is_err() {
                    // Otherwise a retry of this part would be acknowledged as a duplicate.
                    state.write().roll_back_move(tenant, epoch)?;
                }
                received
            }
            Step::Freeze => {
                let mut state = state.write();
                let was_frozen = state.parked(tenant).is_some();
                state.freeze(tenant, epoch)?;
                match (journals.all().get(&tenant), state.parked(tenant)) {
                    (Some(journal), _) if journal.epoch != epoch => journal.fail("the source replica was out of date"),
                    (Some(journal), Some(frozen)) if !was_frozen => journal.push(Record::Frozen {
                        index: state.index(),
                        at_ms: state.at_ms(),
                        version: state.version(),
                        feed_end: frozen.feed().1,
                    }),
                    _ => {}
                }
                Ok(())
            }
            Step::Activate => state.write().activate(tenant, epoch),
            Step::Release => state.write().release(tenant, epoch),
            Step::RollBack | Step::Revoke => state.write().roll_back_move(tenant, epoch),
        }
    }
}

/// Applies a list of records on the target. Decoding does not hold the lock, because a snapshot can be large.
fn receive(
    state: &RwLock<State>,
    tenant: TenantId,
    epoch: u64,
    parts: Vec<Blob>,
    rows: &mut Vec<Row>,
) -> Result<(), MoveRefusal> {
    let mut message = Vec::new();
    parts.into_iter().for_each(|part| message.extend_from_slice(&part.0));
    let records: Vec<Record> = codec::decode(&message, message.len()).map_err(|_| MoveRefusal::Diverged)?;
    drop(message);
    let (own_version, mut cipher, mut subkeys) = (state.read().version(), None, Subkeys::default());
    for record in records {
        match record {
            Record::Command { version, .. } | Record::Frozen { version, .. } if version != own_version => {
                return Err(MoveRefusal::VersionMismatch);
            }
            Record::State(snapshot) => {
                let source = State::read(&mut &snapshot[..]).map_err(|_| MoveRefusal::Diverged)?;
                state.write().install(tenant, source)?;
            }
            Record::Row(table, key, value) => {
                let mut row = Row {
                    table,
                    key: key.into(),
                    value,
                };
                tenant_rows::relocate(tenant, epoch, &mut row);
                rows.push(row);
            }
            Record::Command {
                index,
                at_ms,
                command,
                receipt,
                ..
            } => {
                cipher = cipher.or_else(|| {
                    let key = state.read().parked(tenant)?.keys().log_key()?;
                    Some(Arc::new(LogCipher::new(tenant, &key)))
                });
                let Ok(Ok(decoded)) = log_encryption::decode(&command, &mut subkeys, |_| cipher.clone()) else {
                    return Err(MoveRefusal::Diverged);
                };
                let replayed = state.write().replay(index, at_ms, &decoded.into_envelope());
                if !replayed.is_ok_and(|replayed| codec::encode(&replayed) == receipt) {
                    return Err(MoveRefusal::Diverged);
                }
            }
            Record::Frozen {
                index, at_ms, feed_end, ..
            } => {
                let mut state = state.write();
                if state.parked(tenant).is_none_or(|copy| copy.feed().1 != feed_end) {
                    return Err(MoveRefusal::Diverged);
                }
                state.prepare(tenant, epoch, index, at_ms)?;
            }
        }
    }
    Ok(())
}
