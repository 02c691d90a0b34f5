//! Keeps the expiry times of [grants](crate::platform::grants).

use crate::event::Event;
use crate::ids::{ConversationId, Millis};
use crate::platform::grants::{DUE_COLLECTION, EXPIRY_COLLECTION, Expiry, GRANT_LIFETIME_MS, GRANTS_SINCE, Grantee};
use crate::platform::records::{KeyRange, RecordEvent, RecordHead, RecordId, RecordValue};
use crate::state::draft::Draft;
use crate::state::rows::records::RecordChanges;

/// Returns a grant's expiry as it was before the command.
pub(super) fn expiry(d: &Draft<'_>, conversation: ConversationId, grantee: Grantee) -> Option<Expiry> {
    let range = KeyRange::prefix(format!("{conversation}/{grantee}/"));
    let (key, _) = d.base().records(EXPIRY_COLLECTION, &range, 1).pop()?;
    Expiry::parse(&key)
}

/// Returns the end of a grant that begins now and has the whole lifetime.
pub(super) fn full_term(d: &Draft<'_>) -> Millis {
    d.at_ms.saturating_add(GRANT_LIFETIME_MS)
}

/// Makes a grant last at least until `until_ms`.
pub(super) fn extend(d: &mut Draft<'_>, conversation: ConversationId, grantee: Grantee, until_ms: Millis) {
    let at_ms = expiry(d, conversation, grantee).map_or(until_ms, |old| old.at_ms.max(until_ms));
    set_expiry(d, conversation, grantee, Some(at_ms));
}

/// Replaces or removes a grant's expiry time. Does nothing under log version 1.
pub(super) fn set_expiry(d: &mut Draft<'_>, conversation: ConversationId, grantee: Grantee, at_ms: Option<Millis>) {
    if d.version < GRANTS_SINCE {
        return;
    }
    let old = expiry(d, conversation, grantee);
    let new = at_ms.map(|at_ms| Expiry {
        conversation,
        grantee,
        at_ms,
    });
    if old == new {
        return;
    }
    let unchanged = RecordChanges {
        totals: (*d.stored().records.totals).clone(),
        ..RecordChanges::default()
    };
    let mut changes = d.changes.records.take().map_or(unchanged, |changes| *changes);
    let version = d.stored().version_after(changes.totals.version, d.at_ms);
    changes.totals.version = version;
    let value = RecordValue {
        id: 0,
        bytes: 0,
        conversation: Some(conversation),
    };
    for (expiry, head) in [(old, None), (new, Some(RecordHead { version, value }))] {
        let Some(expiry) = expiry else { continue };
        let mut keys = vec![(EXPIRY_COLLECTION, expiry.key())];
        if !matches!(grantee, Grantee::Copy(..)) {
            keys.push((DUE_COLLECTION, expiry.due_key()));
        }
        for (collection, key) in keys {
            let collection = collection.to_owned();
            changes.totals.revisions.insert(collection.clone(), version);
            changes.heads.insert(RecordId { collection, key }, head);
        }
    }
    d.changes.records = Some(Box::new(changes));
    d.emit(Event::Records(RecordEvent::Committed));
}
