//! The SAML 2.0 exchange with a tenant's identity provider (Web Browser SSO profile). `saml-rs` verifies the signatures.
//!
//! ```text
//! /v1/login  ──AuthnRequest──►  provider  ──POST──►  …/acs  ──POST──►  …/finish  ──►  session cookie
//!     └──────────── sealed cookie: request ID = InResponseTo ────────────┘
//! ```
//!
//! kaiwa has no SAML key of its own, so it neither signs requests nor decrypts assertions.

mod claims;
mod metadata;
mod replay;
mod response;
mod xml;

use std::time::{Duration, UNIX_EPOCH};

use engine::AppState;
use protocol::access::{Identity, Permission};
use protocol::login::{Login, SamlSettings};
use routing::ids::TenantId;
use runtime::clock;
use runtime::problem::Problem;
use runtime::secrets::{hash_token, random_secret};
use saml_rs::{
    AcsEndpoint, AudienceValidationPolicy, BrowserInput, ClockSkew, EntityId, FormField, MessageId,
    NameIdCreationPolicy, NameIdFormat, PendingAuthnRequest, RelayStateParam, ReplayPolicy, Saml, SamlError,
    SamlValidationContext, Sp, SpConfig, SpValidationPolicy, SsoResponse, SsoResponseBinding, SsoSession, StartSso,
    XmlPolicy, XmlSignatureProfile,
};

pub(super) use self::metadata::Metadata;
pub(super) use self::response::UnverifiedResponse;
use super::Sso;
use super::attempt::Attempt;
use super::error::SsoError;
use super::http::HttpClient;
use super::provider::User;

/// The `RelayState` of every request. It tells the answer to a request from a sign-in that began at the provider.
pub(super) const RELAY_STATE: &str = "kaiwa";
/// How far the provider's clock may differ from the cluster's, in milliseconds.
const CLOCK_SKEW_MS: i64 = 180_000;

/// Returns the URL of one of a tenant's SAML endpoints, such as `acs`.
pub(super) fn url(state: &AppState, tenant: TenantId, endpoint: &str) -> String {
    format!("{}/v1/login/saml/{tenant}/{endpoint}", state.public_url)
}

/// Returns kaiwa's entity ID. Until the tenant has SAML settings, it is the URL of kaiwa's metadata.
pub(super) fn entity_id(state: &AppState, tenant: TenantId, login: Option<&Login>) -> String {
    let login = login.filter(|login| login.saml.is_some());
    login.map_or_else(|| url(state, tenant, "metadata"), |login| login.client_id.clone())
}

/// kaiwa as one tenant's SAML service provider.
pub(super) struct ServiceProvider {
    saml: Saml<Sp>,
    acs: AcsEndpoint,
}

impl ServiceProvider {
    pub(super) fn new(state: &AppState, tenant: TenantId, entity_id: &str) -> Result<Self, SsoError> {
        let built = Self::build(entity_id, url(state, tenant, "acs"));
        built.map_err(|error| SsoError::Unavailable(format!("`auth.public_url` or `client_id` is invalid: {error}")))
    }

    fn build(entity_id: &str, acs_url: String) -> Result<Self, SamlError> {
        let acs = AcsEndpoint::post(acs_url)?;
        // The recommended policy needs a signature on the response or on the assertion. Providers differ in which.
        let validation = SpValidationPolicy {
            xml_signatures: XmlSignatureProfile::StrictRsaSha2,
            audience: AudienceValidationPolicy::Validate,
            name_id_creation: NameIdCreationPolicy::AllowCreate,
            ..SpValidationPolicy::recommended()
        };
        let config = SpConfig::builder(EntityId::try_new(entity_id)?)
            .acs_endpoint(acs.clone())
            // Some providers refuse a request for any format but the one that their administrator chose.
            .name_id_format(NameIdFormat::Unspecified)
            .validation(validation)
            .xml(XmlPolicy {
                limits: xml::LIMITS,
                ..XmlPolicy::default()
            })
            .build()?;
        Ok(Self {
            saml: Saml::sp(config)?,
            acs,
        })
    }

