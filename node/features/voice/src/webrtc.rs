//! The routes that browsers use for calls. They provide STUN and TURN servers, and connect an agent's softphone to the
//! bridge. No live audio passes through a node.

use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use call_control::DeskOffer;
use engine::executor::list_resources;
use engine::http::caller::{Caller, Staff};
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply, routes};
use hmac::{Hmac, Mac};
use policy::resources::{Resource, Secret, WebRtc};
use protocol::access::{Action, Identity, other_end};
use routing::conversation::channels::TELEPHONE_LINE;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::bridges;
use crate::calls::{phone_of, seats, string_attribute};

/// How long a TURN credential is valid, in seconds.
const CREDENTIAL_TTL_S: u64 = 4 * 3_600;

/// Returns the routes that set up calls in the browser.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(setup)).routes(routes!(softphone))
}

/// A STUN or TURN server configuration, in the format that `RTCPeerConnection` accepts.
#[derive(Debug, Serialize, ToSchema)]
pub struct IceServer {
    /// The `stun:` and `turn:` URLs of the servers.
    pub urls: Vec<String>,
    /// The TURN username, which consists of the expiry time in Unix seconds, a colon and the conversation ID.
    pub username: String,
    /// The TURN password, which is the Base64-encoded HMAC-SHA1 of `username`. Empty if the server has no secret.
    pub credential: String,
}

/// The configuration that a browser needs to join a call.
#[derive(Debug, Serialize, ToSchema)]
pub struct CallSetup {
    /// The STUN and TURN servers from all of the tenant's `webrtc` resources. Empty if the requesting user cannot join
    /// a call.
    pub ice_servers: Vec<IceServer>,
    /// Whether all media must be relayed through a TURN server.
    pub relay_only: bool,
    /// Whether the requesting agent should take this phone call with the browser softphone. This applies to agents in
    /// the call who have no phone configured.
    pub softphone: bool,
}

/// A WebRTC session description, which is either an offer or an answer.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionDescription {
    /// The SDP text, including its ICE candidates.
    #[schema(min_length = 1, max_length = 16384)]
    pub sdp: String,
}

/// Returns the agent's ID and the voice line's name if `identity` is an agent who takes this call in the browser.
fn browser_call<'v>(state: &AppState, identity: &Identity, view: &'v ConversationView) -> Option<(AgentId, &'v str)> {
    let (agent, line) = (identity.agent()?, string_attribute(view, TELEPHONE_LINE)?);
    let has_seat = seats(view).iter().any(|(seated, ..)| *seated == agent);
    (has_seat && phone_of(state, identity.tenant, agent).is_none()).then_some((agent, line))
}

/// Retrieves the WebRTC configuration for a call in a conversation.
///
/// Only the customer, the assignee and agents who use the browser softphone receive STUN and TURN servers. TURN
/// credentials are valid for four hours.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist or is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/call", tag = "conversations",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = CallSetup)),
    extensions(("x-permission" = json!("customer | conversations:handle")), ("x-audit" = json!("none")))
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
    // Bots accept any customer immediately and never make calls, so their chats get no TURN credentials.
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
    for configured in all {
        let username = format!("{}:{conversation}", now_ms() / 1_000 + CREDENTIAL_TTL_S);
        let mut credential = String::new();
        if let Some(name) = &configured.secret {
            let secret: Secret = state
                .resource(identity.tenant, name)
                .await?
                .ok_or_else(Problem::internal)?;
            let signer = Hmac::<Sha1>::new_from_slice(secret.value.as_bytes()).map_err(|_| Problem::internal())?;
            credential = STANDARD.encode(signer.chain_update(&username).finalize().into_bytes());
        }
        setup.relay_only |= configured.relay_only;
        if !configured.servers.is_empty() {
            setup.ice_servers.push(IceServer {
                urls: configured.servers,
                username,
                credential,
            });
        }
    }
    Ok(axum::Json(setup))
}

/// Connects an agent's browser softphone to a phone call.
///
/// Send the browser's SDP offer to receive the bridge's answer. The new connection replaces the agent's previous one.
///
/// # Errors
/// Returns `forbidden` if the caller is not an agent in the call or has a `phone` attribute. Returns
/// `bridge_unavailable` with status 502 if the bridge does not accept the connection, in which case you can retry.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/softphone", tag = "conversations", request_body = SessionDescription,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = SessionDescription)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn softphone(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(SessionDescription { sdp }): JsonBody<SessionDescription>,
) -> Reply<SessionDescription> {
    let view = state.authorize(&identity, Action::Read, conversation).await?;
    let (agent, line) = browser_call(&state, &identity, &view).ok_or_else(|| {
        Problem::forbidden("only agents who are in a phone call and have no `phone` attribute can use the softphone")
    })?;
    let offer = DeskOffer {
        conversation,
        agent,
        sdp,
    };
    let answer = bridges::post(
        &state,
        identity.tenant,
        line,
        bridges::owner(&view),
        "softphone",
        &offer,
    )
    .await?;
    Ok(axum::Json(answer))
}
