//! Agents' personal canned responses, and the files of all canned responses. Shared responses are resources.

pub(crate) mod attachments;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::profiles::{PERSONAL_RESPONSES, PersonalCannedResponse};
use engine::service::receipt::Empty;
use engine::{AppState, Reply, routes};
use policy::resources::{CannedResponse, Resource};
use protocol::access::Identity;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The log version from which these records can be written. An earlier node would never delete them.
const SINCE: u16 = 2;
const RESPONSES_MAX: usize = 200;
/// The size of all of an agent's responses as JSON. They are one record, which each change writes again.
const RESPONSES_MAX_BYTES: usize = 512 << 10;
const ID_MAX_BYTES: usize = 64;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_personal_responses))
        .routes(routes!(put_personal_response, delete_personal_response))
        .merge(attachments::routes())
}

/// An agent's personal canned responses.
#[derive(Debug, Serialize, ToSchema)]
struct PersonalCannedResponseList {
    /// The responses, ordered by name.
    responses: Vec<PersonalCannedResponse>,
}

/// The name and content of a personal canned response.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PersonalCannedResponseInput {
    /// The name, as one line of text. It must differ from those of your other responses.
    #[schema(
        min_length = 1,
        max_length = 64,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$",
        example = "thanks"
    )]
    name: String,
    /// The content.
    response: CannedResponse,
}

fn key_of(identity: &Identity) -> Result<String, Problem> {
    let key = identity.agent().map(|agent| agent.to_string());
    key.ok_or_else(|| Problem::forbidden("only an agent has personal canned responses"))
}

/// Lists your personal canned responses.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not an agent.
#[utoipa::path(
    get, path = "/v1/me/canned-responses", tag = "me",
    responses((status = 200, body = PersonalCannedResponseList)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn list_personal_responses(
    State(state): State<AppState>,
    Caller(identity): Caller,
) -> Reply<PersonalCannedResponseList> {
    let (records, key) = (state.records(identity.tenant), key_of(&identity)?);
    let found = records.get(PERSONAL_RESPONSES, &key).await?;
    let responses = found.map(|record| record.value).unwrap_or_default();
    Ok(Json(PersonalCannedResponseList { responses }))
}

/// Creates or replaces one of your personal canned responses.
///
/// # Errors
/// Returns 409 `already_exists` if another of your responses has the name, 409 `feature_not_enabled` before log version
/// 2, 422 `invalid_value` if the ID, name or content is invalid, and 422 `too_large` beyond 200 responses or 512 KiB.
#[utoipa::path(
    put, path = "/v1/me/canned-responses/{response}", tag = "me", request_body = PersonalCannedResponseInput,
    params(("response" = String, Path, max_length = 64, description = "An ID of your choice, such as a UUID, of up to 64 bytes")),
    responses((status = 200, body = PersonalCannedResponse)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn put_personal_response(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
    JsonBody(PersonalCannedResponseInput { name, response }): JsonBody<PersonalCannedResponseInput>,
) -> Reply<PersonalCannedResponse> {
    let (key, name) = (key_of(&identity)?, name.trim().to_owned());
    if id.len() > ID_MAX_BYTES {
        let detail = format!("the ID must have at most {ID_MAX_BYTES} bytes");
        return Err(Problem::unprocessable("invalid_value", detail));
    }
    if let Some((field, detail)) = response.validation_error() {
        return Err(Problem::invalid("invalid_value", format!("/response/{field}"), detail));
    }
    state.backend.require_version(identity.tenant, SINCE).await?;
    let saved = PersonalCannedResponse { id, name, response };
    let change = |old: Option<Vec<PersonalCannedResponse>>| {
        let mut all = old.unwrap_or_default();
        all.retain(|other| other.id != saved.id);
        let Err(position) = all.binary_search_by(|other| other.name.cmp(&saved.name)) else {
            let detail = "you already have a canned response with this name";
            return Err(Problem::new(StatusCode::CONFLICT, "already_exists", detail).at("/name"));
        };
        all.insert(position, saved.clone());
        let bytes = serde_json::to_vec(&all).map_err(|_| Problem::internal())?.len();
        if all.len() > RESPONSES_MAX || bytes > RESPONSES_MAX_BYTES {
            let detail = format!("you can have {RESPONSES_MAX} personal canned responses, with 512 KiB of text in all");
            return Err(Problem::unprocessable("too_large", detail));
        }
        Ok(all)
    };
    let records = state.records(identity.tenant);
    records.update(PERSONAL_RESPONSES, &key, change).await?;
    Ok(Json(saved))
}

/// Deletes one of your personal canned responses.
///
/// # Errors
/// Returns 404 `unknown_resource` if you have no response with this ID.
#[utoipa::path(
    delete, path = "/v1/me/canned-responses/{response}", tag = "me",
    params(("response" = String, Path, description = "The ID of the response")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn delete_personal_response(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
) -> Reply<Empty> {
    let change = |old: Option<Vec<PersonalCannedResponse>>| {
        let mut all = old.unwrap_or_default();
        let Some(position) = all.iter().position(|other| other.id == id) else {
            return Err(Problem::not_found(
                "unknown_resource",
                "the canned response was not found",
            ));
        };
        all.remove(position);
        Ok(all)
    };
    let (records, key) = (state.records(identity.tenant), key_of(&identity)?);
    records.update(PERSONAL_RESPONSES, &key, change).await?;
    Ok(Json(Empty {}))
}