    /// Returns kaiwa's own metadata. It has no certificate, so that providers do not encrypt.
    pub(super) fn metadata_xml(&self) -> &str {
        self.saml.metadata_xml()
    }

    /// Returns the URL at which the user signs in, and the ID of the request in it.
    pub(super) fn request(&self, provider: &Metadata) -> Result<(String, String), SsoError> {
        let relay_state = RelayStateParam::try_from_option(Some(RELAY_STATE)).map_err(SsoError::provider)?;
        let options = StartSso::redirect().relay_state(relay_state);
        let descriptor = provider.descriptor().map_err(SsoError::provider)?;
        let started = self.saml.start_sso(&descriptor, options).map_err(SsoError::provider)?;
        let url = started.outbound.redirect_url().map_err(SsoError::provider)?;
        Ok((url.to_owned(), started.pending.request_id().as_str().to_owned()))
    }

    /// Checks a response's signature, issuer, audience, recipient and times, and that it answers the request.
    fn verify(&self, provider: &Metadata, request_id: &str, encoded: String) -> Result<SsoSession, SamlError> {
        let descriptor = provider.descriptor()?;
        let pending = PendingAuthnRequest::try_new(
            MessageId::try_new(request_id)?,
            RelayStateParam::absent(),
            self.acs.clone(),
            SsoResponseBinding::Post,
            descriptor.entity_id().clone(),
        )?;
        let input = BrowserInput::<SsoResponse>::post(vec![FormField::new("SAMLResponse", encoded)]);
        let now = UNIX_EPOCH + Duration::from_millis(clock::now_ms());
        // The library's replay cache is synchronous, so it cannot be replicated. See `replay`.
        let context = SamlValidationContext::new(now, ReplayPolicy::DisabledForCompatibility)
            .with_clock_skew(ClockSkew::from_millis(-CLOCK_SKEW_MS, CLOCK_SKEW_MS));
        self.saml.finish_sso(&descriptor, &pending, input, context)
    }
}

/// Returns the user whom a valid response to `attempt` names. It succeeds once per attempt, in the whole cluster.
pub(super) async fn authenticate(
    state: &AppState,
    tenant: TenantId,
    login: &Login,
    attempt: &Attempt,
    response: &UnverifiedResponse,
) -> Result<User, SsoError> {
    let mut verified = verify(state, tenant, login, attempt, response, false).await?;
    if matches!(
        verified,
        Err(SamlError::CertificateMismatch | SamlError::SignatureVerification { .. })
    ) {
        verified = verify(state, tenant, login, attempt, response, true).await?;
    }
    let session = verified.map_err(|error| match error {
        SamlError::StatusNotSuccess { .. } => SsoError::Denied,
        // The message may quote the response, which anyone can write.
        error => SsoError::InvalidToken(error.to_string().chars().take(300).collect()),
    })?;
    let user = claims::user(login, session.name_id(), session.raw_flow().extract.get("attributes"))?;
    replay::spend(&state.records(tenant), &attempt.state, attempt.expires_at_ms).await?;
    Ok(user)
}

/// Verifies a response on a blocking thread. The inner result is the library's verdict.
async fn verify(
    state: &AppState,
    tenant: TenantId,
    login: &Login,
    attempt: &Attempt,
    response: &UnverifiedResponse,
    is_key_unknown: bool,
) -> Result<Result<SsoSession, SamlError>, SsoError> {
    let provider = current_metadata(state, tenant, login, is_key_unknown).await?;
    let own = ServiceProvider::new(state, tenant, &login.client_id)?;
    let (request_id, encoded) = (attempt.state.clone(), response.encoded.clone());
    let verdict = runtime::task::spawn_blocking(move || own.verify(&provider, &request_id, encoded)).await;
    verdict.map_err(|error| SsoError::InvalidToken(error.to_string()))
}

