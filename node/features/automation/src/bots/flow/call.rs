//! Runs a flow in a phone call, as an IVR (interactive voice response).
//!
//! A turn takes the caller's input and returns the prompts to play and what to do next. Nothing is stored: the
//! [`CallState`] travels with each request, so any node can run the next turn.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine::AppState;
use futures::future::BoxFuture;
use policy::language::{is_code, pick};
use policy::resources::{Flow, FlowAnswerType, FlowAsk, FlowInput, FlowSendMessage, FlowStep};
use protocol::attribute::reserved::{HANDOFF_REASON, LANGUAGE};
use routing::command::Value as AttributeValue;
use routing::conversation::features::FlowState;
use routing::conversation::turn::{BotActions, BotOutcome};
use routing::ids::{AgentId, QueueId, TenantId};
use routing::trust::{AttributeTrust, Trust};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use text::template;
use utoipa::ToSchema;

use super::{Environment, FlowRun, FlowStop, answers, written};
use crate::bots::notices::Notice;
use crate::bots::talk::{BotTurn, TurnTrust, skipped_notice};

/// The time limit for one HTTP request.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(8);
/// The maximum number of turns in a call. It ends menus that repeat forever on a silent line.
const TURNS_MAX: u8 = 100;
/// The maximum number of prompts in one turn.
const PROMPTS_MAX: usize = 32;
/// The maximum number of step names that are kept for the agent.
const VISITED_MAX: usize = 15;
/// The placeholder for a handoff that names no queue.
const DEFAULT_QUEUE: QueueId = QueueId(0);

/// Conversation attributes by name.
pub type CallAttributes = BTreeMap<String, AttributeValue>;

/// A call's progress through a flow. It can hold sensitive digits, so it must not be stored or logged.
#[derive(Default, Serialize, Deserialize)]
pub struct CallState {
    /// The attributes that the flow has set.
    pub attributes: CallAttributes,
    /// The trust that the flow has stated for its `staff.` attributes. A state from release 1.0 has none.
    #[serde(default)]
    stated: BTreeMap<String, Trust>,
    /// The queue that the flow has chosen. If it is `None`, the routing rules choose.
    pub queue: Option<QueueId>,
    /// The names of the most recent named steps, in order.
    pub visited: Vec<String>,
    /// Why the flow or one of its steps failed, if any did.
    pub error: Option<String>,
    /// The names of the reserved attributes that the flow tried to set.
    #[serde(default)]
    pub skipped: BTreeSet<String>,
    /// Whether speech recognition is unavailable for the rest of the call.
    pub keys_only: bool,
    pub(super) sensitive: BTreeMap<String, String>,
    progress: Option<FlowState>,
    has_sent_message: bool,
    turns: u8,
}

impl CallState {
    /// Returns the trust in [`Self::attributes`].
    pub fn trust(&self) -> AttributeTrust {
        let mut all = AttributeTrust::new();
        for name in self.attributes.keys() {
            all.set(name, self.stated.get(name).copied().unwrap_or(Trust::Unstated));
        }
        all
    }

    /// Describes the failure and the skipped attributes for staff. Returns an empty string if there are neither.
    pub fn problems(&self) -> String {
        Vec::from_iter(self.error.clone().into_iter().chain(skipped_notice(&self.skipped))).join(". ")
    }
}

/// What a caller would find in a queue.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueueStatus {
    /// Whether the queue is within its business hours.
    pub open: bool,
    /// Whether the queue is open and an eligible agent is online.
    pub staffed: bool,
    /// Whether the queue is open and has room for the call.
    pub admits: bool,
    /// When a closed queue opens, in Unix milliseconds.
    pub opens_ms: Option<u64>,
    /// The position at the end of the queue, starting at 1.
    pub position: u64,
    /// The estimated median wait in milliseconds, if there is an estimate.
    pub wait_ms: Option<u64>,
}

