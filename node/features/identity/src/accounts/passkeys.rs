//! Passkeys (WebAuthn). They require user verification, so a sign-in with one needs no second factor.
//!
//! The state of a registration is stored in the account. A sign-in starts anonymously and must not write to the log, so
//! the browser carries its state, sealed with the cluster's own key, because the tenant is unknown until the
//! authenticator responds.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::metadata::CLUSTER_KEY_OWNER;
use engine::metadata::accounts::{Account, Passkey, SignInMethod, TokenHash, TokenPurpose};
use engine::{AppState, Reply, routes};
use routing::ids::Millis;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use webauthn_rs::prelude::{
    DiscoverableAuthentication, Passkey as Credential, PasskeyRegistration, PublicKeyCredential,
    RegisterPublicKeyCredential, Uuid,
};

use super::factors::{check_one_remains, record_enrollment};
use super::login::{audit_failure, counted, invalid_credentials, start_session};
use super::service::{
    PasswordConfirmation, account_of, admit, private, reauthenticate, relying_party, session_owner, settings_of,
    workspace_title,
};
use super::throttle::Person;
use super::tokens::{self, CEREMONY_TTL_MS};
use crate::sessions::routes::CurrentSession;

const PASSKEYS_MAX: usize = 10;
/// The maximum size of a stored credential. All of an account's passkeys must fit in one command.
const CREDENTIAL_MAX_BYTES: usize = 3_072;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(start_passkey_registration))
        .routes(routes!(register_passkey, list_passkeys))
        .routes(routes!(rename_passkey))
        .routes(routes!(remove_passkey))
        .routes(routes!(start_passkey_sign_in))
        .routes(routes!(sign_in_with_passkey))
}

/// Returns a person's WebAuthn user handle. Tenants choose agent IDs, so the agent ID alone is not unique.
fn user_handle((tenant, agent): Person) -> Uuid {
    let digest = Sha256::digest(format!("{tenant}/{agent}"));
    Uuid::from_bytes(std::array::from_fn(|index| digest[index]))
}

fn internal(_: impl std::error::Error) -> Problem {
    Problem::internal()
}

fn unknown_passkey() -> Problem {
    Problem::not_found("unknown_passkey", "the passkey was not found")
}

fn check_room(account: &Account) -> Result<(), Problem> {
    if account.passkeys.len() >= PASSKEYS_MAX {
        return Err(Problem::unprocessable(
            "too_large",
            format!("an account can have at most {PASSKEYS_MAX} passkeys"),
        ));
    }
    Ok(())
}

/// A registered passkey.
#[derive(Serialize, ToSchema)]
pub(super) struct PasskeySummary {
    /// The credential ID, in URL-safe Base64.
    id: String,
    /// The name that its owner gave it.
    name: String,
    /// The time of registration, in Unix milliseconds.
    created_at_ms: u64,
    /// The time of the last sign-in with it in Unix milliseconds, or `null` if there was none.
    last_used_at_ms: Option<u64>,
}

impl From<&Passkey> for PasskeySummary {
    fn from(passkey: &Passkey) -> Self {
        Self {
            id: passkey.id.clone(),
            name: passkey.name.clone(),
            created_at_ms: passkey.created_at_ms,
            last_used_at_ms: passkey.last_used_at_ms,
        }
    }
}

/// The start of a passkey registration or sign-in.
#[derive(Serialize, ToSchema)]
struct PasskeyChallenge {
    /// The token to send back with the credential within 5 minutes.
    token: String,
    /// The input of `PublicKeyCredential.parseCreationOptionsFromJSON` or `parseRequestOptionsFromJSON`.
    #[schema(value_type = Object)]
    options: Value,
}

