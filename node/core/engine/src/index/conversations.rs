//! Answers lists and searches of conversations, from memory and from the index.
//!
//! A list takes only closed conversations from the index, so it has no open one indexed unless it searches entries.

use std::sync::Arc;

use routing::event::Phase;
use routing::ids::{ConversationId, TenantId};
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::metrics;
use search::{Filter, Page, Query, SearchIndex, Sort, SortKey, TextQuery};

use super::indexer::{Indexer, WAIT_MAX};
use super::lists::{Lists, Wanted};
use super::paging::{index_query, is_incomplete, page_info, query_error};
use super::pending::Coverage;
use super::probe::Probe;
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

/// How much of a query memory has answered.
enum FromMemory {
    All(FoundConversations),
    /// This many conversations match that are not closed. The query now asks the index for the others.
    Open(u64),
    /// The query searches the entries of transcripts.
    Nothing,
}

/// `filter` is that of `query` without the caller's permissions.
fn from_memory(
    replica: &Replica<'_>,
    lists: &Lists,
    request: &Search,
    mut filter: Filter,
    query: &mut Query,
) -> Result<FromMemory, EngineError> {
    let criteria = &request.criteria;
    if criteria.searches_entries(&request.text) {
        return Ok(FromMemory::Nothing);
    }
    // A lookup by number also finds a closed conversation that is in memory.
    if !criteria.excludes_closed() && criteria.number.is_none() {
        filter = Filter::And(vec![filter, Filter::Not(Box::new(Filter::Status(Phase::Closed)))]);
    }
    let wanted = Wanted {
        filter: &filter,
        agent: criteria.agent,
        scope: request.scope.as_ref(),
    };
    let (first, total) = lists.read(replica, |table| table.candidates(replica, wanted, query))?;
    if !criteria.excludes_closed() && (criteria.number.is_none() || total == 0) {
        query.filter = Filter::And(vec![std::mem::take(&mut query.filter), Filter::Status(Phase::Closed)]);
        query.merged = first;
        return Ok(FromMemory::Open(total));
    }
    loop {
        let page = search::paginate(query, first.clone());
        let page = page.map_err(|error| EngineError::InvalidSearch(error.to_string()))?;
        let total = Some(total);
        match load(replica, Page { total, ..page }, request, &query.text)? {
            Loaded::Page(found) => return Ok(FromMemory::All(found)),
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
        let shared = Arc::clone(&request);
        let prepared = self.lists.in_turn(source, tenant, move |replica, lists| {
            let filter = filter::conversations(replica, &shared.criteria)?;
            let mut all = vec![match shared.criteria.searches_entries(&shared.text) {
                true => lists.for_index(replica, &shared.criteria, filter.clone(), shared.scope.as_ref())?,
                false => filter.clone(),
            }];
            all.extend(filter::of_entries(&shared.criteria));
            all.extend(shared.scope.iter().map(filter::readable));
            let mut query = index_query(
                &shared.text,
                Filter::And(all),
                shared.sort,
                (shared.cursor.clone(), shared.limit),
            );
            query.count = shared.count;
            let found = from_memory(replica, lists, &shared, filter, &mut query)?;
            // Read last, so that the index has every conversation that closed before memory was read.
            Ok((found, replica.with_tenant(Tenant::feed)?.1, query))
        });
        let (found, feed, mut query) = prepared.await?;
        let is_from_memory = matches!(found, FromMemory::All(_));
        metrics::inbox::queried(if is_from_memory { "memory" } else { "index" });
        let open = match found {
            FromMemory::All(found) => return Ok(found),
            FromMemory::Open(open) => open,
            FromMemory::Nothing => {
                let reads_contacts = request.reader.is_some_and(|reader| reader.reads_contacts);
                let ready = self.wait_for_matches(source, tenant, feed, &mut query, reads_contacts);
                let (index, state, too_many_contacts) = ready.await?;
                let found = self.search(source, tenant, (index, &state), &request, query, 0).await?;
                return Ok(FoundConversations {
                    too_many_contacts,
                    ..found
                });
            }
        };
        let by_number = SearchCriteria {
            number: request.criteria.number,
            ..SearchCriteria::default()
        };
        if by_number.number.is_some() && request.criteria == by_number {
            // A number never changes, so even an outdated index has the right answer if it has one.
            let (index, state) = self.wait_for(source, tenant, Coverage::default()).await?;
            let found = self
                .search(source, tenant, (index, &state), &request, query.clone(), 0)
                .await?;
            if !found.found.is_empty() {
                return Ok(found);
            }
        }
        let wanted = Coverage {
            closed: feed,
            ..Coverage::default()
        };
        let (index, state) = self.wait_for(source, tenant, wanted).await?;
        self.search(source, tenant, (index, &state), &request, query, open)
            .await
    }

    /// Sets the query's [`Self::alternatives`], and waits until the index answers it as of the position `feed`. Only the
    /// open conversations that can match are indexed. Also returns whether contacts were left out.
    pub(super) async fn wait_for_matches(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        feed: u64,
        query: &mut Query,
        reads_contacts: bool,
    ) -> Result<(&dyn SearchIndex, Arc<TenantIndex>, bool), EngineError> {
        let wanted = Coverage {
            contacts: if reads_contacts && !query.text.is_empty() {
                feed
            } else {
                0
            },
            ..Coverage::default()
        };
        let probe = Some(Probe::new(feed, query));
        let (index, state) = self.wait_for_probe(source, tenant, wanted, probe, WAIT_MAX).await?;
        let alternatives = self.alternatives(source, tenant, (index, &state), &query.text, reads_contacts);
        let (alternatives, too_many_contacts) = alternatives.await?;
        query.alternatives = alternatives;
        if query.alternatives.iter().any(|one| *one != Filter::Or(Vec::new())) {
            let (probe, wanted) = (Some(Probe::new(feed, query)), Coverage::default());
            self.wait_for_probe(source, tenant, wanted, probe, WAIT_MAX).await?;
        }
        Ok((index, state, too_many_contacts))
    }

    /// Loads a page from an index that is current. `open` is the number of matches outside the index.
    async fn search(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        (index, state): (&dyn SearchIndex, &TenantIndex),
        request: &Arc<Search>,
        mut query: Query,
        open: u64,
    ) -> Result<FoundConversations, EngineError> {
        let lacks_data = |progress: &Progress| progress.lacks_conversations;
        let was_incomplete = is_incomplete(state, lacks_data);
        loop {
            let turn = self.queries.acquire().await;
            let page = index.search_conversations(tenant, &query).await;
            let mut page = page.map_err(|error| query_error(state, &error))?;
            page.total = page.total.map(|indexed| indexed + open);
            // Loading may wait for the archive, which must not hold up other queries.
            drop(turn);
            let _turn = self.load_turn().await?;
            let (shared, text) = (Arc::clone(request), query.text.clone());
            match source
                .read(tenant, move |replica| load(replica, page, &shared, &text))
                .await?
            {
                Loaded::Page(mut found) => {
                    found.page.incomplete |= was_incomplete || is_incomplete(state, lacks_data);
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
