//! Connects a voice line to the flow interpreter.
//!
//! A call gets its conversation when it leaves the IVR. Routing rules therefore see the caller's answers, and time in
//! a menu does not count as waiting.

mod host;
pub(crate) mod prompts;

use std::time::Duration;

use automation::bots::flow::call::{Call, CallAction, CallPrompt, CallState, CallerInput, selected_language};
use axum::Json;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use call_control::ivr::{IvrInput, IvrNext, IvrPrompt, IvrRequest, IvrResult, IvrTurn, PromptSource};
use call_control::{CallPlan, CallReport, CallStage};
use engine::http::input::JsonBody;
use engine::service::commands::Start;
use engine::{AppState, Reply, query, routes};
use policy::resources::{Flow, id_of};
use policy::rules::RoutingOverrides;
use protocol::attribute::reserved::{self, Writer};
use protocol::frames::{ScheduledFor, Text};
use routing::command::{TOKEN_ATTRIBUTES, Value};
use routing::conversation::channels::IVR_OUTCOME;
use routing::ids::QueueId;
use routing::limits::{ATTRIBUTE_VALUE_MAX_BYTES, LAST_AGENT_WAIT_MS};
use routing::settings::{Classification, Preference};
use runtime::metrics::voice::event;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa_axum::router::OpenApiRouter;

use super::AuthenticatedLine;
use crate::speech::Speech;

/// The attribute that lists the named steps that the caller went through.
const PATH: &str = reserved::IVR_PATH;
/// The attribute that says why the IVR failed, and which attributes it skipped.
const ERROR: &str = reserved::IVR_ERROR;
const RECOGNITION_TIMEOUT: Duration = Duration::from_secs(15);
/// The size limit for a request, which can contain ten seconds of speech.
const REQUEST_MAX_BYTES: usize = 1 << 20;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(run_ivr_turn))
        .routes(routes!(prompts::get_prompt_audio))
}

/// The state that a bridge holds for a call in the IVR.
#[derive(Default, Serialize, Deserialize)]
struct Session {
    /// The name and version of the flow with which the call started.
    flow: Option<(String, u64)>,
    /// The first queue that the flow names. It takes the call if neither the flow nor a routing rule chooses one.
    fallback: Option<QueueId>,
    call: CallState,
    action: CallAction,
}

impl Session {
    /// Parses a state. One that cannot be read starts over, so that the caller is still served.
    fn parse(state: Option<&str>) -> Self {
        let mut session: Self = state
            .and_then(|state| serde_json::from_str(state).ok())
            .unwrap_or_default();
        // The state comes from a bridge, which may set no more than a flow. A 1.0 node may also have written it.
        let is_reserved =
            |name: &str| name.starts_with(TOKEN_ATTRIBUTES) || reserved::check(Writer::Bot, name).is_err();
        let removed = session.call.attributes.extract_if(.., |name, _| is_reserved(name));
        session.call.skipped.extend(removed.map(|(name, _)| name));
        session
    }

    /// Returns the final state of a call. A caller whom the IVR could not serve enters the queue.
    fn finished(result: &IvrResult) -> Self {
        let mut session = Self::parse(result.state.as_deref());
        let error = match session.action {
            _ if result.hung_up => return session,
            CallAction::Collect(_) | CallAction::End if result.prompt_failed => {
                "a prompt could not be played; check the flow's recordings and the line's speech provider"
            }
            CallAction::Collect(_) | CallAction::Continue => "no node could continue the flow",
            _ => return session,
        };
        (session.call.error, session.action) = (Some(error.to_owned()), CallAction::Queue(None));
        session
    }
}

/// Adds the attributes that the IVR has set to a call's conversation, together with the trust in them.
pub(super) fn add_attributes(report: &CallReport, start: &mut Start) {
    let Some(Session { mut call, .. }) = report.ivr.as_ref().map(Session::finished) else {
        return;
    };
    start.trust = call.trust();
    for (name, mut text) in [(PATH, call.visited.join(" › ")), (ERROR, call.problems())] {
        text.truncate(text.floor_char_boundary(ATTRIBUTE_VALUE_MAX_BYTES));
        if !text.is_empty() {
            call.attributes
                .insert(name.to_owned(), Value::Text(text.replace(char::is_control, " ")));
        }
    }
    start.attributes.append(&mut call.attributes);
}

