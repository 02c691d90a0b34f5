//! The storage that reports read, and the encoding of their archived blocks.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use cluster::codec;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, Catalog};
use runtime::error::EngineError;
use runtime::limits::REPORT_PAGE;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The zstd level of archived blocks.
const COMPRESSION_LEVEL: i32 = 3;

/// The blocks of a new object, in ascending order of key.
pub(crate) type Blocks = Vec<(u128, Vec<u8>)>;

/// One tenant's stored rows and archived objects. All methods may block.
pub(crate) trait Source {
    fn tenant(&self) -> TenantId;

    /// Returns the current catalog.
    fn current_catalog(&self) -> Result<Arc<Catalog>, EngineError>;

    /// Returns up to `limit` rows with keys in `[from, until)`.
    fn rows(&self, table: u8, from: &[u8], until: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, EngineError>;

    /// Returns the keys of an object's blocks in ascending order.
    fn block_keys(&self, object: &ArchiveObject) -> Result<Vec<u128>, EngineError>;

    fn object_block(&self, object: &ArchiveObject, key: u128) -> Result<Option<Bytes>, EngineError>;
}

/// Calls `visit` with each row whose key is in `[from, until)`.
pub(super) fn each_row(
    source: &dyn Source,
    table: u8,
    (mut from, until): (Vec<u8>, Vec<u8>),
    mut visit: impl FnMut(&[u8], &Bytes) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    loop {
        let page = source.rows(table, &from, &until, REPORT_PAGE)?;
        page.iter().try_for_each(|(key, row)| visit(key, row))?;
        match page.last() {
            Some((last, _)) if page.len() == REPORT_PAGE => from = [last.as_slice(), &[0]].concat(),
            _ => return Ok(()),
        }
    }
}

/// Encodes a block. It is not encrypted, because it holds no messages or contact data.
pub(super) fn encode_block<T: Serialize>(value: &T) -> Result<Vec<u8>, EngineError> {
    zstd::bulk::compress(&codec::encode(value), COMPRESSION_LEVEL).map_err(internal)
}

/// Reads and decodes a block. Returns an empty value if the object has no such block.
pub(super) fn read_block<T: DeserializeOwned + Default>(
    source: &dyn Source,
    object: &ArchiveObject,
    key: u128,
) -> Result<T, EngineError> {
    match source.object_block(object, key)? {
        Some(block) => decode(&zstd::stream::decode_all(&block[..]).map_err(internal)?),
        None => Ok(T::default()),
    }
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, EngineError> {
    codec::decode(bytes, usize::MAX).map_err(internal)
}

pub(super) fn internal(error: impl Display) -> EngineError {
    EngineError::Internal(format!("failed to process report data: {error}"))
}
