//! Lists of the objects that changed since a cursor, for keeping a copy in another system.
//!
//! Nothing is stored for them. A log says which objects changed, and each is then read in its current state, under the
//! caller's current permissions.
//!
//! A cursor notes the end of the feed, scans all keys, and then follows the feed from there.

mod cursor;
mod model;
mod pager;

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use engine::feed::contact_key;
use engine::http::caller::Staff;
use engine::http::input::{PathParams, QueryParams};
use engine::query::{self, ChangedObject, ObjectClass, SearchScope, is_full};
use engine::service::scope;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, Identity, QueueScope};
use protocol::limits::PAGE_MAX;
use routing::ids::{AgentId, TenantId};
use routing::platform::keys::CustomerNumber;
use routing::settings::resources::ResourceId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa_axum::router::OpenApiRouter;

use self::cursor::{hash, malformed};
use self::model::{
    AgentSyncChange, AgentSyncPage, ChangeParams, CompanySyncChange, CompanySyncPage, ContactSyncChange,
    ContactSyncPage, ConversationSyncChange, ConversationSyncPage, ExpiredRange, ResourceSyncChange, ResourceSyncPage,
    SyncChangeType, retention_key, retention_key_of,
};
use self::pager::{Pager, Step, feed_range, read_all};
use crate::admin::resources::known_of;

/// Returns the routes that list changes.
pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(conversations))
        .routes(routes!(contacts))
        .routes(routes!(companies))
        .routes(routes!(agents))
        .routes(routes!(resources))
}

/// Lists the conversations that changed since a cursor.
///
/// Archived conversations are included. A new or redacted transcript entry also counts as a change.
///
/// # Errors
/// Returns `cursor_expired` if a new full sync is needed, and `bad_cursor` if the cursor is not from this list.
#[utoipa::path(
    get, path = "/v1/changes/conversations", tag = "changes",
    params(ChangeParams),
    responses((status = 200, body = ConversationSyncPage)),
    extensions(("x-permission" = json!("conversations:read")), ("x-audit" = json!("read: sync_conversations")))
)]
async fn conversations(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ChangeParams>,
) -> Reply<ConversationSyncPage> {
    let (tenant, log) = (identity.tenant, feed_range(&state, identity.tenant).await?);
    let mut pager = Pager::open(&state, (tenant, "conversations"), &identity.queues, log, &params)?;
    let objects = match pager.step() {
        Step::Scan(after) => {
            let after = after.map(|key| key.parse().map_err(|_| malformed())).transpose()?;
            let limit = pager.limit;
            let ids = state.query(tenant, query::AllConversationIds { after, limit }).await?;
            pager.scanned(ids.get(limit - 1).map(ToString::to_string));
            ids.into_iter()
                .map(|id| ChangedObject::Conversation(id, false))
                .collect()
        }
        Step::Follow { .. } => pager.follow_feed(ObjectClass::Conversations).await?,
    };
    let reads = objects
        .into_iter()
        .map(|object| conversation_change(&state, &identity, object));
    let changes = read_all(reads.collect()).await?;
    let mut periods = state.query(tenant, query::ExpiredPeriods).await?;
    let retention = hash(&periods);
    if std::mem::replace(&mut pager.cursor.retention, retention) == retention {
        periods.clear();
    }
    let expired = periods.into_iter().map(|(rule, from_ms, until_ms)| ExpiredRange {
        start: retention_key(rule, from_ms),
        end: retention_key(rule, until_ms),
    });
    let (next, has_more) = pager.finish();
    Ok(Json(ConversationSyncPage {
        changes,
        next,
        has_more,
        expired: expired.collect(),
    }))
}

