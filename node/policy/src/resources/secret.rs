use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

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
}

impl Secret {
    /// Decodes a webhook signing secret. Returns `None` unless the value is `whsec_` followed by 24 to 64 bytes in
    /// Base64.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        let bytes = STANDARD.decode(self.value.strip_prefix("whsec_")?).ok()?;
        (24..=64).contains(&bytes.len()).then_some(bytes)
    }
}

impl Resource for Secret {
    const KIND: &'static str = "secret";
    const HIDDEN: &'static [&'static str] = &["value"];

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let right = "a webhook secret must be `whsec_` followed by 24 to 64 bytes in Base64";
        let is_wrong = self.value.starts_with("whsec_") && self.bytes().is_none();
        is_wrong.then(|| ("value", right.to_owned()))
    }
}
