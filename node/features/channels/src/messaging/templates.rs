//! The message templates of an account: a cache of the service's list, the routes that show it, and the check of a
//! message against it.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{PathParams, QueryParams};
use engine::service::commands;
use engine::{AppState, Reply, query, routes};
use policy::resources::ChannelAccount;
use protocol::messaging::{FilledTemplate, MessageTemplate};
use routing::ids::{ConversationId, TenantId};
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::health::{Observation, record_problem};
use super::state::AccountStore;
use crate::Account;
use crate::registry::{self, ActiveChannel};

/// How long a node uses a list before it asks the service again.
const CACHE_TTL: Duration = Duration::from_secs(600);
/// How long a node reports a failure before it asks the service again.
const FAILURE_TTL: Duration = Duration::from_secs(30);
/// The minimum time between two refreshes of an account that callers request from one node.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const UNAVAILABLE: &str = "templates_unavailable";

type Templates = Arc<Vec<MessageTemplate>>;
/// An account's tenant, name, revision of templates and options.
type ListKey = (TenantId, String, u64, String);

/// The templates of each account.
#[derive(Clone)]
pub(crate) struct TemplateCache {
    lists: TtlCache<ListKey, Templates>,
    failures: TtlCache<ListKey, Problem>,
    /// The accounts that were just refreshed, by tenant and name.
    refreshed: TtlCache<(TenantId, String), ()>,
}

impl Default for TemplateCache {
    fn default() -> Self {
        Self {
            lists: TtlCache::new(CACHE_TTL),
            failures: TtlCache::new(FAILURE_TTL),
            refreshed: TtlCache::new(REFRESH_INTERVAL),
        }
    }
}

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(conversation_templates))
        .routes(routes!(account_templates))
}

/// The message templates of a channel account.
#[derive(Serialize, ToSchema)]
struct MessageTemplateList {
    /// The name of the channel account. `null` if the conversation has none, as in a web chat.
    account: Option<String>,
    /// Whether the account's service has message templates.
    supported: bool,
    /// The templates in every language and status.
    templates: Vec<MessageTemplate>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct TemplateParams {
    /// Whether to ask the service again. Otherwise the list can be up to ten minutes old.
    refresh: Option<bool>,
}

/// Lists the message templates that can be sent in a conversation.
///
/// # Errors
/// Returns `unknown_conversation` if the caller cannot see the conversation, and `templates_unavailable` if the service
/// cannot be asked.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/templates", tag = "messages",
    params(("conversation" = String, Path, description = "The ID of the conversation."), TemplateParams),
    responses((status = 200, body = MessageTemplateList)),
    extensions(("x-permission" = json!("conversations:handle | conversations:write")), ("x-audit" = json!("none")))
)]
async fn conversation_templates(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(params): QueryParams<TemplateParams>,
) -> Reply<MessageTemplateList> {
    commands::readable(&*state.backend, &identity, conversation).await?;
    let to = state.query(identity.tenant, query::ReplyAddress(conversation)).await?;
    respond(&state, identity.tenant, to.map(|to| to.account.to_string()), params).await
}

/// Lists the message templates of a channel account, with which staff can start a conversation.
///
/// # Errors
/// Returns `unknown_channel` if the account does not exist, and `templates_unavailable` if the service cannot be asked.
#[utoipa::path(
    get, path = "/v1/channel-accounts/{name}/templates", tag = "messages",
    params(("name" = String, Path, description = "The name of the channel account."), TemplateParams),
    responses((status = 200, body = MessageTemplateList)),
    extensions(("x-permission" = json!("conversations:handle | conversations:write")), ("x-audit" = json!("none")))
)]
async fn account_templates(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(name): PathParams<String>,
    QueryParams(params): QueryParams<TemplateParams>,
) -> Reply<MessageTemplateList> {
    if state
        .resource::<ChannelAccount>(identity.tenant, &name)
        .await?
        .is_none()
    {
        return Err(Problem::not_found(
            "unknown_channel",
            format!("channel account `{name}` was not found"),
        ));
    }
    respond(&state, identity.tenant, Some(name), params).await
}

async fn respond(
    state: &AppState,
    tenant: TenantId,
    account: Option<String>,
    params: TemplateParams,
) -> Reply<MessageTemplateList> {
    let templates = list(state, tenant, account.as_deref(), params.refresh == Some(true)).await?;
    Ok(Json(MessageTemplateList {
        account,
        supported: templates.is_some(),
        templates: templates.map(Arc::unwrap_or_clone).unwrap_or_default(),
    }))
}

/// Makes every node ask the service for the account's templates again.
pub(crate) async fn invalidate(state: &AppState, tenant: TenantId, account: &str) {
    let store = AccountStore::new(state, tenant, account);
    // After a failure, the caches still expire.
    if let Err(problem) = store.update(|stored| stored.templates_revision += 1).await {
        tracing::info!(%tenant, account, reason = problem.detail, "failed to invalidate the cached message templates");
    }
}