fn is_transient(problem: &Problem) -> bool {
    problem.retry_after_ms.is_some() || problem.status >= 500
}

/// Runs one turn of a call's IVR.
///
/// `kaiwa bridge` uses this endpoint. The request can be retried on any node, which repeats the turn's HTTP request.
///
/// # Errors
/// Returns `unauthenticated` if the voice line does not exist or the bearer token is not its secret.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/ivr", tag = "channels", request_body = IvrRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = IvrTurn)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
async fn run_ivr_turn(
    line: AuthenticatedLine,
    JsonBody(request): JsonBody<IvrRequest, REQUEST_MAX_BYTES>,
) -> Reply<IvrTurn> {
    let result = Box::pin(line.ivr_turn(&request)).await;
    match result {
        // For example, the caller is blocked. The next report decides what happens to the call.
        Err(problem) if !is_transient(&problem) => {
            let mut session = Session::parse(request.state.as_deref());
            (session.call.error, session.action) = (Some(problem.detail), CallAction::Queue(None));
            response(&session, Vec::new(), false).map(Json)
        }
        result => result.map(Json),
    }
}

fn response(session: &Session, prompts: Vec<IvrPrompt>, discard_keys: bool) -> Result<IvrTurn, Problem> {
    let next = match &session.action {
        CallAction::Continue => IvrNext::Continue,
        CallAction::Collect(input) => IvrNext::Collect {
            input: IvrInput {
                timeout_ms: input.timeout_ms,
                digit_timeout_ms: input.digit_timeout_ms,
                max_digits: input.max_digits,
                terminator: input.terminator.chars().next(),
                speech: input.speech,
                sensitive: input.sensitive,
            },
        },
        CallAction::Queue(_) | CallAction::Voicemail => IvrNext::Leave,
        CallAction::Callback { .. } => IvrNext::Callback,
        CallAction::End => IvrNext::End,
    };
    Ok(IvrTurn {
        state: serde_json::to_string(session).map_err(|_| Problem::internal())?,
        discard_keys,
        prompts,
        next,
    })
}

impl AuthenticatedLine {
    /// Returns the name of the flow that answers calls to `dialed`.
    fn flow_for(&self, dialed: &str) -> Option<&String> {
        let ivr = self.settings.ivr.as_ref()?;
        let normalized = self.number(dialed).and_then(|number| ivr.numbers.get(&number));
        ivr.numbers.get(dialed).or(normalized).or(ivr.flow.as_ref())
    }

    /// Loads the flow of a call, and pins its version for the following turns.
    async fn load_flow(&self, session: &mut Session, dialed: &str) -> Result<Flow, Problem> {
        let missing = || Problem::unprocessable("invalid_value", "the call's flow no longer exists");
        let current = self.flow_for(dialed);
        let (name, version) = match session.flow.take() {
            Some((name, version)) => (name, Some(version)),
            None => (current.ok_or_else(missing)?.clone(), None),
        };
        let id = id_of::<Flow>(&name);
        let stored = self
            .state
            .query(self.tenant, query::Resource { id, version })
            .await?
            .ok_or_else(missing)?;
        let flow = stored
            .body
            .as_deref()
            .and_then(|body| serde_json::from_str::<Flow>(body).ok());
        // A line's secret must not give access to the flows of chat bots.
        let flow = flow
            .filter(|flow| flow.voice || current == Some(&name))
            .ok_or_else(missing)?;
        session.flow = Some((name, stored.version));
        session.fallback = flow.steps.iter().find_map(|step| Some(step.queue()?.1));
        Ok(flow)
    }

