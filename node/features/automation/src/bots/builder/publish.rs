//! Saves a bot together with its flow or AI agent, and waits until it answers.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::request_key::RequestKey;
use engine::service::resource_checks;
use engine::{AppState, Reply, query};
use policy::resources::{AiAgent, Bot, Flow, Resource, id_of};
use routing::command::Command;
use routing::ids::TenantId;
use routing::settings::resources::{ResourceChange, ResourceContent};
use routing::view::Presence;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use utoipa::ToSchema;

use super::drafts;

/// How long a request waits for the shard's leader to create and sign in the bot's agent.
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(3);
const SIGN_IN_POLL: Duration = Duration::from_millis(25);

/// A request to publish a bot.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PublishBotRequest {
    /// The bot's settings.
    bot: Bot,
    /// A flow to save under the name in `bot.flow`.
    flow: Option<Flow>,
    /// An AI agent to save under the name in `bot.ai_agent`.
    ai_agent: Option<AiAgent>,
    /// The bot's current version, or 0 for a new bot. If omitted, any version is replaced.
    version: Option<u64>,
    /// The version of the draft that is published. The draft is deleted unless it has changed since.
    draft_version: Option<u64>,
    /// A description for the version history.
    #[serde(default)]
    #[schema(max_length = 256)]
    note: String,
}

/// The result of publishing a bot.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PublishedBot {
    /// The new version of the bot and of its flow or AI agent.
    version: u64,
    /// Whether the bot answers new conversations. It is `false` if the bot or its agent is disabled, if it has no queues,
    /// or if it has not signed in within three seconds.
    live: bool,
}

/// Publishes a bot.
///
/// The bot and its flow or AI agent are saved in one atomic change. Conversations in progress keep the version of the
/// flow with which they started. To unpublish a bot, save it with `enabled` set to `false`. This route also requires the
/// `events:read` permission.
///
/// # Errors
///
/// Returns 409 `stale_version` if the bot has changed since `version`, 409 `already_exists` if a member has its name or
/// another bot answers in the same queue and channel, or 422 `invalid_value` if a setting or step is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/bots/{name}/publish", tag = "automation", request_body = PublishBotRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the bot.")),
    responses((status = 200, body = PublishedBot)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: change_resources")))
)]
pub(crate) async fn publish_bot(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    key: RequestKey,
    JsonBody(request): JsonBody<PublishBotRequest>,
) -> Reply<PublishedBot> {
    let (identity, bot) = (admin.within(tenant), request.bot);
    let mut changes = vec![ResourceChange {
        expected: request.version,
        ..change(Some(&name), &bot)?
    }];
    if let Some(flow) = &request.flow {
        changes.push(change(bot.flow.as_ref(), flow)?);
    }
    if let Some(agent) = &request.ai_agent {
        changes.push(change(bot.ai_agent.as_ref(), agent)?);
    }
    resource_checks::check(&state, &identity, &changes)
        .await
        .map_err(|problem| relocate(problem, &changes))?;
    let command = Command::ChangeResources {
        changes: changes.clone(),
        by: identity.principal(),
        note: request.note,
    };
    let saved = state.submit(&identity, key, command).await;
    let Json(receipt) = saved.map_err(|problem| relocate(problem, &changes))?;
    if let Some(version) = request.draft_version {
        drafts::delete_published(&state, tenant, &name, version).await?;
    }
    Ok(Json(PublishedBot {
        version: receipt.seq.ok_or_else(Problem::internal)?,
        live: bot.enabled && wait_until_live(&state, tenant, &name, &bot).await?,
    }))
}

/// Validates a resource, which the request holds in the field that is named after its kind.
fn change<T: Resource>(name: Option<&String>, resource: &T) -> Result<ResourceChange, Problem> {
    let kind = T::KIND;
    let name = name.ok_or_else(|| {
        Problem::invalid(
            "missing_field",
            format!("/bot/{kind}"),
            format!("`{kind}` requires a name in `bot.{kind}`"),
        )
    })?;
    let error = resource
        .validation_error()
        .map(|(field, detail)| (field.to_owned(), detail));
    if let Some((field, detail)) = error.or_else(|| resource.nested_error()) {
        return Err(Problem::invalid("invalid_value", format!("/{kind}/{field}"), detail));
    }
    let body = serde_json::to_string(resource).map_err(|_| Problem::internal())?;
    Ok(ResourceChange {
        resource: id_of::<T>(name),
        expected: None,
        content: Some(ResourceContent {
            body: body.into(),
            needs: resource.needs(),
        }),
    })
}

/// Converts pointers into a batch of changes to pointers into the request.
fn relocate(mut problem: Problem, changes: &[ResourceChange]) -> Problem {
    for error in &mut problem.errors {
        for (index, change) in changes.iter().enumerate() {
            error.pointer = error
                .pointer
                .replacen(&format!("changes/{index}/resource"), &change.resource.kind, 1);
        }
    }
    problem
}

async fn wait_until_live(state: &AppState, tenant: TenantId, name: &str, bot: &Bot) -> Result<bool, Problem> {
    let deadline = Instant::now() + SIGN_IN_TIMEOUT;
    while Instant::now() < deadline {
        let agent = state.query(tenant, query::AgentByName(name.to_owned())).await?;
        let agent = agent.filter(|agent| agent.settings.is_bot());
        if bot.queues.is_empty() && agent.as_ref().is_none_or(|agent| agent.settings.queues.is_empty()) {
            break;
        }
        if agent.is_some_and(|agent| agent.presence == Presence::Available) {
            return Ok(true);
        }
        sleep(SIGN_IN_POLL).await;
    }
    Ok(false)
}
