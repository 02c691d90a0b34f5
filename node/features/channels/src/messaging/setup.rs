//! The API with which an administrator connects an account on a messaging service, checks it and tests it.
//!
//! An account is a `channel` resource. These routes take credentials directly, and manage the `secret` resources for
//! them.

mod draft;
mod model;

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use engine::executor::list_resources;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::commands;
use engine::service::reads::{channel_findings, routing_config};
use engine::{AppState, Reply, query, routes};
use messaging::{Adapter, Failure, Service, services};
use policy::lint::{Finding, FindingSubject};
use policy::resources::{ChannelAccount, Resource};
use protocol::access::Permission;
use protocol::limits::PAGE_MAX;
use routing::command::Author;
use routing::event::EntryKind;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use tokio::time::timeout;
use utoipa_axum::router::OpenApiRouter;

use self::draft::{AccountDraft, pointer};
use self::model::{
    MessagingAccount, MessagingAccountList, MessagingAccountSettings, MessagingCheck, MessagingCheckError,
    MessagingCheckRequest, MessagingServiceList, MessagingTest, MessagingTestMessage, MessagingTestParams,
    MessagingWebhookRequest,
};
use super::state::{AccountState, AccountStore, MessagingProfile};
use crate::webhook_url;

/// The timeout of a check, which can consist of several requests.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_messaging_services))
        .routes(routes!(list_messaging_accounts))
        .routes(routes!(
            get_messaging_account,
            put_messaging_account,
            delete_messaging_account
        ))
        .routes(routes!(check_messaging_account))
        .routes(routes!(register_messaging_webhook))
        .routes(routes!(dismiss_messaging_problems))
        .routes(routes!(await_messaging_test))
}

/// Lists the messaging services with their settings and capabilities.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/messaging-services", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = MessagingServiceList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn list_messaging_services(_: Administrator) -> Json<MessagingServiceList> {
    let services = services::ALL.into_iter().map(Into::into).collect();
    Json(MessagingServiceList { services })
}

/// Lists a tenant's accounts on messaging services with their health.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/messaging-accounts", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = MessagingAccountList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn list_messaging_accounts(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<MessagingAccountList> {
    let findings = findings(&state, tenant).await?;
    let mut accounts = Vec::new();
    for draft in saved_accounts(&state, tenant).await? {
        accounts.push(describe(&state, tenant, draft, &findings).await?);
    }
    Ok(Json(MessagingAccountList { accounts }))
}

/// Retrieves an account on a messaging service with its health.
///
/// # Errors
/// Returns `unknown_resource` if the account does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MessagingAccount)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn get_messaging_account(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<MessagingAccount> {
    details(&state, tenant, AccountDraft::existing(&state, tenant, &name).await?).await
}

/// Connects an account on a messaging service, or changes its settings.
///
/// The settings are first checked with the service. Credentials are stored as secrets that can be sent only to the
/// service's hosts. To only create, send `If-None-Match: *`. Also requires the `events:read` permission.
///
/// # Errors
/// Returns `check_failed` if the service does not accept the settings, `secret_required` if a server changes and a secret
/// is not sent again, and `already_exists` if the name or the business account is taken. Returns `unknown_driver`,
/// `missing_field`, `unknown_field`, `invalid_value` or `destination_not_allowed` for a wrong setting.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}", tag = "channels", request_body = MessagingAccountSettings,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account."),
        ("If-None-Match" = Option<String>, Header, description = "`*` creates the account only if it does not exist.")
    ),
    responses((status = 200, body = MessagingAccount)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: change_resources")))
)]
async fn put_messaging_account(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    headers: HeaderMap,
    JsonBody(settings): JsonBody<MessagingAccountSettings>,
) -> Reply<MessagingAccount> {
    let identity = admin.within(tenant);
    identity.require(Permission::EventsRead)?;
    let mut draft = AccountDraft::with_settings(&state, tenant, &name, settings).await?;
    if draft.version > 0 && headers.get(header::IF_NONE_MATCH).is_some_and(|value| value == "*") {
        return Err(taken(&name, "name"));
    }
    let check = run_check(draft.service, &*draft.adapter(&state).await?).await;
    if let Some(error) = check.error {
        return Err(Problem::invalid(
            "check_failed",
            error.field.map_or_else(|| "/values".to_owned(), pointer),
            error.detail,
        ));
    }
    for (key, value) in check.discovered {
        draft.driver.options.entry(key).or_insert(value.into());
    }
    let handle = check.profile.as_ref().and_then(|profile| profile.handle.as_deref());
    check_unique(&state, tenant, &draft, handle).await?;
    draft.save(&state, &identity).await?;
    // The response must show the generated secrets even if this update fails.
    let store = AccountStore::new(&state, tenant, &name);
    let is_new_secret = !draft.generated.is_empty();
    let refresh = |stored: &mut AccountState| {
        let is_other_account = stored
            .profile
            .as_ref()
            .is_some_and(|old| old.handle.as_deref() != handle);
        stored.profile.clone_from(&check.profile);
        stored.channel_health.problems.clear();
        stored.templates_revision += 1;
        stored
            .webhook_registered_ms
            .take_if(|_| is_new_secret || is_other_account);
    };
    let _ = store.update(refresh).await;
    details(&state, tenant, draft).await
}

