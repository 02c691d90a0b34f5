//! A wrapper with which a test observes or obstructs any row store.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::super::{Eviction, RowPin, RowStore, RowVersion};
use crate::state_machine::{Row, ShardId};

/// An operation that [`HookedRows`] reports.
#[derive(Clone, Copy, Debug)]
pub enum RowAccess {
    /// A page of this shard is about to be imported.
    Import(ShardId),
    /// A scan has finished.
    Scanned {
        /// The scanned table.
        table: u8,
        /// The number of rows found.
        count: usize,
    },
}

/// A [`RowStore`] that forwards to another one, and calls a hook for each [`RowAccess`].
pub struct HookedRows<F> {
    rows: Arc<dyn RowStore>,
    hook: F,
}

impl<F: Fn(RowAccess) -> io::Result<()>> HookedRows<F> {
    /// Wraps `rows`. An operation fails if `hook` returns an error for it.
    pub fn new(rows: Arc<dyn RowStore>, hook: F) -> Self {
        Self { rows, hook }
    }
}

macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $kind:ty),*) $(-> $output:ty)?;)*) => {
        $(fn $name(&self, $($argument: $kind),*) $(-> $output)? {
            self.rows.$name($($argument),*)
        })*
    };
}

impl<F: Fn(RowAccess) -> io::Result<()> + Send + Sync + 'static> RowStore for HookedRows<F> {
    fn import(&self, shard: ShardId, exported: &[u8]) -> io::Result<()> {
        (self.hook)(RowAccess::Import(shard))?;
        self.rows.import(shard, exported)
    }

    fn scan(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<(Vec<u8>, Bytes)>> {
        let found = self.rows.scan(shard, table, from, until, limit)?;
        let count = found.len();
        (self.hook)(RowAccess::Scanned { table, count })?;
        Ok(found)
    }

    forward! {
        fn write(shard: ShardId, index: u64, rows: Vec<Row>) -> io::Result<()>;
        fn set_log_version(version: u16);
        fn get(shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<Bytes>>;
        fn written_at(shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<u64>>;
        fn barrier(shard: ShardId, index: u64) -> io::Result<()>;
        fn durable_index(shard: ShardId) -> io::Result<u64>;
        fn export(shard: ShardId, after: u64, up_to: u64, cursor: Option<Vec<u8>>, max_bytes: usize)
            -> io::Result<(Vec<u8>, Option<Vec<u8>>)>;
        fn pin(shard: ShardId) -> io::Result<RowPin>;
        fn discard_after(shard: ShardId, index: u64) -> io::Result<()>;
        fn write_local(shard: ShardId, row: Row) -> io::Result<()>;
        fn clear(shard: ShardId) -> io::Result<()>;
        fn forget_runs(shard: ShardId, table: u8, from: &[u8], until: &[u8]) -> io::Result<()>;
        fn remove_prefix(shard: ShardId, table: u8, prefix: &[u8]) -> io::Result<usize>;
        fn versions(shard: ShardId, table: u8, from: &[u8], until: &[u8], limit: usize) -> io::Result<Vec<RowVersion>>;
        fn evict_all(shard: ShardId, evictions: &[Eviction]) -> io::Result<usize>;
        fn bytes() -> u64;
        fn check() -> io::Result<()>;
        fn verify(should_continue: &dyn Fn() -> bool) -> io::Result<()>;
        fn reopen() -> io::Result<()>;
    }
}
