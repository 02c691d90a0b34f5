//! The OpenSearch engine, with one index per tenant that all nodes share.
//!
//! Writes go through an alias with a random name, and require it to exist. OpenSearch therefore never creates a deleted
//! index again by itself, and a writer notices when another node has cleared the index.

mod client;
mod dsl;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use reqwest::Method;
use routing::ids::{ConversationId, CustomerId, TenantId};
use runtime::config::search::SearchSettings;
use serde_json::{Value, json};

use self::client::{Client, MAINTENANCE_TIMEOUT};
use crate::document::{Change, Position};
use crate::error::SearchError;
use crate::index::{FactsVisitor, SearchIndex};
use crate::plan::{Condition, Hits, Operation, Plan};
use crate::query::{ContactQuery, ConversationQuery, Filter, Page};
use crate::record::{Kind, VERSION};

/// The size at which a bulk request is sent.
const BULK_BYTES: usize = 4 << 20;

/// How long a purge waits before it merges. OpenSearch keeps deleted documents for its replicas until it next renews
/// their retention leases, which it does every 30 seconds.
const LEASE_RENEWAL_WAIT: Duration = Duration::from_secs(45);

/// The ID of the document that holds the position, and the name of its field.
const POSITION: &str = "position";

/// A search engine that keeps its indexes in an OpenSearch cluster.
pub struct OpenSearchIndex {
    client: Client,
    /// The start of every index name, up to the tenant.
    prefix: String,
    shards: u64,
    timeline: AtomicU64,
    /// The alias of the index whose position each tenant's writer has last read.
    aliases: Mutex<BTreeMap<TenantId, String>>,
}

/// One write, in the order in which it must be sent.
enum Step {
    Bulk(String),
    DeleteMatching(Condition),
}

impl OpenSearchIndex {
    /// Returns an engine for the indexes of one kaiwa cluster. It does not connect yet.
    ///
    /// # Errors
    /// Returns an error if the settings have no URL, or the CA file cannot be read.
    pub fn new(settings: &SearchSettings, cluster_id: &str) -> Result<Self, SearchError> {
        Ok(Self {
            client: Client::new(settings)?,
            prefix: format!("kaiwa-{cluster_id}-"),
            shards: settings.shards,
            timeline: AtomicU64::new(0),
            aliases: Mutex::default(),
        })
    }

    fn index_name(&self, tenant: TenantId) -> String {
        format!("{}{tenant}", self.prefix)
    }

    fn alias_prefix(&self, tenant: TenantId) -> String {
        match self.timeline.load(Ordering::Relaxed) {
            0 => format!("{}-v{VERSION}-", self.index_name(tenant)),
            timeline => format!("{}-v{VERSION}t{timeline}-", self.index_name(tenant)),
        }
    }

    /// Looks up the alias to write to. An index without one has another version or timeline, or is foreign.
    async fn load_alias(&self, tenant: TenantId) -> Result<String, SearchError> {
        let (index, prefix) = (self.index_name(tenant), self.alias_prefix(tenant));
        let response = self.client.call(Method::GET, &format!("{index}/_alias")).await?;
        let aliases = response[&index]["aliases"].as_object();
        let alias = aliases.and_then(|aliases| aliases.keys().find(|alias| alias.starts_with(&prefix)));
        let alias = alias.ok_or(SearchError::Missing)?;
        self.aliases.lock().insert(tenant, alias.clone());
        Ok(alias.clone())
    }

    async fn load_position(&self, tenant: TenantId) -> Result<Position, SearchError> {
        let alias = self.load_alias(tenant).await?;
        let path = format!("{alias}/_doc/{POSITION}?stored_fields={POSITION}&realtime=false&refresh=true");
        let response = self.client.call(Method::GET, &path).await?;
        let stored = response["fields"][POSITION][0].as_str();
        stored
            .and_then(|text| serde_json::from_str(text).ok())
            .ok_or(SearchError::Missing)
    }

    async fn bulk(&self, alias: &str, lines: String, refresh: bool) -> Result<(), SearchError> {
        let path = format!("{alias}/_bulk?require_alias=true&refresh={refresh}");
        let request = self.client.request(Method::POST, &path);
        let response = client::send(request.header("content-type", "application/x-ndjson").body(lines)).await?;
        let items = response["items"].as_array().ok_or_else(client::malformed)?;
        for error in items.iter().filter_map(|item| item["index"].get("error")) {
            // A conflict means that a newer leader has already written the document.
            if error["type"] != "version_conflict_engine_exception" {
                return Err(client::classify(error));
            }
        }
        Ok(())
    }

    async fn delete_matching(&self, alias: &str, condition: &Condition) -> Result<(), SearchError> {
        let request = self
            .client
            .request(Method::POST, &format!("{alias}/_delete_by_query?refresh=true"));
        let body = json!({"query": dsl::query(condition)});
        let response = client::send(request.json(&body).timeout(MAINTENANCE_TIMEOUT)).await?;
        if let Some(failure) = response["failures"].get(0) {
            return Err(client::classify(failure.get("cause").unwrap_or(&failure["reason"])));
        }
        Ok(())
    }

    async fn search(&self, tenant: TenantId, plan: &Plan) -> Result<Hits, SearchError> {
        let path = format!("{}/_search?allow_partial_search_results=false", self.index_name(tenant));
        let response = client::send(self.client.request(Method::POST, &path).json(&dsl::search(plan))).await?;
        dsl::hits(&response).ok_or_else(client::malformed)
    }
}

/// Appends an action to a bulk request. OpenSearch rejects it if the document has a higher version.
fn push_action(lines: &mut String, id: &str, version: u64, document: &Value) {
    let action = json!({"index": {"_id": id, "version": version, "version_type": "external_gte"}});
    lines.push_str(&format!("{action}\n{document}\n"));
}