async fn conversation_change(
    state: &AppState,
    identity: &Identity,
    object: ChangedObject,
) -> Result<Option<ConversationSyncChange>, Problem> {
    let ChangedObject::Conversation(id, has_moved) = object else {
        return Ok(None);
    };
    let data = match state.query(identity.tenant, query::Conversation(id)).await? {
        Some(view) if identity.has_authority_over(Action::Read, &view) => {
            Some(state.render_conversation(identity, &view))
        }
        Some(_) if !has_moved => return Ok(None),
        _ => None,
    };
    Ok(Some(ConversationSyncChange {
        r#type: SyncChangeType::of(data.as_ref()),
        key: id.to_string(),
        data,
        retention_key: retention_key_of(id),
    }))
}

/// Lists the contacts that changed since a cursor.
///
/// # Errors
/// Returns `cursor_expired` if a new full sync is needed, and `bad_cursor` if the cursor is not from this list.
#[utoipa::path(
    get, path = "/v1/changes/contacts", tag = "changes",
    params(ChangeParams),
    responses((status = 200, body = ContactSyncPage)),
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("read: sync_contacts")))
)]
async fn contacts(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ChangeParams>,
) -> Reply<ContactSyncPage> {
    let (tenant, log) = (identity.tenant, feed_range(&state, identity.tenant).await?);
    let mut pager = Pager::open(
        &state,
        (tenant, "contacts"),
        &scope::served_queues(&identity),
        log,
        &params,
    )?;
    let is_scan = matches!(pager.step(), Step::Scan(_));
    let objects = next_contacts(&state, tenant, &mut pager, ObjectClass::Contacts).await?;
    let scope = scope::contact_scope(&*state.backend, &identity).await?;
    let reads = objects
        .into_iter()
        .map(|object| contact_change(&state, tenant, scope.clone(), object));
    let mut changes = read_all(reads.collect()).await?;
    changes.retain(|change| !is_scan || change.data.is_some());
    if scope.is_some() {
        conceal_hidden_merges(&mut changes);
    }
    let (next, has_more) = pager.finish();
    Ok(Json(ContactSyncPage {
        changes,
        next,
        has_more,
    }))
}

/// Reports a merge into a contact that the caller cannot see as a deletion. Both contacts are on the same page.
fn conceal_hidden_merges(changes: &mut [ContactSyncChange]) {
    let visible = changes.iter().filter(|change| change.data.is_some());
    let visible: BTreeSet<String> = visible.map(|change| change.key.clone()).collect();
    for change in changes {
        if change.merged_into.as_ref().is_some_and(|key| !visible.contains(key)) {
            (change.r#type, change.merged_into) = (SyncChangeType::Deleted, None);
        }
    }
}

/// Returns the contacts or companies of the next page. They share one table.
async fn next_contacts(
    state: &AppState,
    tenant: TenantId,
    pager: &mut Pager<'_>,
    class: ObjectClass,
) -> Result<Vec<ChangedObject>, Problem> {
    let Step::Scan(after) = pager.step() else {
        return pager.follow_feed(class).await;
    };
    let after = after.map(|key| u128::from_str_radix(&key, 16).map_err(|_| malformed()));
    let (after, limit) = (after.transpose()?.map(CustomerNumber), pager.limit);
    let mut ids = state.query(tenant, query::AllContactIds { after, limit }).await?;
    pager.scanned(ids.last().map(|(number, _)| contact_key(*number)));
    ids.retain(|(_, id)| id.is_company() == matches!(class, ObjectClass::Companies));
    Ok(ids
        .into_iter()
        .map(|(number, id)| ChangedObject::Contact(number, id))
        .collect())
}

async fn contact_change(
    state: &AppState,
    tenant: TenantId,
    scope: Option<SearchScope>,
    object: ChangedObject,
) -> Result<Option<ContactSyncChange>, Problem> {
    let (number, profile, merged_into) = match object {
        ChangedObject::Contact(number, id) => {
            let customer = id.clone();
            let profile = match scope {
                Some(scope) => state.query(tenant, query::ContactInScope { customer, scope }).await?,
                None => state.query(tenant, query::Contact(customer)).await?,
            };
            // It was merged a moment ago, which a later page reports.
            if profile.as_ref().is_some_and(|profile| profile.customer != id) {
                return Ok(None);
            }
            (number, profile, None)
        }
        ChangedObject::MergedContact(number, into) => (number, None, Some(contact_key(into))),
        ChangedObject::ErasedContact(number) => (number, None, None),
        _ => return Ok(None),
    };
    Ok(Some(ContactSyncChange {
        r#type: match merged_into {
            Some(_) => SyncChangeType::Merged,
            None => SyncChangeType::of(profile.as_ref()),
        },
        key: contact_key(number),
        data: profile.map(Into::into),
        merged_into,
    }))
}

