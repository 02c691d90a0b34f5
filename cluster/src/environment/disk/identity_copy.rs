//! The copy of the identity file, which also tells which of the two is newer.
//!
//! Version 1.0.0 must be able to read the original, so that cannot have a sequence number. The copy instead remembers the
//! contents that it has replaced. An original with one of those was rolled back, and one with any other is newer.
//!
//! Version 1.0.0 ignores the copy. If it returns to an earlier content, the copy wins although it is stale. A start therefore
//! deletes no usable replica because of the identity (`shards/maintenance/placement.rs`).

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::codec;

/// The number of replaced contents that are remembered. The identity changes only with the nodes and the shards.
const REPLACED_MAX: usize = 1_024;
const MAX_BYTES: usize = 2 << 20;

#[derive(Serialize, Deserialize)]
pub(super) struct IdentityCopy {
    pub(super) content: Bytes,
    /// The hashes of earlier contents, newest first.
    replaced: Vec<u64>,
}

impl IdentityCopy {
    /// Returns the copy of `content` that follows the `previous` one.
    pub(super) fn after(previous: Option<Self>, content: &[u8]) -> Self {
        let earlier = previous.into_iter();
        let earlier = earlier.flat_map(|copy| [xxh3_64(&copy.content)].into_iter().chain(copy.replaced));
        let own = xxh3_64(content);
        Self {
            content: Bytes::copy_from_slice(content),
            replaced: earlier.filter(|hash| *hash != own).take(REPLACED_MAX).collect(),
        }
    }

    pub(super) fn has_replaced(&self, content: &[u8]) -> bool {
        self.replaced.contains(&xxh3_64(content))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let body = codec::encode(self);
        [&xxh3_64(&body).to_be_bytes(), &body[..]].concat()
    }

    /// Returns `None` if `bytes` are damaged.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (checksum, body) = bytes.split_first_chunk()?;
        (u64::from_be_bytes(*checksum) == xxh3_64(body)).then(|| codec::decode(body, MAX_BYTES).ok())?
    }
}
