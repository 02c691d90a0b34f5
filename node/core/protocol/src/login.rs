//! Single sign-on (SSO) settings for a tenant's staff, using OpenID Connect or SAML 2.0.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::token::SECRET_MIN_BYTES;

/// The maximum length of a string in the SSO settings, in bytes.
pub const LOGIN_TEXT_MAX_BYTES: usize = 2_048;
/// The maximum number of identity provider groups in the `agents` or `roles` list of the single sign-on settings.
pub const GROUPS_MAX: usize = 100;

/// A tenant's single sign-on (SSO) settings: the OpenID Connect or SAML provider and the groups that may sign in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// The provider's issuer URL, as it appears in ID tokens. It must serve `/.well-known/openid-configuration`,
    /// over HTTPS unless it is on localhost. With `saml`, this is the provider's entity ID, and an empty string takes it
    /// from the metadata.
    #[schema(max_length = 2048, example = "https://login.example")]
    pub issuer: String,
    /// The OAuth client ID under which kaiwa is registered with the provider. With `saml`, this is kaiwa's entity ID,
    /// which assertions must name as their audience.
    #[schema(min_length = 1, max_length = 2048, example = "kaiwa")]
    pub client_id: String,
    /// The OAuth client secret. Omit it for a public client. It is never returned by the API.
    #[serde(default)]
    #[schema(max_length = 2048, format = Password)]
    pub client_secret: Option<String>,
    /// The claim that finds the agent at their first sign-in. `email` must be verified, and matches an account's email
    /// address or an agent's name. Any other claim matches an agent's name or ID, so users must be unable to edit it.
    #[serde(default = "email")]
    #[schema(min_length = 1, max_length = 2048, default = "email")]
    pub agent_claim: String,
    /// For providers that never send `email_verified`: the claim, such as `oid`, that must equal the `externalId` with
    /// which SCIM provisioned the agent.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 2048)]
    pub external_id_claim: Option<String>,
    /// The claim that lists the user's groups.
    #[serde(default = "groups")]
    #[schema(min_length = 1, max_length = 2048, default = "groups")]
    pub groups_claim: String,
    /// The groups whose members may sign in, besides those in `roles`. If empty, every agent of the tenant may sign in.
    #[serde(default)]
    #[schema(max_items = 100)]
    pub agents: Vec<String>,
    /// The roles that groups grant. At each sign-in, the first entry that matches sets the agent's role.
    #[serde(default)]
    #[schema(max_items = 100)]
    pub roles: Vec<GroupRole>,
    /// The role of an agent who has one of the `roles` but is no longer in any of their groups.
    #[serde(default = "agent")]
    #[schema(min_length = 1, max_length = 64, default = "agent")]
    pub default_role: String,
    /// Whether everyone except owners must sign in through the provider.
    #[serde(default)]
    pub required: bool,
    /// The bearer token that authenticates the identity provider's SCIM requests (`/scim/v2/ten_…`), which manage
    /// agents and teams. It must be at least 32 bytes long and is never returned by the API.
    #[serde(default)]
    #[schema(min_length = 32, max_length = 2048, format = Password)]
    pub scim_token: Option<String>,
    /// The lifetime of a session, in hours.
    #[serde(default = "a_shift")]
    #[schema(minimum = 1, maximum = 168, default = 10)]
    pub session_hours: u16,
    /// The settings of a SAML 2.0 provider, whose attributes then serve as claims. Omit it for OpenID Connect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saml: Option<SamlSettings>,
}

/// Where the metadata of a SAML 2.0 identity provider comes from. Set exactly one of `metadata_url` and `metadata_xml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SamlSettings {
    /// The HTTPS URL of the provider's metadata. It is read again regularly, so new certificates need no change here.
    #[schema(min_length = 1, max_length = 2048)]
    pub metadata_url: Option<String>,
    /// The provider's metadata. Only its entity ID, sign-in URL and signing certificates are kept.
    #[schema(min_length = 1, max_length = 262144)]
    pub metadata_xml: Option<String>,
    /// The text between groups, for a provider that sends all of them in one value.
    #[schema(min_length = 1, max_length = 8, example = ",")]
    pub groups_separator: Option<String>,
    /// Identifies the certificates to which accounts are linked. kaiwa sets it, and ignores it in requests.
    #[schema(max_length = 64)]
    pub trust_id: Option<String>,
}

