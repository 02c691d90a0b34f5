//! Answers lists and searches of conversations, from memory if possible and otherwise from the index.

use std::sync::Arc;

use routing::helpdesk::ConversationStatus;
use routing::ids::{ConversationId, TenantId};
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::metrics;
use search::{Filter, Page, Query, SearchIndex, Sort, SortKey, TextQuery};

use super::indexer::Indexer;
use super::lists::{Lists, Wanted};
use super::paging::{index_query, is_incomplete, page_info, query_error};
use super::pending::Coverage;
use super::source::ReplicaSource;
use super::tracker::Progress;
use super::writer::TenantIndex;
use super::{filter, hits, properties};
use crate::query::{FoundConversations, Replica, Search, SearchCriteria};

/// The most contacts through which a text, or one of its words, finds conversations.
const CONTACTS_MAX: usize = 100;
/// The most words that are looked up in contacts one by one, so that `Nora refund` finds Nora's refund.
const CONTACT_WORDS_MAX: usize = 4;

/// The result of loading a page of IDs.
enum Loaded {
    Page(FoundConversations),
    /// Only this many results fit in a response, so the cursor must be that of a shorter page.
    TooLarge(usize),
}

fn load(
    replica: &Replica<'_>,
    page: Page<ConversationId>,
    request: &Search,
    text: &TextQuery,
) -> Result<Loaded, EngineError> {
    let mut has_damage = false;
    let (found, used) = hits::load(&page.items, |id| {
        match hits::conversation(replica, *id, request, text) {
            // Unlike an outage, damage does not pass, so it must not hide the other results.
            Err(EngineError::ArchiveCorrupt(_)) => {
                has_damage = true;
                Ok(None)
            }
            hit => hit,
        }
    })?;
    if used < page.items.len() {
        return Ok(Loaded::TooLarge(used));
    }
    let page = page_info(page, used - found.len(), has_damage);
    Ok(Loaded::Page(FoundConversations {
        found,
        page,
        too_many_contacts: false,
    }))
}

/// Answers a query from the conversations in memory, or returns `None` if it needs the index.
fn from_memory(
    replica: &Replica<'_>,
    lists: &Lists,
    request: &Search,
    filter: &Filter,
    query: &mut Query,
) -> Result<Option<FoundConversations>, EngineError> {
    let criteria = &request.criteria;
    if criteria.needs_index(&request.text) || !(criteria.excludes_closed() || criteria.number.is_some()) {
        return Ok(None);
    }
    let (agent, scope) = (criteria.agent, request.scope.as_ref());
    loop {
        let (page, total) = lists.read(replica, |table| {
            table.page(replica, Wanted { filter, agent, scope }, query)
        })?;
        if total == 0 && !criteria.excludes_closed() {
            return Ok(None);
        }
        match load(replica, page, request, &query.text)? {
            Loaded::Page(found) => return Ok(Some(found)),
            Loaded::TooLarge(limit) => query.limit = limit,
        }
    }
}

impl Indexer {
    pub(super) async fn conversations(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: Arc<Search>,
    ) -> Result<FoundConversations, EngineError> {
        let (shared, lists) = (Arc::clone(&request), self.lists.clone());
        let prepared = source.read(tenant, move |replica| {
            let (_, feed) = replica.with_tenant(Tenant::feed)?;
            let filter = filter::conversations(replica, &shared.criteria)?;
            let mut all = vec![filter.clone()];
            all.extend(shared.scope.iter().map(filter::readable));
            let mut query = index_query(
                &shared.text,
                Filter::And(all),
                shared.sort,
                (shared.cursor.clone(), shared.limit),
            );
            query.count = shared.count;
            Ok((from_memory(replica, &lists, &shared, &filter, &mut query)?, feed, query))
        });
        let (found, feed, query) = prepared.await?;
        metrics::inbox::queried(if found.is_some() { "memory" } else { "index" });
        if let Some(found) = found {
            return Ok(found);
        }
        let (criteria, has_text) = (&request.criteria, !query.text.is_empty());
        let by_number = SearchCriteria {
            number: criteria.number,
            ..SearchCriteria::default()
        };
        if !has_text && criteria.number.is_some() && *criteria == by_number {
            // A number never changes, so even an outdated index has the right answer if it has one.
            let found = self
                .search(source, tenant, &request, query.clone(), Coverage::default())
                .await?;
            if !found.found.is_empty() {
                return Ok(found);
            }
        }
        // Otherwise each refresh of the Resolved view would reindex every chat that has a new message.
        let follows_messages = matches!(request.sort.key, SortKey::Updated | SortKey::SlaDue)
            && criteria.statuses != [ConversationStatus::Resolved];
        let needs_text = has_text || follows_messages || criteria.updated.is_set();
        let wanted = Coverage {
            metadata: feed,
            text: if needs_text { feed } else { 0 },
            contacts: if has_text { feed } else { 0 },
        };
        self.search(source, tenant, &request, query, wanted).await
    }

