//! The interpreter for flows, which are scripted bot dialogs.
//!
//! Each run resumes at the step that was waiting for the customer's reply. It continues until the flow waits again,
//! hands off to a human agent or ends. The interpreter collects actions without applying them, so live conversations
//! and flow tests can share it.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::AppState;
use engine::service::reads::load_secrets;
use policy::language::{is_greeting, pick};
use policy::resources::{Flow, FlowAnswerType, FlowHttpRequest, FlowStep};
use routing::features::FlowState;
use routing::turn::{BotOutcome, MESSAGES_MAX};
use runtime::http_client::{Request, expression};
use runtime::problem::Problem;
use runtime::template_secrets::TemplateSecrets;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use text::template;
use tokio::time::{Instant, timeout_at};

use super::talk::BotTurn;
use crate::knowledge_base::{self, UNANSWERED};

/// The maximum number of steps in one turn. A flow that exceeds it is assumed to loop.
const STEPS_MAX: usize = 200;
/// The maximum number of HTTP requests that a flow can make in one bot turn.
const LOOKUPS_MAX: usize = 8;
/// How many invalid answers a customer can give to one question before the bot hands off to a human agent.
const ATTEMPTS_MAX: u8 = 3;
/// The maximum stored length of a customer's unanswered question, in bytes. Longer questions are truncated.
const QUESTION_MAX_BYTES: usize = 240;

/// An error that aborts a flow run, caused either by the cluster or by the flow itself.
enum FlowStop {
    Cluster(Problem),
    Flow(String),
}

impl From<String> for FlowStop {
    fn from(why: String) -> Self {
        Self::Flow(why)
    }
}

struct FlowRun<'a> {
    state: &'a AppState,
    flow: &'a Flow,
    /// The `(open, staffed)` status of the queue that receives handoffs to human agents.
    people: (bool, bool),
    deadline: Instant,
    lookups: usize,
    /// Whether this is the flow's first turn. If so, the bot has asked nothing yet, and the customer's message is not
    /// treated as an answer.
    is_first: bool,
    /// Whether the customer's message is only a greeting.
    is_greeting: bool,
    place: FlowState,
    talk: &'a mut BotTurn,
}

/// Runs one turn of `flow`, adds its actions to `talk`, and returns the state for the next turn.
///
/// `people` holds two flags: whether the handoff queue is open, and whether it is staffed. `place` is the flow's state
/// after the previous turn, and `within` limits the time for HTTP requests.
///
/// The outer `Result` reports a cluster failure, and the inner one reports a failure of the flow.
pub(crate) async fn run(
    state: &AppState,
    flow: &Flow,
    people: (bool, bool),
    (place, within): (Option<FlowState>, Duration),
    talk: &mut BotTurn,
) -> Result<Result<FlowState, String>, Problem> {
    let waited = place.is_some();
    let mut run = FlowRun {
        state,
        flow,
        people,
        deadline: Instant::now() + within,
        lookups: 0,
        is_first: !waited,
        is_greeting: is_greeting(&talk.text()),
        place: place.unwrap_or_default(),
        talk,
    };
    match run.steps(waited).await {
        Ok(()) => Ok(Ok(FlowState {
            answers: run.answers(),
            ..run.place
        })),
        Err(FlowStop::Flow(why)) => Ok(Err(format!("flow step {} failed: {why}", run.place.step + 1))),
        Err(FlowStop::Cluster(problem)) => Err(problem),
    }
}