/// Returns the metadata of the tenant's provider from this node's cache.
pub(super) async fn current_metadata(
    state: &AppState,
    tenant: TenantId,
    login: &Login,
    is_key_unknown: bool,
) -> Result<Metadata, SsoError> {
    let settings = login.saml.as_ref().ok_or(SsoError::NotConfigured)?;
    let place = settings.metadata_url.as_deref().or(settings.metadata_xml.as_deref());
    let source = hash_token(&format!("{}\n{}", login.issuer, place.unwrap_or_default()));
    let fetch = Box::pin(async move {
        let loaded = load(state, settings, &login.issuer).await;
        if let Ok(metadata) = &loaded
            && metadata.expires_soon()
        {
            let expiry = clock::written(metadata.expires_at_ms);
            tracing::warn!(%tenant, %expiry, "the SAML provider's last certificate expires soon or has expired");
        }
        loaded.map_err(SsoError::Provider)
    });
    let cache = state.extension::<Sso>().saml_metadata(tenant);
    cache.get(&source, is_key_unknown, fetch).await
}

/// Reads a provider's metadata, which must have the entity ID `issuer` unless that is empty.
async fn load(state: &AppState, settings: &SamlSettings, issuer: &str) -> Result<Metadata, String> {
    let text = match &settings.metadata_url {
        Some(url) => {
            let http = HttpClient::new(&state.egress, url);
            let response = http.get(url).await.map_err(|error| error.to_string())?;
            if !response.status().is_success() {
                return Err(format!("the URL responded with {}", response.status()));
            }
            String::from_utf8(response.into_body()).map_err(|error| error.to_string())?
        }
        None => settings.metadata_xml.clone().unwrap_or_default(),
    };
    let parsed = runtime::task::spawn_blocking(move || Metadata::parse(&text)).await;
    let metadata = parsed.map_err(|error| error.to_string())??;
    if !issuer.is_empty() && metadata.entity_id != issuer {
        return Err(format!("its entity ID is `{}`, not `{issuer}`", metadata.entity_id));
    }
    Ok(metadata)
}

/// Reads the metadata of settings that are about to replace `stored`, and sets their issuer and trust ID. Does nothing
/// for OpenID Connect.
///
/// A person who adds a certificate can sign in as any user of the provider. Unless an owner does so, the trust ID therefore
/// changes, and existing links stop working. Otherwise an administrator could take over an owner's account.
pub(super) async fn prepare_settings(
    state: &AppState,
    author: &Identity,
    stored: Option<&Login>,
    login: &mut Login,
) -> Result<(), Problem> {
    let Some(settings) = &mut login.saml else {
        return Ok(());
    };
    let pointer = match settings.metadata_url {
        Some(_) => "/saml/metadata_url",
        None => "/saml/metadata_xml",
    };
    let metadata = load(state, settings, &login.issuer).await;
    let unusable = |why: String| Problem::invalid("invalid", pointer, format!("the SAML metadata is unusable: {why}"));
    let metadata = metadata.map_err(unusable)?;
    let trusts_no_more = |before: &SamlSettings| match (&before.metadata_xml, &settings.metadata_xml) {
        (Some(old), Some(_)) => Metadata::parse(old).is_ok_and(|old| old.has_certificates_of(&metadata)),
        _ => before.metadata_url == settings.metadata_url,
    };
    let kept = stored
        .filter(|stored| stored.issuer == metadata.entity_id)
        .and_then(|stored| stored.saml.as_ref())
        .filter(|&before| author.has(Permission::WorkspaceOwn) || trusts_no_more(before))
        .and_then(|before| before.trust_id.clone());
    settings.trust_id = Some(kept.unwrap_or_else(random_secret));
    if settings.metadata_xml.is_some() {
        settings.metadata_xml = Some(metadata.to_xml());
    }
    login.issuer = metadata.entity_id;
    Ok(())
}
