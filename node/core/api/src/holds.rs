//! Routes that place, list and release legal holds.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::privacy;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
use protocol::access::{Action, Identity};
use routing::command::{Command, Principal};
use routing::ids::{ConversationId, CustomerId};
use routing::limits::ERASE_BATCH_MAX;
use routing::platform::holds::HoldTarget;
use runtime::limits::MERGED_MAX;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::customers::profile;

/// Returns the routes that manage legal holds.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_holds))
        .routes(routes!(hold_contact, release_contact))
        .routes(routes!(hold_conversation, release_conversation))
}

/// A request to place a legal hold.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LegalHoldRequest {
    /// Why the data must be kept, such as a case number.
    #[schema(min_length = 1, max_length = 512, example = "Case 2026-114")]
    pub reason: String,
}

/// A legal hold on a contact or a conversation.
#[derive(Debug, Serialize, ToSchema)]
pub struct LegalHold {
    /// The customer ID of the held contact, or `null` for a hold on a conversation.
    pub customer: Option<String>,
    /// The held conversation, or `null` for a hold on a contact.
    pub conversation: Option<ConversationId>,
    /// Why the data must be kept.
    pub reason: String,
    /// The ID of the agent, or the name of the key, that placed the hold.
    pub placed_by: String,
    /// The time at which the hold was placed, in Unix milliseconds.
    pub placed_at_ms: u64,
}

/// A tenant's legal holds.
#[derive(Debug, Serialize, ToSchema)]
pub struct LegalHoldList {
    /// The holds on contacts, followed by those on conversations.
    pub holds: Vec<LegalHold>,
}

/// Lists the legal holds.
///
/// A person who is limited to the queues of their teams sees only the holds that they can release.
///
/// # Errors
/// Returns `forbidden` if the caller lacks the `data:erase` permission.
#[utoipa::path(
    get, path = "/v1/holds", tag = "contacts",
    responses((status = 200, body = LegalHoldList)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("none")))
)]
pub async fn list_holds(State(state): State<AppState>, Caller(identity): Caller) -> Reply<LegalHoldList> {
    let mut holds = Vec::new();
    for hold in state.query(identity.tenant, query::Holds).await? {
        if !identity.queues.is_all() && !is_in_scope(&state, &identity, &hold.target).await? {
            continue;
        }
        let (customer, conversation) = match hold.target {
            HoldTarget::Contact(customer) => (Some(customer.0), None),
            HoldTarget::Conversation(conversation) => (None, Some(conversation)),
        };
        holds.push(LegalHold {
            customer,
            conversation,
            reason: hold.reason,
            placed_by: match hold.by {
                Principal::Agent(agent) => agent.to_string(),
                Principal::Admin(name) | Principal::Customer(CustomerId(name)) => name,
            },
            placed_at_ms: hold.at_ms,
        });
    }
    Ok(axum::Json(LegalHoldList { holds }))
}

/// Returns whether all conversations of `target` are in the queues of the caller's teams.
async fn is_in_scope(state: &AppState, identity: &Identity, target: &HoldTarget) -> Result<bool, Problem> {
    let tenant = identity.tenant;
    let views = match target {
        HoldTarget::Contact(customer) => {
            let customers = match state.query(tenant, query::Contact(customer.clone())).await? {
                Some(known) => privacy::covered_ids(state, tenant, &known).await?,
                None => vec![customer.clone()],
            };
            privacy::conversations_of(state, tenant, &customers).await?
        }
        HoldTarget::Conversation(id) => Vec::from_iter(state.query(tenant, query::Conversation(*id)).await?),
    };
    Ok(views.iter().all(|view| identity.may_see(view)))
}

async fn require_scope(state: &AppState, identity: &Identity, target: &HoldTarget) -> Result<(), Problem> {
    match identity.queues.is_all() || is_in_scope(state, identity, target).await? {
        true => Ok(()),
        false => Err(Problem::forbidden(
            "the contact has conversations outside the queues of your teams",
        )),
    }
}