fn written(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

impl FlowRun<'_> {
    /// Computes a SHA-256 digest of the customer's saved answers. It is stored in [`FlowState::answers`] to detect
    /// tampering between turns.
    fn answers(&self) -> String {
        let steps = self.flow.steps.iter();
        let names = steps.filter_map(|step| {
            step.ask
                .as_ref()
                .map(|ask| &ask.save_to)
                .or_else(|| step.choose.as_ref()?.save_to.as_ref())
        });
        let answers: BTreeMap<_, _> = names
            .filter_map(|name| self.talk.attributes.get_key_value(name))
            .collect();
        STANDARD.encode(Sha256::digest(cluster::codec::encode(&answers)))
    }

    async fn steps(&mut self, mut waited: bool) -> Result<(), FlowStop> {
        if waited && self.place.answers != self.answers() {
            return Err("a customer's saved answer was modified after the flow validated it"
                .to_owned()
                .into());
        }
        for _ in 0..=STEPS_MAX {
            let Some(step) = self.flow.steps.get(self.place.step) else {
                self.talk.moves.then = BotOutcome::Handoff {
                    queue: self.talk.people,
                    agent: None,
                };
                return Ok(());
            };
            let next = match std::mem::take(&mut waited) {
                true => self.handle_answer(step)?,
                false => self.enter(step).await?,
            };
            match next {
                _ if self.talk.moves.messages.len() > MESSAGES_MAX => break,
                Some(next) => (self.place.step, self.place.tries) = (next, 0),
                None => return Ok(()),
            }
            // Each step compiles its expressions, so yield to keep a long flow from starving other tasks.
            tokio::task::yield_now().await;
        }
        self.talk.moves.messages.clear();
        Err(format!("the flow exceeded {STEPS_MAX} steps or {MESSAGES_MAX} messages without asking a question").into())
    }

    fn to(&self, name: Option<&String>) -> Option<usize> {
        Some(
            name.and_then(|name| self.flow.step(name))
                .unwrap_or(self.place.step + 1),
        )
    }

    /// Returns the current values of the variables that flow expressions can use, in the order of [`Flow::OVER`].
    fn values(&self) -> [Value; 7] {
        let ([attributes, trusted], (open, staffed)) = (self.talk.known(), self.people);
        [
            attributes,
            trusted,
            json!(self.talk.channel),
            json!(self.talk.text()),
            json!(self.is_greeting),
            json!(open),
            json!(staffed),
        ]
    }

    fn value(&self, text: &str, answer: &Value) -> Result<Value, String> {
        let values = self.values();
        let over: Vec<_> = Flow::OVER
            .into_iter()
            .zip(&values)
            .chain([("answer", answer)])
            .collect();
        let names: Vec<_> = over.iter().map(|(name, _)| *name).collect();
        expression(text, &names)?
            .of(&over)
            .map_err(|why| format!("`{text}`: {why}"))
    }

    fn set(&mut self, all: &BTreeMap<String, String>, answer: &Value) -> Result<(), String> {
        for (name, text) in all {
            let value = self.value(text, answer)?;
            self.talk.set(format!("staff.{name}"), value)?;
        }
        Ok(())
    }

    fn say(&mut self, texts: &BTreeMap<String, String>, step: &FlowStep) -> Result<(), String> {
        let language = &self.talk.language;
        let Some(text) = pick(texts, language) else {
            return Ok(());
        };
        let options = step.choose.iter().flat_map(|choose| &choose.options);
        let choices: Vec<_> = options
            .map(|one| pick(&one.label, language).unwrap_or(&one.value).to_owned())
            .collect();
        let [attributes, _] = self.talk.known();
        let message = template::render(text, &attributes).map_err(|error| error.to_string())?;
        self.talk.say(&message, &choices);
        Ok(())
    }

    /// Executes `step` and returns the index of the next step, or `None` if the turn is over.
    async fn enter(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        // As in routing rules, a condition on a missing attribute is false.
        if step
            .when
            .as_ref()
            .is_some_and(|when| self.value(when, &Value::Null) != Ok(json!(true)))
        {
            return Ok(self.to(None));
        }
        self.set(&step.set, &Value::Null)?;
        let next = self.to(step.next.as_ref());
        if let Some(ask) = step.ask.as_ref().filter(|ask| ask.skip_if_known) {
            let [attributes, trusted] = self.talk.known();
            // Take an answer from the first message only if its format is distinctive. A plain number or text is
            // ambiguous.
            let is_distinct = self.is_first && (ask.pattern.is_some() || ask.r#type == FlowAnswerType::Email);
            let told = || ask.answer(&self.talk.text()).filter(|_| is_distinct);
            if let Some(known) = ask.answer(&written(&attributes[&ask.save_to])).or_else(told) {
                if trusted.get(&ask.save_to).is_none() {
                    self.talk.set(ask.save_to.clone(), known)?;
                }
                return Ok(next);
            }
        }
        self.say(&step.say, step)?;
        if let Some(article) = &step.article {
            return Ok(if self.article().await? {
                next
            } else {
                self.to(Some(&article.on_no_match))
            });
        }
        if let Some(call) = &step.http_request {
            self.lookups += 1;
            if self.lookups > LOOKUPS_MAX {
                return Err(format!("the flow exceeded {LOOKUPS_MAX} HTTP requests without asking a question").into());
            }
            return match self.look_up(call).await {
                Err(FlowStop::Flow(_)) if call.on_failure.is_some() => Ok(self.to(call.on_failure.as_ref())),
                done => done.map(|()| next),
            };
        }
        if let Some(to) = &step.handoff {
            self.talk.moves.then = BotOutcome::Handoff {
                queue: to.queue.unwrap_or(self.talk.people),
                agent: to.agent,
            };
        } else if let Some(end) = &step.end {
            if let Some(text) = &end.rating {
                let rating = self
                    .value(text, &Value::Null)?
                    .as_u64()
                    .filter(|stars| (1..=5).contains(stars));
                self.talk.moves.rating =
                    Some(rating.ok_or_else(|| format!("the rating `{text}` is not an integer from 1 to 5"))? as u8);
            }
            self.talk.moves.then = BotOutcome::Close {
                resolved: !end.unresolved,
            };
        } else if step.ask.is_none() && step.choose.is_none() {
            return Ok(next);
        }
        Ok(None)
    }

    /// Processes the customer's answer to the question that `step` asked. Returns the index of the next step if the
    /// answer is valid.
    ///
    /// If the customer sent several messages, their combined text is tried first. Each message is then tried on its
    /// own, newest first.
    fn handle_answer(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        let said: Vec<String> = [self.talk.text()]
            .into_iter()
            .chain(self.talk.messages.iter().rev().cloned())
            .collect();
        if let Some(ask) = &step.ask
            && let Some(answer) = said.iter().find_map(|text| ask.answer(text))
        {
            // Omit the `staff.` prefix, so that integrations do not treat an address that the customer typed as
            // verified.
            self.talk.set(ask.save_to.clone(), answer)?;
            return Ok(self.to(step.next.as_ref()));
        }
        if let Some(choose) = &step.choose
            && let Some(option) = said.iter().find_map(|text| choose.chosen(text))
        {
            if let Some(into) = &choose.save_to {
                self.talk.set(into.clone(), json!(option.value))?;
            }
            self.talk.vote = option
                .helpful
                .and_then(|helped| Some((self.place.article.take()?, helped)));
            if let Some((_, false)) = self.talk.vote {
                self.talk.set(UNANSWERED.to_owned(), json!(self.place.question))?;
            }
            return Ok(self.to(option.next.as_ref().or(step.next.as_ref())));
        }
        self.place.tries += 1;
        let retry = step
            .ask
            .as_ref()
            .map(|ask| &ask.retry)
            .filter(|retry| !retry.is_empty());
        match self.place.tries < ATTEMPTS_MAX {
            true => self.say(retry.unwrap_or(&step.say), step)?,
            false => self
                .talk
                .hand_off_with_error("the bot did not understand the customer's answers"),
        }
        Ok(None)
    }

    async fn article(&mut self) -> Result<bool, FlowStop> {
        let question = self.talk.text();
        let found = knowledge_base::search(self.state, self.talk.tenant, (&question, &self.talk.language), false);
        let best = found.await.map_err(FlowStop::Cluster)?.into_iter().next();
        self.place.question =
            question[..question.floor_char_boundary(QUESTION_MAX_BYTES)].replace(char::is_control, " ");
        match &best {
            Some(best) => self.talk.say(&format!("{}\n\n{}", best.title, best.text), &[]),
            None if is_greeting(&question) => {}
            None => self.talk.set(UNANSWERED.to_owned(), json!(self.place.question))?,
        }
        self.place.article = best.map(|best| best.name);
        Ok(self.place.article.is_some())
    }

    async fn look_up(&mut self, call: &FlowHttpRequest) -> Result<(), FlowStop> {
        let named = &self.flow.secrets;
        let found = load_secrets(self.state, self.talk.tenant, named.values().map(String::as_str))
            .await
            .map_err(FlowStop::Cluster)?;
        let secrets = TemplateSecrets::new(named, |name| found.get(name).cloned());
        let values = self.values();
        let over: Vec<_> = Flow::OVER
            .into_iter()
            .zip(&values)
            .chain([("secrets", secrets.placeholders())])
            .collect();
        let names: Vec<_> = over.iter().map(|(name, _)| *name).collect();
        let request = Request::new((&call.url, call.body.as_ref()), &call.headers, call.encoding, &names)?;
        let answer = timeout_at(self.deadline, request.call(&self.state.egress, &secrets, &over)).await;
        let answer = answer
            .map_err(|_| "the HTTP request timed out".to_owned())?
            .map_err(|error| error.to_string())?;
        match answer.status {
            200..300 => Ok(self.set(&call.set, &answer.said)?),
            status => Err(format!("the HTTP request returned status {status}").into()),
        }
    }
}