/// The operations that a flow needs from a voice line. An error of type [`Problem`] is a cluster failure.
pub trait CallHost: Send + Sync {
    /// Returns the status of `queue`, or else of the queue that the routing rules choose for `attributes`.
    fn queue_status<'a>(
        &'a self,
        attributes: &'a CallAttributes,
        trust: &'a AttributeTrust,
        queue: Option<QueueId>,
    ) -> BoxFuture<'a, Result<QueueStatus, Problem>>;

    /// Returns `number`, or else the caller's number, in E.164 format. Returns `None` if it cannot be called back.
    ///
    /// # Errors
    /// Returns `do_not_call` if `number` is on the do-not-call list and is not the caller's own.
    fn callback_number(&self, number: Option<String>) -> BoxFuture<'_, Result<Option<String>, Problem>>;

    /// Sends `text` to the caller. The inner error says why that is not possible.
    fn send_message<'a>(
        &'a self,
        message: &'a FlowSendMessage,
        text: String,
        attributes: &'a CallAttributes,
        queue: Option<QueueId>,
    ) -> BoxFuture<'a, Result<Result<(), String>, Problem>>;
}

/// A caller's response to the previous turn.
#[derive(Default)]
pub enum CallerInput {
    /// The caller did not answer, or was not asked.
    #[default]
    Silence,
    /// The keys that the caller pressed, without the terminator.
    Keys(String),
    /// The transcript of what the caller said.
    Speech(String),
    /// The caller spoke, but speech recognition failed.
    SpeechFailed,
}

/// Something that a caller hears in an IVR.
#[derive(Debug, Serialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum CallPrompt {
    /// A step's message.
    Message {
        /// The text to synthesize if there is no recording.
        text: Option<String>,
        /// The name of the recording to play.
        recording: Option<String>,
        /// The language code.
        language: String,
        /// Whether the message plays in full even if the caller presses a key.
        uninterruptible: bool,
        /// Whether the text contains values of this call.
        personalized: bool,
    },
    /// The built-in response to an invalid answer.
    NotUnderstood {
        /// The text, in the caller's language.
        text: String,
    },
    /// The position and the wait that the caller can expect.
    QueueStatus {
        /// The position in the queue, starting at 1.
        position: u64,
        /// The estimated wait in milliseconds, or `null` if there is no estimate.
        wait_ms: Option<u64>,
    },
}

/// What happens after a turn's prompts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallAction {
    /// The next turn starts at once, so that the prompts play during its HTTP request.
    #[default]
    Continue,
    /// The caller answers a question.
    Collect(FlowInput),
    /// The call enters a queue, and is offered to this agent first.
    Queue(Option<AgentId>),
    /// The call ends and a callback is queued.
    Callback {
        /// The number to call, in E.164 format.
        number: String,
        /// When the queue opens, in Unix milliseconds. `None` if it is open.
        at_ms: Option<u64>,
    },
    /// The caller leaves a voicemail.
    Voicemail,
    /// The call ends.
    End,
}

/// The result of one turn.
#[derive(Default)]
pub struct CallTurn {
    /// The state for the next turn.
    pub state: CallState,
    /// The prompts, in order.
    pub prompts: Vec<CallPrompt>,
    /// What happens after the prompts.
    pub action: CallAction,
    /// Whether the caller's answer was rejected, which invalidates any keys that they typed ahead.
    pub rejected: bool,
    /// The indexes of the steps that ran, in order.
    pub path: Vec<usize>,
}

/// A phone call that follows a flow.
pub struct Call<'a> {
    /// The tenant that was called.
    pub tenant: TenantId,
    /// The flow. It must be the same version in every turn.
    pub flow: &'a Flow,
    /// The voice line.
    pub host: &'a dyn CallHost,
    /// The attributes with which the call arrived.
    pub attributes: &'a CallAttributes,
    /// The language code that applies until the flow sets the attribute `language`.
    pub language: &'a str,
}

