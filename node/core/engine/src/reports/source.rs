//! The storage that reports read, and the encoding of their archived blocks.
//!
//! A block is a zstd frame. It holds text that staff have typed, such as tags and reasons for being away, so from log
//! version 2 it is stored as the byte [`ENCRYPTED`] and the frame encrypted with the tenant's [`block_cipher`].

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use cluster::codec;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, Catalog};
use routing::platform::keys::{KeyPath, Keys};
use runtime::error::EngineError;
use runtime::limits::REPORT_PAGE;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::store::tables::Cipher;

/// The zstd level of archived blocks.
const COMPRESSION_LEVEL: i32 = 3;
/// The log version from which blocks are encrypted. Release 1.0 could not read them.
pub(crate) const ENCRYPTED_SINCE: u16 = 2;
/// The first byte of an encrypted block. No zstd frame starts with it.
const ENCRYPTED: u8 = 1;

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

    /// Returns a decrypted block, or `None` if the object has none with that key.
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

/// Returns the cipher of a tenant's blocks, or `None` if it has no keys yet. No erasure reaches its key.
pub(crate) fn block_cipher(keys: &Keys) -> Option<Cipher> {
    keys.key(KeyPath::records()).map(|key| Cipher::new(&key))
}

fn associated_data(key: u128) -> Vec<u8> {
    [&b"report block"[..], &key.to_be_bytes()[..]].concat()
}

/// Returns the stored form of the block with `key`.
pub(crate) fn encrypt_block(cipher: Option<&Cipher>, key: u128, block: Vec<u8>) -> Bytes {
    match cipher {
        Some(cipher) => cipher.encrypt(&associated_data(key), [&[ENCRYPTED][..], &block[..]].concat(), 1),
        None => block.into(),
    }
}

/// Reverses [`encrypt_block`].
pub(crate) fn decrypt_block(keys: &Keys, key: u128, stored: Bytes) -> Result<Bytes, EngineError> {
    if stored.first() != Some(&ENCRYPTED) {
        return Ok(stored);
    }
    let cipher = block_cipher(keys).ok_or_else(|| internal("the tenant has no keys"))?;
    let block = cipher.open(&associated_data(key), &stored[1..]).map_err(internal)?;
    Ok(block.into())
}

/// Encodes and compresses a block.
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
