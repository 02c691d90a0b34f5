//! The list of serde types that make up this crate's part of the [data format](crate::format).

use serde::de::DeserializeOwned;

use crate::raft::frames;

/// Receives the types listed by [`visit_types`].
pub trait TypeVisitor {
    /// Called once for each type.
    fn visit<T: DeserializeOwned>(&mut self);
}

/// Lists the serde types that this crate stores or sends, so that a test can detect when one of them changes.
///
/// Types that belong to openraft are not listed.
pub fn visit_types(visitor: &mut impl TypeVisitor) {
    visitor.visit::<crate::backup::BackupInfo>();
    visitor.visit::<crate::identity::Membership>();
    visitor.visit::<crate::load::ReplicaReport>();
    visitor.visit::<crate::storage::LogPosition>();
    visitor.visit::<crate::version::Versions>();
    visitor.visit::<frames::ChangeResponse>();
    visitor.visit::<frames::ChangeFrame>();
    visitor.visit::<frames::DigestsResponse>();
    visitor.visit::<frames::FlushesResponse>();
    visitor.visit::<frames::HostedShardsResponse>();
    visitor.visit::<frames::OpenResponse>();
    visitor.visit::<frames::OpenFrame>();
    visitor.visit::<frames::PlacementFrame>();
    visitor.visit::<frames::ProposeResponse>();
    visitor.visit::<frames::ProposeFrame>();
    visitor.visit::<frames::ReadResponse>();
}
