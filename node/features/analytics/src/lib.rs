//! Export of facts as Parquet files, for DuckDB, ClickHouse and BI tools.
//!
//! A file holds one table and UTC day, and is built on request from the current state, rows and archive. Nothing is
//! stored for the export. [`sync()`] keeps a directory or bucket up to date by rewriting the files of changed days.
//! `kaiwa export parquet` runs it over HTTP, and the leader of a tenant's shard runs it if `analytics.url` is set.
//!
//! `docs/supervisors/analytics.md` documents the schema.

mod changes;
mod encode;
mod export;
mod feature;
mod routes;
mod schema;
mod sync;
mod table;
#[cfg(test)]
mod tests;
mod transcript;
mod worker;

pub use self::changes::{AnalyticsChanges, AnalyticsPartition};
pub use self::feature::AnalyticsFeature;
pub use self::sync::{Source, SyncOptions, SyncReport, sync};
pub use self::table::{AnalyticsTable, SCHEMA_VERSION};
