//! The interface through which a reader fetches bytes.

use std::ops::Range;

use bytes::Bytes;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, ObjectId};

use crate::error::ArchiveError;

/// A place from which parts of archive objects can be read, such as a store or other nodes.
pub trait Source: Send + Sync + 'static {
    /// Returns the bytes of `object` in `range`, without verifying checksums. Implementations must time out.
    ///
    /// # Errors
    /// Fails if the source is unavailable, or if the object is missing or has the wrong size.
    fn get_range<'a>(
        &'a self,
        tenant: TenantId,
        object: &'a ArchiveObject,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, ArchiveError>>;

    /// Learns that bytes which this source returned failed their checksum, so that it can turn to another copy.
    fn report_corrupt(&self, _tenant: TenantId, _id: ObjectId) {}
}