/// Deletes an account on a messaging service with the secrets that were created for it.
///
/// Its conversations are kept. Its webhook stays registered with the service.
///
/// # Errors
/// Returns `unknown_resource` if the account does not exist, and `in_use` if another resource refers to it.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: change_resources")))
)]
async fn delete_messaging_account(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Result<StatusCode, Problem> {
    let draft = AccountDraft::existing(&state, tenant, &name).await?;
    draft.delete(&state, &admin.within(tenant)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Checks an account's credentials with its messaging service, without saving or sending anything.
///
/// With `settings`, the account need not exist, and the `events:read` permission is also required. A failed check is
/// reported in the response's body.
///
/// # Errors
/// Returns `unknown_resource` if there are no settings to check. Returns `secret_required`, `unknown_driver`,
/// `missing_field`, `unknown_field`, `invalid_value` or `destination_not_allowed` if they could not be saved.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}/check", tag = "channels", request_body = MessagingCheckRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MessagingCheck)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
async fn check_messaging_account(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(request): JsonBody<MessagingCheckRequest>,
) -> Reply<MessagingCheck> {
    let draft = match request.settings {
        Some(settings) => {
            admin.within(tenant).require(Permission::EventsRead)?;
            AccountDraft::with_settings(&state, tenant, &name, settings).await?
        }
        None => AccountDraft::existing(&state, tenant, &name).await?,
    };
    let adapter = draft.adapter(&state).await?;
    Ok(Json(run_check(draft.service, &*adapter).await))
}

/// Registers an account's webhook URL with its messaging service.
///
/// # Errors
/// Returns `unknown_resource` if the account does not exist, and `registration_failed` if the service refuses the URL or
/// has no API for it.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}/webhook", tag = "channels", request_body = MessagingWebhookRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 200, body = MessagingAccount)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: register_messaging_webhook")))
)]
async fn register_messaging_webhook(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    _: JsonBody<MessagingWebhookRequest>,
) -> Reply<MessagingAccount> {
    let draft = AccountDraft::existing(&state, tenant, &name).await?;
    let adapter = draft.adapter(&state).await?;
    let registered = adapter.register_webhook().await;
    registered.map_err(|failure| Problem::unprocessable("registration_failed", failure.to_string()))?;
    let (store, now_ms) = (AccountStore::new(&state, tenant, &name), now_ms());
    store
        .update(|stored| stored.webhook_registered_ms = Some(now_ms))
        .await?;
    details(&state, tenant, draft).await
}

/// Dismisses the problems of an account on a messaging service.
///
/// A problem appears again when it recurs. The problem `misconfigured` remains until the settings are corrected.
///
/// # Errors
/// Returns `unknown_resource` if the account does not exist.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}/problems", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
async fn dismiss_messaging_problems(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Result<StatusCode, Problem> {
    AccountDraft::existing(&state, tenant, &name).await?;
    let dismiss = |stored: &mut AccountState| {
        let problems = &mut stored.channel_health.problems;
        problems.retain(|problem| problem.code == protocol::channel_health::MISCONFIGURED);
    };
    AccountStore::new(&state, tenant, &name).update(dismiss).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Looks for a test message to an account on a messaging service.
///
/// Call this without `cursor`, write to the account from a phone, and repeat the call with the latest `cursor` until
/// `message` is set. Read and answer that message like any other.
///
/// # Errors
/// Returns `unknown_resource` if the account does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/messaging-accounts/{name}/test", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the channel account."), MessagingTestParams),
    responses((status = 200, body = MessagingTest)),
    extensions(("x-permission" = json!("conversations:read")), ("x-audit" = json!("none")))
)]
async fn await_messaging_test(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    QueryParams(params): QueryParams<MessagingTestParams>,
) -> Reply<MessagingTest> {
    AccountDraft::existing(&state, tenant, &name).await?;
    let identity = admin.within(tenant);
    let (after, limit) = params.cursor.map_or((0, 1), |cursor| (cursor, PAGE_MAX));
    let page = state.query(tenant, query::Feed { after, limit }).await?;
    let mut test = MessagingTest {
        cursor: params.cursor.unwrap_or(page.last),
        message: None,
    };
    if params.cursor.is_none() {
        return Ok(Json(test));
    }
    for record in page.items {
        test.cursor = record.number;
        let Some(entry) = record.entry else { continue };
        if !matches!(
            entry.kind,
            EntryKind::Message {
                author: Author::Customer,
                ..
            }
        ) {
            continue;
        }
        let (conversation, seq) = (entry.conversation, entry.seq);
        let to = state.query(tenant, query::ReplyAddress(conversation)).await?;
        if to.is_some_and(|to| *to.account == *name)
            && commands::readable(&*state.backend, &identity, conversation)
                .await
                .is_ok()
        {
            test.message = Some(MessagingTestMessage { conversation, seq });
            break;
        }
    }
    Ok(Json(test))
}

async fn run_check(service: &Service, adapter: &dyn Adapter) -> MessagingCheck {
    let result = timeout(CHECK_TIMEOUT, adapter.check()).await;
    match result.unwrap_or_else(|_| Err(Failure::retry(format!("{} did not respond in time", service.title)))) {
        Ok(info) => MessagingCheck {
            discovered: info
                .discovered
                .into_iter()
                .map(|(key, value)| (key.to_owned(), value))
                .collect(),
            profile: Some(MessagingProfile {
                name: info.name,
                handle: info.handle,
                chat_url: info.chat_url,
            }),
            error: None,
        },
        Err(failure) => {
            let is_rejected = matches!(failure, Failure::Account(_) | Failure::Permanent(_));
            let detail = failure.to_string();
            let error = MessagingCheckError {
                code: if is_rejected { "rejected" } else { "unreachable" },
                field: named_field(service, &detail).filter(|_| is_rejected),
                detail,
            };
            MessagingCheck {
                error: Some(error),
                ..MessagingCheck::default()
            }
        }
    }
}

/// Returns the field that an explanation names, as in `access_token` or "access token". The longest key wins.
fn named_field(service: &Service, detail: &str) -> Option<&'static str> {
    let detail = detail.to_lowercase().replace(' ', "_");
    let keys = service.fields.iter().map(|field| field.key);
    keys.filter(|key| detail.contains(*key)).max_by_key(|key| key.len())
}

