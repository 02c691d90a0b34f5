use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::url::url_error;

/// The parameters of a token request that other settings determine.
const RESERVED_PARAMETERS: [&str; 4] = ["grant_type", "scope", "client_id", "client_secret"];

/// OAuth 2.0 client credentials (RFC 6749, section 4.4) for an external system. kaiwa obtains an access token, renews
/// it before it expires, and sends it in the `Authorization` header of each request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OAuthClient {
    /// The authorization server's token endpoint.
    #[schema(
        min_length = 1,
        max_length = 2000,
        example = "https://login.shop.example/oauth/token"
    )]
    pub token_url: String,
    /// The client ID that the authorization server issued.
    #[schema(min_length = 1, max_length = 512)]
    pub client_id: String,
    /// The name of the secret that holds the client secret. Its `hosts` must list the host of `token_url` and each host
    /// that receives the access token.
    #[schema(min_length = 1, max_length = 64)]
    pub client_secret: String,
    /// The scopes to request, separated by spaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2000, example = "orders.read")]
    pub scope: Option<String>,
    /// Additional parameters of the token request, such as `audience` or `resource`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, String>,
    /// How the client ID and secret are sent to the token endpoint.
    #[serde(default)]
    pub auth_method: OAuthClientAuthMethod,
}

/// How an OAuth client authenticates at the token endpoint (RFC 6749, section 2.3.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OAuthClientAuthMethod {
    /// With HTTP Basic authentication.
    #[default]
    ClientSecretBasic,
    /// In the request body.
    ClientSecretPost,
}

impl OAuthClient {
    /// Returns the path of an invalid field and a message. `path` is the location of these settings in their resource.
    pub(super) fn error_at(&self, path: &str) -> Option<(String, String)> {
        if let Some(message) = url_error(&self.token_url) {
            return Some((format!("{path}/token_url"), message));
        }
        let name = RESERVED_PARAMETERS
            .iter()
            .find(|name| self.parameters.contains_key(**name))?;
        Some((
            format!("{path}/parameters"),
            format!("kaiwa sets the parameter `{name}` itself"),
        ))
    }
}