/// Lists the companies that changed since a cursor.
///
/// # Errors
/// Returns `cursor_expired` if a new full sync is needed, and `bad_cursor` if the cursor is not from this list.
/// Returns `forbidden` if your teams limit you to some queues.
#[utoipa::path(
    get, path = "/v1/changes/companies", tag = "changes",
    params(ChangeParams),
    responses((status = 200, body = CompanySyncPage)),
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("read: sync_contacts")))
)]
async fn companies(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ChangeParams>,
) -> Reply<CompanySyncPage> {
    scope::require_all_queues(&identity)?;
    let (tenant, log) = (identity.tenant, feed_range(&state, identity.tenant).await?);
    let mut pager = Pager::open(&state, (tenant, "companies"), &QueueScope::All, log, &params)?;
    let objects = next_contacts(&state, tenant, &mut pager, ObjectClass::Companies).await?;
    let reads = objects.into_iter().map(|object| company_change(&state, tenant, object));
    let changes = read_all(reads.collect()).await?;
    let (next, has_more) = pager.finish();
    Ok(Json(CompanySyncPage {
        changes,
        next,
        has_more,
    }))
}

async fn company_change(
    state: &AppState,
    tenant: TenantId,
    object: ChangedObject,
) -> Result<Option<CompanySyncChange>, Problem> {
    let (number, profile) = match object {
        ChangedObject::Contact(number, id) => (number, state.query(tenant, query::Contact(id)).await?),
        ChangedObject::ErasedContact(number) => (number, None),
        _ => return Ok(None),
    };
    Ok(Some(CompanySyncChange {
        r#type: SyncChangeType::of(profile.as_ref()),
        key: contact_key(number),
        data: profile.map(Into::into),
    }))
}

/// Lists the agents that changed since a cursor.
///
/// An agent is listed when it is added, edited or removed, but not when its presence or load changes.
///
/// # Errors
/// Returns `cursor_expired` if a new full sync is needed, and `bad_cursor` if the cursor is not from this list.
#[utoipa::path(
    get, path = "/v1/changes/agents", tag = "changes",
    params(ChangeParams),
    responses((status = 200, body = AgentSyncPage)),
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("read: sync_settings")))
)]
async fn agents(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ChangeParams>,
) -> Reply<AgentSyncPage> {
    // The feed has no events for the settings of agents, so this list follows the audit log.
    let (tenant, log) = (identity.tenant, state.query(identity.tenant, query::AuditRange).await?);
    let mut pager = Pager::open(&state, (tenant, "agents"), &QueueScope::All, log, &params)?;
    let limit = pager.limit;
    let ids = match pager.step() {
        Step::Scan(after) => {
            let after = after.map(|key| key.parse().map_err(|_| malformed())).transpose()?;
            let page = state.query(tenant, query::Agents { after, limit }).await?;
            pager.scanned(
                page.last()
                    .filter(|_| is_full(&page, limit))
                    .map(|last| last.agent.to_string()),
            );
            page.iter().map(|record| record.agent).collect()
        }
        Step::Follow { after } => {
            let lines = state.query(tenant, query::AuditLog { after, limit: PAGE_MAX }).await?;
            let (ids, position) = audited_agents(&lines, after, limit).map_err(|_| Problem::internal())?;
            pager.followed(position);
            ids
        }
    };
    let reads = ids.into_iter().map(|id| agent_change(&state, tenant, id));
    let changes = read_all(reads.collect()).await?;
    let (next, has_more) = pager.finish();
    Ok(Json(AgentSyncPage {
        changes,
        next,
        has_more,
    }))
}