/// Rejects a second account for the same business number or page, because its events could go to either.
/// On a service without account IDs, `handle` is compared with the other accounts' stored profiles instead.
async fn check_unique(
    state: &AppState,
    tenant: TenantId,
    draft: &AccountDraft,
    handle: Option<&str>,
) -> Result<(), Problem> {
    let adapter = draft.adapter(state).await?;
    for other in saved_accounts(state, tenant).await? {
        if other.name == draft.name || other.service.id != draft.service.id {
            continue;
        }
        let is_same = match (adapter.account_id(), handle) {
            (Some(id), _) => other
                .adapter(state)
                .await
                .is_ok_and(|other| other.account_id() == Some(id)),
            (None, Some(handle)) => {
                let stored = AccountStore::new(state, tenant, &other.name).read().await?;
                stored
                    .profile
                    .is_some_and(|profile| profile.handle.as_deref() == Some(handle))
            }
            (None, None) => false,
        };
        if is_same {
            return Err(taken(&other.name, "business account"));
        }
    }
    Ok(())
}

fn taken(name: &str, what: &str) -> Problem {
    let detail = format!("the channel account `{name}` already has this {what}");
    Problem::new(StatusCode::CONFLICT, "already_exists", detail)
}

async fn saved_accounts(state: &AppState, tenant: TenantId) -> Result<Vec<AccountDraft>, Problem> {
    let resources = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
    let drafts = resources.into_iter().filter_map(|stored| {
        let account = serde_json::from_str(stored.body.as_deref()?).ok()?;
        AccountDraft::of(tenant, &stored.resource.name, stored.version, account)
    });
    Ok(drafts.collect())
}

async fn findings(state: &AppState, tenant: TenantId) -> Result<Vec<Finding>, Problem> {
    let (policy, agents) = routing_config(state, tenant).await?;
    channel_findings(state, tenant, &policy, &agents).await
}

async fn details(state: &AppState, tenant: TenantId, draft: AccountDraft) -> Reply<MessagingAccount> {
    let findings = findings(state, tenant).await?;
    describe(state, tenant, draft, &findings).await.map(Json)
}

async fn describe(
    state: &AppState,
    tenant: TenantId,
    draft: AccountDraft,
    findings: &[Finding],
) -> Result<MessagingAccount, Problem> {
    let stored = AccountStore::new(state, tenant, &draft.name).read().await?;
    let ChannelAccount { channel, paused, .. } = draft.resource();
    let is_about_account = |finding: &&Finding| matches!(&finding.spot.thing, FindingSubject::Channel(_, account) if *account == draft.name);
    let warnings = findings.iter().filter(is_about_account).map(Finding::to_body).collect();
    let options = draft.driver.options.into_iter();
    Ok(MessagingAccount {
        service: draft.service.id,
        channel,
        paused,
        values: options
            .filter_map(|(key, value)| Some((key, value.as_str()?.to_owned())))
            .collect(),
        secrets: draft.driver.secrets.into_keys().collect(),
        generated: draft.generated,
        webhook_url: (!draft.service.capabilities.uses_connection).then(|| webhook_url(state, tenant, &draft.name)),
        webhook_registered_ms: stored.webhook_registered_ms,
        profile: stored.profile,
        health: stored.channel_health.current(now_ms()),
        warnings,
        name: draft.name,
    })
}
