use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A credential, such as a webhook signing secret or a provider's API token. Other resources refer to it by name. The
/// API never returns its value.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Secret {
    /// The secret value. For webhooks, use `whsec_` followed by 24 to 64 bytes in Base64:
    /// `echo whsec_$(openssl rand -base64 32)`. For channels, use the value that the provider issued.
    #[schema(
        write_only,
        min_length = 1,
        max_length = 4096,
        example = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSwMfKQ9r8GKYo="
    )]
    pub value: String,
    /// The only hosts to which the secret may be sent, such as `api.shop.example` or `*.shop.example`. If empty, it may
    /// be sent to any host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 32, example = json!(["api.shop.example"]))]
    pub hosts: Vec<String>,
}

impl Secret {
    /// Returns whether the secret may be sent to `host`.
    pub fn permits(&self, host: &str) -> bool {
        let host = host.to_ascii_lowercase();
        let matches = |pattern: &String| {
            let pattern = pattern.to_ascii_lowercase();
            match pattern.strip_prefix('*') {
                Some(suffix) => suffix.starts_with('.') && host.ends_with(suffix),
                None => host == pattern,
            }
        };
        self.hosts.is_empty() || self.hosts.iter().any(matches)
    }

    /// Decodes a webhook signing secret. Returns `None` unless the value is `whsec_` followed by 24 to 64 bytes in
    /// Base64.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        let bytes = STANDARD.decode(self.value.strip_prefix("whsec_")?).ok()?;
        (24..=64).contains(&bytes.len()).then_some(bytes)
    }
}

impl Resource for Secret {
    const KIND: &'static str = routing::settings::resources::SECRET_KIND;
    const HIDDEN: &'static [&'static str] = &["value"];
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_host = |host: &str| {
            let host = host.strip_prefix("*.").unwrap_or(host);
            let is_name = host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
            !host.is_empty() && (is_name || (host.starts_with('[') && host.ends_with(']')))
        };
        if let Some(host) = self.hosts.iter().find(|host| !is_host(host)) {
            return Some((
                "hosts",
                format!("`{host}` is not a host name; omit the scheme, port and path"),
            ));
        }
        let right = "a webhook secret must be `whsec_` followed by 24 to 64 bytes in Base64";
        let is_wrong = self.value.starts_with("whsec_") && self.bytes().is_none();
        is_wrong.then(|| ("value", right.to_owned()))
    }
}
