//! Reads the rows that a move copies.

use std::collections::BTreeSet;

use routing::ids::ConversationId;
use runtime::error::EngineError;

use crate::archiver::survey::{covering, end_of, internal, number_at};
use crate::query::Replica;
use crate::store::journal::Record;
use crate::store::tables::{CLOSED, ENTRIES, FEEDBACK, FILE_PARTS, RECORD_PARTS, REPORTS, RESOURCES};
use crate::store::tenant_rows::tables;

/// The number of rows in a page.
const PAGE_ROWS: usize = 512;
/// The number of rows in a page of a table whose rows have tens of kilobytes.
const PAGE_LARGE_ROWS: usize = 32;

/// A place in the walk over all of a tenant's rows.
pub struct RowCursor {
    /// Rows that were written after this position are in the journal.
    up_to: u64,
    table: u8,
    from: Option<Vec<u8>>,
}

impl RowCursor {
    /// Starts a walk over the rows that were written up to the tenant's position `up_to`.
    pub fn new(up_to: u64) -> Self {
        Self {
            up_to,
            table: 0,
            from: None,
        }
    }

    /// Returns the next page, which may be empty, and the cursor after it. Returns `None` at the end. Blocks.
    ///
    /// # Errors
    /// Returns an error if the row store or the archive cannot be read.
    pub fn next_page(mut self, replica: &Replica<'_>) -> Result<Option<(Vec<Record>, Self)>, EngineError> {
        let (rows, first_table) = (replica.rows, self.table);
        let prefix = rows.tenant.0.to_be_bytes();
        for table in tables().filter(|table| *table >= first_table) {
            let from = self.from.take().unwrap_or_else(|| prefix.to_vec());
            let limit = match table {
                FILE_PARTS | RECORD_PARTS | REPORTS | RESOURCES => PAGE_LARGE_ROWS,
                _ => PAGE_ROWS,
            };
            let versions = rows.versions(table, &from, &end_of(&prefix), limit).map_err(internal)?;
            let Some(last) = versions.last() else { continue };
            let (until, catalog) = ([last.key.as_slice(), &[0]].concat(), replica.catalog()?);
            let mut wanted = BTreeSet::new();
            for row in versions.iter().filter(|row| row.index <= self.up_to) {
                // A row that a segment covers may be outdated, and its copy would count as newer than the segment.
                let sealed = number_at(&row.key, 16).filter(|_| matches!(table, CLOSED | FEEDBACK | ENTRIES));
                match sealed {
                    Some(id) if covering(replica, &catalog, ConversationId(id), row.index)?.is_some() => {}
                    _ => _ = wanted.insert(&row.key),
                }
            }
            // A row may change between the two reads. The journal then writes it again.
            let found = rows.scan(table, &from, &until, usize::MAX).map_err(internal)?;
            let found = found.into_iter().filter(|(key, _)| wanted.contains(key));
            let page = found
                .map(|(key, value)| Record::Row(table, key.into(), Some(value)))
                .collect();
            // Ending at a short page keeps the walk from chasing a table that grows.
            (self.table, self.from) = match versions.len() < limit {
                true => (table + 1, None),
                false => (table, Some(until)),
            };
            return Ok(Some((page, self)));
        }
        Ok(None)
    }
}
