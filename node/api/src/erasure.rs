//! Routes that permanently erase a conversation or all of a customer's data, for example to fulfill a GDPR request.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Caller;
use engine::http::input::PathParams;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query};
use protocol::access::{Action, Identity, Permission};
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::event::{ConversationView, Phase};
use routing::ids::{ConversationId, CustomerId};
use routing::limits::ERASE_BATCH_MAX;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::customers::profile;

/// Returns the routes that erase contacts and conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(erase_customer))
        .routes(routes!(erase_conversation))
}

/// A summary of the data that was erased.
#[derive(Debug, Serialize, ToSchema)]
pub struct ErasureResponse {
    /// The number of conversations that were erased.
    pub conversations: usize,
    /// The customer IDs that were erased, including merged IDs. Empty if only a conversation was erased.
    pub customers: Vec<String>,
}

/// Permanently erases a contact and their conversations.
///
/// This erases the messages, files and contact details stored under all of the contact's IDs. The data becomes
/// unreadable immediately. The guide "Privacy, retention and GDPR" describes the effect on disks and backups.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor. Returns `unknown_customer` if the contact does not exist.
/// Returns `conversation_open` if one of their conversations is not closed.
#[utoipa::path(
    delete, path = "/v1/contacts/{customer}", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ErasureResponse)),
    extensions(("x-permission" = json!("data:erase")))
)]
pub async fn erase_customer(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(customer): PathParams<String>,
) -> Reply<ErasureResponse> {
    identity.require(Permission::DataErase)?;
    erase_customer_data(&state, &identity, customer).await
}

/// Erases a contact, including all of its merged IDs and their conversations.
pub(super) async fn erase_customer_data(
    state: &AppState,
    identity: &Identity,
    customer: String,
) -> Reply<ErasureResponse> {
    let known = profile(state, identity, customer).await?;
    let claimants = engine::service::addresses::unverified_claimants(state, identity.tenant, &known).await?;
    let customers = [vec![known.customer], known.others, claimants].concat();
    let conversations = conversations_of_customers(state, identity, &customers).await?;
    let forgotten = ErasureResponse {
        conversations: conversations.len(),
        customers: customers.iter().map(|customer| customer.0.clone()).collect(),
    };
    // Erase the contact last, so that an interrupted request can be retried.
    for some in conversations.chunks(ERASE_BATCH_MAX) {
        erase(state, identity, some.to_vec(), Vec::new()).await?;
    }
    erase(state, identity, Vec::new(), customers).await?;
    Ok(axum::Json(forgotten))
}

/// Permanently erases a closed conversation's transcript and files.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor. Returns `unknown_conversation` if the conversation does not
/// exist. Returns `conversation_open` if it is not closed.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}", tag = "conversations",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ErasureResponse)),
    extensions(("x-permission" = json!("data:erase")))
)]
pub async fn erase_conversation(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<ErasureResponse> {
    identity.require(Permission::DataErase)?;
    closed(&state.authorize(&identity, Action::Read, conversation).await?)?;
    erase(&state, &identity, vec![conversation], Vec::new()).await?;
    Ok(axum::Json(ErasureResponse {
        conversations: 1,
        customers: Vec::new(),
    }))
}

fn closed(view: &ConversationView) -> Result<(), Problem> {
    match view.phase {
        Phase::Closed => Ok(()),
        _ => Err(Problem::new(
            StatusCode::CONFLICT,
            "conversation_open",
            format!(
                "conversation {} is still open; close it before erasing it",
                view.conversation
            ),
        )),
    }
}

/// Returns the IDs of all conversations that belong to `customers`. Fails with `conversation_open` if any of those
/// conversations is still open.
async fn conversations_of_customers(
    state: &AppState,
    identity: &Identity,
    customers: &[CustomerId],
) -> Result<Vec<ConversationId>, Problem> {
    let (mut all, mut before) = (Vec::new(), None);
    loop {
        let question = query::ContactHistory {
            customers: customers.to_vec(),
            before,
            limit: PAGE_MAX,
        };
        let views = state.query(identity.tenant, question).await?;
        if !views.iter().all(|view| identity.queues.covers(view.queue)) {
            return Err(Problem::forbidden(
                "the contact has conversations outside your teams' queues",
            ));
        }
        views.iter().try_for_each(closed)?;
        all.extend(views.iter().map(|view| view.conversation));
        match views.last() {
            Some(last) => before = Some(last.conversation),
            None => return Ok(all),
        }
    }
}

async fn erase(
    state: &AppState,
    identity: &Identity,
    conversations: Vec<ConversationId>,
    customers: Vec<CustomerId>,
) -> Result<(), Problem> {
    let command = Command::Erase {
        conversations,
        customers,
        by: identity.principal(),
    };
    state.submit(identity, RequestKey::own(), command).await.map(drop)
}