/// Starts the registration of a passkey.
///
/// # Errors
/// Returns 422 `password_required`, `wrong_password` or `passkeys_unavailable`, and 422 `too_large` if the caller has 10
/// passkeys.
#[utoipa::path(
    post, path = "/v1/me/passkeys/options", tag = "accounts", request_body = PasswordConfirmation,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 200, body = PasskeyChallenge))
)]
async fn start_passkey_registration(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(body): JsonBody<PasswordConfirmation>,
) -> Result<Response, Problem> {
    let (person, account) = reauthenticate(&state, &identity, body.password.as_deref()).await?;
    check_room(&account)?;
    let name = settings_of(&state, person).await?.name.clone();
    // The workspace tells a person's passkeys apart, because all workspaces share one domain.
    let workspace = workspace_title(&state, person.0).await;
    let label = format!("{} ({workspace})", account.email.as_ref().unwrap_or(&name));
    let existing = Vec::from_iter(
        account
            .passkeys
            .iter()
            .filter_map(|passkey| URL_SAFE_NO_PAD.decode(&passkey.id).ok()),
    );
    let (challenge, registration) = relying_party(&state)?
        .start_passkey_registration(user_handle(person), &label, &name, Some(existing))
        .map_err(internal)?;
    let mut options = serde_json::to_value(&challenge.public_key).map_err(internal)?;
    // The library does not ask for a discoverable credential, which signing in without an email address needs.
    options["authenticatorSelection"]["residentKey"] = json!("required");
    options["authenticatorSelection"]["requireResidentKey"] = json!(true);
    let (token, mut record) = tokens::generate(person.0, TokenPurpose::PasskeyCeremony);
    record.state = Some(serde_json::to_string(&registration).map_err(internal)?);
    let store = |account: &mut Account| {
        account.clear_tokens(TokenPurpose::PasskeyCeremony);
        account.add_token(record.clone(), now_ms());
        Ok(())
    };
    state.update_account(person.0, person.1, store).await?;
    Ok(private(PasskeyChallenge { token, options }))
}

/// A passkey that the browser has created.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPasskey {
    /// The token from `POST /v1/me/passkeys/options`.
    token: String,
    /// A name by which to recognize the passkey.
    #[schema(min_length = 1, max_length = 64)]
    name: String,
    /// The result of `PublicKeyCredential.toJSON`.
    #[schema(value_type = Object)]
    credential: Value,
}

/// Completes the registration of a passkey.
///
/// # Errors
/// Returns 422 `passkey_rejected` if the registration has expired or the credential does not match it.
#[utoipa::path(
    post, path = "/v1/me/passkeys", tag = "accounts", request_body = NewPasskey,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: add_passkey"))),
    responses((status = 200, body = PasskeySummary))
)]
async fn register_passkey(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(NewPasskey {
        token,
        name,
        credential,
    }): JsonBody<NewPasskey>,
) -> Reply<PasskeySummary> {
    let (tenant, agent) = session_owner(&identity)?;
    let rejected = |why: String| Problem::unprocessable("passkey_rejected", format!("the passkey was rejected: {why}"));
    let expired = || rejected("the registration has expired or is already complete".to_owned());
    state.backend.refresh_metadata().await?;
    let (account, hash) = (account_of(&state, (tenant, agent)), TokenHash::of(&token));
    let pending = account.token(TokenPurpose::PasskeyCeremony, &hash, now_ms());
    let pending = pending.and_then(|record| record.state.as_deref()).ok_or_else(expired)?;
    let registration: PasskeyRegistration = serde_json::from_str(pending).map_err(internal)?;
    let response: RegisterPublicKeyCredential =
        serde_json::from_value(credential).map_err(|_| rejected("the credential is malformed".to_owned()))?;
    let credential = relying_party(&state)?
        .finish_passkey_registration(&response, &registration)
        .map_err(|error| rejected(error.to_string()))?;
    let passkey = Passkey {
        id: URL_SAFE_NO_PAD.encode(credential.cred_id()),
        name,
        credential: serde_json::to_string(&credential).map_err(internal)?,
        created_at_ms: now_ms(),
        last_used_at_ms: None,
    };
    if passkey.credential.len() > CREDENTIAL_MAX_BYTES {
        return Err(rejected("the credential is too large".to_owned()));
    }
    state.audit_change(&identity, "add_passkey", &passkey.id).await?;
    let add = |account: &mut Account| {
        account
            .take_token(TokenPurpose::PasskeyCeremony, &hash, now_ms())
            .ok_or_else(expired)?;
        check_room(account)?;
        account.passkeys.retain(|other| other.id != passkey.id);
        account.passkeys.push(passkey.clone());
        Ok(())
    };
    state.update_account(tenant, agent, add).await?;
    record_enrollment(&state, &identity, SignInMethod::Passkey).await;
    Ok(Json(PasskeySummary::from(&passkey)))
}

/// A person's passkeys.
#[derive(Serialize, ToSchema)]
struct PasskeyList {
    /// The passkeys, oldest first.
    passkeys: Vec<PasskeySummary>,
}

