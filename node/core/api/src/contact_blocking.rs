//! Routes that block and unblock a contact by managing its entries in the block list.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::query::customers::Profile;
use engine::query::{self, FoundContacts, PageInfo};
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::{AppState, Reply, routes};
use policy::resources::{BlocklistEntry, Resource, id_of};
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

/// The number of entries after which a page of blocked contacts ends, even if it is not full.
const EXAMINED_MAX: usize = 2_000;
/// The smallest number of entries that one query asks for, because many do not name a contact that the caller may see.
const BATCH_MIN: usize = 100;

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
    let index = state.blocklists.index(&*state.backend, by.tenant).await?;
    let own: Vec<ResourceId> = contact.ids().flat_map(|id| index.entries_of(id)).collect();
    let (list, now_ms) = (index.list(), now_ms());
    let addresses = contact.addresses.keys().map(|(_, address)| address);
    let addresses =
        addresses.filter(|address| list.blocks_email(address, now_ms) || list.blocks_phone(address, now_ms));
    let status = ContactBlock {
        blocked: contact.ids().any(|id| list.blocks_contact(&id.0, now_ms)),
        blocked_addresses: addresses.cloned().collect(),
    };
    Ok((status, own))
}

/// Returns the blocked contacts that the caller may see, in the order of their entries and after the entry `cursor`.
pub(crate) async fn blocked_contacts(
    state: &AppState,
    by: &Identity,
    cursor: Option<String>,
    limit: usize,
) -> Result<FoundContacts, Problem> {
    let (scope, now_ms) = (scope::contact_scope(&*state.backend, by).await?, now_ms());
    let (mut found, mut next, mut examined) = (Vec::<Profile>::new(), cursor, 0);
    while found.len() < limit && examined < EXAMINED_MAX {
        let batch = query::Resources {
            kind: BlocklistEntry::KIND.to_owned(),
            after: next.take().unwrap_or_default(),
            limit: limit.max(BATCH_MIN),
        };
        for stored in state.query(by.tenant, batch).await? {
            if found.len() == limit {
                break;
            }
            examined += 1;
            next = Some(stored.resource.name);
            let Some(body) = stored.body else { continue };
            let entry: BlocklistEntry = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
            let is_active = entry.expires_at_ms.is_none_or(|until_ms| now_ms < until_ms);
            let Some(customer) = entry.contact.filter(|_| is_active).map(CustomerId) else {
                continue;
            };
            let contact = match scope.clone() {
                Some(scope) => {
                    state
                        .query(by.tenant, query::ContactInScope { customer, scope })
                        .await?
                }
                None => state.query(by.tenant, query::Contact(customer)).await?,
            };
            // A merged contact can have several entries.
            let is_new = |contact: &Profile| found.iter().all(|other| other.customer != contact.customer);
            let contact = contact.filter(|contact| is_new(contact) && !contact.customer.is_company());
            found.extend(contact);
        }
        if next.is_none() {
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
