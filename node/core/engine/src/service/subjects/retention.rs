//! How long each kind of stored item is kept.

use futures::future::BoxFuture;
use routing::ids::{Millis, TenantId};
use runtime::problem::Problem;

use super::{About, Inventory, StoredKind};
use crate::service::AppState;

/// Removes a tenant's items from before a time, except those under a legal hold. It must be safe to repeat.
pub type Expire = for<'a> fn(&'a AppState, TenantId, Millis) -> BoxFuture<'a, Result<(), Problem>>;

/// The retention period that governs a kind of item.
#[derive(Clone, Copy)]
pub enum Retention {
    /// An item expires with its conversation.
    Conversation,
    /// An item expires with its contact.
    Contact,
    /// The period of report data, after which the function removes the items. Only the engine's own tables need none.
    ReportData(Option<Expire>),
    /// None of these periods. The text says when the items go instead, as in the guide's table of what is kept how long.
    Other(&'static str),
}

impl Retention {
    /// For what staff maintain, and would not expect to disappear.
    pub const UNTIL_DELETED: Self = Self::Other("Until staff delete it");
}

impl StoredKind {
    /// Declares how long the items are kept.
    #[must_use]
    pub const fn kept_for(mut self, retention: Retention) -> Self {
        self.declared_retention = Some(retention);
        self
    }

    /// Returns the declared retention, or else the one that follows from whom the items are about. A test refuses a kind
    /// that has neither.
    pub fn retention(&self) -> Option<Retention> {
        self.declared_retention.or(match self.about {
            About::Conversation(_) => Some(Retention::Conversation),
            About::Contact(_) => Some(Retention::Contact),
            About::Nobody => Some(Retention::Other("No limit, because it has no personal data")),
            _ => None,
        })
    }
}

impl Inventory {
    /// Removes the features' report data from before `cutoff_ms`.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable. The call can be repeated.
    pub async fn expire_report_data(
        &self,
        state: &AppState,
        tenant: TenantId,
        cutoff_ms: Millis,
    ) -> Result<(), Problem> {
        for kind in &self.0 {
            if let Some(Retention::ReportData(Some(expire))) = kind.retention() {
                expire(state, tenant, cutoff_ms).await?;
            }
        }
        Ok(())
    }
}
