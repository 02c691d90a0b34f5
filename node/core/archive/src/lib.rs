//! The file format and the object stores of the archive.
//!
//! An archive object is an immutable [`container`] of blocks, each of which is usually compressed and encrypted by
//! [`block`]. A [`Store`] keeps objects in a directory or a bucket. A [`Reader`] fetches single blocks from a
//! [`Source`] through caches that are bounded in bytes. `docs/developers/archive-format.md` specifies the format.
//!
//! # Example
//!
//! ```
//! use archive::container::{Container, ContainerWriter};
//! use routing::platform::archive::ObjectId;
//!
//! let key = [7; 16];
//! let mut writer = ContainerWriter::new();
//! writer.push(1, &archive::block::encode(&key, b"block 1", b"Hello"));
//!
//! let container = Container::parse(ObjectId(1), writer.finish(b"")).unwrap();
//! let block = container.block(1).unwrap().unwrap();
//! assert_eq!(archive::block::decode(&key, b"block 1", &block).unwrap(), b"Hello");
//! ```
//!
//! # Out of scope
//!
//! The crate does not know what blocks contain, or when objects are written and deleted. The `engine` crate decides
//! that, and `routing::platform::archive` holds the catalog of objects.

pub mod block;
mod cache;
pub mod container;
mod error;
mod reader;
mod source;
mod store;
#[cfg(test)]
mod tests;

pub use self::container::{Container, ContainerWriter, Footer};
pub use self::error::ArchiveError;
pub use self::reader::Reader;
pub use self::source::Source;
pub use self::store::{Store, StoredObject, sha256, verify};
