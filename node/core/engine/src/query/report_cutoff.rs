//! Reads the time before which a tenant's report data has expired.

use routing::ids::{ConversationId, Millis};
use routing::platform::records::KeyRange;
use routing::state::Tenant;
use runtime::error::EngineError;

use super::replica::Replica;

/// The collection whose only key is the cutoff, in Unix milliseconds. Keys are in memory, so a replica reads no row for
/// it. The cutoff is the start of a UTC day and never decreases, because a longer period brings nothing back.
pub const REPORT_CUTOFF_COLLECTION: &str = "retention.report_cutoff";

/// Returns the time before which the tenant's report data has expired, or 0 if none has.
pub(crate) fn report_cutoff_ms(tenant: &Tenant) -> Millis {
    if tenant.record_revision(REPORT_CUTOFF_COLLECTION) == 0 {
        return 0;
    }
    let record = tenant.records(REPORT_CUTOFF_COLLECTION, &KeyRange::all(), 1).pop();
    record.and_then(|(key, _)| key.parse().ok()).unwrap_or(0)
}

impl Replica<'_> {
    /// Returns whether a conversation's feedback has expired. It has not while the conversation is held or in memory.
    pub(crate) fn is_feedback_expired(&self, id: ConversationId) -> Result<bool, EngineError> {
        self.with_tenant(|tenant| {
            let started_at_ms = (id.0 >> 80) as Millis;
            started_at_ms < report_cutoff_ms(tenant)
                && tenant.last_seq(id).is_none()
                && !tenant.is_conversation_held(id)
        })
    }
}
