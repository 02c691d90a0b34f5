//! Single sign-on (SSO) settings for a tenant's staff, using OpenID Connect.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::token::SECRET_MIN_BYTES;

/// The maximum length of a string in the SSO settings, in bytes.
pub const LOGIN_TEXT_MAX_BYTES: usize = 2_048;
/// The maximum number of identity provider groups in the `agents` or `supervisors` list of the single sign-on settings.
pub const GROUPS_MAX: usize = 100;

/// A tenant's single sign-on (SSO) settings: the OpenID Connect provider and the groups that may sign in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// The provider's issuer URL, as it appears in ID tokens. It must serve `/.well-known/openid-configuration`.
    #[schema(
        max_length = 2048,
        pattern = r"^(https://|http://(127\.0\.0\.1|localhost|\[::1\]):)",
        example = "https://login.example"
    )]
    pub issuer: String,
    /// The OAuth client ID under which kaiwa is registered with the provider.
    #[schema(min_length = 1, max_length = 2048, example = "kaiwa")]
    pub client_id: String,
    /// The OAuth client secret. Omit it for a public client. It is never returned by the API.
    #[serde(default)]
    #[schema(max_length = 2048, format = Password)]
    pub client_secret: Option<String>,
    /// The ID token claim that identifies the agent. Its value must be the agent's name or ID in the tenant.
    #[serde(default = "email")]
    #[schema(min_length = 1, max_length = 2048, default = "email")]
    pub agent_claim: String,
    /// The ID token claim that lists the user's groups.
    #[serde(default = "groups")]
    #[schema(min_length = 1, max_length = 2048, default = "groups")]
    pub groups_claim: String,
    /// The groups whose members may sign in as agents. If empty, every agent of the tenant may sign in.
    #[serde(default)]
    #[schema(max_items = 100)]
    pub agents: Vec<String>,
    /// The groups whose members sign in as supervisors.
    #[serde(default)]
    #[schema(max_items = 100)]
    pub supervisors: Vec<String>,
    /// The bearer token that authenticates the identity provider's SCIM requests (`/scim/v2/ten_…`), which create,
    /// disable and delete agents. It must be at least 32 bytes long and is never returned by the API.
    #[serde(default)]
    #[schema(min_length = 32, max_length = 2048, format = Password)]
    pub scim_token: Option<String>,
    /// The lifetime of a session, in hours.
    #[serde(default = "a_shift")]
    #[schema(minimum = 1, maximum = 168, default = 10)]
    pub session_hours: u16,
}

fn email() -> String {
    "email".to_owned()
}

fn groups() -> String {
    "groups".to_owned()
}

fn a_shift() -> u16 {
    10
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({} at {}, redacted)", self.client_id, self.issuer)
    }
}

impl Login {
    /// Validates the settings. Returns the name of the first invalid field and an error message, or `None` if all are
    /// valid.
    pub fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_here = ["http://127.0.0.1:", "http://localhost:", "http://[::1]:"];
        let is_safe = self.issuer.starts_with("https://") || is_here.iter().any(|here| self.issuer.starts_with(here));
        let texts = [
            ("issuer", &self.issuer),
            ("client_id", &self.client_id),
            ("agent_claim", &self.agent_claim),
            ("groups_claim", &self.groups_claim),
        ];
        let text = |(field, text): &(&'static str, &String)| {
            let fits = (1..=LOGIN_TEXT_MAX_BYTES).contains(&text.len());
            (!fits).then(|| {
                (
                    *field,
                    format!("`{field}` must be 1 to {LOGIN_TEXT_MAX_BYTES} bytes long"),
                )
            })
        };
        let groups = [("agents", &self.agents), ("supervisors", &self.supervisors)];
        let too_many = groups.iter().find(|(_, groups)| groups.len() > GROUPS_MAX);
        texts
            .iter()
            .find_map(text)
            .or_else(|| too_many.map(|(field, _)| (*field, format!("`{field}` can list at most {GROUPS_MAX} groups"))))
            .or_else(|| {
                (!is_safe).then(|| {
                    (
                        "issuer",
                        "the issuer must start with https:// (http:// is allowed only for localhost)".to_owned(),
                    )
                })
            })
            .or_else(|| {
                let fits = |key: &String| (SECRET_MIN_BYTES..=LOGIN_TEXT_MAX_BYTES).contains(&key.len());
                let wrong = self.scim_token.as_ref().is_some_and(|key| !fits(key));
                wrong.then(|| {
                    (
                        "scim_token",
                        format!("the SCIM token must be at least {SECRET_MIN_BYTES} bytes and at most 2 KiB long"),
                    )
                })
            })
            .or_else(|| {
                let fits = (1..=168).contains(&self.session_hours);
                (!fits).then(|| {
                    (
                        "session_hours",
                        "the session lifetime must be 1 to 168 hours".to_owned(),
                    )
                })
            })
    }
}
