//! Answers the queries that use the index.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use routing::ids::TenantId;
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::{clock, metrics};
use search::{SearchIndex, Sort, SortKey};

use super::indexer::Indexer;
use super::paging::{index_query, is_incomplete, page_info, query_error};
use super::pending::Coverage;
use super::source::ReplicaSource;
use super::tracker::Progress;
use super::{filter, hits};
use crate::query::{
    Activity, AnyOutput, AnyQuery, ContactRiskEvidence, ContactsAtRisk, CountConversations, FoundContacts, IndexReport,
    IndexStatus, ListMeasured, MeasureConversations, Query, SampleConversations, Search, SearchContacts,
};

async fn count_documents(index: &dyn SearchIndex, tenant: TenantId) -> Option<(u64, u64)> {
    let all = search::Query {
        limit: 0,
        count: true,
        ..search::Query::default()
    };
    let conversations = index.search_conversations(tenant, &all).await.ok()?.total?;
    Some((conversations, index.search_contacts(tenant, &all).await.ok()?.total?))
}

impl Indexer {
    /// Answers a query that uses the index. The caller has passed a read barrier, and the output reflects everything
    /// that the local replica has applied.
    ///
    /// # Errors
    /// Returns [`EngineError::SearchUnavailable`] if the index is down or too far behind, and
    /// [`EngineError::InvalidSearch`] if it refuses the query. Also fails if the results cannot be read.
    pub async fn answer(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        query: &AnyQuery,
    ) -> Result<AnyOutput, EngineError> {
        let started = Instant::now();
        if let Some(request) = Search::from_any(query) {
            let found = self.conversations(source, tenant, Arc::new(request.clone())).await;
            metrics::index_query("conversations", started.elapsed());
            return found.map(Search::wrap_output);
        }
        if let Some(request) = CountConversations::from_any(query) {
            let counts = self.counts(source, tenant, Arc::new(request.clone())).await;
            metrics::index_query("counts", started.elapsed());
            return counts.map(CountConversations::wrap_output);
        }
        if let Some(&Activity { after }) = Activity::from_any(query) {
            let report = self
                .lists
                .in_turn(source, tenant, move |replica, lists| lists.activity(replica, after));
            return report.await.map(Activity::wrap_output);
        }
        if let Some(request) = SearchContacts::from_any(query) {
            let found = self.contacts(source, tenant, request).await;
            metrics::index_query("contacts", started.elapsed());
            return found.map(SearchContacts::wrap_output);
        }
        if let Some(request) = MeasureConversations::from_any(query) {
            let measured = self.measure(source, tenant, request).await;
            metrics::index_query("reports", started.elapsed());
            return measured.map(MeasureConversations::wrap_output);
        }
        if let Some(request) = ListMeasured::from_any(query) {
            let found = self.list_measured(source, tenant, request.clone()).await;
            metrics::index_query("reports", started.elapsed());
            return found.map(ListMeasured::wrap_output);
        }
        if let Some(request) = SampleConversations::from_any(query) {
            let found = self.sample(source, tenant, request.clone()).await;
            metrics::index_query("reports", started.elapsed());
            return found.map(SampleConversations::wrap_output);
        }
        if let Some(request) = ContactsAtRisk::from_any(query) {
            let found = self.contacts_at_risk(source, tenant, request.clone()).await;
            metrics::index_query("reports", started.elapsed());
            return found.map(ContactsAtRisk::wrap_output);
        }
        if let Some(request) = ContactRiskEvidence::from_any(query) {
            let found = self.risk_evidence(source, tenant, request.clone()).await;
            metrics::index_query("churn_risk", started.elapsed());
            return found.map(ContactRiskEvidence::wrap_output);
        }
        let Some(request) = IndexStatus::from_any(query) else {
            return Err(EngineError::Internal("this query does not use the index".to_owned()));
        };
        if request.rebuild {
            self.tenant(tenant).must_rebuild.store(true, Ordering::Relaxed);
        }
        self.report(source, tenant).await.map(IndexStatus::wrap_output)
    }

    async fn contacts(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: &SearchContacts,
    ) -> Result<FoundContacts, EngineError> {
        let (_, feed) = source.read(tenant, |replica| replica.with_tenant(Tenant::feed)).await?;
        let paging = (request.cursor.clone(), request.limit);
        // Contacts have no start time, so the default order is that of their keys.
        let mut query = index_query(&request.text, filter::contacts(request), Sort::default(), paging);
        if !query.text.is_empty() {
            query.sort.key = SortKey::Relevance;
        } else if request.recent_first {
            query.sort.key = SortKey::Updated;
        }
        let wanted = Coverage {
            contacts: feed,
            ..Coverage::default()
        };
        let (index, state) = self.wait_for(source, tenant, wanted).await?;
        let lacks_data = |progress: &Progress| progress.lacks_contacts;
        let was_incomplete = is_incomplete(&state, lacks_data);
        loop {
            let turn = self.queries.acquire().await;
            let page = index.search_contacts(tenant, &query).await;
            let page = page.map_err(|error| query_error(&state, &error))?;
            drop(turn);
            let _turn = self.load_turn().await?;
            let (ids, scope) = (page.items.clone(), request.scope.clone());
            let loaded = source.read(tenant, move |replica| {
                hits::load(&ids, |id| hits::contact(replica, id, scope.as_ref()))
            });
            let (found, used) = loaded.await?;
            if used == page.items.len() {
                let incomplete = was_incomplete || is_incomplete(&state, lacks_data);
                let page = page_info(page, used - found.len(), incomplete);
                return Ok(FoundContacts { found, page });
            }
            query.limit = used;
        }
    }

    /// Returns the state of a tenant's index, without waiting for it.
    pub(crate) async fn report(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
    ) -> Result<IndexReport, EngineError> {
        let state = self.tenant(tenant);
        // Read first, because the flag is cleared only after the status shows the rebuild.
        let must_rebuild = state.must_rebuild.load(Ordering::Relaxed);
        let status = state.status.borrow().clone();
        let position = status.progress.on_schedule;
        let lag = source.read(tenant, move |replica| {
            let (_, last) = replica.with_tenant(Tenant::feed)?;
            let oldest = replica.feed_time_after(position, last)?;
            let age_ms = oldest.map_or(0, |at_ms| clock::now_ms().saturating_sub(at_ms));
            Ok((last.saturating_sub(position), age_ms))
        });
        let (lag_events, lag_ms) = lag.await?;
        let mut documents = *state.documents.lock();
        if let Some(index) = self.index().filter(|_| documents.is_none() && status.is_valid) {
            documents = count_documents(index, tenant).await;
            *state.documents.lock() = documents;
        }
        let is_closed = self
            .index()
            .is_none()
            .then(|| "the search index is not open".to_owned());
        Ok(IndexReport {
            node: source.node(),
            shared: self.is_shared(),
            documents,
            lag_events,
            lag_ms,
            rebuild_percent: must_rebuild.then_some(0).or(status.progress.rebuild_percent),
            error: is_closed.or(status.failure).or(status.progress.error),
        })
    }
}