/// Lists the caller's passkeys.
///
/// # Errors
/// Returns 403 `forbidden` if the caller has no session.
#[utoipa::path(
    get, path = "/v1/me/passkeys", tag = "accounts",
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 200, body = PasskeyList))
)]
async fn list_passkeys(State(state): State<AppState>, Caller(identity): Caller) -> Reply<PasskeyList> {
    let person = session_owner(&identity)?;
    state.backend.refresh_metadata().await?;
    let passkeys = account_of(&state, person)
        .passkeys
        .iter()
        .map(PasskeySummary::from)
        .collect();
    Ok(Json(PasskeyList { passkeys }))
}

/// A change to a passkey.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasskeyUpdate {
    /// A name by which to recognize the passkey.
    #[schema(min_length = 1, max_length = 64)]
    name: String,
}

/// Renames one of the caller's passkeys.
///
/// # Errors
/// Returns 403 `forbidden` if the caller has no session, and 404 `unknown_passkey` if they have no such passkey.
#[utoipa::path(
    patch, path = "/v1/me/passkeys/{passkey}", tag = "accounts", request_body = PasskeyUpdate,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: rename_passkey"))),
    params(("passkey" = String, Path, description = "The passkey's ID")),
    responses((status = 200, body = PasskeySummary))
)]
async fn rename_passkey(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
    JsonBody(PasskeyUpdate { name }): JsonBody<PasskeyUpdate>,
) -> Reply<PasskeySummary> {
    let (tenant, agent) = session_owner(&identity)?;
    state.backend.refresh_metadata().await?;
    let rename = |account: &mut Account| -> Result<PasskeySummary, Problem> {
        let found = account.passkeys.iter_mut().find(|passkey| passkey.id == id);
        let passkey = found.ok_or_else(unknown_passkey)?;
        passkey.name.clone_from(&name);
        Ok(PasskeySummary::from(&*passkey))
    };
    // The trial keeps a refused change out of the audit log.
    rename(&mut account_of(&state, (tenant, agent)))?;
    state.audit_change(&identity, "rename_passkey", &id).await?;
    Ok(Json(state.update_account(tenant, agent, rename).await?))
}

/// Deletes one of the caller's passkeys.
///
/// # Errors
/// Returns 422 `password_required` or `wrong_password`, and 404 `unknown_passkey` if the caller has no such passkey.
/// Returns 409 `last_second_factor` if the workspace requires one and the caller has no other.
#[utoipa::path(
    post, path = "/v1/me/passkeys/{passkey}/remove", tag = "accounts", request_body = PasswordConfirmation,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: remove_passkey"))),
    params(("passkey" = String, Path, description = "The passkey's ID")),
    responses((status = 204, description = "The passkey no longer works."))
)]
async fn remove_passkey(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
    JsonBody(body): JsonBody<PasswordConfirmation>,
) -> Result<StatusCode, Problem> {
    let ((tenant, agent), account) = reauthenticate(&state, &identity, body.password.as_deref()).await?;
    if account.passkeys.iter().all(|passkey| passkey.id != id) {
        return Err(unknown_passkey());
    }
    let remove = |account: &mut Account| {
        account.passkeys.retain(|passkey| passkey.id != id);
        check_one_remains(&state, tenant, account)
    };
    // The trial keeps a refused change out of the audit log.
    let mut trial = account;
    remove(&mut trial)?;
    state.audit_change(&identity, "remove_passkey", &id).await?;
    state.update_account(tenant, agent, remove).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The state of a sign-in, between the challenge and its response.
#[derive(Serialize, Deserialize)]
struct Ceremony {
    started_at_ms: Millis,
    authentication: DiscoverableAuthentication,
}

/// A request for a sign-in challenge. It has no fields.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasskeyChallengeRequest {}

/// Starts a sign-in with a passkey.
///
/// # Errors
/// Returns 422 `passkeys_unavailable` if `auth.public_url` is an IP address or uses plain HTTP.
#[utoipa::path(
    post, path = "/v1/login/passkey/options", tag = "accounts", request_body = PasskeyChallengeRequest,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none"))),
    responses((status = 200, body = PasskeyChallenge))
)]
async fn start_passkey_sign_in(
    State(state): State<AppState>,
    request: Parts,
    _: JsonBody<PasskeyChallengeRequest>,
) -> Result<Response, Problem> {
    admit(&state, &request)?;
    let (challenge, authentication) = relying_party(&state)?
        .start_discoverable_authentication()
        .map_err(internal)?;
    let options = serde_json::to_value(&challenge.public_key).map_err(internal)?;
    let ceremony = Ceremony {
        started_at_ms: now_ms(),
        authentication,
    };
    let ceremony = serde_json::to_string(&ceremony).map_err(internal)?;
    let token = state.seal(CLUSTER_KEY_OWNER, &ceremony).await?;
    Ok(private(PasskeyChallenge { token, options }))
}

