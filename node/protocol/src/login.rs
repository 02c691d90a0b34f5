//! How a tenant's staff signs in: with their company's account, by an OpenID provider.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::token::SECRET_MIN_BYTES;

/// Longest text of it, in bytes.
pub const LOGIN_TEXT_MAX_BYTES: usize = 2_048;
/// Most groups of each kind.
pub const GROUPS_MAX: usize = 100;

/// An OpenID provider, and whom it vouches for.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// The provider, as its ID tokens name it; `/.well-known/openid-configuration` is below it.
    #[schema(
        max_length = 2048,
        pattern = r"^(https://|http://(127\.0\.0\.1|localhost|\[::1\]):)",
        example = "https://login.example"
    )]
    pub issuer: String,
    /// What the provider calls this application.
    #[schema(min_length = 1, max_length = 2048, example = "kaiwa")]
    pub client_id: String,
    /// Its secret; none for a public client. Goes in and never comes out.
    #[serde(default)]
    #[schema(max_length = 2048, format = Password)]
    pub client_secret: Option<String>,
    /// The claim that names the agent: with the agent's name in the tenant, or their id.
    #[serde(default = "email")]
    #[schema(min_length = 1, max_length = 2048, default = "email")]
    pub agent_claim: String,
    /// The claim with the groups that they are in.
    #[serde(default = "groups")]
    #[schema(min_length = 1, max_length = 2048, default = "groups")]
    pub groups_claim: String,
    /// Who is in one of these groups may sign in; empty: every agent of the tenant.
    #[serde(default)]
    #[schema(max_items = 100)]
    pub agents: Vec<String>,
    /// Who is in one of these groups oversees the others.
    #[serde(default)]
    #[schema(max_items = 100)]
    pub supervisors: Vec<String>,
    /// With it the provider's directory makes, disables and removes agents by SCIM (`/scim/v2/ten_…`); 32 bytes or more. Goes in and never
    /// comes out.
    #[serde(default)]
    #[schema(min_length = 32, max_length = 2048, format = Password)]
    pub scim_token: Option<String>,
    /// How long one sign-in lasts, hours.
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
    /// What is wrong with it: the field, and why.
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
            (!fits).then(|| (*field, format!("it has 1 to {LOGIN_TEXT_MAX_BYTES} bytes")))
        };
        let groups = [("agents", &self.agents), ("supervisors", &self.supervisors)];
        let too_many = groups.iter().find(|(_, groups)| groups.len() > GROUPS_MAX);
        texts
            .iter()
            .find_map(text)
            .or_else(|| too_many.map(|(field, _)| (*field, format!("at most {GROUPS_MAX} groups"))))
            .or_else(|| {
                (!is_safe).then(|| {
                    (
                        "issuer",
                        "it begins with https://; http:// is for this machine alone".to_owned(),
                    )
                })
            })
            .or_else(|| {
                let fits = |key: &String| (SECRET_MIN_BYTES..=LOGIN_TEXT_MAX_BYTES).contains(&key.len());
                let wrong = self.scim_token.as_ref().is_some_and(|key| !fits(key));
                wrong.then(|| ("scim_token", format!("it has {SECRET_MIN_BYTES} bytes or more")))
            })
            .or_else(|| {
                let fits = (1..=168).contains(&self.session_hours);
                (!fits).then(|| ("session_hours", "1 to 168 hours".to_owned()))
            })
    }
}
