//! What a node knows about the objects in its store.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use routing::ids::TenantId;
use routing::platform::archive::ObjectId;

use super::status::{DamagedObject, ObjectDamage};

/// The number of damaged objects that a status lists.
const LISTED_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Stored,
    /// A read failed, so the object must be verified.
    Suspect,
    /// No intact copy was found.
    Damaged(ObjectDamage),
}

/// The condition of each object. One that is not listed has not been looked for, or has not arrived yet.
#[derive(Default)]
pub(crate) struct Inventory(Mutex<Conditions>);

#[derive(Default)]
struct Conditions {
    objects: BTreeMap<(TenantId, ObjectId), Condition>,
    /// The number of times that an object has become suspect.
    suspicions: u64,
}

impl Inventory {
    fn condition(&self, tenant: TenantId, id: ObjectId) -> Option<Condition> {
        self.0.lock().objects.get(&(tenant, id)).copied()
    }

    pub(crate) fn is_stored(&self, tenant: TenantId, id: ObjectId) -> bool {
        self.condition(tenant, id) == Some(Condition::Stored)
    }

    /// Returns whether the object's copy in the store is, or may be, missing or corrupt.
    pub(crate) fn is_doubtful(&self, tenant: TenantId, id: ObjectId) -> bool {
        self.condition(tenant, id)
            .is_some_and(|condition| condition != Condition::Stored)
    }

    /// Returns whether the node can still expect to get the object.
    pub(crate) fn is_pending(&self, tenant: TenantId, id: ObjectId) -> bool {
        matches!(self.condition(tenant, id), None | Some(Condition::Suspect))
    }

    /// Records that the object was written or verified.
    pub(crate) fn mark_stored(&self, tenant: TenantId, id: ObjectId) {
        self.0.lock().objects.insert((tenant, id), Condition::Stored);
    }

    /// Records that the store has a file of the right size, which settles no doubt about its contents.
    pub(crate) fn mark_listed(&self, tenant: TenantId, id: ObjectId) {
        self.0.lock().objects.entry((tenant, id)).or_insert(Condition::Stored);
    }

    pub(crate) fn mark_suspect(&self, tenant: TenantId, id: ObjectId) {
        let mut all = self.0.lock();
        if matches!(all.objects.get(&(tenant, id)), None | Some(Condition::Stored)) {
            all.objects.insert((tenant, id), Condition::Suspect);
            all.suspicions += 1;
        }
    }

    /// Records damage that could not be repaired, and returns whether it is new.
    pub(crate) fn mark_damaged(&self, tenant: TenantId, id: ObjectId, damage: ObjectDamage) -> bool {
        let condition = Condition::Damaged(damage);
        self.0.lock().objects.insert((tenant, id), condition) != Some(condition)
    }

    /// Returns a counter that increases whenever an object becomes suspect.
    pub(crate) fn suspicions(&self) -> u64 {
        self.0.lock().suspicions
    }

    pub(crate) fn retain(&self, is_known: impl Fn(TenantId, ObjectId) -> bool) {
        self.0.lock().objects.retain(|(tenant, id), _| is_known(*tenant, *id));
    }

    pub(super) fn damaged(&self) -> Vec<DamagedObject> {
        let all = self.0.lock();
        let damaged = all
            .objects
            .iter()
            .filter_map(|(&(tenant, object), condition)| match *condition {
                Condition::Damaged(damage) => Some(DamagedObject { tenant, object, damage }),
                Condition::Stored | Condition::Suspect => None,
            });
        damaged.take(LISTED_MAX).collect()
    }
}
