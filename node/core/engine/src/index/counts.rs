//! Counts the unresolved conversations of many views at once.

use std::sync::Arc;
use std::time::Duration;

use routing::helpdesk::ConversationStatus;
use routing::ids::TenantId;
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::metrics;
use search::{Filter, Query, TextQuery};

use super::filter;
use super::indexer::Indexer;
use super::lists::{Lists, Wanted};
use super::paging::query_error;
use super::pending::Coverage;
use super::source::ReplicaSource;
use crate::query::{CountConversations, Replica};

/// The time for all counts that need the index. The rest are left out, so that the views still load.
const INDEX_BUDGET: Duration = Duration::from_secs(2);

/// The counts that memory provides, and the queries for the others with their positions.
type PartialCounts = (Vec<Option<u64>>, Vec<(usize, Query)>);

fn from_memory(
    replica: &Replica<'_>,
    lists: &Lists,
    request: &CountConversations,
) -> Result<PartialCounts, EngineError> {
    let scope = request.scope.as_ref();
    let (mut listed, mut indexed) = (Vec::new(), Vec::new());
    for (position, (text, criteria)) in request.searches.iter().enumerate() {
        let mut statuses = vec![
            ConversationStatus::Open,
            ConversationStatus::Pending,
            ConversationStatus::Snoozed,
        ];
        // Quarantined email is resolved but still awaits review.
        if criteria.quarantine == Some(true) {
            statuses = vec![ConversationStatus::Resolved];
        }
        statuses.retain(|status| criteria.statuses.is_empty() || criteria.statuses.contains(status));
        if statuses.is_empty() || criteria.spam == Some(true) {
            continue;
        }
        let mut criteria = criteria.clone();
        criteria.statuses = statuses;
        let filter = match filter::conversations(replica, &criteria) {
            // A saved view can outlive its team.
            Err(EngineError::InvalidSearch(_)) => continue,
            filter => filter?,
        };
        if criteria.count_needs_index(text) {
            let filter = lists.for_index(replica, &criteria, filter, scope)?;
            let mut all = vec![filter, scope.map_or(Filter::All, filter::readable)];
            all.extend(filter::of_entries(&criteria));
            let query = Query {
                text: TextQuery::parse(text),
                filter: Filter::And(all),
                limit: 0,
                count: true,
                ..Query::default()
            };
            indexed.push((position, query));
        } else {
            listed.push((position, filter, criteria.agent));
        }
    }
    let mut counts = vec![None; request.searches.len()];
    lists.read(replica, |table| {
        for (position, filter, agent) in &listed {
            let agent = *agent;
            counts[*position] = Some(table.count(replica, Wanted { filter, agent, scope })?);
        }
        Ok(())
    })?;
    Ok((counts, indexed))
}

impl Indexer {
    pub(super) async fn counts(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: Arc<CountConversations>,
    ) -> Result<Vec<Option<u64>>, EngineError> {
        let (reads_contacts, shared) = (request.reads_contacts, Arc::clone(&request));
        let prepared = self.lists.in_turn(source, tenant, move |replica, lists| {
            Ok((
                replica.with_tenant(Tenant::feed)?.1,
                from_memory(replica, lists, &shared)?,
            ))
        });
        let (feed, (mut counts, queries)) = prepared.await?;
        metrics::inbox::queried(if queries.is_empty() { "memory" } else { "index" });
        if queries.is_empty() {
            return Ok(counts);
        }
        let from_index = async {
            for (position, mut query) in queries {
                let (text, criteria) = &request.searches[position];
                // The only other count from the index is that of quarantined email, which is closed.
                let (index, state) = if !criteria.searches_entries(text) {
                    let wanted = Coverage {
                        closed: feed,
                        ..Coverage::default()
                    };
                    self.wait_for(source, tenant, wanted).await?
                } else {
                    match self
                        .wait_for_matches(source, tenant, feed, &mut query, reads_contacts)
                        .await
                    {
                        Ok((index, state, _)) => (index, state),
                        Err(EngineError::InvalidSearch(_)) => continue,
                        Err(error) => return Err(error),
                    }
                };
                let _turn = self.queries.acquire().await;
                let page = index.search_conversations(tenant, &query).await;
                counts[position] = page
                    .map_err(|error| query_error(&state, &error))
                    .ok()
                    .and_then(|page| page.total);
            }
            Ok::<(), EngineError>(())
        };
        if !matches!(tokio::time::timeout(INDEX_BUDGET, from_index).await, Ok(Ok(()))) {
            tracing::debug!(%tenant, "some views have no count, because the search index is unavailable or slow");
        }
        Ok(counts)
    }
}
