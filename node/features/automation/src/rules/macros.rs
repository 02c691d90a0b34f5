//! The route that applies a macro.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::request_key::RequestKey;
use engine::service::update::authorize_update;
use engine::service::usage;
use engine::{AppState, Reply};
use policy::resources::{AutomationAction, Macro, id_of};
use protocol::access::{Action, permit, permit_on};
use protocol::conversation::Conversation;
use routing::command::Command;
use routing::helpdesk::Editor;
use routing::ids::ConversationId;
use routing::platform::automation::{AutomationCommand, MacroRun, Plan, Step};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::planner::Planner;
use super::rule::Context;

/// A request to apply a macro.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MacroRequest {
    /// The name of a `macro` resource.
    #[serde(rename = "macro")]
    #[schema(min_length = 1, max_length = 64, example = "refund")]
    pub name: String,
    /// Whether to return the macro's reply as `draft` instead of sending it.
    #[serde(default)]
    pub draft_reply: bool,
}

/// The result of a macro.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct MacroResponse {
    /// The conversation after the macro.
    pub conversation: Conversation,
    /// The text of the reply that was not sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub draft: Option<String>,
}

/// Applies a macro to a conversation.
///
/// Each action needs the permission that the caller would need to do it by hand. If one fails, none is applied.
///
/// # Errors
/// Returns `unknown_resource` if the macro does not exist, and `invalid_value` if a template needs a missing value. Otherwise
/// fails like an update of the conversation.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/macros", tag = "automation", request_body = MacroRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = MacroResponse)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write | conversations:manage")),
        ("x-audit" = json!("always: run_macro"))
    )
)]
pub(super) async fn apply_macro(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    key: RequestKey,
    JsonBody(request): JsonBody<MacroRequest>,
) -> Reply<MacroResponse> {
    let mut view = state.authorize(&identity, Action::Read, conversation).await?;
    view.undo_by = None;
    let unknown = || {
        Problem::not_found(
            "unknown_resource",
            format!("the macro `{}` was not found", request.name),
        )
        .at("/macro")
    };
    let Macro { title, actions } = state
        .resource::<Macro>(identity.tenant, &request.name)
        .await?
        .ok_or_else(unknown)?;
    let context = Context::of(view.clone(), None);
    let planner = Planner::new(&state, &identity, &context, None, &actions).await?;
    let (mut steps, mut draft, mut supervising) = (Vec::new(), None, true);
    for action in &actions {
        match action {
            AutomationAction::Reply { text } if request.draft_reply => {
                draft = Some(planner.render(text)?);
                continue;
            }
            // The state checks that the caller is the assignee by then.
            AutomationAction::Reply { .. } => permit(&identity, Action::PostMessage)?,
            AutomationAction::AddNote { .. } => permit_on(&identity, Action::PostNote, &view)?,
            _ => supervising &= authorize_update(&identity, &view, &planner.update(action)?)?,
        }
        if *action == AutomationAction::AssignToMe {
            view.assignee = identity.agent();
        }
        steps.push(Step {
            action: action.name(),
            operation: planner.operation(action).await?,
        });
    }
    let (resource, mut is_repeated) = (id_of::<Macro>(&request.name), false);
    if !steps.is_empty() {
        let run = MacroRun {
            plan: Plan {
                name: request.name,
                title,
                steps,
            },
            conversation,
            editor: Editor {
                by: identity.principal(),
                supervising,
            },
            may_write: identity.has_authority_over(Action::PostMessage, &view),
        };
        let command = Command::Automation(Box::new(AutomationCommand::RunMacro(run)));
        is_repeated = state.submit(&identity, key, command).await?.repeated;
        view = state.view(identity.tenant, conversation).await?;
    }
    // The macro has run, so a failure to count it must not make the caller run it again.
    if !is_repeated && let Err(problem) = Box::pin(usage::count(&state, identity.tenant, &resource)).await {
        tracing::warn!(tenant = %identity.tenant, code = %problem.code, "failed to count the use of a macro");
    }
    Ok(axum::Json(MacroResponse {
        conversation: state.render_conversation(&identity, &view),
        draft,
    }))
}
