//! Deduplicates audit records of staff viewing a conversation, so that paging through a transcript is recorded once.

use std::time::Duration;

use routing::command::Principal;
use routing::ids::{ConversationId, TenantId};
use runtime::cache::Cache;
use runtime::limits::ACCESS_LOG_DEDUP_WINDOW;

/// The maximum number of recent transcript views to remember. Evicting one early is harmless: it only causes a
/// duplicate audit record.
const VIEWS_MAX: u64 = 100_000;

/// A record that a staff member viewed a conversation's transcript, as `(tenant, viewer, conversation)`.
pub type ConversationAccess = (TenantId, Principal, ConversationId);

/// A cache that prevents duplicate audit records when staff view the same conversation repeatedly. It remembers each
/// view for [`ACCESS_LOG_DEDUP_WINDOW`].
#[derive(Debug)]
pub struct AccessLogDedup(Cache<ConversationAccess, ()>);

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

    /// Returns whether this view of a conversation was recently recorded in the audit log.
    pub fn has(&self, look: &ConversationAccess) -> bool {
        self.0.contains_key(look)
    }

    /// Marks a view of a conversation as recorded in the audit log.
    pub fn insert(&self, look: ConversationAccess) {
        self.0.insert(look, ());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    fn view(conversation: u128) -> ConversationAccess {
        (
            TenantId(1),
            Principal::Admin("root".to_owned()),
            ConversationId(conversation),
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
