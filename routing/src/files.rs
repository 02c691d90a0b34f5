//! Files that are sent in conversations. Their parts are rows; the state knows those that are not whole yet.

use std::fmt;
use std::sync::Arc;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ids::{ConversationId, FileId, Millis};
use crate::limits;
use crate::payload::Principal;

/// Bytes of a file.
#[derive(Clone, PartialEq, Eq)]
pub struct Blob(pub Arc<[u8]>);

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Bytes;
        impl<'de> Visitor<'de> for Bytes {
            type Value = Blob;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Blob, E> {
                Ok(Blob(bytes.into()))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<Blob, A::Error> {
                let mut bytes = Vec::new();
                while let Some(byte) = all.next_element()? {
                    bytes.push(byte);
                }
                Ok(Blob(bytes.into()))
            }
        }
        from.deserialize_bytes(Bytes)
    }
}

/// A file that is not whole yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// The conversation that it is for: whoever may see that may see it.
    pub conversation: ConversationId,
    /// Who sends it.
    pub by: Principal,
    /// As they call it.
    pub name: String,
    /// All of it, in bytes.
    pub bytes: u64,
    /// So many are there.
    pub received: u64,
    /// When the last of them came.
    pub at_ms: Millis,
}

/// A file that is whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileHead {
    /// Which.
    pub file: FileId,
    /// The conversation that it is for: whoever may see that may see it.
    pub conversation: ConversationId,
    /// Who sent it.
    pub by: Principal,
    /// As they call it.
    pub name: String,
    /// What its bytes are.
    pub media_type: String,
    /// All of it.
    pub bytes: u64,
    /// Over all of it.
    pub sha256: [u8; 32],
    /// Since when it is whole.
    pub at_ms: Millis,
    /// Its bytes are not in the cluster, but where the operator keeps files.
    pub elsewhere: bool,
}

/// Where the parts of a file of so many bytes begin. All but the last are of [`limits::FILE_PART_MAX_BYTES`].
pub fn parts(bytes: u64) -> impl Iterator<Item = u64> {
    (0..bytes).step_by(limits::FILE_PART_MAX_BYTES)
}