/// The part of a [`FlowRun`] that exists only in a call.
pub(super) struct CallRun<'a> {
    host: &'a dyn CallHost,
    input: CallerInput,
    status: QueueStatus,
    can_call_back: bool,
    pub result: CallTurn,
}

impl CallRun<'_> {
    /// Returns the value of the variable `call`.
    pub(super) fn variable(&self) -> Value {
        json!({
            "position": self.status.position,
            "wait_minutes": self.status.wait_ms.map(|ms| ms.div_ceil(60_000)),
            "can_call_back": self.can_call_back,
        })
    }
}

/// Returns the language that a flow has selected with the attribute `language`, if any.
pub fn selected_language(attributes: &CallAttributes) -> Option<&str> {
    match attributes.get(LANGUAGE).or_else(|| attributes.get("language"))? {
        AttributeValue::Text(code) if is_code(code) => Some(code),
        _ => None,
    }
}

impl Call<'_> {
    /// Runs one turn. If the flow fails, the call enters the queue and [`CallState::error`] says why.
    ///
    /// # Errors
    /// Returns an error if the cluster is unavailable. The turn can be retried.
    pub async fn turn(&self, app: &AppState, mut state: CallState, input: CallerInput) -> Result<CallTurn, Problem> {
        let (mut attributes, trust) = (self.attributes.clone(), state.trust());
        attributes.append(&mut state.attributes);
        let status = self.host.queue_status(&attributes, &trust, state.queue).await?;
        let records_trust = app.records(self.tenant).supports_transactions().await?;
        let can_call_back = self.host.callback_number(None).await?.is_some();
        let mut turn = BotTurn {
            tenant: self.tenant,
            channel: "voice".to_owned(),
            language: selected_language(&attributes).unwrap_or(self.language).to_owned(),
            people: DEFAULT_QUEUE,
            messages: match &input {
                CallerInput::Speech(text) => vec![text.clone()],
                _ => Vec::new(),
            },
            attributes,
            trust: TurnTrust::new(trust, records_trust),
            moves: BotActions::default(),
            skipped: std::mem::take(&mut state.skipped),
            vote: None,
        };
        let environment = Environment {
            open: status.open,
            staffed: status.staffed,
            timeout: LOOKUP_TIMEOUT,
        };
        state.turns = state.turns.saturating_add(1);
        let (saved, turns) = (state.progress.take(), state.turns);
        let mut run = FlowRun::new(app, self.flow, environment, saved, &mut turn);
        run.call = Some(CallRun {
            host: self.host,
            input,
            status,
            can_call_back,
            result: CallTurn {
                state,
                ..CallTurn::default()
            },
        });
        let progress = match turns > TURNS_MAX {
            true => Err(format!("the flow exceeded {TURNS_MAX} questions and HTTP requests")),
            false => run.resume().await?,
        };
        let mut result = run.call.take().ok_or_else(Problem::internal)?.result;
        result.path = std::mem::take(&mut run.path);
        self.conclude(&mut result, progress, turn);
        Ok(result)
    }

    /// Copies the effects of the steps that calls share with chats into `result`.
    fn conclude(&self, result: &mut CallTurn, progress: Result<FlowState, String>, turn: BotTurn) {
        let state = &mut result.state;
        match (progress, turn.moves.then) {
            (Err(why), _) => (state.error, result.action) = (Some(why), CallAction::Queue(None)),
            (Ok(_), BotOutcome::Handoff { queue, agent }) => {
                state.queue = (queue != DEFAULT_QUEUE).then_some(queue).or(state.queue);
                result.action = CallAction::Queue(agent);
            }
            (Ok(_), BotOutcome::Close { .. }) => result.action = CallAction::End,
            (Ok(progress), BotOutcome::Wait) => state.progress = Some(progress),
        }
        state.skipped = turn.skipped;
        state.stated.extend(turn.trust.stated);
        if !matches!(result.action, CallAction::Continue | CallAction::Collect(_)) {
            state.sensitive.clear();
        }
        state.attributes = turn.attributes;
        (state.attributes).retain(|name, value| name != HANDOFF_REASON && self.attributes.get(name) != Some(&*value));
        let steps = result.path.iter().filter_map(|index| self.flow.steps.get(*index));
        state.visited.extend(steps.filter_map(|step| step.name.clone()));
        state.visited.dedup();
        state.visited.drain(..state.visited.len().saturating_sub(VISITED_MAX));
    }
}