    async fn ivr_turn(&self, request: &IvrRequest) -> Result<IvrTurn, Problem> {
        let mut session = Session::parse(request.state.as_deref());
        let flow = self.load_flow(&mut session, &request.call.to).await?;
        let start = self.new_call(&request.call).await?;
        let language = self.settings.language.as_deref();
        session.call.keys_only |= self.settings.transcribe_with.is_none();
        let input = match (&request.keys, &request.speech) {
            (Some(keys), _) => CallerInput::Keys(keys.clone()),
            (None, Some(wav)) => {
                self.recognize(wav, selected_language(&session.call.attributes).or(language))
                    .await?
            }
            (None, None) => CallerInput::Silence,
        };
        let mut prompts = Vec::from_iter(matches!(input, CallerInput::SpeechFailed).then(|| IvrPrompt::Sound {
            name: "use-keypad".to_owned(),
        }));
        let host = host::LineHost {
            line: self,
            request,
            start: &start,
            fallback: session.fallback,
        };
        let call = Call {
            tenant: self.tenant,
            flow: &flow,
            host: &host,
            attributes: &start.attributes,
            language: language.unwrap_or("en"),
        };
        let turn = call.turn(&self.state, std::mem::take(&mut session.call), input).await?;
        (session.call, session.action) = (turn.state, turn.action);
        let language = selected_language(&session.call.attributes).unwrap_or(call.language);
        prompts.extend(turn.prompts.into_iter().map(|prompt| self.for_bridge(prompt, language)));
        if let (CallAction::Voicemail, Some(IvrPrompt::Audio { fallback, .. })) = (&session.action, prompts.last_mut())
        {
            *fallback = Some("voicemail-greeting".to_owned());
        }
        if request.state.is_none() {
            event("ivr_started");
        }
        response(&session, prompts, turn.rejected)
    }

    fn for_bridge(&self, prompt: CallPrompt, language: &str) -> IvrPrompt {
        let invalid_entry = "invalid-entry".to_owned();
        match prompt {
            CallPrompt::Message {
                text,
                recording,
                language,
                uninterruptible,
                personalized,
            } => IvrPrompt::Audio {
                source: PromptSource {
                    recording,
                    text,
                    language,
                    personalized,
                },
                uninterruptible,
                fallback: None,
            },
            CallPrompt::NotUnderstood { .. } if self.settings.speak_with.is_none() => {
                IvrPrompt::Sound { name: invalid_entry }
            }
            CallPrompt::NotUnderstood { text } => IvrPrompt::Audio {
                source: PromptSource {
                    text: Some(text),
                    language: language.to_owned(),
                    ..PromptSource::default()
                },
                uninterruptible: false,
                fallback: Some(invalid_entry),
            },
            CallPrompt::QueueStatus { position, wait_ms } => IvrPrompt::QueueStatus { position, wait_ms },
        }
    }

