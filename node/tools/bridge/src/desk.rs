//! The bridge's HTTP server and browser softphone connections.
//!
//! A node forwards the browser's SDP offer. rtpengine handles ICE and DTLS with the browser, and exchanges plain RTP
//! with the bridge.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::routing::{get, post};
use axum::{Json, Router};
use call_control::{DeskOffer, TestCall, TestDial};
use routing::ids::AgentId;
use runtime::secrets::is_same_secret;
use serde_json::{Value, json};
use tokio::net::UdpSocket;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Bridge;
use super::leg::{Leg, Signalled};
use super::rtp::{Peer, describe};

/// The timeout for each attempt of an rtpengine command.
const ANSWER_MAX: Duration = Duration::from_secs(2);
const TRIES: usize = 3;

/// An agent's new browser softphone connection, sent from the HTTP handler to the task that runs the call.
pub(super) struct Arrival {
    pub agent: AgentId,
    pub leg: Leg,
    /// Confirms that the call accepted the softphone connection. The sender is dropped if the agent is not a
    /// participant in the call.
    pub taken: oneshot::Sender<()>,
}

pub(super) fn router(bridge: Arc<Bridge>) -> Router {
    let alive = async |State(bridge): State<Arc<Bridge>>| Json(json!({ "calls": bridge.calls.lock().len() }));
    Router::new()
        .route("/livez", get(alive))
        .route("/readyz", get(ready))
        .route("/ping", post(ping))
        .route("/test-call", post(test_call))
        .route("/metrics", get(super::telemetry::render))
        .route("/softphone", post(softphone))
        .with_state(bridge)
}

fn authenticate(bridge: &Bridge, headers: &HeaderMap) -> Result<(), StatusCode> {
    let given = headers
        .get(header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    let is_valid = given.is_some_and(|given| is_same_secret(given, &bridge.nodes.secret));
    is_valid.then_some(()).ok_or(StatusCode::UNAUTHORIZED)
}

async fn ready(State(bridge): State<Arc<Bridge>>) -> (StatusCode, &'static str) {
    match *bridge.membership.is_ready.borrow() && !bridge.nodes.are_away() {
        true => (StatusCode::OK, "the bridge is ready"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "not ready"),
    }
}

/// Returns the bridge's name, so that a node can check where a URL leads.
async fn ping(State(bridge): State<Arc<Bridge>>, headers: HeaderMap) -> Result<Json<String>, StatusCode> {
    authenticate(&bridge, &headers)?;
    Ok(Json(bridge.membership.status.borrow().name.clone()))
}

async fn test_call(
    State(bridge): State<Arc<Bridge>>,
    headers: HeaderMap,
    Json(dial): Json<TestDial>,
) -> Result<Json<Option<TestCall>>, StatusCode> {
    authenticate(&bridge, &headers)?;
    super::test_call::start(&bridge, &dial).map(Json).map_err(|error| {
        tracing::warn!("failed to place a test call: {error:#}");
        StatusCode::SERVICE_UNAVAILABLE
    })
}

async fn softphone(
    State(bridge): State<Arc<Bridge>>,
    headers: HeaderMap,
    Json(offer): Json<DeskOffer>,
) -> Result<Json<Value>, StatusCode> {
    authenticate(&bridge, &headers)?;
    let call = bridge
        .calls
        .lock()
        .get(&offer.conversation)
        .cloned()
        .ok_or(StatusCode::NOT_FOUND)?;
    let (leg, sdp) = connect(&bridge, &offer.sdp).await.map_err(|error| {
        tracing::warn!(conversation = %offer.conversation, "failed to connect a softphone: {error:#}");
        StatusCode::BAD_GATEWAY
    })?;
    let (agent, (taken, is_taken)) = (offer.agent, oneshot::channel());
    // If the call has ended, the message is dropped and `is_taken` fails.
    let _ = call.send(Arrival { agent, leg, taken }).await;
    is_taken.await.map_err(|_| StatusCode::CONFLICT)?;
    Ok(Json(json!({ "sdp": sdp })))
}

async fn connect(bridge: &Arc<Bridge>, offer: &str) -> Result<(Leg, String)> {
    let (leg, signals) = Leg::new(true)?;
    let id = format!("desk-{:032x}", rand::random::<u128>());
    let (shared, dropped) = (bridge.clone(), signals.clone());
    let delete = json!({ "command": "delete", "call-id": id, "from-tag": "desk", "delete-delay": 0 });
    bridge.tasks.spawn(async move {
        dropped.closed().await;
        // If this fails, rtpengine times the session out later.
        let _ = rtpengine(&shared, delete).await;
    });
    let plain = json!({
        "command": "offer", "call-id": id, "from-tag": "desk", "sdp": offer,
        "ICE": "remove", "transport-protocol": "RTP/AVP", "rtcp-mux": ["demux"], "SDES": ["off"],
    });
    let peer = Peer::read(rtpengine(bridge, plain).await?.as_bytes())
        .context("the browser's SDP offer does not include the PCMU codec")?;
    let ours = describe(leg.stream.port, 1, Some(&peer));
    let answer = json!({
        "command": "answer", "call-id": id, "from-tag": "desk", "to-tag": "bridge", "sdp": ours,
        "flags": ["generate-mid"], "replace": ["origin", "session-connection"],
    });
    let answer = rtpengine(bridge, answer).await?;
    signals.send_replace(Signalled::Up(peer.at(bridge.media_address)));
    Ok((leg, answer))
}

/// Sends a command over rtpengine's "ng" control protocol and returns the SDP in the response. Retries use the same
/// request ID (cookie), so rtpengine runs the command only once.
pub(super) async fn rtpengine(bridge: &Bridge, command: Value) -> Result<String> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    socket.connect(bridge.rtpengine).await?;
    let cookie = format!("{:x} ", rand::random::<u64>());
    let mut bytes = vec![0; 1 << 16];
    for _ in 0..TRIES {
        socket.send(format!("{cookie}{command}").as_bytes()).await?;
        if let Ok(length) = timeout(ANSWER_MAX, socket.recv(&mut bytes)).await {
            let length = length.with_context(|| format!("cannot reach rtpengine at {}", bridge.rtpengine))?;
            let answer: Value =
                serde_json::from_slice(bytes[..length].strip_prefix(cookie.as_bytes()).unwrap_or_default())?;
            ensure!(
                matches!(answer["result"].as_str(), Some("ok" | "pong")),
                "rtpengine error: {}",
                answer["error-reason"]
            );
            return Ok(answer["sdp"].as_str().unwrap_or_default().to_owned());
        }
    }
    bail!("no response from rtpengine at {}", bridge.rtpengine)
}
