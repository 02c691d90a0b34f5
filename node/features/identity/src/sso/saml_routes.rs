//! The routes that SAML adds to single sign-on. They follow its bindings, so they are not part of the REST API.

use axum::body::Body;
use axum::extract::{FromRequest, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Form, Router};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::AppState;
use engine::http::audit::audited;
use engine::http::input::{PathParams, unknown_tenant, whole};
use routing::ids::TenantId;
use runtime::limits::BODY_DEADLINE;
use runtime::problem::Problem;
use saml_rs::binding::html_escape;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::Sso;
use super::attempt::{Attempt, read_cookie};
use super::error::SsoError;
use super::routes::{admit, conclude, failure, redirect, start_attempt};
use super::saml::{self, ServiceProvider, UnverifiedResponse};

/// Room for the largest response, in Base64 and percent-encoded.
const FORM_MAX_BYTES: usize = 384 << 10;
const SUBMIT_SCRIPT: &str = "document.forms[0].submit()";

/// Returns kaiwa's metadata and its assertion consumer service (ACS).
pub(crate) fn router(state: AppState) -> Router {
    Router::new()
        .route("/v1/login/saml/{tenant}/metadata", audited("none", get(metadata)))
        .route("/v1/login/saml/{tenant}/acs", audited("none", post(acs)))
        .route(
            "/v1/login/saml/{tenant}/finish",
            audited("sometimes: sign_in | link_sso | refuse_sso", post(finish)),
        )
        .with_state(state)
}

/// Returns kaiwa's metadata. A provider needs it before the tenant can have SAML settings.
async fn metadata(
    State(state): State<AppState>,
    PathParams(tenant): PathParams<TenantId>,
) -> Result<Response, Problem> {
    let cluster = state.backend.metadata();
    if !cluster.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    let login = cluster.logins.get(&tenant).map(|config| &config.settings);
    let own = ServiceProvider::new(&state, tenant, &saml::entity_id(&state, tenant, login));
    let xml = own.map_err(|_| Problem::internal())?.metadata_xml().to_owned();
    let headers = [
        (header::CONTENT_TYPE, "application/samlmetadata+xml"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((headers, xml).into_response())
}

/// The form of the HTTP-POST binding.
#[derive(Deserialize)]
struct ResponseForm {
    #[serde(rename = "SAMLResponse")]
    response: String,
    #[serde(rename = "RelayState", default)]
    relay_state: String,
}

async fn read_form(headers: &HeaderMap, body: Body) -> Result<ResponseForm, SsoError> {
    let bytes = whole(body, FORM_MAX_BYTES, BODY_DEADLINE).await;
    let bytes = bytes.map_err(|problem| SsoError::InvalidToken(problem.detail))?;
    let mut request = Request::new(Body::from(bytes));
    *request.method_mut() = Method::POST;
    *request.headers_mut() = headers.clone();
    match Form::<ResponseForm>::from_request(request, &()).await {
        Ok(Form(form)) => Ok(form),
        Err(rejection) => Err(SsoError::InvalidToken(rejection.body_text())),
    }
}

/// Receives the provider's response, and returns a page that posts it to [`finish`].
///
/// A browser sends no `SameSite=Lax` cookie with a form from another site. The second request comes from this site, so
/// it has the attempt and the session, and neither cookie needs to be weakened.
async fn acs(
    State(state): State<AppState>,
    PathParams(tenant): PathParams<TenantId>,
    parts: Parts,
    body: Body,
) -> Response {
    let form = match admit(&state, tenant, &parts) {
        Ok(_) => read_form(&parts.headers, body).await,
        Err(error) => Err(error),
    };
    form.map_or_else(|error| failure(Some(tenant), &error), |form| relay_page(&form))
}

fn relay_page(form: &ResponseForm) -> Response {
    let (response, relay_state) = (html_escape(&form.response), html_escape(&form.relay_state));
    let page = format!(
        "<!doctype html><meta charset=\"utf-8\"><title>kaiwa</title><form method=\"post\" action=\"finish\">\
         <input type=\"hidden\" name=\"SAMLResponse\" value=\"{response}\">\
         <input type=\"hidden\" name=\"RelayState\" value=\"{relay_state}\"></form><script>{SUBMIT_SCRIPT}</script>"
    );
    // There is no `form-action`, because browsers also apply it to a redirect back to the provider.
    let hash = STANDARD.encode(Sha256::digest(SUBMIT_SCRIPT));
    let policy = format!("default-src 'none'; script-src 'sha256-{hash}'; base-uri 'none'; frame-ancestors 'none'");
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, Html(page)).into_response()
}

/// Completes a sign-in like `/v1/login/callback`, with the same redirects and audit records.
async fn finish(
    State(state): State<AppState>,
    PathParams(tenant): PathParams<TenantId>,
    parts: Parts,
    body: Body,
) -> Response {
    let outcome = Box::pin(try_finish(&state, tenant, &parts, body)).await;
    outcome.unwrap_or_else(|error| failure(Some(tenant), &error))
}

async fn try_finish(state: &AppState, tenant: TenantId, parts: &Parts, body: Body) -> Result<Response, SsoError> {
    let config = admit(state, tenant, parts)?;
    let login = &config.settings;
    if login.saml.is_none() {
        return Err(SsoError::NotConfigured);
    }
    let ResponseForm { response, relay_state } = read_form(&parts.headers, body).await?;
    let provider = state.extension::<Sso>().provider(tenant);
    let permit = provider.permit().await?;
    let parsed = runtime::task::spawn_blocking(move || UnverifiedResponse::parse(&response)).await;
    let response = parsed.map_err(|error| SsoError::InvalidToken(error.to_string()))??;
    let Some(request_id) = &response.in_response_to else {
        // Starting again would loop forever with a provider that never names the request.
        if relay_state == saml::RELAY_STATE {
            return Err(SsoError::InvalidToken("it has no `InResponseTo`".to_owned()));
        }
        // The sign-in began at the provider. Nothing ties such a response to this browser, so ask for one that is tied.
        drop(permit);
        let (url, cookie) = start_attempt(state, tenant, parts, Some(relay_state), None).await?;
        return Ok(redirect(&url, vec![cookie]));
    };
    let attempt = read_cookie(&parts.headers)
        .filter(|(owner, _)| *owner == tenant)
        .and_then(|(_, sealed)| Attempt::unseal(state, tenant, &sealed))
        .filter(|attempt| attempt.matches(login, request_id))
        .ok_or(SsoError::InvalidState)?;
    let user = saml::authenticate(state, tenant, login, &attempt, &response).await?;
    drop(permit);
    conclude(state, tenant, &config, &attempt, &user, parts).await
}