    /// Transcribes a spoken answer, which is a WAV file in Base64.
    async fn recognize(&self, wav: &str, language: Option<&str>) -> Result<CallerInput, Problem> {
        let (Some(provider), Ok(wav)) = (&self.settings.transcribe_with, STANDARD.decode(wav)) else {
            return Ok(CallerInput::SpeechFailed);
        };
        let speech = Speech::load(&self.state, self.tenant, provider).await?;
        let transcript = speech.transcribe(&wav, "audio/wav", language.and_then(|code| code.split('-').next()));
        let error = match tokio::time::timeout(RECOGNITION_TIMEOUT, transcript).await {
            Ok(Ok(text)) if !text.contains(char::is_alphanumeric) => return Ok(CallerInput::Silence),
            Ok(Ok(text)) => return Ok(CallerInput::Speech(text)),
            Ok(Err(error)) => error.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        tracing::warn!(tenant = %self.tenant, line = self.name, error, "speech recognition failed; the caller must use the keypad");
        Ok(CallerInput::SpeechFailed)
    }

    /// Returns the plan for a new call that enters the IVR, or that leaves it for voicemail. Returns `None` if the call
    /// needs a conversation.
    pub(super) fn ivr_plan(&self, report: &CallReport) -> Option<CallPlan> {
        match &report.ivr {
            _ if report.conversation.is_some() => None,
            None => self.flow_for(&report.to).map(|_| CallPlan {
                stage: CallStage::Ivr,
                ..CallPlan::default()
            }),
            Some(result) => {
                let session = Session::finished(result);
                (session.action == CallAction::Voicemail && !result.hung_up).then(|| {
                    event("ivr_voicemail");
                    self.voicemail_plan(session.call.queue)
                })
            }
        }
    }

    /// Applies the routing rules to a call that left a voicemail. `queue` overrides the queue that its IVR chose.
    pub(super) async fn route_voicemail(
        &self,
        report: &CallReport,
        start: &mut Start,
        queue: Option<QueueId>,
    ) -> Result<Classification, Problem> {
        let session = report.ivr.as_ref().map(Session::finished).unwrap_or_default();
        self.classify(start, queue.or(session.call.queue), session.fallback)
            .await
    }

    /// Applies the routing rules to a new call, together with the outcome of its IVR if it had one.
    pub(super) async fn route(&self, report: &CallReport, start: &mut Start) -> Result<Classification, Problem> {
        let Some(result) = &report.ivr else {
            return self.classify(start, None, None).await;
        };
        let session = Session::finished(result);
        let mut classification = self.classify(start, session.call.queue, session.fallback).await?;
        let mut end = |outcome: &str, summary: &str| {
            start
                .attributes
                .insert(IVR_OUTCOME.to_owned(), Value::Text(outcome.to_owned()));
            start.message = Some(Text::plain(summary));
        };
        match session.action {
            CallAction::Callback { number, at_ms } => {
                start.callback = Some(number);
                let at_ms = at_ms.filter(|at_ms| *at_ms > runtime::clock::now_ms());
                start.schedule = at_ms.map(|at_ms| ScheduledFor {
                    at_ms,
                    agent: None,
                    keep_age: false,
                });
                event("ivr_callback");
            }
            CallAction::Queue(agent) if !result.hung_up => {
                let preference = agent.map(|agent| Preference {
                    agent,
                    wait_ms: LAST_AGENT_WAIT_MS,
                });
                classification.preferred_agent = preference.or(classification.preferred_agent);
                event("ivr_queued");
            }
            CallAction::End => {
                end("completed", "The call ended in the IVR.");
                event("ivr_completed");
            }
            _ => {
                end("abandoned", "The caller hung up in the IVR.");
                event("ivr_abandoned");
            }
        }
        if session.call.error.is_some() {
            event("ivr_failed");
            let (tenant, conversation) = (self.tenant, start.conversation);
            tracing::warn!(%tenant, %conversation, "an IVR flow failed; see the conversation's attribute ivr_error");
        }
        Ok(classification)
    }

    /// Applies the routing rules. `queue` overrides their choice, and `fallback` applies if no rule matches.
    async fn classify(
        &self,
        start: &mut Start,
        queue: Option<QueueId>,
        fallback: Option<QueueId>,
    ) -> Result<Classification, Problem> {
        let identity = self.identity(&self.name);
        let to = |queue: Option<QueueId>| RoutingOverrides {
            queues: Vec::from_iter(queue),
            ..RoutingOverrides::default()
        };
        let result = self.state.classify(&identity, start, &to(queue)).await;
        match result {
            Err(problem) if problem.code == "no_queue" && fallback.is_some() => {
                self.state.classify(&identity, start, &to(fallback)).await
            }
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_carries_only_attributes_that_a_flow_may_set() {
        let mut session = Session::default();
        session.call.attributes = ["staff.plan", "token.vip", reserved::TRANSCRIPT_OF, IVR_OUTCOME]
            .map(|name| (name.to_owned(), Value::Number(1)))
            .into();
        let mut state = serde_json::to_value(&session).unwrap();
        // A state from 1.0 lacks this field.
        state["call"].as_object_mut().unwrap().remove("skipped").unwrap();
        let mut parsed = Session::parse(Some(&state.to_string()));
        assert_eq!(Vec::from_iter(parsed.call.attributes.keys()), ["staff.plan"]);

        parsed.call.error = Some("step 3 failed".to_owned());
        assert_eq!(
            parsed.call.problems(),
            "step 3 failed. Reserved attributes were not set: staff.transcript_of, token.ivr_outcome, token.vip."
        );
    }
}
