//! The admin API for a tenant's single sign-on (SSO) configuration.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, unknown_tenant};
use engine::metadata::accounts::{AccountCommand, SignInMethod};
use engine::metadata::{MetadataCommand, SsoConfig};
use engine::service::members::check_can_manage;
use engine::{AppState, Reply, routes};
use policy::resources::CustomRole;
use protocol::access::{Identity, Permission, built_in_role, needed_to_grant};
use protocol::login::Login;
use routing::ids::{AgentId, Millis, TenantId};
use runtime::problem::Problem;
use runtime::secrets::hash_token;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::saml;

/// Returns the admin routes that get, set and remove a tenant's single sign-on configuration.
pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get, put, remove))
        .routes(routes!(get_login_status))
        .routes(routes!(unlink))
}

pub(super) fn not_configured() -> Problem {
    Problem::not_found("unknown_login", "single sign-on is not configured for this tenant")
}

/// Returns a tenant's single sign-on (SSO) configuration.
///
/// The values of `client_secret` and `scim_token` are never returned.
///
/// # Errors
/// Returns 404 `unknown_login` if the tenant has no single sign-on configuration.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants",
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = Login)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("none")))
)]
async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<Login> {
    let login = state
        .backend
        .metadata()
        .logins
        .get(&tenant)
        .map(|config| config.settings.clone())
        .ok_or_else(not_configured)?;
    Ok(axum::Json(Login {
        client_secret: None,
        scim_token: None,
        ..login
    }))
}

/// The addresses to register with an identity provider, and which secrets are stored.
#[derive(Serialize, ToSchema)]
struct SsoStatus {
    /// The redirect URI to register with the provider.
    redirect_uri: String,
    /// The URL that starts single sign-on for this workspace.
    sign_in_url: String,
    /// The base URL of the workspace's SCIM API.
    scim_url: String,
    /// Whether single sign-on is configured.
    configured: bool,
    /// Whether a client secret is stored.
    has_client_secret: bool,
    /// Whether a SCIM token is stored.
    has_scim_token: bool,
    /// What a SAML provider needs, and the state of its certificates.
    saml: SamlStatus,
}

/// The values to register with a SAML provider, and the state of its signing certificates.
#[derive(Serialize, ToSchema)]
struct SamlStatus {
    /// kaiwa's entity ID: the `client_id` of the SAML settings, or a suggestion if there are none.
    entity_id: String,
    /// The assertion consumer service (ACS), to which the provider posts its response.
    acs_url: String,
    /// The URL of kaiwa's own metadata.
    metadata_url: String,
    /// When the provider's last certificate expires, in Unix milliseconds, or `null` if none is known.
    certificate_expires_at_ms: Option<Millis>,
    /// Whether that time is less than 30 days away, or has passed.
    certificate_expires_soon: bool,
    /// Why the provider's metadata cannot be read, which prevents signing in.
    metadata_error: Option<String>,
}

impl SamlStatus {
    async fn of(state: &AppState, tenant: TenantId, login: Option<&Login>) -> Self {
        let (metadata, metadata_error) = match login.filter(|login| login.saml.is_some()) {
            Some(login) => match saml::current_metadata(state, tenant, login, false).await {
                Ok(metadata) => (Some(metadata), None),
                Err(error) => (None, Some(error.to_string())),
            },
            None => (None, None),
        };
        Self {
            entity_id: saml::entity_id(state, tenant, login),
            acs_url: saml::url(state, tenant, "acs"),
            metadata_url: saml::url(state, tenant, "metadata"),
            certificate_expires_at_ms: metadata.as_ref().map(|metadata| metadata.expires_at_ms),
            certificate_expires_soon: metadata.is_some_and(|metadata| metadata.expires_soon()),
            metadata_error,
        }
    }
}

