//! Streams a tenant's data as newline-delimited JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use axum::body::Body;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::executor::list_resources;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, unknown_tenant};
use engine::http::stream_access::StreamAccess;
use engine::query::{self, ConversationFilter, is_full};
use engine::service::reads::visible_entries;
use engine::service::records::{Collection, KeyRange};
use engine::service::subjects::{ExportedRecord, Inventory};
use engine::{AppState, routes};
use policy::resources::KINDS;
use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use utoipa_axum::router::OpenApiRouter;

use super::resources::AnyResourceVersion;
use crate::companies::Company;
use crate::contact_export::ExportedFeedback;
use crate::customers::Contact;
use crate::model::agent::Agent;
use crate::policy_versions::current_policy;

/// The number of records that are read ahead of the client.
const BUFFERED_RECORDS: usize = 64;

/// Returns the route that exports a tenant.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(export))
}

/// Exports a tenant's data.
///
/// Each line is an object with `type` and `data`. The types are, in order: `tenant`, `policy`, `resource`, `agent` and `view`,
/// `contact` and `company`, `conversation` followed by each `entry` of its transcript and each `derived` item, `record`, `audit` and `end`. Secrets are omitted, and
/// files appear as references in entries. The export is complete only if its last record is `end`, which holds the
/// number of records of each type and the SHA-256 hash of all earlier lines. Changes during the export may be missing.
/// A `record` has a `collection`, `key` and `value`, and holds the data of a feature, such as workforce data, personal
/// canned responses, or the files of canned responses in Base64.
/// A `derived` item has a `conversation`, a `kind` such as `feedback` or `ai_trace`, and its `data`.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/export", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, description = "One JSON record per line.", content_type = "application/x-ndjson", body = String)),
    extensions(("x-permission" = json!("workspace:own")), ("x-audit" = json!("always: export_tenant")))
)]
pub async fn export(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    request_headers: axum::http::HeaderMap,
) -> Result<Response, Problem> {
    let metadata = state.backend.metadata();
    let name = metadata.tenants.get(&tenant).ok_or_else(unknown_tenant)?.name.clone();
    let identity = admin.within(tenant);
    engine::service::scope::require_all_queues(&identity)?;
    let access = StreamAccess::new(&state, identity.clone(), &request_headers);
    state.audit_change(&identity, "export_tenant", tenant).await?;
    let (lines, mut receiver) = mpsc::channel(BUFFERED_RECORDS);
    let mut exporter = Exporter {
        state,
        identity,
        access,
        lines,
        counts: BTreeMap::new(),
        hash: Sha256::new(),
    };
    runtime::workload::spawn(async move {
        if let Err(problem) = exporter.run(&name).await {
            tracing::warn!(%tenant, code = problem.code, "an export ended before it was complete");
            // Aborts the response, unless the client has already left.
            let _ = exporter.lines.send(Err(io::Error::other(problem.detail))).await;
        }
    });
    let headers = [
        (header::CONTENT_TYPE, "application/x-ndjson"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    let body = Body::from_stream(futures::stream::poll_fn(move |context| receiver.poll_recv(context)));
    Ok((headers, body).into_response())
}

struct Exporter {
    state: AppState,
    identity: Identity,
    access: StreamAccess,
    lines: mpsc::Sender<io::Result<Bytes>>,
    counts: BTreeMap<&'static str, u64>,
    hash: Sha256,
}

impl Exporter {
    async fn write(&mut self, kind: &'static str, data: Value) -> Result<(), Problem> {
        self.access.check().await?;
        let line = format!("{{\"type\":\"{kind}\",\"data\":{data}}}\n");
        self.hash.update(&line);
        *self.counts.entry(kind).or_default() += 1;
        self.lines.send(Ok(line.into())).await.map_err(|_| Problem::internal())
    }

    async fn run(&mut self, name: &str) -> Result<(), Problem> {
        let tenant = self.identity.tenant;
        let header = json!({ "id": tenant, "name": name, "exported_at_ms": now_ms() });
        self.write("tenant", header).await?;
        let policy = current_policy(&self.state, tenant).await?;
        self.write("policy", json!(policy.0)).await?;
        for kind in KINDS {
            let resources = list_resources(&*self.state.backend, tenant, kind.word).await?;
            for resource in resources {
                let mut data = json!(AnyResourceVersion::from(resource));
                data["kind"] = json!(kind.word);
                self.write("resource", data).await?;
            }
        }
        self.agents().await?;
        self.saved_views(None).await?;
        self.contacts().await?;
        self.conversations().await?;
        self.records().await?;
        self.audit_log().await?;
        let hash = self.hash.clone().finalize();
        let sha256: String = hash.iter().map(|byte| format!("{byte:02x}")).collect();
        let trailer = json!({ "counts": self.counts, "sha256": sha256 });
        self.write("end", trailer).await
    }

    /// Writes the personal views of `owner`, or the shared views if it is `None`.
    async fn saved_views(&mut self, owner: Option<routing::ids::AgentId>) -> Result<(), Problem> {
        for (id, view) in self.state.query(self.identity.tenant, query::SavedViews(owner)).await? {
            if view.shared == owner.is_none() {
                let data = json!({ "id": id, "owner": owner, "name": view.name, "filter": view.filter });
                self.write("view", data).await?;
            }
        }
        Ok(())
    }

    async fn agents(&mut self) -> Result<(), Problem> {
        let (mut after, limit) = (None, PAGE_MAX);
        loop {
            let page = self
                .state
                .query(self.identity.tenant, query::Agents { after, limit })
                .await?;
            for record in &page {
                self.write("agent", json!(Agent::from(record))).await?;
                self.saved_views(Some(record.agent)).await?;
            }
            if !is_full(&page, limit) {
                return Ok(());
            }
            after = page.last().map(|record| record.agent);
        }
    }

    async fn contacts(&mut self) -> Result<(), Problem> {
        let (mut after, limit) = (None, PAGE_MAX);
        loop {
            let page = self
                .state
                .query(self.identity.tenant, query::Contacts { after, limit })
                .await?;
            let is_last = !is_full(&page, limit);
            after = page.last().map(|profile| profile.customer.clone());
            for profile in page {
                match profile.customer.is_company() {
                    true => self.write("company", json!(Company::from(profile))).await?,
                    false => self.write("contact", json!(Contact::from(profile))).await?,
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Writes the unarchived conversations before the closed ones, so that one that closes meanwhile is not missed.
    async fn conversations(&mut self) -> Result<(), Problem> {
        let (tenant, limit) = (self.identity.tenant, PAGE_MAX);
        let mut unarchived = BTreeSet::new();
        for closed in [false, true] {
            let mut after = None;
            loop {
                let page = if closed {
                    let (from_ms, until_ms) = (0, u64::MAX);
                    self.state
                        .query(
                            tenant,
                            query::ClosedConversations {
                                from_ms,
                                until_ms,
                                after,
                                limit,
                            },
                        )
                        .await?
                } else {
                    let filter = ConversationFilter::All;
                    self.state
                        .query(tenant, query::Conversations { filter, after, limit })
                        .await?
                };
                for view in &page {
                    if !unarchived.contains(&view.conversation) {
                        self.conversation(view).await?;
                    }
                    if !closed {
                        unarchived.insert(view.conversation);
                    }
                }
                if !is_full(&page, limit) {
                    break;
                }
                after = page.last().map(|view| view.conversation);
            }
        }
        Ok(())
    }

    async fn conversation(&mut self, view: &ConversationView) -> Result<(), Problem> {
        let conversation = json!(self.state.render_conversation(&self.identity, view));
        self.write("conversation", conversation).await?;
        let mut next = Some(0);
        while let Some(after) = next {
            let (entries, cursor) =
                visible_entries(&self.state, &self.identity, view.conversation, after, ENTRIES_PAGE_MAX).await?;
            for entry in entries {
                self.write("entry", json!(entry)).await?;
            }
            next = cursor;
        }
        let (state, identity, id) = (&self.state, &self.identity, view.conversation);
        let inventory = state.extension::<Inventory>();
        let mut derived = inventory.export_derived(state, identity, view).await?;
        let feedback = engine::feedback::of(state, identity.tenant, id).await?;
        for one in feedback.into_iter().filter_map(ExportedFeedback::of) {
            let (kind, data) = ("feedback".to_owned(), json!(one));
            derived.push(ExportedRecord { kind, data });
        }
        for ExportedRecord { kind, data } in derived {
            let line = json!({ "conversation": id, "kind": kind, "data": data });
            self.write("derived", line).await?;
        }
        Ok(())
    }

    /// Reads one value at a time, because a plan can take many megabytes.
    async fn records(&mut self) -> Result<(), Problem> {
        let store = self.state.records(self.identity.tenant);
        for name in self.state.extension::<Inventory>().exported_collections() {
            let collection = Collection::<Value>::new(name);
            for (key, _) in store.keys(collection, KeyRange::all()).await? {
                if let Some(record) = store.get(collection, &key).await? {
                    let data = json!({ "collection": name, "key": key, "value": record.value });
                    self.write("record", data).await?;
                }
            }
        }
        Ok(())
    }

    /// Writes each audit record as a string, because its hash chain covers the exact bytes.
    async fn audit_log(&mut self) -> Result<(), Problem> {
        let (mut after, limit) = (0, PAGE_MAX);
        loop {
            let page = self
                .state
                .query(self.identity.tenant, query::AuditLog { after, limit })
                .await?;
            let Some(last) = page.last() else { return Ok(()) };
            let last: Value = serde_json::from_str(last).unwrap_or_default();
            after = last["number"].as_u64().ok_or_else(Problem::internal)?;
            for line in page {
                self.write("audit", Value::String(line)).await?;
            }
        }
    }
}
