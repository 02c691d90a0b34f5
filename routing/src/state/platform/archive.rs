//! Changes to the catalog of the archive.

use std::sync::Arc;

use super::erasure::{self, KeyChange};
use crate::event::Receipt;
use crate::ids::ConversationId;
use crate::platform::archive::{
    ADD_WITHIN_MS, ArchiveObject, Catalog, ObjectId, ObjectKind, UPDATE_OBJECTS_MAX, partition_of,
};
use crate::platform::keys::Slot;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::tenant::Tenant;
use crate::state::validate;

pub(crate) fn update(
    d: &mut Draft<'_>,
    add: &[ArchiveObject],
    remove: &[ObjectId],
    rekeyed: &[(ConversationId, Slot)],
) -> Result<Receipt, Rejection> {
    validate::at_most("number of added objects", add.len(), UPDATE_OBJECTS_MAX)?;
    validate::at_most("number of removed objects", remove.len(), UPDATE_OBJECTS_MAX)?;
    let catalog = d.base().archive();
    let is_applied = add.iter().all(|object| catalog.get(object.id) == Some(object))
        && remove.iter().all(|id| catalog.get(*id).is_none());
    if is_applied && !add.is_empty() {
        return Ok(d.receipt());
    }
    if let Some(id) = remove.iter().find(|id| catalog.get(**id).is_none()) {
        return Err(Rejection::UnknownResource(format!("archive object {id}")));
    }
    for object in add {
        if catalog.get(object.id).is_some() {
            let what = format!("archive object {}", object.id);
            return Err(Rejection::AlreadyExists { what });
        }
        if object.sealed_at_ms.saturating_add(ADD_WITHIN_MS) < d.at_ms {
            return Err(validate::invalid(
                "sealed_at_ms",
                "is so old that the object may have been deleted",
            ));
        }
        if object.index > d.index {
            return Err(validate::invalid("index", "must not be in the future"));
        }
        if let ObjectKind::Conversations { rule, day, first, last } = object.kind
            && (first > last || [first, last].iter().any(|id| partition_of(*id) != (rule, day)))
        {
            return Err(validate::invalid("kind", "must be a range of IDs of its rule and day"));
        }
    }
    if !add.is_empty() || !remove.is_empty() {
        d.changes.archive = Some((add.to_vec(), remove.to_vec()));
    }
    for (id, slot) in rekeyed {
        if !add.iter().any(|object| object.partition() == Some(partition_of(*id))) {
            return Err(validate::invalid("rekeyed", "must be in the added segments"));
        }
        erasure::change(d, KeyChange::Block(*id, *slot));
    }
    Ok(d.receipt())
}

impl Tenant {
    /// Returns the catalog of the tenant's archive.
    pub fn archive(&self) -> &Arc<Catalog> {
        &self.stored.archive
    }

    pub(crate) fn update_archive(&mut self, add: Vec<ArchiveObject>, remove: &[ObjectId]) {
        let catalog = Arc::make_mut(&mut self.stored.archive);
        remove.iter().for_each(|id| catalog.remove(*id));
        add.into_iter().for_each(|object| catalog.insert(object));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{COMMAND_SCHEMA, Command, Envelope};
    use crate::ids::{Millis, TenantId};
    use crate::platform::keys::RuleNumber;
    use crate::state::State;

    const TENANT: TenantId = TenantId(1);

    fn conversation(number: u128) -> ConversationId {
        ConversationId(number << 24)
    }

    fn segment(id: u128, index: u64, first: u128, last: u128) -> ArchiveObject {
        ArchiveObject {
            id: ObjectId(id),
            kind: ObjectKind::Conversations {
                rule: RuleNumber::default(),
                day: 0,
                first: conversation(first),
                last: conversation(last),
            },
            bytes: 100,
            sha256: [0; 32],
            index,
            items: 2,
            sealed_at_ms: 0,
        }
    }

    fn apply(state: &mut State, at_ms: Millis, command: Command) -> Result<Receipt, Rejection> {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        state.apply(state.index() + 10, at_ms, &envelope, &mut Vec::new())
    }

    fn change(state: &mut State, at_ms: Millis, add: &[ArchiveObject], remove: &[u128]) -> bool {
        let (add, remove) = (add.to_vec(), remove.iter().copied().map(ObjectId).collect());
        apply(
            state,
            at_ms,
            Command::UpdateArchive {
                add,
                remove,
                rekeyed: Vec::new(),
            },
        )
        .is_ok()
    }

    fn with_two_segments() -> State {
        let mut state = State::new();
        apply(&mut state, 0, Command::PutTenant { name: "acme".into() }).unwrap();
        assert!(change(&mut state, 0, &[segment(1, 9, 1, 5), segment(2, 3, 4, 8)], &[]));
        state
    }

    fn candidates(state: &State, number: u128) -> Vec<ObjectId> {
        let catalog = state.tenant(TENANT).unwrap().archive();
        catalog
            .containing(conversation(number))
            .map(|object| object.id)
            .collect()
    }

    #[test]
    fn snapshot_keeps_the_candidates_in_order_of_index() {
        let mut bytes = Vec::new();
        with_two_segments().capture().write(&mut bytes).unwrap();
        let state = State::read(&mut bytes.as_slice()).unwrap();
        assert_eq!(candidates(&state, 4), [ObjectId(1), ObjectId(2)]);
        assert_eq!(candidates(&state, 8), [ObjectId(2)]);
        assert!(candidates(&state, 9).is_empty());
    }

    #[test]
    fn rewrite_can_be_retried_but_excludes_a_competing_one() {
        let mut state = with_two_segments();
        for _ in 0..2 {
            assert!(change(&mut state, 0, &[segment(3, 20, 1, 8)], &[1, 2]));
        }
        assert!(!change(&mut state, 0, &[segment(4, 20, 1, 5)], &[1]));
        assert_eq!(candidates(&state, 4), [ObjectId(3)]);
    }

    #[test]
    fn object_that_may_have_been_deleted_is_rejected() {
        let mut state = with_two_segments();
        assert!(change(&mut state, ADD_WITHIN_MS, &[segment(3, 20, 1, 8)], &[]));
        assert!(!change(&mut state, ADD_WITHIN_MS + 1, &[segment(4, 20, 1, 8)], &[]));
    }
}
