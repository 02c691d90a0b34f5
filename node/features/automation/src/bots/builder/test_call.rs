//! Runs an unsaved flow as an IVR, without a phone call.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply};
use futures::future::BoxFuture;
use policy::resources::{Flow, FlowInput, FlowSendMessage};
use protocol::attribute::{Attribute, attributes_in, attributes_out};
use routing::ids::{QueueId, TenantId};
use routing::trust::AttributeTrust;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::test_chat::check_and_audit;
use crate::bots::flow::call::{
    Call, CallAction, CallAttributes, CallHost, CallPrompt, CallState, CallerInput, QueueStatus,
};

/// The maximum number of HTTP requests that one test request sends.
const LOOKUPS_MAX: usize = 8;

/// A request to test one turn of an IVR flow.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CallTestRequest {
    /// The flow to test. It does not need to be saved.
    flow: Flow,
    /// The `state` of the previous response. Omit it to start a call.
    state: Option<String>,
    /// The keys that the caller presses, without the terminator.
    #[schema(max_length = 64)]
    keys: Option<String>,
    /// What the caller says. Without `keys` and `speech`, the question times out.
    #[schema(max_length = 1000)]
    speech: Option<String>,
    /// Whether all queues are closed. Otherwise the caller is second in line, with a wait of two minutes.
    #[serde(default)]
    closed: bool,
    /// The language code of the voice line. Defaults to `en`.
    #[schema(max_length = 12)]
    language: Option<String>,
    /// The attributes with which the call arrives, such as `phone`. Pass the same ones in every turn.
    #[serde(default)]
    attributes: BTreeMap<String, Attribute>,
}

/// What the IVR would do in the tested turn.
#[derive(Serialize, ToSchema)]
pub(crate) struct CallTestResponse {
    /// What the caller would hear, in order.
    prompts: Vec<CallPrompt>,
    /// The action that ends the turn: `collect`, `queue`, `callback`, `voicemail` or `end`.
    then: &'static str,
    /// How the caller answers. `null` unless `then` is `collect`.
    input: Option<FlowInput>,
    /// The queue that the flow has chosen, or `null` if the routing rules choose.
    queue: Option<QueueId>,
    /// The text message that the caller would receive.
    message: Option<String>,
    /// Why the flow failed, if it did.
    error: Option<String>,
    /// The indexes of the steps that ran in this turn, in order.
    path: Vec<usize>,
    /// The index of the step at which the flow waits, ended or failed. `null` if no step ran.
    step: Option<usize>,
    /// The opaque state to pass in the next request. `null` unless `then` is `collect`.
    state: Option<String>,
    /// The attributes that the flow has set.
    attributes: BTreeMap<String, Attribute>,
}

/// A voice line on which every callback and text message succeeds, and nothing is sent.
struct SimulatedLine {
    open: bool,
    message: OnceLock<String>,
}

impl CallHost for SimulatedLine {
    fn queue_status<'a>(
        &'a self,
        _: &'a CallAttributes,
        _: &'a AttributeTrust,
        _: Option<QueueId>,
    ) -> BoxFuture<'a, Result<QueueStatus, Problem>> {
        Box::pin(async move {
            Ok(QueueStatus {
                open: self.open,
                staffed: self.open,
                admits: self.open,
                opens_ms: (!self.open).then(runtime::clock::now_ms),
                position: 2,
                wait_ms: self.open.then_some(120_000),
            })
        })
    }

    fn callback_number(&self, number: Option<String>) -> BoxFuture<'_, Result<Option<String>, Problem>> {
        Box::pin(async move { Ok(Some(number.unwrap_or_default())) })
    }

    fn send_message<'a>(
        &'a self,
        _: &'a FlowSendMessage,
        text: String,
        _: &'a CallAttributes,
        _: Option<QueueId>,
    ) -> BoxFuture<'a, Result<Result<(), String>, Problem>> {
        Box::pin(async move {
            self.message.get_or_init(|| text);
            Ok(Ok(()))
        })
    }
}