impl<'a> FlowRun<'a> {
    fn in_call(&mut self) -> Result<&mut CallRun<'a>, String> {
        (self.call.as_mut()).ok_or_else(|| "the step works only in phone calls".to_owned())
    }

    fn render(&self, source: &str) -> Result<String, String> {
        let [attributes, _] = self.turn.known();
        template::render(source, &attributes).map_err(|error| error.to_string())
    }

    fn add_prompt(&mut self, prompt: CallPrompt) -> Result<(), String> {
        let prompts = &mut self.in_call()?.result.prompts;
        if prompts.len() >= PROMPTS_MAX {
            prompts.clear();
            return Err(format!(
                "the flow exceeded {PROMPTS_MAX} prompts without asking a question"
            ));
        }
        prompts.push(prompt);
        Ok(())
    }

    /// Adds a prompt in the caller's language, unless there is neither a text nor a recording.
    pub(super) fn speak(
        &mut self,
        texts: &BTreeMap<String, String>,
        recordings: &BTreeMap<String, String>,
        uninterruptible: bool,
    ) -> Result<(), String> {
        if let Some(language) = selected_language(&self.turn.attributes) {
            self.turn.language = language.to_owned();
        }
        // A text in the caller's language is better than a recording in another one.
        let codes = texts.keys().chain(recordings.keys());
        let codes: BTreeMap<String, String> = codes.map(|code| (code.clone(), code.clone())).collect();
        let Some(language) = pick(&codes, &self.turn.language) else {
            return Ok(());
        };
        let source = texts.get(language);
        let text = source.map(|source| self.render(source)).transpose()?;
        let recording = recordings.get(language).cloned();
        if recording.is_none() && text.as_ref().is_none_or(|text| text.trim().is_empty()) {
            return Ok(());
        }
        self.add_prompt(CallPrompt::Message {
            personalized: text.as_ref() != source,
            text,
            recording,
            language: language.to_owned(),
            uninterruptible,
        })
    }

    /// Ends the turn with `action`.
    fn stop_with(&mut self, action: CallAction) -> Result<Option<usize>, FlowStop> {
        self.in_call()?.result.action = action;
        Ok(None)
    }

    fn jump_or_queue(&mut self, name: Option<&String>) -> Result<Option<usize>, FlowStop> {
        match name {
            Some(_) => Ok(self.to(name)),
            None => self.stop_with(CallAction::Queue(None)),
        }
    }

    fn collect(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        let mut input = step.input.clone().unwrap_or_default();
        input.speech &= !self.in_call()?.result.state.keys_only;
        if step.choose.is_some() {
            (input.min_digits, input.max_digits) = (1, 1);
            input.terminator.clear();
        }
        self.stop_with(CallAction::Collect(input))
    }

    /// Makes `queue` the call's queue, if it is given, and refreshes the variables that describe the queue.
    async fn check_queue(&mut self, queue: Option<QueueId>) -> Result<QueueStatus, FlowStop> {
        let call = self.in_call()?;
        let (host, queue) = (call.host, queue.or(call.result.state.queue));
        call.result.state.queue = queue;
        let status = host
            .queue_status(&self.turn.attributes, &self.turn.trust.all, queue)
            .await?;
        (self.environment.open, self.environment.staffed) = (status.open, status.staffed);
        self.in_call()?.status = status;
        Ok(status)
    }

    /// Performs a step's action in a call, for the actions that differ from those of a chat.
    pub(super) async fn act_in_call(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        let host = self.in_call()?.host;
        if step.ask.is_some() || step.choose.is_some() {
            return self.collect(step);
        } else if step.http_request.is_some() {
            return self.stop_with(CallAction::Continue);
        } else if step.article.is_some() {
            return Err("a call cannot send articles".to_owned().into());
        } else if let Some(voicemail) = &step.voicemail {
            let state = &mut self.in_call()?.result.state;
            state.queue = voicemail.queue.or(state.queue);
            return self.stop_with(CallAction::Voicemail);
        } else if let Some(check) = &step.check_queue {
            let status = self.check_queue(check.queue).await?;
            if !status.open && check.on_closed.is_some() {
                return Ok(self.to(check.on_closed.as_ref()));
            }
            if status.open && check.announce {
                let QueueStatus { position, wait_ms, .. } = status;
                self.add_prompt(CallPrompt::QueueStatus { position, wait_ms })?;
            }
        } else if let Some(callback) = &step.callback {
            let number = callback.number.as_ref().map(|source| self.value(source, &Value::Null));
            let number = number.transpose()?.as_ref().map(written);
            let status = self.check_queue(callback.queue).await?;
            let at_ms = status.opens_ms.filter(|_| !status.open);
            let number = match host.callback_number(number).await {
                Err(problem) if problem.code == "do_not_call" => {
                    self.in_call()?.result.state.error = Some(format!("the callback was refused: {}", problem.detail));
                    None
                }
                checked => checked?,
            };
            return match number {
                Some(number) if status.admits || at_ms.is_some() => {
                    self.stop_with(CallAction::Callback { number, at_ms })
                }
                _ => self.jump_or_queue(callback.on_failure.as_ref()),
            };
        } else if let Some(message) = &step.send_message
            && !self.in_call()?.result.state.has_sent_message
        {
            let text = self.render(pick(&message.text, &self.turn.language).unwrap_or_default())?;
            let queue = message.queue.or(self.in_call()?.result.state.queue);
            let sent = host.send_message(message, text, &self.turn.attributes, queue).await?;
            if sent.is_err() && message.on_failure.is_some() {
                return Ok(self.to(message.on_failure.as_ref()));
            }
            sent?;
            self.in_call()?.result.state.has_sent_message = true;
        }
        Ok(self.to(step.next.as_ref()))
    }

    /// Continues at the step that ended the previous turn.
    pub(super) async fn continue_call(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        if let Some(request) = &step.http_request {
            return self.request(step, request).await;
        }
        let input = std::mem::take(&mut self.in_call()?.input);
        let settings = step.input.clone().unwrap_or_default();
        if let Some(ask) = &step.ask
            && let Some(text) = candidate(ask, &settings, &input, &self.turn.language)
            && let Some(answer) = self.extract(ask, std::slice::from_ref(&text)).await?
        {
            if settings.sensitive {
                self.in_call()?.result.state.sensitive.insert(ask.save_to.clone(), text);
            } else {
                self.turn.set(ask.save_to.clone(), answer)?;
            }
            return Ok(self.to(step.next.as_ref()));
        }
        if let Some(choose) = &step.choose {
            let option = match &input {
                CallerInput::Keys(keys) => {
                    let index = choose.keys().position(|key| keys.chars().eq([key]));
                    index.and_then(|index| choose.options.get(index))
                }
                // A spoken number names a key, which need not be the option's place in the list.
                CallerInput::Speech(text) => match spoken_digits(text, &self.turn.language) {
                    digit if digit.len() == 1 && text.split_whitespace().count() <= 2 => {
                        let index = choose.keys().position(|key| digit.starts_with(key));
                        index.and_then(|index| choose.options.get(index))
                    }
                    _ => answers::selected(self.state, choose, self.turn).await,
                },
                CallerInput::Silence | CallerInput::SpeechFailed => None,
            };
            if let Some(option) = option {
                if let Some(name) = &choose.save_to {
                    self.turn.set(name.clone(), json!(option.value))?;
                }
                return Ok(self.to(option.next.as_ref().or(step.next.as_ref())));
            }
            if choose.on_other.is_some() && matches!(input, CallerInput::Speech(_)) {
                return Ok(self.to(choose.on_other.as_ref()));
            }
        }
        self.ask_caller_again(step, &settings, &input)
    }

    fn ask_caller_again(
        &mut self,
        step: &FlowStep,
        settings: &FlowInput,
        input: &CallerInput,
    ) -> Result<Option<usize>, FlowStop> {
        let is_invalid = matches!(input, CallerInput::Keys(_) | CallerInput::Speech(_));
        self.in_call()?.result.rejected = is_invalid;
        match input {
            // The caller is not at fault, so this does not count as an attempt.
            CallerInput::SpeechFailed => self.in_call()?.result.state.keys_only = true,
            _ => self.progress.tries = self.progress.tries.saturating_add(1),
        }
        if self.progress.tries >= settings.attempts {
            return self.jump_or_queue(match is_invalid {
                true => settings.on_invalid.as_ref(),
                false => settings.on_no_input.as_ref(),
            });
        }
        if let Some(ask) = step.ask.as_ref().filter(|ask| is_invalid && !ask.retry.is_empty()) {
            self.speak(&ask.retry, &BTreeMap::new(), step.uninterruptible)?;
            return self.collect(step);
        }
        if is_invalid {
            let text = Notice::NotUnderstood.text(&self.turn.language);
            self.add_prompt(CallPrompt::NotUnderstood { text })?;
        }
        self.speak(&step.say, &step.play, step.uninterruptible)?;
        self.collect(step)
    }
}

