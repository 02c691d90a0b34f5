//! Forgetting for good: a conversation, or all that a customer has said and all that is known of them.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Caller;
use engine::http::input::PathParams;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query};
use protocol::access::{Action, Identity};
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::event::{ConversationView, Phase};
use routing::ids::{ConversationId, CustomerId, TenantId};
use routing::limits::ERASE_BATCH_MAX;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::customers::profile;

/// Its routes.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(erase_customer))
        .routes(routes!(erase_conversation))
}

/// What nobody can read any more.
#[derive(Debug, Serialize, ToSchema)]
pub struct ErasureResponse {
    /// How many conversations.
    pub conversations: usize,
    /// Ids that stood for the customer.
    pub customers: Vec<String>,
}

/// Forgets a customer for good: all that was said in their conversations, the files in these, and all that is known of them, under every id
/// that stands for them. Nobody can read it from now on; what that means for disks and backups is in `docs/administrators/privacy.md`. For supervisors.
/// Refused with `conversation_open` while they have an open conversation.
#[utoipa::path(
    delete, path = "/v1/contacts/{customer}", tag = "contacts",
    params(("customer" = String, Path, description = "Their id")),
    responses((status = 200, body = ErasureResponse))
)]
pub async fn erase_customer(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(customer): PathParams<String>,
) -> Reply<ErasureResponse> {
    supervisor(&identity)?;
    erase_customer_data(&state, &identity, customer).await
}

/// With all that is theirs.
pub(super) async fn erase_customer_data(
    state: &AppState,
    identity: &Identity,
    customer: String,
) -> Reply<ErasureResponse> {
    let known = profile(state, identity.tenant, customer).await?;
    let customers = [vec![known.customer], known.others].concat();
    let conversations = conversations_of_customers(state, identity.tenant, &customers).await?;
    let forgotten = ErasureResponse {
        conversations: conversations.len(),
        customers: customers.iter().map(|customer| customer.0.clone()).collect(),
    };
    // Who they are goes last: should this end before, it can be done again.
    for some in conversations.chunks(ERASE_BATCH_MAX) {
        erase(state, identity, some.to_vec(), Vec::new()).await?;
    }
    erase(state, identity, Vec::new(), customers).await?;
    Ok(axum::Json(forgotten))
}

/// Forgets for good what was said in a conversation, and its files. For supervisors, when it is closed.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}", tag = "conversations",
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ErasureResponse))
)]
pub async fn erase_conversation(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<ErasureResponse> {
    supervisor(&identity)?;
    closed(&state.authorize(&identity, Action::Read, conversation).await?)?;
    erase(&state, &identity, vec![conversation], Vec::new()).await?;
    Ok(axum::Json(ErasureResponse {
        conversations: 1,
        customers: Vec::new(),
    }))
}

fn supervisor(identity: &Identity) -> Result<(), Problem> {
    match identity.oversees() {
        true => Ok(()),
        false => Err(Problem::forbidden("only supervisors have something forgotten")),
    }
}

fn closed(view: &ConversationView) -> Result<(), Problem> {
    match view.phase {
        Phase::Closed => Ok(()),
        _ => Err(Problem::new(
            StatusCode::CONFLICT,
            "conversation_open",
            format!("{} is not closed yet: close it first", view.conversation),
        )),
    }
}

/// All conversations that these have begun; refused if one is open.
async fn conversations_of_customers(
    state: &AppState,
    tenant: TenantId,
    customers: &[CustomerId],
) -> Result<Vec<ConversationId>, Problem> {
    let (mut all, mut before) = (Vec::new(), None);
    loop {
        let question = query::ContactHistory {
            customers: customers.to_vec(),
            before,
            limit: PAGE_MAX,
        };
        let views = state.query(tenant, question).await?;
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
