//! Routes that block and unblock a contact by managing its entries in the block list.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::query::customers::Profile;
use engine::query::{self, FoundContacts, PageInfo};
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::{AppState, Reply, routes};
use policy::resources::{Blocklist, BlocklistEntry, Resource, id_of};
use protocol::access::{Identity, Permission};
use routing::command::Command;
use routing::ids::CustomerId;
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::contact_changes::require_unless_shared;

/// Returns the routes that block contacts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get, block, unblock))
}

/// A request to block a contact.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BlockContactRequest {
    /// The reason to show in the block list. It is ignored if the contact is already blocked.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
}

/// How the block list affects a contact.
#[derive(Debug, Serialize, ToSchema)]
pub struct ContactBlock {
    /// Whether the contact itself is blocked, on every channel.
    pub blocked: bool,
    /// The contact's addresses that match an `email` or `phone` entry. Unblocking the contact does not change these.
    pub blocked_addresses: Vec<String>,
}

/// Returns the contact's status, and the entries that name one of its IDs.
async fn read(state: &AppState, by: &Identity, contact: &Profile) -> Result<(ContactBlock, Vec<ResourceId>), Problem> {
    let (mut entries, mut own) = (Vec::new(), Vec::new());
    for stored in list_resources(&*state.backend, by.tenant, BlocklistEntry::KIND).await? {
        let Some(body) = stored.body else { continue };
        let entry: BlocklistEntry = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
        if contact.ids().any(|id| entry.contact.as_ref() == Some(&id.0)) {
            own.push(stored.resource);
        }
        entries.push(entry);
    }
    let (list, now_ms): (Blocklist, _) = (entries.into_iter().collect(), now_ms());
    let addresses = contact.addresses.keys().map(|(_, address)| address);
    let addresses =
        addresses.filter(|address| list.blocks_email(address, now_ms) || list.blocks_phone(address, now_ms));
    let status = ContactBlock {
        blocked: contact.ids().any(|id| list.blocks_contact(&id.0, now_ms)),
        blocked_addresses: addresses.cloned().collect(),
    };
    Ok((status, own))
}

/// Returns the blocked contacts that the caller may see, in the order of their blocked IDs and after the ID `cursor`.
pub(crate) async fn blocked_contacts(
    state: &AppState,
    by: &Identity,
    cursor: Option<String>,
    limit: usize,
) -> Result<FoundContacts, Problem> {
    let (mut ids, now_ms) = (BTreeSet::<String>::new(), now_ms());
    for stored in list_resources(&*state.backend, by.tenant, BlocklistEntry::KIND).await? {
        let Some(body) = stored.body else { continue };
        let entry: BlocklistEntry = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
        if entry.expires_at_ms.is_none_or(|until_ms| now_ms < until_ms) {
            ids.extend(entry.contact);
        }
    }
    let scope = scope::contact_scope(&*state.backend, by).await?;
    let (mut found, mut next) = (Vec::new(), None);
    for id in &ids {
        if cursor.as_ref().is_some_and(|after| id <= after) {
            continue;
        }
        let customer = CustomerId(id.clone());
        let contact = match scope.clone() {
            Some(scope) => {
                state
                    .query(by.tenant, query::ContactInScope { customer, scope })
                    .await?
            }
            None => state.query(by.tenant, query::Contact(customer)).await?,
        };
        // A merged contact can have several blocked IDs. It is listed under the first.
        let is_first = |contact: &Profile| !contact.ids().any(|own| own.0 < *id && ids.contains(&own.0));
        found.extend(contact.filter(|contact| is_first(contact) && !contact.customer.is_company()));
        if found.len() == limit {
            next = Some(id.clone());
            break;
        }
    }
    let page = PageInfo {
        next,
        total: found.len() as u64,
        incomplete: false,
    };
    Ok(FoundContacts { found, page })
}

/// Returns the change that adds `entry` to the block list under a random name.
pub(crate) fn add_entry(entry: &BlocklistEntry) -> Result<ResourceChange, Problem> {
    let content = ResourceContent {
        body: serde_json::to_string(entry).map_err(|_| Problem::internal())?.into(),
        needs: Vec::new(),
    };
    // The name goes into the audit log, which must not identify customers.
    let name = CustomerId::contact(rand::random()).0;
    Ok(ResourceChange {
        resource: id_of::<BlocklistEntry>(&name),
        expected: None,
        content: Some(content),
    })
}

/// Blocks a contact, or unblocks it if `block` is `None`.
async fn set_blocked(
    state: &AppState,
    identity: &Identity,
    customer: String,
    block: Option<BlockContactRequest>,
) -> Reply<ContactBlock> {
    require_unless_shared(identity, Permission::BlocklistWrite)?;
    let blocked = block.is_some();
    let contact = scope::visible_contact(&*state.backend, identity, CustomerId(customer)).await?;
    let (status, own) = read(state, identity, &contact).await?;
    if status.blocked == blocked {
        return Ok(Json(status));
    }
    let delete = |resource| ResourceChange {
        resource,
        expected: None,
        content: None,
    };
    let mut changes: Vec<_> = own.into_iter().map(delete).collect();
    if let Some(block) = block {
        let entry = BlocklistEntry {
            contact: Some(contact.customer.0),
            reason: block.reason.unwrap_or_default(),
            ..BlocklistEntry::default()
        };
        changes.push(add_entry(&entry)?);
    }
    let (by, note) = (identity.principal(), String::new());
    let command = Command::ChangeResources { changes, by, note };
    state.submit(identity, RequestKey::own(), command).await.map(drop)?;
    Ok(Json(ContactBlock { blocked, ..status }))
}

/// Returns whether a contact is blocked.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}/block", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ContactBlock)),
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
) -> Reply<ContactBlock> {
    let contact = scope::visible_contact(&*state.backend, &identity, CustomerId(customer)).await?;
    Ok(Json(read(&state, &identity, &contact).await?.0))
}

/// Blocks a contact.
///
/// Within a few seconds, all nodes refuse the contact's messages and calls. Open conversations stay open.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist, and `forbidden` if you have neither `blocklist:write` nor
/// the role `shared_inbox_agent`.
#[utoipa::path(
    put, path = "/v1/contacts/{customer}/block", tag = "contacts", request_body = BlockContactRequest,
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ContactBlock)),
    extensions(("x-permission" = json!("blocklist:write | contacts:write")), ("x-audit" = json!("always: change_resources")))
)]
pub async fn block(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
    JsonBody(request): JsonBody<BlockContactRequest>,
) -> Reply<ContactBlock> {
    set_blocked(&state, &identity, customer, Some(request)).await
}

/// Unblocks a contact, including the IDs that were merged into it.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist, and `forbidden` if you have neither `blocklist:write` nor
/// the role `shared_inbox_agent`.
#[utoipa::path(
    delete, path = "/v1/contacts/{customer}/block", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ContactBlock)),
    extensions(("x-permission" = json!("blocklist:write | contacts:write")), ("x-audit" = json!("always: change_resources")))
)]
pub async fn unblock(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
) -> Reply<ContactBlock> {
    set_blocked(&state, &identity, customer, None).await
}