/// Returns the addresses that an identity provider needs, and which secrets are stored.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/login/status", tag = "tenants",
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = SsoStatus)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("none")))
)]
async fn get_login_status(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<SsoStatus> {
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    if !metadata.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    let login = metadata.logins.get(&tenant).map(|config| &config.settings);
    let saml = SamlStatus::of(&state, tenant, login).await;
    let base = &state.public_url;
    Ok(axum::Json(SsoStatus {
        redirect_uri: format!("{base}/v1/login/callback"),
        sign_in_url: format!("{base}/v1/login?workspace={tenant}"),
        scim_url: format!("{base}/scim/v2/{tenant}"),
        configured: login.is_some(),
        has_client_secret: login.is_some_and(|login| login.client_secret.is_some()),
        has_scim_token: login.is_some_and(|login| login.scim_token.is_some()),
        saml,
    }))
}

/// The stored secrets to keep when the body omits them. By default, an omitted secret is removed.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
struct KeptSecrets {
    /// Whether to keep the client secret. The issuer must stay the same.
    keep_client_secret: bool,
    /// Whether to keep the SCIM token. This is refused if the token would gain permissions from the caller.
    keep_scim_token: bool,
}

impl KeptSecrets {
    /// Copies the secrets to keep into `login`, in their stored form.
    async fn apply(
        &self,
        state: &AppState,
        author: &Identity,
        previous: &SsoConfig,
        login: &mut Login,
    ) -> Result<(), Problem> {
        let stored = &previous.settings;
        let keeps_client_secret = self.keep_client_secret && login.saml.is_none();
        if keeps_client_secret && login.client_secret.is_none() && stored.client_secret.is_some() {
            // The secret is sent to the issuer, so a new issuer could be used to read it.
            if stored.issuer != login.issuer {
                let detail = "enter the client secret again when you change the issuer";
                return Err(Problem::invalid("invalid", "/client_secret", detail));
            }
            login.client_secret.clone_from(&stored.client_secret);
        }
        if self.keep_scim_token && login.scim_token.is_none() && stored.scim_token.is_some() {
            // The previous author may still know the token.
            let current = crate::author::delegate(state, author.tenant, previous, "scim").await?;
            if !author
                .permissions
                .without(Permission::WorkspaceOwn)
                .is_subset(current.permissions)
            {
                let detail = "replace the SCIM token, because its author has left or has fewer permissions than you";
                return Err(Problem::invalid("invalid", "/scim_token", detail));
            }
            login.scim_token.clone_from(&stored.scim_token);
        }
        Ok(())
    }
}

/// Configures single sign-on (SSO) with an OpenID Connect or SAML 2.0 provider.
///
/// Staff then sign in at `/v1/login?workspace=…`. Register `/v1/login/callback` under `auth.public_url` as the redirect
/// URI with the provider. The provider and the SCIM token are limited to the caller's current permissions, and never
/// act on owners. Changing the issuer ends all sessions that began with single sign-on.
///
/// For SAML, register the addresses from `GET …/login/status` instead. If someone other than an owner adds a certificate
/// or changes the metadata URL, accounts must be linked again.
///
/// # Errors
/// Returns 403 `forbidden` if the settings would grant more than the caller has, 404 `unknown_tenant` if the tenant
/// does not exist, 409 `feature_not_enabled` for SAML before log version 2, and 422 `invalid` if a setting is invalid or
/// the SAML metadata cannot be read.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants", request_body = Login,
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)"), KeptSecrets),
    responses((status = 204)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: put_login")))
)]
async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(kept): QueryParams<KeptSecrets>,
    JsonBody(mut login): JsonBody<Login>,
) -> Result<StatusCode, Problem> {
    // A stale copy could restore a secret that was just replaced.
    state.backend.refresh_metadata().await?;
    let directory = state.backend.metadata();
    if !directory.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    if let Some((field, why)) = login.validation_error() {
        return Err(Problem::invalid("invalid", format!("/{field}"), why));
    }
    let author = admin.within(tenant);
    if let Some(secret) = &mut login.client_secret {
        *secret = state.seal(tenant, secret).await?;
    }
    login.scim_token = login.scim_token.as_deref().map(hash_token);
    let previous = directory.logins.get(&tenant);
    let stored = previous.map(|previous| &previous.settings);
    saml::prepare_settings(&state, &author, stored, &mut login).await?;
    if let Some(previous) = previous {
        kept.apply(&state, &author, previous, &mut login).await?;
    }
    check_grants(&state, &author, &login).await?;
    state.audit_change(&author, "put_login", &login.issuer).await?;
    let is_new_issuer =
        stored.is_some_and(|stored| stored.issuer != login.issuer || stored.saml.is_some() != login.saml.is_some());
    let login = SsoConfig::new(login, crate::author::of(&state, &author)?, author.permissions);
    let command = MetadataCommand::put_login(tenant, login);
    state.backend.update_metadata(command).await?;
    if is_new_issuer {
        end_sessions(&state, tenant).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Checks that the settings let the provider do nothing that their author cannot do.
async fn check_grants(state: &AppState, author: &Identity, login: &Login) -> Result<(), Problem> {
    if login.scim_token.is_some() || login.required || !login.roles.is_empty() {
        author.require(Permission::MembersWrite)?;
    }
    let mut roles: Vec<_> = login.roles.iter().map(|mapping| ("/roles", &mapping.role)).collect();
    if !roles.is_empty() {
        roles.push(("/default_role", &login.default_role));
    }
    for (pointer, role) in roles {
        let permissions = match built_in_role(role) {
            Some(permissions) => needed_to_grant(role, permissions),
            None => {
                let unknown = || Problem::invalid("invalid", pointer, format!("the role `{role}` does not exist"));
                let custom = state.resource::<CustomRole>(author.tenant, role).await?;
                custom.ok_or_else(unknown)?.permissions.into_iter().collect()
            }
        };
        if !permissions.is_subset(author.permissions.without(Permission::WorkspaceOwn)) {
            let detail =
                format!("single sign-on cannot grant `{role}`: it appoints owners, or exceeds your permissions");
            return Err(Problem::forbidden(detail));
        }
    }
    Ok(())
}

async fn end_sessions(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let command = AccountCommand::EndSessionsByMethod(SignInMethod::Sso);
    Ok(state.change_accounts(tenant, command).await?)
}

/// Removes a tenant's single sign-on (SSO) configuration.
///
/// All staff who signed in through it are signed out immediately.
///
/// # Errors
/// Returns 404 `unknown_login` if the tenant has no single sign-on configuration.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants",
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 204)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: remove_login")))
)]
async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Result<StatusCode, Problem> {
    let directory = state.backend.metadata();
    if !directory.logins.contains_key(&tenant) {
        return Err(not_configured());
    }
    state.audit_change(&admin.within(tenant), "remove_login", "").await?;
    let login = None;
    state
        .backend
        .update_metadata(MetadataCommand::PutLogin { tenant, login })
        .await?;
    end_sessions(&state, tenant).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Unlinks an agent's account from its user at the identity provider.
///
/// The agent is signed out everywhere. Their next single sign-on (SSO) counts as the first.
///
/// # Errors
/// Returns 403 `forbidden` if the agent has permissions that the caller lacks.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/agents/{agent}/sso", tag = "settings",
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)")
    ),
    responses((status = 204)),
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: unlink_sso")))
)]
async fn unlink(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
) -> Result<StatusCode, Problem> {
    let by = admin.within(tenant);
    check_can_manage(&state, &by, agent).await?;
    state.audit_change(&by, "unlink_sso", agent).await?;
    let update = state.update_account(tenant, agent, |account| {
        account.sso = None;
        Ok(())
    });
    update.await?;
    state.end_sessions(tenant, agent, by.session).await?;
    Ok(StatusCode::NO_CONTENT)
}