/// Tests one turn of an IVR flow.
///
/// No call is placed and no text message is sent, but the flow's HTTP requests are really sent.
///
/// # Errors
///
/// Returns 422 `invalid_value` if the flow or the state is invalid, or if the flow sends more than eight HTTP requests
/// without asking a question.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/flows/try-call", tag = "automation", request_body = CallTestRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")), responses((status = 200, body = CallTestResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("sometimes: try_flow_with_secrets")))
)]
pub(crate) async fn test_call_flow(
    State(app): State<AppState>,
    by: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<CallTestRequest>,
) -> Reply<CallTestResponse> {
    check_and_audit(&app, &by.within(tenant), &request.flow).await?;
    let mut state: CallState = match &request.state {
        Some(state) => serde_json::from_str(state)
            .map_err(|_| Problem::invalid("invalid_value", "/state", "pass the `state` of the previous response"))?,
        None => CallState::default(),
    };
    let (keys, speech) = (
        request.keys.map(CallerInput::Keys),
        request.speech.map(CallerInput::Speech),
    );
    let mut input = keys.or(speech);
    let line = SimulatedLine {
        open: !request.closed,
        message: OnceLock::new(),
    };
    let call = Call {
        tenant,
        flow: &request.flow,
        host: &line,
        attributes: &attributes_in(request.attributes),
        language: request.language.as_deref().unwrap_or("en"),
    };
    let (mut prompts, mut path) = (Vec::new(), Vec::new());
    for _ in 0..=LOOKUPS_MAX {
        let turn = call.turn(&app, state, input.take().unwrap_or_default()).await?;
        state = turn.state;
        prompts.extend(turn.prompts);
        path.extend(turn.path);
        let (then, input) = match turn.action {
            CallAction::Continue => continue,
            CallAction::Collect(input) => ("collect", Some(input)),
            CallAction::Queue(_) => ("queue", None),
            CallAction::Callback { .. } => ("callback", None),
            CallAction::Voicemail => ("voicemail", None),
            CallAction::End => ("end", None),
        };
        path.dedup();
        return Ok(Json(CallTestResponse {
            prompts,
            then,
            state: serde_json::to_string(&state).ok().filter(|_| input.is_some()),
            input,
            queue: state.queue,
            message: line.message.get().cloned(),
            error: state.error,
            step: path.last().copied(),
            path,
            attributes: attributes_out(&state.attributes),
        }));
    }
    let detail = format!("a test sends at most {LOOKUPS_MAX} HTTP requests without asking a question");
    Err(Problem::invalid("invalid_value", "/flow", detail))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_value_from_the_caller_id_is_unverified() {
        let rig = crate::tests::rig().await;
        let steps = json!([{ "set": { "caller": "attributes.phone", "plan": "'gold'" } }, { "voicemail": {} }]);
        let call = Call {
            tenant: testing::OWN_TENANT,
            flow: &serde_json::from_value(json!({ "voice": true, "steps": steps })).unwrap(),
            host: &SimulatedLine {
                open: true,
                message: OnceLock::new(),
            },
            attributes: &[("phone".to_owned(), crate::bots::talk::attribute("+819012345678"))].into(),
            language: "en",
        };
        let turn = call.turn(&rig.state, CallState::default(), CallerInput::Silence);
        let trust = turn.await.unwrap().state.trust();
        let unverified = routing::trust::Trust::Unverified;
        assert_eq!(Vec::from_iter(trust.iter()), [("staff.caller", unverified)]);
    }

    /// The endpoint refuses such a flow, so only one that was saved under 1.0 gets this far.
    #[tokio::test]
    async fn a_call_reports_a_reserved_attribute_that_its_flow_skipped() {
        let rig = crate::tests::rig().await;
        let steps = json!([{ "set": { "transcript_of": "'x'", "plan": "'gold'" } }, { "voicemail": {} }]);
        let call = Call {
            tenant: testing::OWN_TENANT,
            flow: &serde_json::from_value(json!({ "voice": true, "steps": steps })).unwrap(),
            host: &SimulatedLine {
                open: true,
                message: OnceLock::new(),
            },
            attributes: &CallAttributes::new(),
            language: "en",
        };
        let turn = call.turn(&rig.state, CallState::default(), CallerInput::Silence);
        let turn = turn.await.unwrap();
        assert!(turn.action == CallAction::Voicemail);
        assert_eq!(Vec::from_iter(turn.state.attributes.keys()), ["staff.plan"]);
        assert_eq!(turn.state.error, None, "the flow did not fail");
        assert_eq!(Vec::from_iter(turn.state.skipped), ["staff.transcript_of"]);
    }
}
