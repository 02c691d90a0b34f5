//! One tenant's view of the row store, which hides that the tenant has moved between shards.
//!
//! Replicas remove rows on their own schedule, and a snapshot or an incremental backup can bring removed rows back. A
//! tenant that returns to a shard would meet them, so each stay has its own key space:
//!
//! ```text
//!   where the tenant was created   table        tenant, rest of the key
//!   after a move                   table + 64   tenant, epoch (8 bytes), rest of the key
//! ```
//!
//! The view also converts the log indexes of rows to and from the tenant's [positions](Residence).

use std::borrow::Cow;
use std::io;

use bytes::Bytes;
use cluster::state_machine::{RESERVED_TABLE, RUN_TABLES_FROM, Row, ShardId};
use cluster::storage::{Eviction, RowStore, RowVersion};
use routing::ids::TenantId;
use routing::platform::residence::Residence;
use routing::state::State;

/// The bit that marks the tables of tenants that have moved.
const MOVED: u8 = 64;
const TENANT_BYTES: usize = size_of::<u128>();

/// Returns every number that a table can have, in ascending order.
pub fn tables() -> impl Iterator<Item = u8> {
    (1..RESERVED_TABLE - MOVED).chain(RUN_TABLES_FROM..RUN_TABLES_FROM + MOVED)
}

/// Returns the tenant to which a row's key belongs.
pub fn tenant_of(key: &[u8]) -> Option<TenantId> {
    key.first_chunk().map(|id| TenantId(u128::from_be_bytes(*id)))
}

/// Returns the table of a stored row, whether or not its tenant has moved.
pub fn table_of(stored: u8) -> u8 {
    stored & !MOVED
}

/// Returns where a key, a prefix or a bound is stored during the tenant's stay with `epoch`.
pub fn locate(tenant: TenantId, epoch: u64, table: u8, key: &[u8]) -> (u8, Cow<'_, [u8]>) {
    if epoch == Residence::default().epoch {
        return (table, Cow::Borrowed(key));
    }
    let id = tenant.0.to_be_bytes();
    let (epoch, rest) = match key.strip_prefix(&id) {
        Some(rest) => (epoch, rest),
        // A bound outside of the tenant's keys must not reach into another stay.
        None => (epoch + u64::from(key > &id[..]), &[][..]),
    };
    (
        table | MOVED,
        Cow::Owned([&id[..], &epoch.to_be_bytes(), rest].concat()),
    )
}

/// Puts a row into the key space of the tenant's stay with `epoch`.
pub(super) fn relocate(tenant: TenantId, epoch: u64, row: &mut Row) {
    if let (table, Cow::Owned(key)) = locate(tenant, epoch, row.table, &row.key) {
        (row.table, row.key) = (table, key);
    }
}

/// Puts rows into the key spaces of their tenants' current stays.
pub(super) fn relocate_all(state: &State, rows: &mut [Row]) {
    if state.moves().is_empty() {
        return;
    }
    for row in rows {
        if let Some(id) = tenant_of(&row.key)
            && let Some(tenant) = state.tenant(id)
        {
            relocate(id, tenant.residence().epoch, row);
        }
    }
}

/// The rows of one stay of a tenant. The methods work like those of [`RowStore`], with positions for log indexes.
#[derive(Clone, Copy)]
pub(crate) struct TenantRows<'a> {
    pub store: &'a dyn RowStore,
    pub shard: ShardId,
    pub tenant: TenantId,
    pub residence: Residence,
}

impl TenantRows<'_> {
    fn locate<'k>(&self, table: u8, key: &'k [u8]) -> (u8, Cow<'k, [u8]>) {
        locate(self.tenant, self.residence.epoch, table, key)
    }

    fn remove_epoch(&self, key: &mut Vec<u8>) {
        if self.residence.epoch != Residence::default().epoch {
            key.drain(TENANT_BYTES..TENANT_BYTES + size_of::<u64>());
        }
    }

    pub(crate) fn get(&self, table: u8, key: &[u8]) -> io::Result<Option<Bytes>> {
        let (table, key) = self.locate(table, key);
        self.store.get(self.shard, table, &key)
    }

    pub(crate) fn written_at(&self, table: u8, key: &[u8]) -> io::Result<Option<u64>> {
        let (table, key) = self.locate(table, key);
        let index = self.store.written_at(self.shard, table, &key)?;
        Ok(index.map(|index| self.residence.position(index)))
    }

    pub(crate) fn scan(&self, table: u8, from: &[u8], until: &[u8], limit: usize) -> io::Result<Vec<(Vec<u8>, Bytes)>> {
        let ((table, from), (_, until)) = (self.locate(table, from), self.locate(table, until));
        let mut rows = self.store.scan(self.shard, table, &from, &until, limit)?;
        rows.iter_mut().for_each(|(key, _)| self.remove_epoch(key));
        Ok(rows)
    }

    pub(crate) fn versions(&self, table: u8, from: &[u8], until: &[u8], limit: usize) -> io::Result<Vec<RowVersion>> {
        let ((table, from), (_, until)) = (self.locate(table, from), self.locate(table, until));
        let mut rows = self.store.versions(self.shard, table, &from, &until, limit)?;
        for row in &mut rows {
            self.remove_epoch(&mut row.key);
            row.index = self.residence.position(row.index);
        }
        Ok(rows)
    }

    pub(crate) fn count(&self, table: u8, prefix: &[u8]) -> io::Result<(u64, u64)> {
        let (table, prefix) = self.locate(table, prefix);
        self.store.count(self.shard, table, &prefix)
    }

    pub(crate) fn evict_all(&self, evictions: &[Eviction]) -> io::Result<usize> {
        let located = evictions.iter().map(|eviction| {
            let (table, prefix) = self.locate(eviction.table, &eviction.prefix);
            Eviction {
                table,
                prefix: prefix.into_owned(),
                up_to_index: self.residence.index(eviction.up_to_index),
            }
        });
        self.store.evict_all(self.shard, &located.collect::<Vec<_>>())
    }
}

/// Removes the rows of a stay that has ended from this node. Returns the number of rows and runs. Blocks.
///
/// # Errors
/// Returns an error if the row store fails.
pub fn remove_stay(store: &dyn RowStore, shard: ShardId, tenant: TenantId, epoch: u64) -> io::Result<usize> {
    let id = tenant.0.to_be_bytes();
    let all = tables().map(|table| {
        let (table, prefix) = locate(tenant, epoch, table, &id);
        Eviction {
            table,
            prefix: prefix.into_owned(),
            up_to_index: u64::MAX,
        }
    });
    store.evict_all(shard, &all.collect::<Vec<_>>())
}
