//! What a browser needs for a call: a way through firewalls, and for the desk a line to a telephone's bridge. No sound goes through a node.

use axum::extract::State;
use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use engine::executor::list_resources;
use engine::http::caller::{Caller, Staff};
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply};
use hmac::{Hmac, Mac};
use policy::resources::{Resource, Secret, VoiceLine, WebRtc};
use protocol::access::{Action, Identity, other_end};
use protocol::bridge::DeskOffer;
use routing::channels::TELEPHONE_LINE;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId};
use runtime::clock::now_ms;
use runtime::http_client::{client, read_limited, short};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::calls::{phone_of, seats, string_attribute};

/// For so long a TURN server takes a credential, in seconds.
const CREDENTIAL_TTL_S: u64 = 4 * 3_600;
/// Of a bridge.
const RESPONSE_MAX_BYTES: usize = 32 << 10;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(setup)).routes(routes!(softphone))
}

/// STUN and TURN servers, as `RTCPeerConnection` takes them.
#[derive(Debug, Serialize, ToSchema)]
pub struct IceServer {
    /// Where they are.
    pub urls: Vec<String>,
    /// Until when, and for which conversation.
    pub username: String,
    /// Its signature.
    pub credential: String,
}

/// How a browser takes part in a call.
#[derive(Debug, Serialize, ToSchema)]
pub struct CallSetup {
    /// Of all resources of the kind `webrtc`.
    pub ice_servers: Vec<IceServer>,
    /// Nothing goes past them.
    pub relay_only: bool,
    /// It is a telephone call, and this agent has no phone but the desk.
    pub softphone: bool,
}

/// An offer or an answer of WebRTC.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionDescription {
    /// With its candidates.
    #[schema(min_length = 1, max_length = 16384)]
    pub sdp: String,
}

/// They and the telephone line, if the desk is their phone in this call.
fn browser_call<'v>(state: &AppState, identity: &Identity, view: &'v ConversationView) -> Option<(AgentId, &'v str)> {
    let (agent, line) = (identity.agent()?, string_attribute(view, TELEPHONE_LINE)?);
    let has_seat = seats(view).iter().any(|(seated, ..)| *seated == agent);
    (has_seat && phone_of(state, identity.tenant, agent).is_none()).then_some((agent, line))
}

/// What a browser needs for a call. Only those who can be in one get servers: the customer and the owner, and agents whose desk is their phone.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/call", tag = "conversations",
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = CallSetup))
)]
pub async fn setup(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<CallSetup> {
    let view = state.authorize(&identity, Action::Read, conversation).await?;
    let softphone = browser_call(&state, &identity, &view).is_some();
    let mut setup = CallSetup {
        ice_servers: Vec::new(),
        relay_only: false,
        softphone,
    };
    // A bot accepts anybody at once, and calls nobody.
    let owner = view
        .agent
        .and_then(|agent| state.backend.agent_settings(identity.tenant, agent));
    let may_call =
        identity.reader().and_then(|me| other_end(me, &view)).is_some() && !owner.is_some_and(|owner| owner.is_bot());
    if !softphone && !may_call {
        return Ok(axum::Json(setup));
    }
    let all = list_resources(&*state.backend, identity.tenant, WebRtc::KIND).await?;
    let all: Vec<WebRtc> = all
        .iter()
        .filter_map(|one| serde_json::from_str(one.body.as_deref()?).ok())
        .collect();
    for said in all {
        let username = format!("{}:{conversation}", now_ms() / 1_000 + CREDENTIAL_TTL_S);
        let mut credential = String::new();
        if let Some(name) = &said.secret {
            let secret: Secret = state
                .resource(identity.tenant, name)
                .await?
                .ok_or_else(Problem::internal)?;
            let signer = Hmac::<Sha1>::new_from_slice(secret.value.as_bytes()).map_err(|_| Problem::internal())?;
            credential = STANDARD.encode(signer.chain_update(&username).finalize().into_bytes());
        }
        setup.relay_only |= said.relay_only;
        if !said.servers.is_empty() {
            setup.ice_servers.push(IceServer {
                urls: said.servers,
                username,
                credential,
            });
        }
    }
    Ok(axum::Json(setup))
}

/// Connects a browser to a telephone call, for an agent who is in it and has no other phone: takes its offer, gives the answer. It takes the place of
/// their earlier connection. After 502 `bridge_unavailable`, try again.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/softphone", tag = "conversations", request_body = SessionDescription,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = SessionDescription))
)]
pub async fn softphone(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(SessionDescription { sdp }): JsonBody<SessionDescription>,
) -> Reply<SessionDescription> {
    let view = state.authorize(&identity, Action::Read, conversation).await?;
    let (agent, line) = browser_call(&state, &identity, &view).ok_or_else(|| {
        Problem::forbidden("this is for agents who are in a telephone call and have no attribute `phone`")
    })?;
    let away = |why: String| {
        let detail = format!("the bridge of the telephone `{line}` did not connect the desk: {why}");
        Problem::new(StatusCode::BAD_GATEWAY, "bridge_unavailable", detail)
    };
    let said: Option<VoiceLine> = state.resource(identity.tenant, line).await?;
    let said = said.ok_or_else(|| away("its resource was removed".to_owned()))?;
    let secret: Secret = state
        .resource(identity.tenant, &said.secret)
        .await?
        .ok_or_else(Problem::internal)?;
    let url = format!("{}/softphone", said.bridge_url.trim_end_matches('/'));
    let request = client().map_err(away)?.post(url).bearer_auth(secret.value);
    let request = request.json(&DeskOffer {
        conversation,
        agent,
        sdp,
    });
    let answer = request.send().await.map_err(|error| away(short(&error)))?;
    if !answer.status().is_success() {
        return Err(away(answer.status().to_string()));
    }
    let answer = read_limited(answer, RESPONSE_MAX_BYTES).await.map_err(away)?;
    let answer =
        serde_json::from_slice(&answer).map_err(|_| away("its answer is no session description".to_owned()))?;
    Ok(axum::Json(answer))
}