/// The released binary encoding of [`Login`], for `#[serde(with)]`. It cannot gain a field, so `saml` is stored apart.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Login", rename = "Login")]
pub struct StoredLogin {
    issuer: String,
    client_id: String,
    client_secret: Option<String>,
    agent_claim: String,
    external_id_claim: Option<String>,
    groups_claim: String,
    agents: Vec<String>,
    roles: Vec<GroupRole>,
    default_role: String,
    required: bool,
    scim_token: Option<String>,
    session_hours: u16,
    #[serde(skip)]
    saml: Option<SamlSettings>,
}

/// A role that the members of one of the identity provider's groups receive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GroupRole {
    /// The group, as it appears in the groups claim.
    #[schema(min_length = 1, max_length = 2048, example = "support-leads")]
    pub group: String,
    /// The name of a built-in or custom role. It cannot be `owner`.
    #[schema(min_length = 1, max_length = 64, example = "supervisor")]
    pub role: String,
}

fn agent() -> String {
    routing::settings::roles::AGENT.to_owned()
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

/// Returns whether `url` uses HTTPS, or HTTP on the loopback interface.
pub fn is_secure_url(url: &str) -> bool {
    let prefixes = ["https://", "http://127.0.0.1:", "http://localhost:", "http://[::1]:"];
    prefixes.iter().any(|prefix| url.starts_with(prefix))
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({} at {}, redacted)", self.client_id, self.issuer)
    }
}

impl Login {
    /// Returns whether agents are found by their email address.
    pub fn matches_email(&self) -> bool {
        self.agent_claim == "email"
    }

    /// Returns whether a user's groups affect their access.
    pub fn uses_groups(&self) -> bool {
        !self.agents.is_empty() || !self.roles.is_empty()
    }

    /// Returns the issuer that an account's link names. Anyone can write any entity ID into SAML metadata, so there it
    /// includes the trust ID.
    pub fn link_issuer(&self) -> String {
        match &self.saml {
            Some(saml) => format!("saml:{}:{}", saml.trust_id.as_deref().unwrap_or_default(), self.issuer),
            None => self.issuer.clone(),
        }
    }

    /// Returns whether `link_issuer` names this SAML provider, whichever certificates it had at the time.
    pub fn is_same_saml_entity(&self, link_issuer: &str) -> bool {
        let parts = link_issuer.strip_prefix("saml:").and_then(|rest| rest.split_once(':'));
        self.saml.is_some() && parts.is_some_and(|(_, entity)| entity == self.issuer)
    }

    fn provider_error(&self) -> Option<(&'static str, &'static str)> {
        let Some(saml) = &self.saml else {
            let why = "the issuer must start with https:// (http:// is allowed only for localhost)";
            return (!is_secure_url(&self.issuer)).then_some(("issuer", why));
        };
        if self.client_secret.is_some() {
            Some(("client_secret", "SAML does not use a client secret"))
        } else if saml.metadata_url.is_some() == saml.metadata_xml.is_some() {
            Some(("saml", "SAML needs exactly one of `metadata_url` and `metadata_xml`"))
        } else if saml.metadata_url.as_deref().is_some_and(|url| !is_secure_url(url)) {
            Some(("saml", "the SAML metadata URL must start with https://"))
        } else {
            None
        }
    }

    /// Validates the settings. Returns the name of the first invalid field and an error message, or `None` if all are
    /// valid.
    pub fn validation_error(&self) -> Option<(&'static str, String)> {
        let mut texts = vec![
            ("client_id", &self.client_id),
            ("agent_claim", &self.agent_claim),
            ("groups_claim", &self.groups_claim),
            ("default_role", &self.default_role),
        ];
        if self.saml.is_none() || !self.issuer.is_empty() {
            texts.insert(0, ("issuer", &self.issuer));
        }
        texts.extend(self.external_id_claim.iter().map(|claim| ("external_id_claim", claim)));
        texts.extend(self.agents.iter().map(|group| ("agents", group)));
        for mapping in &self.roles {
            texts.extend([("roles", &mapping.group), ("roles", &mapping.role)]);
        }
        let text = |(field, text): &(&'static str, &String)| {
            let fits = (1..=LOGIN_TEXT_MAX_BYTES).contains(&text.len());
            (!fits).then(|| {
                (
                    *field,
                    format!("`{field}` must be 1 to {LOGIN_TEXT_MAX_BYTES} bytes long"),
                )
            })
        };
        let groups = [("agents", self.agents.len()), ("roles", self.roles.len())];
        let too_many = groups.iter().find(|(_, count)| *count > GROUPS_MAX);
        texts
            .iter()
            .find_map(text)
            .or_else(|| too_many.map(|(field, _)| (*field, format!("`{field}` can list at most {GROUPS_MAX} groups"))))
            .or_else(|| self.provider_error().map(|(field, why)| (field, why.to_owned())))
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