/// Returns the templates of an account, or `None` if there is no account or its service has no templates.
async fn list(
    state: &AppState,
    tenant: TenantId,
    name: Option<&str>,
    refresh: bool,
) -> Result<Option<Templates>, Problem> {
    let Some(name) = name else { return Ok(None) };
    let settings = state.resource::<ChannelAccount>(tenant, name).await?;
    let Some(settings) = settings.filter(|settings| registry::capabilities(settings).templates) else {
        return Ok(None);
    };
    let cache = state.extension::<TemplateCache>();
    if refresh {
        let invalidation = async {
            invalidate(state, tenant, name).await;
            Ok::<(), Problem>(())
        };
        cache
            .refreshed
            .get_or_load((tenant, name.to_owned()), invalidation)
            .await?;
    }
    let store = AccountStore::new(state, tenant, name);
    // Other options may select another business account.
    let options = settings.driver_options().1.to_string();
    let key = (tenant, name.to_owned(), store.read().await?.templates_revision, options);
    let load = async {
        if let Some(problem) = cache.failures.get(&key).await {
            return Err(problem);
        }
        let account = Account::load(state, tenant, name, settings).await?;
        match fetch(&account).await {
            Ok(templates) => {
                Observation::Resolved(UNAVAILABLE).record(&store).await;
                Ok(Arc::new(templates))
            }
            Err(reason) => {
                let detail = format!("the message templates could not be loaded: {reason}");
                record_problem(state, tenant, name, UNAVAILABLE, &detail).await;
                let problem = Problem::unprocessable("templates_unavailable", detail);
                cache.failures.insert(key.clone(), problem.clone()).await;
                Err(problem)
            }
        }
    };
    cache.lists.get_or_load(key.clone(), load).await.map(Some)
}

async fn fetch(account: &Account) -> Result<Vec<MessageTemplate>, String> {
    let active = ActiveChannel::build(account)?;
    let adapter = active.channel.adapter().ok_or("the channel driver cannot list them")?;
    adapter.templates().await.map_err(|failure| failure.to_string())
}

pub(crate) fn unsupported() -> Problem {
    Problem::unprocessable(
        "templates_unsupported",
        "this channel has no message templates; send text instead",
    )
}

/// See [`ChannelDrivers::check_template`](engine::service::addresses::ChannelDrivers::check_template).
pub(crate) async fn check(
    state: &AppState,
    tenant: TenantId,
    account: Option<&str>,
    filled: &FilledTemplate,
) -> Result<Option<String>, Problem> {
    match Box::pin(list(state, tenant, account, false)).await {
        Ok(templates) => preview(&templates.ok_or_else(unsupported)?, filled).map(Some),
        // The service checks the template itself, and its refusal is shown in the conversation.
        Err(problem) if problem.code == UNAVAILABLE => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// Checks `filled` against the account's templates, and returns the text that the customer will see.
fn preview(templates: &[MessageTemplate], filled: &FilledTemplate) -> Result<String, Problem> {
    let FilledTemplate { name, language, values } = filled;
    let is_match = |template: &&MessageTemplate| template.name == *name && template.language == *language;
    let Some(template) = templates.iter().find(is_match) else {
        let detail = format!("the account has no template `{name}` in the language `{language}`");
        return Err(Problem::unprocessable("unknown_template", detail));
    };
    if template.status != "approved" || template.unsupported.is_some() {
        let detail = match &template.unsupported {
            Some(component) => format!("the template `{name}` has a `{component}`, which kaiwa cannot fill in"),
            None => format!(
                "the template `{name}` cannot be sent, because its status is `{}`",
                template.status
            ),
        };
        return Err(Problem::unprocessable("template_not_approved", detail));
    }
    let keys = || template.parameters.iter().map(|parameter| &parameter.key);
    let invalid = |detail: String| Err(Problem::unprocessable("invalid_template_values", detail));
    if let Some(key) = keys().find(|key| values.get(*key).is_none_or(|value| value.trim().is_empty())) {
        return invalid(format!("the template `{name}` needs a value for `{key}`"));
    }
    for (key, value) in values {
        if keys().all(|known| known != key) {
            return invalid(format!("the template `{name}` has no parameter `{key}`"));
        }
        if key.starts_with("media.") && !value.starts_with("https://") {
            return invalid(format!("`{key}` must be an HTTPS URL"));
        }
    }
    let header = template.header.as_deref().map(|text| fill(text, "header", filled));
    let texts = [
        header,
        Some(fill(&template.body, "body", filled)),
        template.footer.clone(),
    ];
    Ok(texts.into_iter().flatten().collect::<Vec<_>>().join("\n\n"))
}

/// Replaces the placeholders of one component in a single pass, so that values are never expanded.
fn fill(text: &str, component: &str, filled: &FilledTemplate) -> String {
    let mut pieces = text.split("{{");
    let mut output = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let placeholder = piece.split_once("}}").and_then(|(name, rest)| {
            let value = filled.values.get(&format!("{component}.{}", name.trim()))?;
            Some([value.as_str(), rest])
        });
        output.extend(placeholder.unwrap_or(["{{", piece]));
    }
    output
}
