use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// WebRTC settings. If a tenant has this resource, agents can start voice calls, video calls and screen sharing from a
/// chat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WebRtc {
    /// The URLs of STUN and TURN servers. If empty, browsers can connect only when no firewall is between them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 8, example = json!(["turn:turn.shop.example:3478"]))]
    pub servers: Vec<String>,
    /// The name of the `secret` resource that holds the TURN servers' shared secret (their `static-auth-secret`
    /// setting).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub secret: Option<String>,
    /// Whether all media is relayed through a TURN server, so that neither side learns the other's IP address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relay_only: bool,
}

impl Resource for WebRtc {
    const KIND: &'static str = "webrtc";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::Only(&[]);

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_known = |url: &str| matches!(url.split_once(':'), Some(("stun" | "turn" | "turns", host)) if !host.is_empty() && !host.contains('/'));
        if let Some(wrong) = self.servers.iter().find(|url| !is_known(url)) {
            return Some((
                "servers",
                format!("invalid server `{wrong}`; use stun:HOST:PORT, turn:HOST:PORT or turns:HOST:PORT"),
            ));
        }
        match self.servers.iter().any(|url| url.starts_with("turn")) {
            true if self.secret.is_none() => Some(("servers", "a TURN server needs `secret`".to_owned())),
            false if self.relay_only => Some((
                "relay_only",
                "`relay_only` requires a TURN server in `servers`".to_owned(),
            )),
            _ => None,
        }
    }
}
