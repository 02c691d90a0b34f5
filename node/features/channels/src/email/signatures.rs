//! Agents' personal signatures. Each one precedes the mailbox's signature, which often has a required footer.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::service::profiles::SIGNATURES;
use engine::{AppState, Reply, routes};
use protocol::access::Identity;
use routing::conversation::outbound_email::SIGNATURE_MAX_BYTES;
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The log version from which a signature can be saved. An earlier node would never delete it.
const SINCE: u16 = 2;
const TEXT_MAX_CHARS: usize = 600;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get_signature, put_signature))
}

/// An agent's own email signature.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PersonalSignature {
    /// The signature in Markdown. Empty if there is none.
    #[schema(max_length = 600, example = "Mia Berg, Customer care")]
    text: String,
}

/// Returns an agent's signature, or an empty string if there is none.
pub(super) async fn personal(state: &AppState, tenant: TenantId, agent: Option<AgentId>) -> Result<String, Problem> {
    let Some(agent) = agent else {
        return Ok(String::new());
    };
    let record = state.records(tenant).get(SIGNATURES, &agent.to_string()).await?;
    Ok(record.map(|record| record.value).unwrap_or_default())
}

/// Returns both signatures, or only the mailbox's if they would not fit into an email's entry.
pub(super) fn combine(personal: &str, mailbox: &str) -> String {
    let both = format!("{personal}\n\n{mailbox}");
    match both.trim() {
        both if both.len() <= SIGNATURE_MAX_BYTES => both.to_owned(),
        _ => mailbox.to_owned(),
    }
}

fn owner(identity: &Identity) -> Result<AgentId, Problem> {
    let agent = identity.agent();
    agent.ok_or_else(|| Problem::forbidden("only an agent has a signature"))
}

/// Retrieves your email signature.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not an agent.
#[utoipa::path(
    get, path = "/v1/me/signature", tag = "me",
    responses((status = 200, body = PersonalSignature)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn get_signature(State(state): State<AppState>, Caller(identity): Caller) -> Reply<PersonalSignature> {
    let agent = owner(&identity)?;
    let text = personal(&state, identity.tenant, Some(agent)).await?;
    Ok(Json(PersonalSignature { text }))
}

/// Sets your email signature.
///
/// Your emails have it above the mailbox's signature. An empty text removes it.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not an agent, 409 `feature_not_enabled` before log version 2, and 422
/// `too_large` beyond 600 characters.
#[utoipa::path(
    put, path = "/v1/me/signature", tag = "me", request_body = PersonalSignature,
    responses((status = 200, body = PersonalSignature)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn put_signature(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(signature): JsonBody<PersonalSignature>,
) -> Reply<PersonalSignature> {
    let (key, text) = (owner(&identity)?.to_string(), signature.text.trim().to_owned());
    if text.chars().count() > TEXT_MAX_CHARS {
        let detail = format!("the signature must have at most {TEXT_MAX_CHARS} characters");
        return Err(Problem::invalid("too_large", "/text", detail));
    }
    state.backend.require_version(identity.tenant, SINCE).await?;
    let records = state.records(identity.tenant);
    if text.is_empty() {
        records.delete(SIGNATURES, &key).await?;
    } else {
        records.put(SIGNATURES, &key, &text).await?;
    }
    Ok(Json(PersonalSignature { text }))
}
