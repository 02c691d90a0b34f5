//! The API with which an administrator connects a mailbox, checks it and sends a test email.
//!
//! A mailbox is a `channel` resource. These routes take passwords directly, and manage the `secret` resources for them.

mod dns;
mod draft;
mod model;
mod providers;
pub(crate) mod sign_in;
#[cfg(test)]
mod tests;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::reads::{channel_findings, routing_config};
use engine::{AppState, Reply, routes};
use policy::lint::{Finding, FindingSubject};
use policy::resources::{Dkim, EmailService, Secret};
use protocol::access::Permission;
use protocol::mailbox::MailboxErrorCode;
use routing::ids::TenantId;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;

use self::draft::{DKIM_KEY, MailboxDraft};
use self::model::{
    MailboxCheck, MailboxCheckRequest, MailboxDetails, MailboxDkimRequest, MailboxList, MailboxPresetParams,
    MailboxPresets, MailboxSettings, MailboxTest, MailboxTestRequest,
};
use super::mailboxes::TenantMailbox;
use super::smtp::SmtpClient;
use super::state::{MailboxStore, TestRecord};
use super::{imap, oauth, test_email};

/// Whether this node accepts email over LMTP.
#[derive(Clone, Copy)]
pub(crate) struct AcceptsLmtp(pub bool);

pub(crate) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(presets))
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
        .routes(routes!(check))
        .routes(routes!(send_test))
        .routes(routes!(generate_dkim))
        .merge(sign_in::admin_routes())
}

/// Suggests server settings for an email address.
///
/// The provider is recognized by the address's domain. DNS is not consulted.
///
/// # Errors
/// Returns `bad_parameter` if `address` is not an email address.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/mailbox-presets", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), MailboxPresetParams),
    responses((status = 200, body = MailboxPresets)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn presets(
    State(state): State<AppState>,
    _: Administrator,
    QueryParams(params): QueryParams<MailboxPresetParams>,
) -> Reply<MailboxPresets> {
    if params.address.parse::<lettre::Address>().is_err() {
        return Err(Problem::bad_request(
            "bad_parameter",
            "`address` is not a valid email address",
        ));
    }
    let domain = dns::domain_of(&params.address);
    let suggested = providers::by_domain(&domain).map_or(providers::OTHER, |provider| provider.id);
    Ok(Json(MailboxPresets {
        suggested: suggested.to_owned(),
        presets: providers::presets(&domain),
        redirect_uri: sign_in::redirect_uri(&state),
        lmtp_available: state.extension::<AcceptsLmtp>().0,
    }))
}

/// Lists a tenant's mailboxes with their health.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/mailboxes", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = MailboxList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<MailboxList> {
    let findings = findings(&state, tenant).await?;
    let mut mailboxes = Vec::new();
    for mailbox in TenantMailbox::list(&state, tenant).await? {
        mailboxes.push(describe(&state, tenant, mailbox.account, mailbox.settings, &findings).await?);
    }
    Ok(Json(MailboxList { mailboxes }))
}

/// Retrieves a mailbox with its health, its latest test and its DNS records.
///
/// # Errors
/// Returns `unknown_resource` if the mailbox does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/mailboxes/{name}", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MailboxDetails)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<MailboxDetails> {
    details(&state, tenant, MailboxDraft::existing(&state, tenant, &name).await?).await
}

/// Creates a mailbox, or changes its connection settings.
///
/// The password is stored as a secret that can be sent only to the mailbox's servers. The channel account's other
/// settings are kept. To only create, send `If-None-Match: *`. Also requires the `events:read` permission.
///
/// # Errors
/// Returns `secret_required` if a server changes and its password is not sent again, `already_exists` if the name or
/// the address is taken, and `invalid_address`, `invalid_value` or `destination_not_allowed` for a wrong setting.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/mailboxes/{name}", tag = "channels", request_body = MailboxSettings,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account."),
        ("If-None-Match" = Option<String>, Header, description = "`*` creates the mailbox only if it does not exist.")
    ),
    responses((status = 200, body = MailboxDetails)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: change_resources")))
)]
async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    headers: HeaderMap,
    JsonBody(settings): JsonBody<MailboxSettings>,
) -> Reply<MailboxDetails> {
    let mut draft = MailboxDraft::open(&state, tenant, &name).await?;
    draft.apply(settings)?;
    let is_create_only = headers.get(header::IF_NONE_MATCH).is_some_and(|value| value == "*");
    for other in TenantMailbox::list(&state, tenant).await? {
        // Two accounts for one folder would import every email twice.
        let is_same_source = other.settings.address.eq_ignore_ascii_case(&draft.settings.address)
            && other.settings.folder == draft.settings.folder;
        let conflicts = if other.account == name {
            is_create_only
        } else {
            is_same_source
        };
        if conflicts {
            let detail = format!("the mailbox `{}` already has this name or address", other.account);
            return Err(Problem::new(StatusCode::CONFLICT, "already_exists", detail));
        }
    }
    draft.save(&state, &admin.within(tenant), "").await?;
    details(&state, tenant, draft).await
}

