//! The catalog of a tenant's archive: the immutable objects that hold its history outside of the replicated state.
//!
//! An object counts only while it is in the catalog. [`crate::command::Command::UpdateArchive`] changes the catalog.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use crate::ids::ObjectId;
use crate::ids::{ConversationId, Millis};
use crate::platform::keys::RuleNumber;

/// How long after its `sealed_at_ms` an object may enter the catalog. An older object that is not in the catalog never
/// will be, so it is safe to delete.
pub const ADD_WITHIN_MS: Millis = 10 * 60 * 1000;

/// The maximum number of objects that one command adds, and that it removes.
pub const UPDATE_OBJECTS_MAX: usize = 1024;

const DAY_MS: Millis = 86_400_000;

/// What an object holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectKind {
    /// A segment: closed conversations of one retention rule that started on one day.
    Conversations {
        /// The retention rule of the conversations.
        rule: RuleNumber,
        /// The UTC day of the conversations' IDs, as [`day_of`] returns it.
        day: u32,
        /// The lowest ID in the segment.
        first: ConversationId,
        /// The highest ID in the segment.
        last: ConversationId,
    },
    /// The report rows of a period.
    Reports {
        /// The start of the period, in Unix milliseconds.
        from_ms: Millis,
        /// The exclusive end of the period, in Unix milliseconds.
        until_ms: Millis,
    },
    /// The presence changes of a period.
    Presence {
        /// The start of the period, in Unix milliseconds.
        from_ms: Millis,
        /// The exclusive end of the period, in Unix milliseconds.
        until_ms: Millis,
    },
}

/// An immutable object in the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveObject {
    /// A UUIDv7 whose timestamp is `sealed_at_ms`.
    pub id: ObjectId,
    /// What the object holds.
    pub kind: ObjectKind,
    /// The object's size.
    pub bytes: u64,
    /// The SHA-256 hash of the whole object.
    pub sha256: [u8; 32],
    /// The tenant's [position](crate::platform::residence::Residence) in the log up to which the object covers the rows of its
    /// items. It may also reflect later rows.
    pub index: u64,
    /// The number of items, such as conversations.
    pub items: u32,
    /// The time at which the object was built, in Unix milliseconds.
    pub sealed_at_ms: Millis,
}

impl ArchiveObject {
    /// Returns the retention rule and day of a segment, or `None` for another kind of object.
    pub fn partition(&self) -> Option<(RuleNumber, u32)> {
        match self.kind {
            ObjectKind::Conversations { rule, day, .. } => Some((rule, day)),
            ObjectKind::Reports { .. } | ObjectKind::Presence { .. } => None,
        }
    }
}

/// Returns the UTC day on which a conversation started, in days since the Unix epoch.
pub fn day_of(id: ConversationId) -> u32 {
    ((id.0 >> 80) as Millis / DAY_MS) as u32
}

/// Returns the retention rule and day of the segments that can hold a conversation.
pub fn partition_of(id: ConversationId) -> (RuleNumber, u32) {
    (RuleNumber::of(id), day_of(id))
}

/// Segments with their log indexes, highest index first.
type NewestFirst = BTreeSet<Reverse<(u64, ObjectId)>>;

/// The objects in a tenant's archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    objects: BTreeMap<ObjectId, ArchiveObject>,
    /// The segments of each partition, newest first. Derived from `objects`.
    segments: BTreeMap<(RuleNumber, u32), NewestFirst>,
}

impl Catalog {
    /// Returns all objects in ascending order of ID.
    pub fn iter(&self) -> impl Iterator<Item = &ArchiveObject> {
        self.objects.values()
    }

    /// Returns the number of objects.
    pub fn len(&self) -> usize {
        self.objects.len()
    }

    /// Returns whether the archive has no objects.
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// Returns an object, or `None` if it is not in the catalog.
    pub fn get(&self, id: ObjectId) -> Option<&ArchiveObject> {
        self.objects.get(&id)
    }

    /// Returns the segments whose range includes a conversation, highest `index` first. Only a segment's footer tells
    /// whether it holds the conversation. The first one that does has its newest block.
    pub fn containing(&self, id: ConversationId) -> impl Iterator<Item = &ArchiveObject> {
        self.segments(partition_of(id)).filter(move |object| {
            matches!(object.kind, ObjectKind::Conversations { first, last, .. } if (first..=last).contains(&id))
        })
    }

    /// Returns the retention rules and days that have segments, in ascending order.
    pub fn partitions(&self) -> impl Iterator<Item = (RuleNumber, u32)> {
        self.segments.keys().copied()
    }

    /// Returns the segments of one retention rule and day, highest `index` first.
    pub fn segments(&self, partition: (RuleNumber, u32)) -> impl Iterator<Item = &ArchiveObject> {
        let segments = self.segments.get(&partition).into_iter().flatten();
        segments.filter_map(|Reverse((_, id))| self.objects.get(id))
    }

    pub(crate) fn insert(&mut self, object: ArchiveObject) {
        self.remove(object.id);
        if let Some(partition) = object.partition() {
            let segments = self.segments.entry(partition).or_default();
            segments.insert(Reverse((object.index, object.id)));
        }
        self.objects.insert(object.id, object);
    }

    pub(crate) fn remove(&mut self, id: ObjectId) {
        if let Some(object) = self.objects.remove(&id)
            && let Some(partition) = object.partition()
            && let Some(segments) = self.segments.get_mut(&partition)
        {
            segments.remove(&Reverse((object.index, id)));
            if segments.is_empty() {
                self.segments.remove(&partition);
            }
        }
    }
}

impl FromIterator<ArchiveObject> for Catalog {
    fn from_iter<I: IntoIterator<Item = ArchiveObject>>(objects: I) -> Self {
        let mut catalog = Self::default();
        objects.into_iter().for_each(|object| catalog.insert(object));
        catalog
    }
}
