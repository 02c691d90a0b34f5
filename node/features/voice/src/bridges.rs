//! The bridges of a voice line.
//!
//! Each bridge's last heartbeat is a record. [`crate::calls::ownership`] explains how a call belongs to a bridge.

use axum::http::{Method, StatusCode};
use call_control::BridgeStatus;
use engine::AppState;
use engine::service::records::{Collection, KeyRange, Record};
use policy::resources::{Secret, VoiceLine};
use routing::command::Value;
use routing::event::ConversationView;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::egress::EgressError;
use runtime::http_client::read_limited;
use runtime::problem::Problem;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The conversation attribute that holds the instance ID of the call's bridge. If the call did not arrive on that
/// bridge, a space and the reason for the assignment follow.
pub(crate) const OWNER: &str = protocol::attribute::reserved::VOICE_BRIDGE;
/// The time without a heartbeat after which a bridge counts as down, in milliseconds.
pub(crate) const LEASE_MS: u64 = 10_000;
pub(crate) const BRIDGES: Collection<BridgeRecord> = Collection::new("voice.bridges");
/// The maximum size of a response from a bridge, in bytes.
const RESPONSE_MAX_BYTES: usize = 32 << 10;

/// A bridge's last heartbeat.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct BridgeRecord {
    pub status: BridgeStatus,
    pub seen_ms: u64,
    pub stopped: bool,
    /// The previous instance with this name. Its delayed heartbeats must not displace the current one.
    pub replaced: Option<String>,
}

/// Whether a bridge takes calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BridgeState {
    /// The bridge takes calls.
    Ready,
    /// The bridge runs, but cannot reach Kamailio or rtpengine.
    Impaired,
    /// The bridge is finishing its calls before it stops.
    Draining,
    /// The bridge has sent no heartbeat for 10 seconds.
    Down,
}

impl BridgeRecord {
    pub(crate) fn state(&self) -> BridgeState {
        if self.stopped || now_ms().saturating_sub(self.seen_ms) > LEASE_MS {
            BridgeState::Down
        } else if self.status.draining {
            BridgeState::Draining
        } else if self.status.checks.is_usable() {
            BridgeState::Ready
        } else {
            BridgeState::Impaired
        }
    }
}

/// A fault of a voice line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VoiceLineProblem {
    /// No bridge is ready to take calls.
    NoBridge,
    /// A bridge stopped sending heartbeats without shutting down.
    BridgeDown,
    /// A bridge gets no response from Kamailio.
    KamailioUnreachable,
    /// A bridge gets no response from rtpengine.
    RtpengineUnreachable,
    /// The carrier does not respond to SIP OPTIONS.
    CarrierUnreachable,
    /// Kamailio is not registered with the carrier.
    RegistrationFailed,
    /// This node cannot connect to a bridge, so browser phones and test calls fail.
    BridgeUnreachable,
}

/// Returns each problem that heartbeats can reveal, and whether `bridges` have it.
pub(crate) fn problems(bridges: &[BridgeRecord]) -> [(VoiceLineProblem, bool); 6] {
    let has = |state| bridges.iter().any(|bridge| bridge.state() == state);
    let running = || bridges.iter().filter(|bridge| bridge.state() != BridgeState::Down);
    let fails = |check: fn(&BridgeStatus) -> Option<bool>| running().any(|bridge| check(&bridge.status) == Some(false));
    [
        (VoiceLineProblem::NoBridge, !has(BridgeState::Ready)),
        (VoiceLineProblem::BridgeDown, has(BridgeState::Down)),
        (VoiceLineProblem::KamailioUnreachable, fails(|it| it.checks.kamailio)),
        (VoiceLineProblem::RtpengineUnreachable, fails(|it| it.checks.rtpengine)),
        (VoiceLineProblem::CarrierUnreachable, fails(|it| it.checks.carrier)),
        (VoiceLineProblem::RegistrationFailed, fails(|it| it.checks.registration)),
    ]
}

/// Returns the prefix of a line's record keys. The name is hashed so that no prefix contains another.
pub(crate) fn line_key(line: &str) -> String {
    format!("{:032x}/", xxhash_rust::xxh3::xxh3_128(line.as_bytes()))
}

/// Returns the instance ID of the bridge that owns a call.
pub(crate) fn owner(view: &ConversationView) -> Option<&str> {
    match view.attributes.get(OWNER)? {
        Value::Text(text) => text.split(' ').next(),
        _ => None,
    }
}

pub(crate) async fn records(
    state: &AppState,
    tenant: TenantId,
    line: &str,
) -> Result<Vec<Record<BridgeRecord>>, Problem> {
    state
        .records(tenant)
        .all(BRIDGES, KeyRange::prefix(line_key(line)))
        .await
}

/// Returns a line's bridges in order of name, except for those that were shut down.
pub(crate) async fn list(state: &AppState, tenant: TenantId, line: &str) -> Result<Vec<BridgeRecord>, Problem> {
    let all = records(state, tenant, line)
        .await?
        .into_iter()
        .map(|record| record.value);
    Ok(all.filter(|bridge| !bridge.stopped).collect())
}

fn unavailable(line: &str, reason: &str) -> Problem {
    let detail = format!("voice line `{line}`: {reason}");
    Problem::new(StatusCode::BAD_GATEWAY, "bridge_unavailable", detail)
}

/// Returns the instance ID of a bridge that takes calls, or fails with `bridge_unavailable`.
pub(crate) async fn require_ready(state: &AppState, tenant: TenantId, line: &str) -> Result<String, Problem> {
    let mut bridges = list(state, tenant, line).await?.into_iter();
    let ready = bridges.find(|bridge| bridge.state() == BridgeState::Ready);
    let ready = ready.ok_or_else(|| unavailable(line, "no bridge is ready; check the line's health"))?;
    Ok(ready.status.instance)
}

/// Sends an authenticated request to the bridge `instance`, or to the line's `bridge_url` if that is `None`.
pub(crate) async fn post<T: DeserializeOwned>(
    state: &AppState,
    tenant: TenantId,
    line: &str,
    instance: Option<&str>,
    path: &str,
    body: &(impl Serialize + Sync),
) -> Result<T, Problem> {
    let failed = |reason: String| unavailable(line, &format!("the request to the bridge failed: {reason}"));
    let settings: Option<VoiceLine> = state.resource(tenant, line).await?;
    let settings = settings.ok_or_else(|| unavailable(line, "the line was deleted"))?;
    let secret: Secret = state
        .resource(tenant, &settings.secret)
        .await?
        .ok_or_else(Problem::internal)?;
    let mut base = settings.bridge_url;
    if let Some(instance) = instance {
        let mut bridges = list(state, tenant, line).await?.into_iter();
        let bridge = bridges.find(|bridge| bridge.status.instance == instance);
        let bridge = bridge.ok_or_else(|| unavailable(line, "the call's bridge has stopped"))?;
        base = bridge.status.url.unwrap_or(base);
    }
    let url = format!("{}/{path}", base.trim_end_matches('/'));
    runtime::template_secrets::check_destination(&secret, &url).map_err(failed)?;
    let request = state.egress.request(Method::POST, &url);
    let request = request.map_err(|error| failed(error.to_string()))?;
    let response = request.bearer_auth(secret.value).json(body).send().await;
    let response = response.map_err(|error| failed(EgressError::from(error).to_string()))?;
    if !response.status().is_success() {
        return Err(failed(response.status().to_string()));
    }
    let response = read_limited(response, RESPONSE_MAX_BYTES).await.map_err(failed)?;
    serde_json::from_slice(&response).map_err(|_| failed("the response has an unexpected format".to_owned()))
}
