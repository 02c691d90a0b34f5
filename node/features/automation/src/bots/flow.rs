//! The interpreter for flows, which are scripted bot dialogs.
//!
//! Each run resumes at the step that was waiting for the customer's reply. It continues until the flow waits again,
//! hands off to a human agent or ends. The interpreter collects actions without applying them, so live conversations
//! and flow tests can share it.

mod answers;
pub mod call;

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::measures::HandoffReason;
use engine::service::reads::{load_oauth, load_secrets};
use engine::{AppState, query};
use knowledge::article_url;
use knowledge::retrieval::{self, ArticleHit, Scope, Search};
use nlu::reply::{has_topic, is_greeting, is_thanks};
use policy::language::pick;
use policy::resources::{Flow, FlowAnswerType, FlowAsk, FlowHttpRequest, FlowStep, Secret, Translations};
use protocol::attribute::reserved::{UNANSWERED, UNHELPFUL_ARTICLE};
use routing::command::Body;
use routing::conversation::features::FlowState;
use routing::conversation::turn::{BotOutcome, MESSAGES_MAX};
use routing::trust::Trust;
use runtime::http_client::{Request, expression};
use runtime::problem::Problem;
use runtime::template_secrets::TemplateSecrets;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use text::{markdown, template};
use tokio::time::{Instant, timeout_at};

use super::notices::Notice;
use super::talk::BotTurn;

/// The maximum number of steps in one turn. A flow that exceeds it is assumed to loop.
const STEPS_MAX: usize = 200;
/// The maximum number of HTTP requests that a flow can make in one bot turn.
const LOOKUPS_MAX: usize = 8;
/// How many invalid answers a customer can give to one question before the bot hands off to a human agent.
const ATTEMPTS_MAX: u8 = 3;
/// The maximum stored length of a customer's unanswered question, in bytes. Longer questions are truncated.
const QUESTION_MAX_BYTES: usize = 240;
/// Distinguishes the names of sensitive digits from those of secrets.
const SENSITIVE_PREFIX: &str = "sensitive:";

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

impl From<Problem> for FlowStop {
    fn from(problem: Problem) -> Self {
        Self::Cluster(problem)
    }
}

/// The circumstances of one turn.
#[derive(Clone, Copy)]
pub(crate) struct Environment {
    /// Whether the handoff queue is open.
    pub open: bool,
    /// Whether the handoff queue is open and has an available human agent.
    pub staffed: bool,
    /// The total time for HTTP requests.
    pub timeout: Duration,
}

/// The result of one turn.
pub(crate) struct Outcome {
    /// The state for the next turn, or the reason why the flow failed.
    pub state: Result<FlowState, String>,
    /// The indexes of the steps that ran, in order.
    pub path: Vec<usize>,
    /// The last article that was sent.
    pub article: Option<ArticleHit>,
}

struct FlowRun<'a> {
    state: &'a AppState,
    flow: &'a Flow,
    environment: Environment,
    path: Vec<usize>,
    article: Option<ArticleHit>,
    deadline: Instant,
    lookups: usize,
    /// Whether this is the flow's first turn. If so, the bot has asked nothing yet, and the customer's message is not
    /// treated as an answer.
    is_first: bool,
    /// Whether the customer's message is only a greeting.
    is_greeting: bool,
    progress: FlowState,
    turn: &'a mut BotTurn,
    /// The phone call, or `None` in a chat.
    call: Option<call::CallRun<'a>>,
}

/// Runs one turn of `flow` from the state that the previous turn `saved`, and adds its actions to `turn`. An error is a
/// cluster failure.
pub(crate) async fn run(
    state: &AppState,
    flow: &Flow,
    environment: Environment,
    saved: Option<FlowState>,
    turn: &mut BotTurn,
) -> Result<Outcome, Problem> {
    let translations = state.translations(turn.tenant).await?;
    let flow = translated(flow, &translations, &turn.language);
    let mut run = FlowRun::new(state, &flow, environment, saved, turn);
    let state = run.resume().await?;
    Ok(Outcome {
        state,
        path: run.path,
        article: run.article,
    })
}