/// An authenticator's response to a sign-in challenge.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasskeySignIn {
    /// The token from `POST /v1/login/passkey/options`.
    token: String,
    /// The result of `PublicKeyCredential.toJSON`.
    #[schema(value_type = Object)]
    credential: Value,
}

/// Signs in with a passkey.
///
/// # Errors
/// Returns 401 `invalid_credentials` if the passkey is unknown or its response is invalid, and 401 `token_invalid` if
/// the challenge has expired or was already used.
#[utoipa::path(
    post, path = "/v1/login/passkey", tag = "accounts", request_body = PasskeySignIn,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("sometimes: sign_in | sign_in_failed"))),
    responses((status = 200, body = CurrentSession))
)]
async fn sign_in_with_passkey(
    State(state): State<AppState>,
    request: Parts,
    JsonBody(body): JsonBody<PasskeySignIn>,
) -> Result<Response, Problem> {
    counted("passkey", check_passkey(&state, &request, body).await)
}

/// Decrypts a ceremony that has not expired.
fn open_ceremony(state: &AppState, token: &str) -> Result<Ceremony, Problem> {
    let text = crate::sealed::open(state, CLUSTER_KEY_OWNER, token).ok_or_else(tokens::invalid)?;
    let ceremony = serde_json::from_str::<Ceremony>(&text).ok();
    let ceremony = ceremony.filter(|ceremony| now_ms().abs_diff(ceremony.started_at_ms) < CEREMONY_TTL_MS);
    ceremony.ok_or_else(tokens::invalid)
}

/// Finds the enabled person who has this user handle and passkey.
fn owner_of(state: &AppState, handle: Uuid, id: &str) -> Option<Person> {
    let metadata = state.backend.metadata();
    for &tenant in metadata.tenants.keys() {
        for agent in metadata.accounts.passkey_owners(tenant, id) {
            if user_handle((tenant, agent)) == handle {
                return (!metadata.is_disabled(tenant, agent)).then_some((tenant, agent));
            }
        }
    }
    None
}

async fn check_passkey(state: &AppState, request: &Parts, body: PasskeySignIn) -> Result<Response, Problem> {
    let address = admit(state, request)?;
    let party = relying_party(state)?;
    state.backend.refresh_metadata().await?;
    let ceremony = open_ceremony(state, &body.token)?;
    let response: PublicKeyCredential = serde_json::from_value(body.credential).map_err(|_| invalid_credentials())?;
    let (handle, id) = party
        .identify_discoverable_authentication(&response)
        .map_err(|_| invalid_credentials())?;
    let id = URL_SAFE_NO_PAD.encode(id);
    let person = owner_of(state, handle, &id).ok_or_else(invalid_credentials)?;
    let verify = |account: &mut Account| -> Result<Account, Problem> {
        let passkey = account
            .passkeys
            .iter_mut()
            .find(|passkey| passkey.id == id)
            .ok_or_else(invalid_credentials)?;
        // A passkey accepts only ceremonies that started after its last one. This stops replays even if the
        // authenticator has no counter, as synced passkeys do not.
        if passkey.last_used_at_ms >= Some(ceremony.started_at_ms) {
            return Err(tokens::invalid());
        }
        let mut credential: Credential = serde_json::from_str(&passkey.credential).map_err(internal)?;
        let result =
            party.finish_discoverable_authentication_v2(&response, ceremony.authentication.clone(), &credential);
        credential.update_credential(&result.map_err(|_| invalid_credentials())?);
        passkey.credential = serde_json::to_string(&credential).map_err(internal)?;
        passkey.last_used_at_ms = Some(ceremony.started_at_ms);
        Ok(account.clone())
    };
    let verified = state.update_account(person.0, person.1, verify).await;
    if verified.as_ref().is_err_and(|problem| problem.status == 401) {
        audit_failure(state, person, "passkey", address);
    }
    start_session(state, person, &verified?, SignInMethod::Passkey, request).await
}
