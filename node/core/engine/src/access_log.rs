//! Deduplicates audit records of reads by staff, so that paging through a transcript or a list is recorded once.

use std::time::Duration;

use routing::command::Principal;
use routing::ids::{ConversationId, TenantId};
use runtime::cache::Cache;
use runtime::limits::ACCESS_LOG_DEDUP_WINDOW;

/// The maximum number of recent reads to remember. Evicting one early is harmless: it only causes a
/// duplicate audit record.
const VIEWS_MAX: u64 = 100_000;

/// The object of an audited read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReadTarget {
    /// A conversation's transcript.
    Transcript(ConversationId),
    /// Anything else, as the `action` and `to` fields of its audit record.
    Other(String, String),
}

/// A read by a staff member, as `(tenant, reader, target)`.
pub type AuditedRead = (TenantId, Principal, ReadTarget);

/// A cache that prevents duplicate audit records when staff read the same data repeatedly. It remembers each
/// read for [`ACCESS_LOG_DEDUP_WINDOW`].
#[derive(Debug)]
pub struct AccessLogDedup(Cache<AuditedRead, ()>);

impl Default for AccessLogDedup {
    fn default() -> Self {
        Self::new(ACCESS_LOG_DEDUP_WINDOW)
    }
}

impl AccessLogDedup {
    fn new(ttl: Duration) -> Self {
        let cache = Cache::builder().max_capacity(VIEWS_MAX).time_to_live(ttl).build();
        Self(cache)
    }

    /// Returns whether this read was recently recorded in the audit log.
    pub fn has(&self, look: &AuditedRead) -> bool {
        self.0.contains_key(look)
    }

    /// Marks a read as recorded in the audit log.
    pub fn insert(&self, look: AuditedRead) {
        self.0.insert(look, ());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    fn view(conversation: u128) -> AuditedRead {
        (
            TenantId(1),
            Principal::Admin("root".to_owned()),
            ReadTarget::Transcript(ConversationId(conversation)),
        )
    }

    #[test]
    fn a_view_is_remembered_for_its_conversation_only() {
        let views = AccessLogDedup::default();
        assert!(!views.has(&view(1)));
        views.insert(view(1));
        assert!(views.has(&view(1)) && !views.has(&view(2)));
    }

    #[test]
    fn a_view_expires() {
        let ttl = Duration::from_millis(20);
        let (views, noted) = (AccessLogDedup::new(ttl), Instant::now());
        views.insert(view(1));
        while views.has(&view(1)) {
            assert!(noted.elapsed() < Duration::from_secs(30), "the view did not expire");
            std::thread::yield_now();
        }
        assert!(noted.elapsed() >= ttl);
    }
}
