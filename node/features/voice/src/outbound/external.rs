//! Adding an outside phone number to a call, for a conference or a transfer.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, routes};
use protocol::access::{Action, Identity};
use routing::command::{Command, Value};
use routing::conversation::channels::{DIAL_STATUS, EXTERNAL_NUMBER, TELEPHONE_LINE};
use routing::event::ConversationView;
use routing::ids::ConversationId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::dial::load_line;
use crate::calls::dialing::{DialStatus, EXTERNAL_STATUS, EXTERNAL_TURN, external_party, has_agent};
use crate::calls::string_attribute;
use crate::destinations::{check_for_agent, count_call};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(add_external_party, remove_external_party))
}

/// An outside phone number to add to a call.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewExternalParty {
    /// The number, in international format or as it is dialed in the voice line's country.
    #[schema(min_length = 1, max_length = 64, example = "+81312345678")]
    pub number: String,
}

async fn own_call(state: &AppState, identity: &Identity, id: ConversationId) -> Result<ConversationView, Problem> {
    let view = state.authorize(identity, Action::Read, id).await?;
    let is_connected = has_agent(&view) && !DialStatus::of(&view, DIAL_STATUS).is_some_and(DialStatus::is_pending);
    let is_own = view.agent.is_some() && view.agent == identity.agent();
    match is_own && is_connected && view.attributes.contains_key(TELEPHONE_LINE) {
        true => Ok(view),
        false => Err(Problem::forbidden(
            "only the assignee of an answered phone call can change its external party",
        )),
    }
}

/// Adds an outside phone number to a call.
///
/// While the customer is on hold, the external party speaks only with the agents. If the conversation is closed while
/// both are connected, a customer who dialed in stays connected to the external party, which transfers the call. An
/// outbound call or a callback ends for both. The attribute `token.external_status` reports the progress. A different
/// number replaces the current external party.
///
/// # Errors
/// Returns `forbidden` unless the caller is the assignee of an answered phone call, and `outbound_unavailable` if the
/// line has no `outbound` settings. Returns `invalid_phone_number`, `phone_number_not_allowed` or `do_not_call` if the
/// number cannot be called.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/external-party", tag = "conversations", request_body = NewExternalParty,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("always: add_external_party")))
)]
async fn add_external_party(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(party): JsonBody<NewExternalParty>,
) -> Result<StatusCode, Problem> {
    let (view, tenant) = (own_call(&state, &identity, conversation).await?, identity.tenant);
    let line = load_line(
        &state,
        tenant,
        string_attribute(&view, TELEPHONE_LINE).unwrap_or_default(),
    )
    .await?;
    let number = check_for_agent(&state.records(tenant), &line.settings, &party.number).await?;
    if external_party(&view).is_none_or(|current| current.number != number) {
        let call = format!("{conversation} {}", now_ms());
        count_call(&state, tenant, (&line.name, &line.settings), &call).await?;
        state
            .audit_change(&identity, "add_external_party", conversation)
            .await?;
        let changes = [
            (EXTERNAL_NUMBER, Value::Text(number)),
            (EXTERNAL_STATUS, DialStatus::Connecting.value()),
            (EXTERNAL_TURN, Value::Number(now_ms().cast_signed())),
        ];
        let attributes = changes.map(|(name, value)| (name.to_owned(), Some(value))).into();
        state
            .backend
            .command(
                tenant,
                None,
                Command::SetAttributes {
                    conversation,
                    attributes,
                },
            )
            .await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Hangs up on a call's external party.
///
/// # Errors
/// Returns `forbidden` unless the caller is the assignee of an answered phone call.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}/external-party", tag = "conversations",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn remove_external_party(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
) -> Result<StatusCode, Problem> {
    own_call(&state, &identity, conversation).await?;
    let attributes = [EXTERNAL_STATUS, EXTERNAL_TURN]
        .map(|name| (name.to_owned(), None))
        .into();
    let command = Command::SetAttributes {
        conversation,
        attributes,
    };
    state.backend.command(identity.tenant, None, command).await?;
    Ok(StatusCode::NO_CONTENT)
}