/// Deletes a mailbox with its tokens and the secrets that were created for it.
///
/// Its conversations and the email on the server are kept.
///
/// # Errors
/// Returns `unknown_resource` if the mailbox does not exist, and `in_use` if another resource refers to it.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/mailboxes/{name}", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: change_resources")))
)]
async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Result<StatusCode, Problem> {
    let draft = MailboxDraft::existing(&state, tenant, &name).await?;
    draft.delete(&state, &admin.within(tenant)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Signs in to a mailbox's servers without sending or importing email.
///
/// With `settings`, the mailbox need not exist, and the `events:read` permission is also required. A failed check is
/// reported in the response's body.
///
/// # Errors
/// Returns `unknown_resource` if there are no settings to check, and `secret_required`, `invalid_address` or
/// `invalid_value` if they could not be saved.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/mailboxes/{name}/check", tag = "channels", request_body = MailboxCheckRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MailboxCheck)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
async fn check(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(request): JsonBody<MailboxCheckRequest>,
) -> Reply<MailboxCheck> {
    let draft = match request.settings {
        Some(settings) => {
            admin.within(tenant).require(Permission::EventsRead)?;
            let mut draft = MailboxDraft::open(&state, tenant, &name).await?;
            draft.apply(settings)?;
            draft
        }
        None => MailboxDraft::existing(&state, tenant, &name).await?,
    };
    let (account, settings) = (draft.account(&state).await?, &draft.settings);
    let receiving = async {
        match settings.imap {
            Some(_) => imap::check(settings, &account).await,
            None if state.extension::<AcceptsLmtp>().0 => Ok(()),
            None => {
                Err(MailboxErrorCode::LmtpDisabled.because("set `imap`, or ask the operator to set `node.lmtp_listen`"))
            }
        }
    };
    let (receiving, sending) = tokio::join!(receiving, SmtpClient::check(settings, &account));
    Ok(Json(MailboxCheck {
        receiving: receiving.err(),
        sending: sending.err(),
    }))
}

/// Sends a test email from a mailbox to itself.
///
/// Retrieve the mailbox until `test.received_ms` is set. The email does not start a conversation.
///
/// # Errors
/// Returns `unknown_resource` if the mailbox does not exist, and `invalid_address` if `copy_to` is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/mailboxes/{name}/test", tag = "channels", request_body = MailboxTestRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MailboxTest)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: test_connection")))
)]
async fn send_test(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(request): JsonBody<MailboxTestRequest>,
) -> Reply<MailboxTest> {
    let copy_to = request
        .copy_to
        .map(|address| address.parse::<lettre::Address>())
        .transpose();
    let copy_to =
        copy_to.map_err(|_| Problem::invalid("invalid_address", "/copy_to", "this is not a valid email address"))?;
    let draft = MailboxDraft::existing(&state, tenant, &name).await?;
    let (account, store) = (draft.account(&state).await?, MailboxStore::new(&state, tenant, &name));
    let test = test_email::send(&store, &draft.settings, &account, copy_to.map(Into::into)).await?;
    Ok(Json(test.into()))
}

/// Generates a 2048-bit RSA key, and signs the mailbox's email with it from now on.
///
/// Publish the DKIM record of the response. An existing key is replaced by one with a new selector. Also requires the
/// `events:read` permission.
///
/// # Errors
/// Returns `unknown_resource` if the mailbox does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/mailboxes/{name}/dkim", tag = "channels", request_body = MailboxDkimRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MailboxDetails)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: change_resources")))
)]
async fn generate_dkim(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    _: JsonBody<MailboxDkimRequest>,
) -> Reply<MailboxDetails> {
    let mut draft = MailboxDraft::existing(&state, tenant, &name).await?;
    let key = Secret {
        value: dns::generate_key(tenant).await?,
        // This host cannot exist (RFC 6761), so no other resource can send the key anywhere.
        hosts: vec!["dkim.invalid".to_owned()],
    };
    draft.settings.dkim = Some(Dkim {
        domain: dns::domain_of(&draft.settings.address),
        selector: format!("kaiwa-{:08x}", rand::random::<u32>()),
        secret: draft.add_secret(DKIM_KEY, key),
    });
    draft
        .save(&state, &admin.within(tenant), "Generated a DKIM key")
        .await?;
    details(&state, tenant, draft).await
}

async fn findings(state: &AppState, tenant: TenantId) -> Result<Vec<Finding>, Problem> {
    let (policy, agents) = routing_config(state, tenant).await?;
    channel_findings(state, tenant, &policy, &agents).await
}

async fn details(state: &AppState, tenant: TenantId, draft: MailboxDraft) -> Reply<MailboxDetails> {
    let findings = findings(state, tenant).await?;
    describe(state, tenant, draft.name, draft.settings, &findings)
        .await
        .map(Json)
}

async fn describe(
    state: &AppState,
    tenant: TenantId,
    name: String,
    settings: EmailService,
    findings: &[Finding],
) -> Result<MailboxDetails, Problem> {
    let mut stored = MailboxStore::new(state, tenant, &name).read().await?;
    let dkim_key = match &settings.dkim {
        Some(dkim) => state
            .resource::<Secret>(tenant, &dkim.secret)
            .await?
            .map(|key| key.value),
        None => None,
    };
    let is_new = engine::service::workspace::is_new(state, tenant).await?;
    let is_about_mailbox =
        |finding: &&Finding| matches!(&finding.spot.thing, FindingSubject::Channel(_, account) if *account == name);
    Ok(MailboxDetails {
        has_password: settings.password.is_some(),
        sign_in_required: oauth::needs_sign_in(&settings, &stored),
        warnings: findings.iter().filter(is_about_mailbox).map(Finding::to_body).collect(),
        test: stored.tests.pop().map(Into::into),
        health: stored.health,
        dns_records: dns::records(&settings, dkim_key.as_deref()),
        email_continuity: settings.email_continuity.unwrap_or(is_new),
        settings: settings.into(),
        name,
    })
}

impl From<TestRecord> for MailboxTest {
    fn from(test: TestRecord) -> Self {
        Self {
            started_ms: test.started_ms,
            error: test.error,
            received_ms: test.received_ms,
        }
    }
}