/// Places a legal hold on a contact.
///
/// The contact and their past and future conversations cannot be erased, redacted or purged by a retention rule until
/// the hold is released. The hold includes the unverified contacts that claim one of the contact's verified addresses,
/// other customers' conversations in which they have written or are a recipient, and all that derives from these
/// conversations. From log version 2, it also follows what is added later. Repeating the request updates the reason.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist, and `invalid` if the reason is empty.
#[utoipa::path(
    put, path = "/v1/contacts/{customer}/hold", tag = "contacts", request_body = LegalHoldRequest,
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("always: place_hold")))
)]
pub async fn hold_contact(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(customer): PathParams<String>,
    JsonBody(LegalHoldRequest { reason }): JsonBody<LegalHoldRequest>,
) -> Reply<ReceiptBody> {
    let known = profile(&state, &identity, customer).await?;
    let target = HoldTarget::Contact(known.customer.clone());
    require_scope(&state, &identity, &target).await?;
    let (customers, conversations) = match privacy::data_to_hold(&state, identity.tenant, &known).await {
        // Retention works without the archive, so a hold must too. The leader adds the rest once it is back.
        Err(problem) if problem.code == "archive_unavailable" => {
            let customers = privacy::covered_ids(&state, identity.tenant, &known).await?;
            let own = privacy::conversation_ids_of(&state, identity.tenant, &customers).await?;
            (customers, own)
        }
        found => found?,
    };
    let (mut customers, mut conversations) = (customers.chunks(MERGED_MAX), conversations.chunks(ERASE_BATCH_MAX));
    loop {
        let command = Command::PlaceHold {
            target: target.clone(),
            reason: reason.clone(),
            customers: customers.next().unwrap_or_default().to_vec(),
            conversations: conversations.next().unwrap_or_default().to_vec(),
            by: identity.principal(),
        };
        let receipt = state.submit(&identity, RequestKey::own(), command).await?;
        if customers.len() + conversations.len() == 0 {
            return Ok(receipt);
        }
    }
}

/// Releases the legal hold on a contact.
///
/// Use the customer ID under which the hold is listed. Holds on single conversations of the contact remain.
///
/// # Errors
/// Returns `unknown_resource` if there is no such hold.
#[utoipa::path(
    delete, path = "/v1/contacts/{customer}/hold", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("always: release_hold")))
)]
pub async fn release_contact(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams(customer): PathParams<String>,
) -> Reply<ReceiptBody> {
    let (target, by) = (HoldTarget::Contact(CustomerId(customer)), identity.principal());
    require_scope(&state, &identity, &target).await?;
    state.submit(&identity, key, Command::ReleaseHold { target, by }).await
}

/// Places a legal hold on a conversation.
///
/// The conversation cannot be erased, redacted or purged by a retention rule until the hold is released. Repeating the
/// request updates the reason.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist, and `invalid` if the reason is empty.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/hold", tag = "conversations", request_body = LegalHoldRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("always: place_hold")))
)]
pub async fn hold_conversation(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(LegalHoldRequest { reason }): JsonBody<LegalHoldRequest>,
) -> Reply<ReceiptBody> {
    state.authorize(&identity, Action::Read, conversation).await?;
    let command = Command::PlaceHold {
        target: HoldTarget::Conversation(conversation),
        reason,
        customers: Vec::new(),
        conversations: Vec::new(),
        by: identity.principal(),
    };
    state.submit(&identity, key, command).await
}

/// Releases the legal hold on a conversation.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist, and `unknown_resource` if it has no hold of its
/// own.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}/hold", tag = "conversations",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("always: release_hold")))
)]
pub async fn release_conversation(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<ReceiptBody> {
    state.authorize(&identity, Action::Read, conversation).await?;
    let (target, by) = (HoldTarget::Conversation(conversation), identity.principal());
    state.submit(&identity, key, Command::ReleaseHold { target, by }).await
}