/// Returns the text in which to look for the answer to `ask`, or `None` if the input cannot be an answer.
fn candidate(ask: &FlowAsk, settings: &FlowInput, input: &CallerInput, language: &str) -> Option<String> {
    let lengths = usize::from(settings.min_digits)..=usize::from(settings.max_digits);
    let is_date = ask.r#type == FlowAnswerType::Date;
    let digits = match input {
        CallerInput::Keys(keys) => keys.clone(),
        CallerInput::Speech(text) if ask.r#type == FlowAnswerType::Tel || (settings.min_digits > 1 && !is_date) => {
            spoken_digits(text, language)
        }
        CallerInput::Speech(text) => return Some(text.clone()),
        CallerInput::Silence | CallerInput::SpeechFailed => return None,
    };
    if !lengths.contains(&digits.len()) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    match is_date {
        true => (digits.len() == 8).then(|| format!("{}-{}-{}", &digits[..4], &digits[4..6], &digits[6..])),
        false => Some(digits),
    }
}

/// Joins the numbers in a transcript, which speech models write as "4711", "4, 7, 1, 1" or "four seven one one".
fn spoken_digits(text: &str, language: &str) -> String {
    let digits_of = |word: &str| match word.contains(|c: char| c.is_ascii_digit()) {
        true => Some(word.replace(|c: char| !c.is_ascii_digit(), "")),
        false => nlu::number::find(word, language).map(|number| number.to_string()),
    };
    text.split(|c: char| !c.is_alphanumeric())
        .filter_map(digits_of)
        .collect()
}

/// Removes sensitive digits from an HTTP response that repeats them. Unlike secrets, they can come back as JSON numbers,
/// and can be as short as a card's security code.
pub(super) fn redact(response: &mut Value, digits: &str) {
    match response {
        Value::Array(items) => items.iter_mut().for_each(|item| redact(item, digits)),
        Value::Object(fields) => fields.values_mut().for_each(|field| redact(field, digits)),
        value => {
            let text = written(value).replace([' ', '-'], "");
            if (digits.len() >= 3 && text == digits) || (digits.len() >= 6 && text.contains(digits)) {
                *value = json!("[redacted]");
            }
        }
    }
}
