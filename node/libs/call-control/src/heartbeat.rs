//! The status that each bridge sends to the cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A bridge's periodic sign of life, which also asks for newly assigned calls.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct BridgeHeartbeat {
    /// The bridge's current status.
    pub status: BridgeStatus,
    /// The `cursor` of the last response that the bridge acted on, or 0.
    pub cursor: u64,
    /// Whether the node waits up to two seconds for a call to be assigned.
    pub wait: bool,
    /// Whether the bridge has hung up all calls and is about to exit.
    pub stopped: bool,
}

/// The identity, load and connectivity of a bridge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BridgeStatus {
    /// A name that is unique within the voice line and stays the same across restarts.
    #[schema(min_length = 1, max_length = 100)]
    pub name: String,
    /// A random ID that changes whenever the bridge loses its calls. Calls belong to an instance.
    #[schema(min_length = 1, max_length = 32)]
    pub instance: String,
    /// The bridge's kaiwa version.
    #[schema(max_length = 64)]
    pub version: String,
    /// The URL at which nodes reach the bridge, or `null` for the voice line's `bridge_url`.
    #[schema(max_length = 2000)]
    pub url: Option<String>,
    /// Whether the bridge is shutting down and takes no new calls.
    pub draining: bool,
    /// The number of connected inbound callers.
    pub callers: u32,
    /// The limit on `callers`.
    pub calls_max: u32,
    /// The number of callbacks and outbound calls that are pending or in progress.
    pub callbacks: u32,
    /// The results of the bridge's latest health checks.
    pub checks: BridgeChecks,
    /// The time at which the last inbound call arrived, in Unix milliseconds.
    pub last_inbound_ms: Option<u64>,
    /// The bridge's latest test call.
    pub test_call: Option<TestCall>,
    /// The bridge's counters since its process started, by name.
    pub events: BTreeMap<String, u64>,
}

/// The results of a bridge's health checks. A check that has not run or does not apply is `null`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BridgeChecks {
    /// Whether Kamailio responds to SIP OPTIONS.
    pub kamailio: Option<bool>,
    /// Whether rtpengine responds to a ping.
    pub rtpengine: Option<bool>,
    /// Whether the carrier responds to SIP OPTIONS.
    pub carrier: Option<bool>,
    /// Whether Kamailio is registered with the carrier.
    pub registration: Option<bool>,
}

impl BridgeChecks {
    /// Returns whether the bridge can carry calls.
    pub fn is_usable(self) -> bool {
        self.kamailio == Some(true) && self.rtpengine == Some(true)
    }
}

/// The progress of a test call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TestCallState {
    /// The call is not answered yet.
    #[default]
    Ringing,
    /// The call is in progress.
    Answered,
    /// The call was answered and has ended.
    Completed,
    /// The call was rejected or not answered.
    Failed,
}

/// A call that checks a SIP trunk. The called person hears music, and then an echo of their own voice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TestCall {
    /// The time at which the call was requested, in Unix milliseconds.
    pub started_ms: u64,
    /// The progress of the call.
    pub state: TestCallState,
    /// The SIP status code that rejected the call, if any.
    pub sip_status: Option<u16>,
    /// Whether audio packets arrived after the call was answered.
    pub audio_received: bool,
    /// The first 16 keys that the called person pressed.
    #[schema(max_length = 16)]
    pub keys: String,
}

/// A node's request that a bridge place a [`TestCall`].
#[derive(Debug, Serialize, Deserialize)]
pub struct TestDial {
    /// The caller ID, or an empty string for none.
    pub from: String,
    /// A number in E.164 format, or the name of a SIP phone.
    pub to: String,
    /// The node's time, in Unix milliseconds.
    pub started_ms: u64,
}