fn steps(changes: Vec<Change>, version: u64) -> Vec<Step> {
    let mut steps = Vec::new();
    for change in changes {
        let (key, document) = match Operation::new(change) {
            Operation::Put(record) => (record.key.clone(), dsl::document(record)),
            // An empty document keeps its version for good, so a deposed leader cannot bring erased text back.
            Operation::Delete(key) => (key, json!({})),
            Operation::DeleteMatching(condition) => {
                steps.push(Step::DeleteMatching(condition));
                continue;
            }
        };
        if !matches!(steps.last(), Some(Step::Bulk(lines)) if lines.len() < BULK_BYTES) {
            steps.push(Step::Bulk(String::new()));
        }
        if let Some(Step::Bulk(lines)) = steps.last_mut() {
            push_action(lines, &key, version, &document);
        }
    }
    steps
}

#[async_trait]
impl SearchIndex for OpenSearchIndex {
    fn set_timeline(&self, timeline: u64) {
        self.timeline.store(timeline, Ordering::Relaxed);
    }

    fn is_shared(&self) -> bool {
        true
    }

    async fn apply(&self, tenant: TenantId, changes: Vec<Change>, position: Position) -> Result<(), SearchError> {
        let known = self.aliases.lock().get(&tenant).cloned();
        let alias = match known {
            Some(alias) => alias,
            None => self.load_alias(tenant).await?,
        };
        let version = position.feed.saturating_add(1);
        // Tokenizing a large batch takes too long for a Tokio worker.
        let prepared = runtime::task::spawn_blocking(move || steps(changes, version)).await;
        for step in prepared.map_err(SearchError::unavailable)? {
            match step {
                Step::Bulk(lines) => self.bulk(&alias, lines, true).await?,
                Step::DeleteMatching(condition) => self.delete_matching(&alias, &condition).await?,
            }
        }
        // The items of a bulk request fail independently, so the position needs a request of its own.
        let encoded = serde_json::to_string(&position).map_err(SearchError::unavailable)?;
        let mut lines = String::new();
        push_action(&mut lines, POSITION, version, &json!({POSITION: encoded}));
        self.bulk(&alias, lines, false).await
    }

    async fn position(&self, tenant: TenantId) -> Result<Option<Position>, SearchError> {
        match self.load_position(tenant).await {
            Err(SearchError::Missing) => Ok(None),
            result => result.map(Some),
        }
    }

    async fn search_conversations(
        &self,
        tenant: TenantId,
        query: &ConversationQuery,
    ) -> Result<Page<ConversationId>, SearchError> {
        let plan = Plan::new(Kind::Conversation, query)?;
        let found = self.search(tenant, &plan).await?;
        Ok(plan.page(found, |hit| Some(ConversationId(hit.id))))
    }

    async fn search_contacts(&self, tenant: TenantId, query: &ContactQuery) -> Result<Page<CustomerId>, SearchError> {
        let plan = Plan::new(Kind::Contact, query)?;
        let found = self.search(tenant, &plan).await?;
        Ok(plan.page(found, |hit| hit.customer))
    }

    async fn scan_facts(&self, tenant: TenantId, filter: &Filter, visit: FactsVisitor) -> Result<(), SearchError> {
        let path = format!("{}/_search?allow_partial_search_results=false", self.index_name(tenant));
        let mut body = dsl::scan(&Condition::conversations(filter));
        loop {
            let response = client::receive(self.client.request(Method::POST, &path).json(&body)).await?;
            let visit = Arc::clone(&visit);
            // Parsing a full page takes too long for a Tokio worker.
            let page = runtime::task::spawn_blocking(move || {
                dsl::visit_facts(&response.parse()?, &*visit).ok_or_else(client::malformed)
            });
            match page.await.map_err(SearchError::unavailable)?? {
                Value::Null => return Ok(()),
                last => body["search_after"] = last,
            }
        }
    }

    async fn purge(&self) -> Result<(), SearchError> {
        tokio::time::sleep(LEASE_RENEWAL_WAIT).await;
        // The first flush releases deleted documents from the translog, and the second releases the old segments.
        for action in ["_flush", "_forcemerge?only_expunge_deletes=true", "_refresh", "_flush"] {
            let request = self.client.request(Method::POST, &format!("{}*/{action}", self.prefix));
            let response = client::send(request.timeout(MAINTENANCE_TIMEOUT)).await?;
            if let Some(failure) = response["_shards"]["failures"].get(0) {
                return Err(client::classify(&failure["reason"]));
            }
        }
        Ok(())
    }

    async fn clear(&self, tenant: TenantId) -> Result<(), SearchError> {
        self.remove(tenant).await?;
        let alias = format!("{}{:016x}", self.alias_prefix(tenant), rand::random::<u64>());
        let request = self.client.request(Method::PUT, &self.index_name(tenant));
        client::send(request.json(&dsl::index_definition(&alias, self.shards))).await?;
        self.aliases.lock().insert(tenant, alias);
        Ok(())
    }

    async fn remove(&self, tenant: TenantId) -> Result<(), SearchError> {
        match self.client.call(Method::DELETE, &self.index_name(tenant)).await {
            Ok(_) | Err(SearchError::Missing) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn tenants(&self) -> Result<Vec<TenantId>, SearchError> {
        let response = self
            .client
            .call(Method::GET, &format!("{}*/_alias", self.prefix))
            .await?;
        let names = response.as_object().ok_or_else(client::malformed)?.keys();
        let mut tenants: Vec<TenantId> = names
            .filter_map(|name| name.strip_prefix(&self.prefix)?.parse().ok())
            .collect();
        tenants.sort_unstable();
        Ok(tenants)
    }
}
