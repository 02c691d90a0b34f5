//! Runs an unsaved flow without a conversation.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::measures::HandoffReason;
use engine::message_text::text_and_choices;
use engine::{AppState, Reply};
use policy::resources::{Flow, Resource};
use protocol::access::Identity;
use protocol::attribute::reserved::HANDOFF_REASON;
use protocol::attribute::{Attribute, attributes_in, attributes_out};
use protocol::frames::{Text, web_chat};
use routing::conversation::features::FlowState;
use routing::conversation::turn::{BotActions, BotOutcome};
use routing::ids::{QueueId, TenantId};
use routing::trust::{AttributeTrust, Trust};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::bots::flow::{self, Environment};
use crate::bots::talk::{BotTurn, TurnTrust, attribute};
use crate::bots::turn::{language_of, reply_language};

/// The total time that a flow's HTTP requests may take in one turn.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A request to test one turn of a bot flow.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FlowTestRequest {
    /// The definition of the flow to test. It does not need to be saved.
    flow: Flow,
    /// The customer's message.
    #[serde(default)]
    #[schema(max_length = 8000)]
    text: String,
    /// The `flow_state` of the previous response. Omit it to start the flow from its first step.
    flow_state: Option<FlowState>,
    /// The conversation attributes. To continue a test, pass the `attributes` of the previous response.
    #[serde(default)]
    attributes: BTreeMap<String, Attribute>,
    /// The names of the `staff.` attributes that are unverified. To continue a test, pass those of the previous response.
    #[serde(default)]
    #[schema(max_items = 200)]
    unverified: Vec<String>,
    /// If `true`, the test behaves as if the queue for handoffs to human agents is closed and has no agents.
    #[serde(default)]
    closed: bool,
}

/// The actions that the bot would take in the tested turn.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FlowTestResponse {
    /// The messages that the bot would send, in order.
    say: Vec<String>,
    /// The reply options offered with the bot's last message.
    choices: Vec<String>,
    /// The action that ends the turn: `wait` for a reply, `handoff` to a human agent, or `end` the conversation.
    then: &'static str,
    /// An internal note that explains an unplanned handoff, such as a flow error or the customer's request for a human
    /// agent.
    note: Option<String>,
    /// The reason that reports would record. `null` unless `then` is `handoff`.
    handoff_reason: Option<HandoffReason>,
    /// The indexes of the steps that ran in this turn, in order, starting with the step that was waiting.
    path: Vec<usize>,
    /// The index of the step at which the flow waits, ended or failed. `null` if no step ran.
    step: Option<usize>,
    /// The article that the bot sent in this turn.
    article: Option<FlowTestArticle>,
    /// The state to pass in the next request. `null` unless `then` is `wait`.
    flow_state: Option<FlowState>,
    /// The conversation attributes after the turn.
    attributes: BTreeMap<String, Attribute>,
    /// The names of the `staff.` attributes that derive from the customer's input.
    unverified: Vec<String>,
}

/// An article that a tested flow sent.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FlowTestArticle {
    /// The article's name.
    name: String,
    /// The confidence that the article answers the question, from 0 to 1.
    confidence: f32,
}

/// Checks a flow that is about to be tested, and records its use of secrets in the audit log.
pub(super) async fn check_and_audit(state: &AppState, by: &Identity, flow: &Flow) -> Result<(), Problem> {
    if let Some((field, why)) = flow.nested_error() {
        return Err(Problem::invalid("invalid_value", format!("/flow/{field}"), why));
    }
    if !flow.secrets.is_empty() {
        // No saved resource records where the secrets are sent.
        let names: Vec<_> = flow.secrets.values().cloned().collect();
        state
            .audit_change(by, "try_flow_with_secrets", names.join(", "))
            .await?;
    }
    Ok(())
}

/// Tests one turn of a bot flow.
///
/// No conversation is created, but the flow's HTTP requests are really sent.
///
/// # Errors
///
/// Returns 422 `invalid_value` if the flow is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/flows/try", tag = "automation", request_body = FlowTestRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = FlowTestResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("sometimes: try_flow_with_secrets")))
)]
pub(crate) async fn test_flow(
    State(state): State<AppState>,
    by: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(trial): JsonBody<FlowTestRequest>,
) -> Reply<FlowTestResponse> {
    check_and_audit(&state, &by.within(tenant), &trial.flow).await?;
    knowledge::catalog::refresh(&state, tenant).await?;
    let mut attributes = attributes_in(trial.attributes);
    if trial.flow_state.is_none() {
        let language = reply_language(&trial.text, &attributes).await;
        attributes.insert("language".to_owned(), attribute(&language));
    }
    let mut trust = AttributeTrust::new();
    for name in &trial.unverified {
        trust.set(name, Trust::Unverified);
    }
    let mut turn = BotTurn {
        tenant,
        channel: web_chat().0,
        language: language_of(&attributes).to_owned(),
        people: QueueId(0),
        messages: vec![trial.text],
        attributes,
        trust: TurnTrust::new(trust, true),
        moves: BotActions::default(),
        skipped: Default::default(),
        vote: None,
    };
    let environment = Environment {
        open: !trial.closed,
        staffed: !trial.closed,
        timeout: TIMEOUT,
    };
    let outcome = flow::run(&state, &trial.flow, environment, trial.flow_state, &mut turn).await?;
    if let Err(why) = &outcome.state {
        turn.hand_off_with_error(why);
    }
    let reason = turn
        .attributes
        .remove(HANDOFF_REASON)
        .map(|value| serde_json::json!(Attribute::from(&value)));
    let messages = turn
        .moves
        .messages
        .iter()
        .map(|body| text_and_choices(&Text::from(body)));
    let (say, mut choices): (Vec<_>, Vec<_>) = messages.unzip();
    Ok(axum::Json(FlowTestResponse {
        say,
        choices: choices.pop().unwrap_or_default(),
        then: match turn.moves.then {
            BotOutcome::Wait => "wait",
            BotOutcome::Handoff { .. } => "handoff",
            BotOutcome::Close { .. } => "end",
        },
        note: turn.moves.note.map(|note| note.text),
        handoff_reason: reason.and_then(|reason| serde_json::from_value(reason).ok()),
        step: outcome.path.last().copied(),
        path: outcome.path,
        article: outcome.article.map(|hit| FlowTestArticle {
            name: hit.name,
            confidence: hit.confidence,
        }),
        flow_state: outcome.state.ok().filter(|_| turn.moves.then == BotOutcome::Wait),
        attributes: attributes_out(&turn.attributes),
        unverified: turn.trust.all.iter().map(|(name, _)| name.to_owned()).collect(),
    }))
}