    async fn search(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: &Arc<Search>,
        mut query: Query,
        wanted: Coverage,
    ) -> Result<FoundConversations, EngineError> {
        let (index, state) = self.wait_for(source, tenant, wanted).await?;
        let lacks_data = |progress: &Progress| progress.lacks_conversations;
        let was_incomplete = is_incomplete(&state, lacks_data);
        let reads_contacts = request.reader.is_some_and(|reader| reader.reads_contacts);
        let (alternatives, too_many_contacts) = self
            .alternatives(source, tenant, (index, &state), &query.text, reads_contacts)
            .await?;
        query.alternatives = alternatives;
        loop {
            let turn = self.queries.acquire().await;
            let page = index.search_conversations(tenant, &query).await;
            let page = page.map_err(|error| query_error(&state, &error))?;
            // Loading may wait for the archive, which must not hold up other queries.
            drop(turn);
            let _turn = self.load_turn().await?;
            let (shared, text) = (Arc::clone(request), query.text.clone());
            match source
                .read(tenant, move |replica| load(replica, page, &shared, &text))
                .await?
            {
                Loaded::Page(mut found) => {
                    found.too_many_contacts = too_many_contacts;
                    found.page.incomplete |= was_incomplete || is_incomplete(&state, lacks_data);
                    return Ok(found);
                }
                Loaded::TooLarge(limit) => query.limit = limit,
            }
        }
    }

    /// Returns [`Query::alternatives`] that let words match a conversation's number or contact. Joining contacts at
    /// query time means that editing one never reindexes its archived conversations.
    ///
    /// Also returns whether contacts were left out because more than [`CONTACTS_MAX`] match.
    pub(super) async fn alternatives(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        (index, state): (&dyn SearchIndex, &TenantIndex),
        text: &TextQuery,
        reads_contacts: bool,
    ) -> Result<(Vec<Filter>, bool), EngineError> {
        let of_contacts = |text: TextQuery| async move {
            let sort = Sort {
                key: SortKey::Updated,
                ..Sort::default()
            };
            let query = Query {
                text,
                sort,
                limit: CONTACTS_MAX + 1,
                ..Query::default()
            };
            let _turn = self.queries.acquire().await;
            let page = index.search_contacts(tenant, &query).await;
            let ids = page.map_err(|error| query_error(state, &error))?.items;
            let has_more = ids.len() > CONTACTS_MAX;
            let filters = source.read(tenant, move |replica| {
                ids.iter()
                    .take(CONTACTS_MAX)
                    .map(|id| filter::of_contact(replica, id))
                    .collect::<Result<Vec<_>, _>>()
            });
            filters.await.map(|filters| (filters, has_more))
        };
        let clauses = text.clauses();
        let (of_whole_text, mut is_truncated) = match reads_contacts && !clauses.is_empty() {
            true => of_contacts(text.clone()).await?,
            false => (Vec::new(), false),
        };
        let mut alternatives = Vec::new();
        for clause in clauses {
            let mut any = of_whole_text.clone();
            if reads_contacts && (2..=CONTACT_WORDS_MAX).contains(&clauses.len()) {
                let (of_word, has_more) = of_contacts(TextQuery::from_clause(clause.clone())).await?;
                any.extend(of_word);
                // A full name or address that finds its contact is specific enough, however common its parts are.
                is_truncated |= has_more && of_whole_text.is_empty();
            }
            if let [word] = clause.tokens()
                && clauses.len() == 1
                && word.parse::<u64>().is_ok()
            {
                any.push(properties::is(properties::NUMBER, word));
            }
            alternatives.push(Filter::Or(any));
        }
        Ok((alternatives, is_truncated))
    }
}
