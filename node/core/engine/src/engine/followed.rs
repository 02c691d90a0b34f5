//! Reads the transcript of a conversation that a socket follows.

use futures::future::BoxFuture;
use routing::event::{ConversationView, Entry};
use routing::ids::TenantId;
use runtime::error::EngineError;

use super::Engine;
use crate::query::{Conversation, Entries, LocalReader, Query};
use crate::subscriptions::source::Source;

/// A page of a transcript, and the conversation's state if it was requested and exists.
pub type FollowedPage = (Vec<Entry>, Option<ConversationView>);

impl Engine {
    /// Reads a page of a conversation that the caller follows, and then its state if `with_view` is set.
    ///
    /// If this node delivers from its own replica, there is no read barrier. The result may then lack acknowledged
    /// commands, even the conversation's start, and the subscription delivers those. Never begin a subscription on the
    /// strength of it.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the shard's leader is needed but unavailable, or a query fails.
    pub fn read_followed(
        &self,
        tenant: TenantId,
        page: Entries,
        with_view: bool,
    ) -> BoxFuture<'_, Result<FollowedPage, EngineError>> {
        Box::pin(async move {
            let shard = self.shard_of(tenant).await?;
            let view = with_view.then_some(Conversation(page.conversation));
            let is_ready = match self.subscriptions().source(shard) {
                // `apply` delivers an event before it writes the rows, so the subscription may have missed both.
                Source::Local => self.wait_for_rows(shard).await.is_ok(),
                _ => self.shards().is_here(shard) && self.query_barrier(shard).await.is_ok(),
            };
            if is_ready && let Some(reader) = self.local_reader(shard) {
                match read_replica(&reader, tenant, page.clone(), view.clone()).await {
                    // The tenant may be moving.
                    Err(EngineError::UnknownTenant) => {}
                    result => return result,
                }
            }
            let entries = Entries::unwrap_output(self.run_query(tenant, page.into(), true).await?)?;
            let view = match view {
                Some(view) => Conversation::unwrap_output(self.run_query(tenant, view.into(), true).await?)?,
                None => None,
            };
            Ok((entries, view))
        })
    }
}

async fn read_replica(
    reader: &LocalReader,
    tenant: TenantId,
    page: Entries,
    view: Option<Conversation>,
) -> Result<FollowedPage, EngineError> {
    let entries = reader.query(tenant, page).await?;
    match view {
        Some(view) => Ok((entries, reader.query(tenant, view).await?)),
        None => Ok((entries, None)),
    }
}
