//! An engine with one tenant, and shorthands for using it.

use routing::ids::{ConversationId, TenantId};
use runtime::config::search::SearchSettings;

use crate::document::{Change, ConversationDocument};
use crate::error::SearchError;
use crate::index::SearchIndex;
use crate::opensearch::OpenSearchIndex;
use crate::query::{Direction, Filter, Page, Query, Sort, SortKey};
use crate::samples::position;
use crate::text::TextQuery;

pub(super) fn opensearch(cluster_id: &str) -> OpenSearchIndex {
    let settings = SearchSettings {
        opensearch_url: Some(std::env::var("KAIWA_TEST_OPENSEARCH_URL").expect("the suite sets the URL")),
        timeout_ms: 120_000,
        shards: 2,
        ..SearchSettings::default()
    };
    OpenSearchIndex::new(&settings, cluster_id).unwrap()
}

pub(super) fn sorted(key: SortKey, direction: Direction) -> Query {
    Query {
        sort: Sort { key, direction },
        ..Query::default()
    }
}

pub(super) struct Fixture {
    pub(super) engine: Box<dyn SearchIndex>,
    pub(super) tenant: TenantId,
    feed: u64,
}

impl Fixture {
    pub(super) async fn new(engine: impl SearchIndex) -> Self {
        let tenant = TenantId(1);
        engine.clear(tenant).await.unwrap();
        Self {
            engine: Box::new(engine),
            tenant,
            feed: 0,
        }
    }

    pub(super) async fn apply(&mut self, changes: Vec<Change>) {
        self.feed += 1;
        self.engine
            .apply(self.tenant, changes, position(self.feed))
            .await
            .unwrap();
    }

    pub(super) async fn put(&mut self, documents: impl IntoIterator<Item = ConversationDocument>) {
        self.apply(documents.into_iter().map(Change::Conversation).collect())
            .await;
    }

    pub(super) async fn search(&self, query: &Query) -> Result<Page<ConversationId>, SearchError> {
        self.engine.search_conversations(self.tenant, query).await
    }

    pub(super) async fn all_pages(&self, mut query: Query) -> Vec<ConversationId> {
        let mut ids = Vec::new();
        loop {
            let page = self.search(&query).await.unwrap();
            assert!(page.items.len() == query.limit || page.next.is_none());
            assert!(page.next.is_none() || page.next != query.cursor);
            ids.extend(page.items);
            query.cursor = page.next;
            if query.cursor.is_none() {
                return ids;
            }
        }
    }

    /// Returns the numbers of the matching conversations, in ascending order.
    pub(super) async fn matching(&self, text: &str, filter: Filter) -> Vec<u64> {
        let query = Query {
            text: TextQuery::parse(text),
            filter,
            ..sorted(SortKey::Started, Direction::Ascending)
        };
        let ids = self.all_pages(query).await;
        ids.into_iter().map(|id| (id.0 >> 80) as u64).collect()
    }

    pub(super) async fn find(&self, text: &str) -> Vec<u64> {
        self.matching(text, Filter::All).await
    }

    /// Returns the IDs of the matching contacts, by relevance.
    pub(super) async fn contacts(&self, text: &str, filter: Filter) -> Vec<String> {
        let query = Query {
            text: TextQuery::parse(text),
            filter,
            ..sorted(SortKey::Relevance, Direction::Descending)
        };
        let page = self.engine.search_contacts(self.tenant, &query).await.unwrap();
        page.items.into_iter().map(|customer| customer.0).collect()
    }
}