/// Returns up to `limit` agents that the audit records after `position` changed, and the last record examined.
fn audited_agents(lines: &[String], mut position: u64, limit: usize) -> serde_json::Result<(BTreeSet<AgentId>, u64)> {
    #[derive(Deserialize)]
    struct AuditRecord {
        number: u64,
        action: String,
        agent: Option<AgentId>,
    }
    let mut ids = BTreeSet::new();
    for line in lines {
        let record: AuditRecord = serde_json::from_str(line)?;
        if ids.len() == limit || record.number != position + 1 {
            break;
        }
        position += 1;
        if matches!(record.action.as_str(), "put_agent" | "remove_agent") {
            ids.extend(record.agent);
        }
    }
    Ok((ids, position))
}

async fn agent_change(state: &AppState, tenant: TenantId, id: AgentId) -> Result<Option<AgentSyncChange>, Problem> {
    let record = state.query(tenant, query::Agent(id)).await?;
    Ok(Some(AgentSyncChange {
        r#type: SyncChangeType::of(record.as_ref()),
        key: id.to_string(),
        data: record.as_ref().map(Into::into),
    }))
}

/// Lists the resources of one kind that changed since a cursor.
///
/// It requires the same permission as listing that kind under `/v1/admin/tenants/{tenant}/resources`.
///
/// # Errors
/// Returns `cursor_expired` if a new full sync is needed, and `bad_cursor` if the cursor is not from this list.
#[utoipa::path(
    get, path = "/v1/changes/resources/{kind}", tag = "changes",
    params(("kind" = String, Path, description = "The kind of resource, such as `canned_response`."), ChangeParams),
    responses((status = 200, body = ResourceSyncPage)),
    extensions(
        ("x-permission" = json!("data:erase | content:write | settings:read | members:read | blocklist:write | quality:manage")),
        ("x-audit" = json!("read: sync_settings"))
    )
)]
async fn resources(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(kind): PathParams<String>,
    QueryParams(params): QueryParams<ChangeParams>,
) -> Reply<ResourceSyncPage> {
    let known = known_of(&kind, |_| true)?;
    identity.check(known.read_requirement())?;
    engine::service::resource_checks::check_read_scope(&identity, &known)?;
    let (tenant, log) = (identity.tenant, feed_range(&state, identity.tenant).await?);
    let mut pager = Pager::open(&state, (tenant, &kind), &QueueScope::All, log, &params)?;
    let objects = match pager.step() {
        Step::Scan(after) => {
            let (kind, after, limit) = (kind.clone(), after.unwrap_or_default(), pager.limit);
            let page = state.query(tenant, query::Resources { kind, after, limit }).await?;
            // A resource that is being written can be missing from a page, so only an empty page is the last.
            pager.scanned(page.last().map(|last| last.resource.name.clone()));
            page.into_iter()
                .map(|version| ChangedObject::Resource(version.resource.name))
                .collect()
        }
        Step::Follow { .. } => pager.follow_feed(ObjectClass::Resources(kind.clone())).await?,
    };
    let reads = objects
        .into_iter()
        .map(|object| resource_change(&state, tenant, kind.clone(), object));
    let changes = read_all(reads.collect()).await?;
    let (next, has_more) = pager.finish();
    Ok(Json(ResourceSyncPage {
        changes,
        next,
        has_more,
    }))
}

async fn resource_change(
    state: &AppState,
    tenant: TenantId,
    kind: String,
    object: ChangedObject,
) -> Result<Option<ResourceSyncChange>, Problem> {
    let ChangedObject::Resource(key) = object else {
        return Ok(None);
    };
    let id = ResourceId {
        kind,
        name: key.clone(),
    };
    let current = state.query(tenant, query::Resource { id, version: None }).await?;
    Ok(Some(ResourceSyncChange {
        r#type: SyncChangeType::of(current.as_ref()),
        key,
        data: current.map(Into::into),
    }))
}