/// Adds the workspace's translations to a flow. Options get all languages, so that a button still works after the
/// customer has changed the language.
fn translated(flow: &Flow, translations: &Translations, language: &str) -> Flow {
    let mut flow = flow.clone();
    for step in &mut flow.steps {
        translations.fill_for(&mut step.say, language);
        if let Some(ask) = &mut step.ask {
            translations.fill_for(&mut ask.retry, language);
        }
        for option in step.choose.iter_mut().flat_map(|choose| &mut choose.options) {
            if option.label.is_empty() {
                option.label = translations.of(&option.value);
                let label = translations.translate(&option.value, language);
                option.label.insert(language.to_owned(), label);
            } else {
                translations.fill_for(&mut option.label, language);
            }
        }
    }
    flow
}

fn written(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

impl<'a> FlowRun<'a> {
    fn new(
        state: &'a AppState,
        flow: &'a Flow,
        environment: Environment,
        saved: Option<FlowState>,
        turn: &'a mut BotTurn,
    ) -> Self {
        Self {
            state,
            flow,
            environment,
            path: Vec::new(),
            article: None,
            deadline: Instant::now() + environment.timeout,
            lookups: 0,
            is_first: saved.is_none(),
            is_greeting: is_greeting(&turn.text()),
            progress: saved.unwrap_or_default(),
            turn,
            call: None,
        }
    }

    /// Runs the turn. Returns the state for the next one, or the reason why the flow failed.
    async fn resume(&mut self) -> Result<Result<FlowState, String>, Problem> {
        let result = Box::pin(self.steps(!self.is_first)).await;
        match result {
            Ok(()) => Ok(Ok(FlowState {
                answers: self.answers(),
                ..self.progress.clone()
            })),
            Err(FlowStop::Flow(why)) => Ok(Err(format!("flow step {} failed: {why}", self.progress.step + 1))),
            Err(FlowStop::Cluster(problem)) => Err(problem),
        }
    }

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
            .filter_map(|name| self.turn.attributes.get_key_value(name))
            .collect();
        STANDARD.encode(Sha256::digest(cluster::codec::encode(&answers)))
    }

    async fn steps(&mut self, mut waited: bool) -> Result<(), FlowStop> {
        let current = self.flow.steps.get(self.progress.step).filter(|_| waited);
        self.path.extend(current.map(|_| self.progress.step));
        // An option such as "Talk to an agent" leads where the flow's author wants it to.
        let choose = current.and_then(|step| step.choose.as_ref());
        if self.turn.requests_human() && !choose.is_some_and(|choose| answers::repeats_option(choose, self.turn)) {
            self.turn.hand_off_on_request();
            return Ok(());
        }
        if waited && self.progress.answers != self.answers() {
            return Err("a customer's saved answer was modified after the flow validated it"
                .to_owned()
                .into());
        }
        for _ in 0..=STEPS_MAX {
            let Some(step) = self.flow.steps.get(self.progress.step) else {
                self.hand_off();
                return Ok(());
            };
            let next = match std::mem::take(&mut waited) {
                true if self.call.is_some() => Box::pin(self.continue_call(step)).await?,
                true if step.article.is_some() => self.answer_from_articles(step).await?,
                true => self.handle_answer(step).await?,
                false => self.enter(step).await?,
            };
            match next {
                _ if self.turn.moves.messages.len() > MESSAGES_MAX => break,
                Some(next) => (self.progress.step, self.progress.tries) = (next, 0),
                None => return Ok(()),
            }
            // Each step compiles its expressions, so yield to keep a long flow from starving other tasks.
            tokio::task::yield_now().await;
        }
        self.turn.moves.messages.clear();
        Err(format!("the flow exceeded {STEPS_MAX} steps or {MESSAGES_MAX} messages without asking a question").into())
    }

    /// Hands off as the flow intends. Reports attribute it to an earlier unanswered question, if there was one.
    fn hand_off(&mut self) {
        let reason = if self.turn.attributes.contains_key(UNHELPFUL_ARTICLE) {
            HandoffReason::NotHelpful
        } else if self.turn.attributes.contains_key(UNANSWERED) {
            HandoffReason::NoAnswer
        } else {
            HandoffReason::Planned
        };
        self.turn.hand_off(reason);
    }

    /// Evaluates a condition. As in routing rules, a condition on a missing attribute is false.
    fn holds(&self, condition: &str) -> bool {
        self.value(condition, &Value::Null) == Ok(json!(true))
    }

    /// Returns the index of the step called `name`, or else of the following step.
    fn to(&self, name: Option<&String>) -> Option<usize> {
        Some(
            name.and_then(|name| self.flow.step(name))
                .unwrap_or(self.progress.step + 1),
        )
    }

    /// Returns the current values of the variables that flow expressions can use, in the order of [`Flow::VARIABLES`].
    fn values(&self) -> [Value; 8] {
        let [attributes, trusted] = self.turn.known();
        let Environment { open, staffed, .. } = self.environment;
        [
            attributes,
            trusted,
            json!(self.turn.channel),
            json!(self.turn.text()),
            json!(self.is_greeting),
            json!(open),
            json!(staffed),
            self.call.as_ref().map_or(Value::Null, call::CallRun::variable),
        ]
    }

    fn value(&self, text: &str, answer: &Value) -> Result<Value, String> {
        let values = self.values();
        let over: Vec<_> = Flow::VARIABLES
            .into_iter()
            .zip(&values)
            .chain([("answer", answer)])
            .collect();
        let names: Vec<_> = over.iter().map(|(name, _)| *name).collect();
        expression(text, &names)?
            .of(&over)
            .map_err(|why| format!("`{text}`: {why}"))
    }

    /// Sets the attributes in `all`. `trust_in` returns the trust in an expression, given that in the variable `trusted`.
    fn set(
        &mut self,
        all: &BTreeMap<String, String>,
        answer: &Value,
        trust_in: impl Fn(&str, Trust) -> Trust,
    ) -> Result<(), String> {
        for (name, text) in all {
            let value = self.value(text, answer)?;
            let trust = trust_in(text, self.turn.trust.all.of_trusted());
            self.turn.set_for_staff(name, value, trust)?;
        }
        Ok(())
    }

    fn say(&mut self, texts: &BTreeMap<String, String>, step: &FlowStep) -> Result<(), String> {
        let language = &self.turn.language;
        let Some(text) = pick(texts, language) else {
            return Ok(());
        };
        let options = step.choose.iter().flat_map(|choose| &choose.options);
        let choices: Vec<_> = options
            .map(|one| pick(&one.label, language).unwrap_or(&one.value).to_owned())
            .collect();
        let [attributes, _] = self.turn.known();
        let message = template::render(text, &attributes).map_err(|error| error.to_string())?;
        self.turn.say(&message, &choices);
        Ok(())
    }

    /// Executes `step` and returns the index of the next step, or `None` if the turn is over.
    async fn enter(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        if step.when.as_ref().is_some_and(|when| !self.holds(when)) {
            return Ok(self.to(None));
        }
        self.path.push(self.progress.step);
        self.set(&step.set, &Value::Null, |source, trusted| {
            step.trust_in(source, trusted)
        })?;
        let next = self.to(step.next.as_ref());
        if let Some(ask) = step.ask.as_ref().filter(|ask| ask.skip_if_known) {
            let [attributes, trusted] = self.turn.known();
            // Take an answer from the first message only if its format is distinctive. A plain number or text is
            // ambiguous.
            let is_distinct = self.is_first && (ask.pattern.is_some() || ask.r#type == FlowAnswerType::Email);
            let mut candidates = vec![written(&attributes[&ask.save_to])];
            candidates.extend(is_distinct.then(|| self.turn.text()));
            if let Some(known) = self.extract(ask, &candidates).await? {
                if trusted.get(&ask.save_to).is_none() {
                    self.turn.set(ask.save_to.clone(), known)?;
                }
                return Ok(next);
            }
        }
        if self.call.is_some() || step.requires_call() {
            self.speak(&step.say, &step.play, step.uninterruptible)?;
            if step.branch.is_empty() && step.handoff.is_none() && step.end.is_none() {
                return Box::pin(self.act_in_call(step)).await;
            }
        } else {
            self.say(&step.say, step)?;
        }
        if step.article.is_some() {
            return self.answer_from_articles(step).await;
        }
        if let Some(branch) = step.branch.iter().find(|branch| self.holds(&branch.when)) {
            return Ok(self.to(Some(&branch.next)));
        }
        if let Some(request) = &step.http_request {
            return self.request(step, request).await;
        }
        if let Some(to) = &step.handoff {
            self.hand_off();
            self.turn.moves.then = BotOutcome::Handoff {
                queue: to.queue.unwrap_or(self.turn.people),
                agent: to.agent,
            };
        } else if let Some(end) = &step.end {
            if let Some(text) = &end.rating {
                let rating = self
                    .value(text, &Value::Null)?
                    .as_u64()
                    .filter(|stars| (1..=5).contains(stars));
                self.turn.moves.rating =
                    Some(rating.ok_or_else(|| format!("the rating `{text}` is not an integer from 1 to 5"))? as u8);
            }
            self.turn.moves.then = BotOutcome::Close {
                resolved: !end.unresolved,
            };
        } else if step.ask.is_none() && step.choose.is_none() {
            return Ok(next);
        }
        Ok(None)
    }

    /// Sends a step's HTTP request and returns the index of the next step.
    async fn request(&mut self, step: &FlowStep, request: &FlowHttpRequest) -> Result<Option<usize>, FlowStop> {
        self.lookups += 1;
        if self.lookups > LOOKUPS_MAX {
            return Err(format!("the flow exceeded {LOOKUPS_MAX} HTTP requests without asking a question").into());
        }
        match self.look_up(request).await {
            Err(FlowStop::Flow(_)) if request.on_failure.is_some() => Ok(self.to(request.on_failure.as_ref())),
            done => done.map(|()| self.to(step.next.as_ref())),
        }
    }

    /// Returns the first valid answer to `ask` in `candidates`.
    async fn extract(&self, ask: &FlowAsk, candidates: &[String]) -> Result<Option<Value>, Problem> {
        let zone = match ask.r#type {
            FlowAnswerType::Date => Some(self.state.query(self.turn.tenant, query::TimeZone).await?),
            _ => None,
        };
        let zone = zone.and_then(|name| policy::time_zones::current().get(&name));
        let zone = zone.unwrap_or(jiff::tz::TimeZone::UTC);
        let now =
            jiff::Timestamp::from_millisecond(runtime::clock::now_ms() as i64).map_err(|_| Problem::internal())?;
        let today = now.to_zoned(zone).date();
        Ok(candidates
            .iter()
            .find_map(|text| answers::extract(ask, text, &self.turn.language, today)))
    }

    /// Processes the customer's answer to the question that `step` asked. Returns the index of the next step if the
    /// answer is valid.
    ///
    /// If the customer sent several messages, their combined text is tried first, and then each one, newest first.
    async fn handle_answer(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        let mut candidates = vec![self.turn.text()];
        candidates.extend(self.turn.messages.iter().rev().cloned());
        candidates.dedup();
        if let Some(ask) = &step.ask
            && let Some(answer) = self.extract(ask, &candidates).await?
        {
            // Omit the `staff.` prefix, so that integrations do not treat an address that the customer typed as
            // verified.
            self.turn.set(ask.save_to.clone(), answer)?;
            return Ok(self.to(step.next.as_ref()));
        }
        if let Some(choose) = &step.choose
            && let Some(option) = answers::selected(self.state, choose, self.turn).await
        {
            if let Some(into) = &choose.save_to {
                self.turn.set(into.clone(), json!(option.value))?;
            }
            self.turn.vote = option
                .helpful
                .and_then(|helped| Some((self.progress.article.take()?, helped)));
            if let Some((article, false)) = self.turn.vote.clone() {
                self.turn.set(UNHELPFUL_ARTICLE.to_owned(), json!(article))?;
                self.turn.set(UNANSWERED.to_owned(), json!(self.progress.question))?;
            }
            return Ok(self.to(option.next.as_ref().or(step.next.as_ref())));
        }
        let on_other = step.choose.as_ref().and_then(|choose| choose.on_other.as_ref());
        if on_other.is_some() && has_topic(&self.turn.text()) {
            return Ok(self.to(on_other));
        }
        self.ask_again(step)?;
        Ok(None)
    }

    fn ask_again(&mut self, step: &FlowStep) -> Result<(), String> {
        self.progress.tries += 1;
        if self.progress.tries >= ATTEMPTS_MAX {
            let why = "the bot did not understand the customer's answers";
            self.turn.hand_off_with_note(HandoffReason::NotUnderstood, why);
            return Ok(());
        }
        if let Some(ask) = step.ask.as_ref().filter(|ask| !ask.retry.is_empty()) {
            return self.say(&ask.retry, step);
        }
        // "Let me try" was understood. It only does not answer the question yet.
        if step.ask.is_some() || has_topic(&self.turn.text()) {
            self.turn.say_notice(Notice::NotUnderstood);
        }
        self.say(&step.say, step)
    }

    /// Sends the article that answers the customer's message, if one reaches the confidence threshold.
    async fn answer_from_articles(&mut self, step: &FlowStep) -> Result<Option<usize>, FlowStop> {
        if self.is_greeting || is_thanks(&self.turn.text()) {
            // There is no question yet, so the step waits for one.
            if step.say.is_empty() || self.turn.moves.messages.is_empty() {
                self.turn.say_notice(Notice::Greeting);
            }
            return Ok(None);
        }
        let question = self.turn.text();
        let search = Search {
            scope: Scope::Answers,
            limit: 1,
            ..Search::new(&question, &self.turn.language)
        };
        let best = retrieval::search(self.state, self.turn.tenant, search).await?.pop();
        self.progress.question =
            question[..question.floor_char_boundary(QUESTION_MAX_BYTES)].replace(char::is_control, " ");
        let previous = self.progress.article.take();
        match best {
            // The customer rephrased the question instead of rating the article. Sending it again would not help.
            Some(hit) if previous.as_ref() == Some(&hit.name) => {
                self.turn.set(UNHELPFUL_ARTICLE.to_owned(), json!(hit.name))?
            }
            Some(hit) => {
                self.send_article(hit).await?;
                return Ok(self.to(step.next.as_ref()));
            }
            None => self.turn.set(UNHELPFUL_ARTICLE.to_owned(), Value::Null)?,
        }
        self.turn.set(UNANSWERED.to_owned(), json!(self.progress.question))?;
        if let Some(name) = step.article.as_ref().and_then(|article| article.on_no_match.as_ref()) {
            return Ok(self.to(Some(name)));
        }
        self.turn.say_notice(Notice::NoAnswer);
        self.turn
            .hand_off_with_note(HandoffReason::NoAnswer, "no article answers the customer's question");
        Ok(None)
    }

    async fn send_article(&mut self, hit: ArticleHit) -> Result<(), Problem> {
        let title = markdown::escape(&hit.title);
        let heading = match article_url(self.state, self.turn.tenant, &hit.name, &hit.language).await? {
            Some(url) => format!("[**{title}**](<{url}>)"),
            None => format!("**{title}**"),
        };
        self.turn.moves.messages.push(Body {
            media_type: markdown::MEDIA_TYPE.to_owned(),
            text: format!("{heading}\n\n{}", hit.text),
        });
        self.progress.article = Some(hit.name.clone());
        self.article = Some(hit);
        Ok(())
    }

    async fn look_up(&mut self, call: &FlowHttpRequest) -> Result<(), FlowStop> {
        let named = &self.flow.secrets;
        let found = load_secrets(self.state, self.turn.tenant, named.values().map(String::as_str)).await?;
        // Sensitive digits are treated as secrets, so expressions and their errors contain only placeholders.
        let digits = self
            .call
            .as_ref()
            .map(|call| call.result.state.sensitive.clone())
            .unwrap_or_default();
        let alias = |name: &String| format!("{SENSITIVE_PREFIX}{name}");
        let mut aliases = named.clone();
        aliases.extend(digits.keys().map(|name| (alias(name), alias(name))));
        let secrets = TemplateSecrets::new(&aliases, |name| match name.strip_prefix(SENSITIVE_PREFIX) {
            Some(name) => digits.get(name).map(|value| Secret {
                value: value.clone(),
                hosts: Vec::new(),
            }),
            None => found.get(name).cloned(),
        });
        let sensitive: Value = digits
            .keys()
            .map(|name| (name.clone(), secrets.placeholders()[alias(name)].clone()))
            .collect();
        let values = self.values();
        let over: Vec<_> = Flow::VARIABLES
            .into_iter()
            .zip(&values)
            .chain([("secrets", secrets.placeholders()), ("sensitive", &sensitive)])
            .collect();
        let names: Vec<_> = over.iter().map(|(name, _)| *name).collect();
        let oauth = load_oauth(self.state, self.turn.tenant, call.oauth.as_ref()).await?;
        let request =
            Request::new((&call.url, call.body.as_ref()), &call.headers, call.encoding, &names)?.with_oauth(oauth);
        let answer = timeout_at(self.deadline, request.call(&self.state.egress, &secrets, &over)).await;
        let mut answer = answer
            .map_err(|_| "the HTTP request timed out".to_owned())?
            .map_err(|error| error.to_string())?;
        digits
            .values()
            .for_each(|digits| call::redact(&mut answer.body, digits));
        match answer.status {
            200..300 => {
                let trust = call.trust_in_answer(self.turn.trust.all.of_trusted());
                Ok(self.set(&call.set, &answer.body, |source, trusted| {
                    call.trust_in(source, trusted, trust)
                })?)
            }
            status => Err(format!("the HTTP request returned status {status}").into()),
        }
    }
}
