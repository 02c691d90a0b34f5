//! One turn of an AI agent: a loop in which the model proposes a step and the server checks and performs it, after
//! Yao et al., "ReAct" (2023). It stores nothing and runs no actions, so it is safe to repeat.

use std::time::Duration;

use engine::AppState;
use engine::executor::list_resources;
use engine::measures::HandoffReason;
use knowledge::retrieval::{self, Scope, Search};
use policy::language::{folded, pick};
use policy::resources::{AiAgent, AiOutcome, AiToolApproval, Assistant, LlmProvider, Redactor, Resource, Secret};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde_json::{Value, json};
use text::markdown;
use tokio::time::{sleep, timeout};

use super::grounding::{confirmable, first_question, unsupported, unsupported_address};
use super::identity::VerifiedContact;
use super::prompt::{AiMessage, Allowed, Context, Source, Step};
use super::texts::Phrase;
use super::tools::{Tool, all_arguments};
use super::trace::{
    AiAction, AiArticle, AiCallStatus, AiHandoff, AiStep, AiToolCall, AiTrace, AiTurn, Arguments, clip,
};
use crate::bots::notices::Notice;
use crate::completions::{CompletionRequest, redactor};

const STEPS_MAX: usize = 6;
/// The number of refused steps at which a turn hands off.
const REFUSALS_MAX: usize = 2;
/// The number of searches per turn, including the server's own for the customer's message.
const SEARCHES_MAX: usize = 3;
/// The number of consecutive turns that may end in a question.
const QUESTIONS_MAX: usize = 3;
/// The number of turns per conversation, which bounds the size of its trace.
const TURNS_MAX: usize = 50;
const HISTORY_MAX_BYTES: usize = 8_000;
const TEXT_MAX_BYTES: usize = 4_000;
const QUESTION_MAX_CHARS: usize = 240;
/// Longer articles are represented by their best passage.
const WHOLE_ARTICLE_MAX_BYTES: usize = 2_500;
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long a handoff waits for the model's summary.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(5);

/// What a turn responds to.
pub(super) struct Situation<'a> {
    pub agent: &'a AiAgent,
    pub contact: &'a VerifiedContact,
    pub language: &'a str,
    /// The recent messages, oldest first, including the new ones.
    pub history: Vec<AiMessage>,
    /// The customer's new messages.
    pub messages: &'a [String],
    pub earlier: &'a AiTrace,
    /// An action that the customer has just confirmed or declined.
    pub decided: Option<&'a AiAction>,
    pub tokens_left: u64,
}

/// Why the loop does not simply continue.
enum Stop {
    /// The turn has its outcome.
    Finished,
    /// The server refused the step, with a message for the model.
    Refused(String),
    Handoff(HandoffReason, String),
    /// The cluster failed, so the whole turn is repeated.
    Cluster(Problem),
}

impl From<Problem> for Stop {
    fn from(problem: Problem) -> Self {
        Self::Cluster(problem)
    }
}

fn handoff(reason: HandoffReason, detail: impl Into<String>) -> Stop {
    Stop::Handoff(reason, detail.into())
}

struct Reasoner<'a> {
    state: &'a AppState,
    tenant: TenantId,
    situation: Situation<'a>,
    provider: LlmProvider,
    key: Option<Secret>,
    redactor: Redactor,
    tools: Vec<Tool>,
    context: Context,
    turn: AiTurn,
    action: Option<AiAction>,
    summary: Option<String>,
}

/// Runs a turn, and returns it with the action that it proposes. A failure of the model or a tool is a handoff.
///
/// Fails with `invalid_value` if the provider or a tool does not exist, and if the cluster is unavailable.
pub(super) async fn respond(
    state: &AppState,
    tenant: TenantId,
    situation: Situation<'_>,
) -> Result<(AiTurn, Option<AiAction>), Problem> {
    let deadline_ms = situation.agent.deadline_ms;
    let mut reasoner = Reasoner::new(state, tenant, situation).await?;
    let result = timeout(Duration::from_millis(deadline_ms), Box::pin(reasoner.run())).await;
    let late = |_| {
        match reasoner.turn.steps.last() {
            Some(AiStep::Tool { call }) if call.status == AiCallStatus::Unknown => metrics::ai_tool_call("unknown"),
            _ => metrics::model_call("failed"),
        }
        Err(handoff(
            HandoffReason::Error,
            format!("no reply was ready within {deadline_ms} ms"),
        ))
    };
    let result = result.unwrap_or_else(late);
    match result {
        Ok(()) | Err(Stop::Finished) => {}
        Err(Stop::Refused(error)) => {
            reasoner
                .hand_off(
                    HandoffReason::NoAnswer,
                    format!("the model's reply was refused, because {error}"),
                )
                .await
        }
        Err(Stop::Handoff(reason, detail)) => reasoner.hand_off(reason, detail).await,
        Err(Stop::Cluster(problem)) => return Err(problem),
    }
    reasoner.turn.duration_ms = now_ms().saturating_sub(reasoner.turn.at_ms);
    Ok((reasoner.turn, reasoner.action))
}

impl<'a> Reasoner<'a> {
    async fn new(state: &'a AppState, tenant: TenantId, mut situation: Situation<'a>) -> Result<Self, Problem> {
        let (agent, at_ms) = (situation.agent, now_ms());
        let missing = |field: &str, name: &str| {
            Problem::invalid(
                "invalid_value",
                format!("/agent/{field}"),
                format!("`{name}` was not found"),
            )
        };
        let provider: Option<LlmProvider> = state.resource(tenant, &agent.llm_provider).await?;
        let provider = provider.ok_or_else(|| missing("llm_provider", &agent.llm_provider))?;
        let key = match &provider.key {
            Some(name) => state.resource(tenant, name).await?,
            None => None,
        };
        let mut tools = Vec::new();
        for name in &agent.tools {
            tools.push(
                Tool::load(state, tenant, name, situation.contact)
                    .await?
                    .ok_or_else(|| missing("tools", name))?,
            );
        }
        // The assistant's patterns say what no provider may receive.
        let assistants = list_resources(&*state.backend, tenant, Assistant::KIND).await?;
        let assistant = assistants
            .first()
            .and_then(|one| serde_json::from_str::<Assistant>(one.body.as_deref()?).ok());
        let redactor = redactor(
            &*state.backend,
            tenant,
            &assistant.map(|one| one.redact).unwrap_or_default(),
        )
        .await?;

        let (mut context, mut bytes) = (Context::default(), 0);
        while bytes < HISTORY_MAX_BYTES
            && let Some(mut message) = situation.history.pop()
        {
            redactor.redact(&mut message.text);
            message.text = clip(&message.text, TEXT_MAX_BYTES);
            bytes += message.text.len();
            context.conversation.insert(0, message);
        }
        let turn = AiTurn {
            seq: 0,
            at_ms,
            duration_ms: 0,
            version: 0,
            model: provider.model.clone(),
            tokens: 0,
            question: clip(&situation.messages.join("\n"), TEXT_MAX_BYTES),
            steps: Vec::new(),
            outcome: AiOutcome::Handoff,
            reply: String::new(),
            citations: Vec::new(),
            handoff: None,
            discarded: false,
        };
        Ok(Self {
            state,
            tenant,
            situation,
            provider,
            key,
            redactor,
            tools,
            context,
            turn,
            action: None,
            summary: None,
        })
    }

    async fn run(&mut self) -> Result<(), Stop> {
        self.respond_without_model()?;
        let earlier = self.situation.earlier;
        for action in &earlier.actions {
            if matches!(action.call.status, AiCallStatus::Succeeded | AiCallStatus::Rejected) {
                self.add_result(&action.call);
            }
        }
        if self.situation.decided.is_none() {
            self.search(self.turn.question.clone()).await?;
        }
        for _ in 0..STEPS_MAX {
            let request = self
                .context
                .step_request(&self.situation.agent.instructions, &self.tools, self.allowed());
            let output = match self.complete(&request).await {
                Err(Stop::Handoff(HandoffReason::Error, _)) => {
                    sleep(RETRY_DELAY).await;
                    self.complete(&request).await?
                }
                result => result?,
            };
            match self.perform(&output).await {
                Err(Stop::Refused(why)) => self.refuse(clip(&why, 300))?,
                result => result?,
            }
        }
        Err(handoff(
            HandoffReason::NoAnswer,
            format!("the model found no answer in {STEPS_MAX} steps"),
        ))
    }

    fn respond_without_model(&mut self) -> Result<(), Stop> {
        let Situation {
            agent,
            language,
            messages,
            earlier,
            decided,
            ..
        } = self.situation;
        if let Some(AiAction { call, .. }) = decided {
            self.turn.steps.push(AiStep::Tool { call: call.clone() });
            match call.status {
                AiCallStatus::Succeeded | AiCallStatus::Rejected | AiCallStatus::Expired => {}
                AiCallStatus::Declined => return self.finish(AiOutcome::Question, &Phrase::Declined.text(language)),
                _ => return Err(tool_failure(call)),
            }
        }
        if messages.iter().any(|text| nlu::handoff::requests_human(text)) {
            return Err(handoff(HandoffReason::Requested, "the customer asked for a person"));
        }
        if earlier.turns.len() >= TURNS_MAX {
            return Err(handoff(
                HandoffReason::Limit,
                format!("the conversation reached {TURNS_MAX} turns"),
            ));
        }
        if decided.is_none() && messages.iter().all(|text| nlu::reply::is_greeting(text)) {
            let greeting = agent.greeting.get(language).map(String::as_str);
            return self.finish(
                AiOutcome::Question,
                greeting.unwrap_or(&Phrase::Greeting.text(language)),
            );
        }
        Ok(())
    }

    fn allowed(&self) -> Allowed {
        let earlier = self.situation.earlier;
        let questions = earlier
            .sent_turns()
            .rev()
            .take_while(|turn| turn.outcome == AiOutcome::Question);
        let searched = &self.context.searched;
        // A model that repeats a query would keep doing so.
        let repeats = searched
            .split_last()
            .is_some_and(|(last, others)| others.contains(last));
        let has_answered = earlier.sent_turns().any(|turn| turn.outcome == AiOutcome::Answer);
        Allowed {
            search: searched.len() < SEARCHES_MAX && !repeats,
            ask: questions.count() < QUESTIONS_MAX,
            resolve: has_answered && self.situation.decided.is_none() && !self.turn.question.contains(['?', '？']),
        }
    }

    async fn complete(&mut self, request: &CompletionRequest) -> Result<String, Stop> {
        let (before, estimate) = (self.turn.tokens, request.estimated_input_tokens());
        if before + estimate + u64::from(request.tokens_max) > self.situation.tokens_left {
            metrics::model_call("over_budget");
            return Err(handoff(HandoffReason::Limit, "the token budget is used up"));
        }
        // The estimate stands if the deadline cancels the request, which the provider may still bill.
        self.turn.tokens += estimate;
        let (mut output, tokens, error) = match request
            .send(&self.state.egress, &self.provider, self.key.as_ref())
            .await
        {
            Ok(completion) => (completion.text, completion.tokens, None),
            Err(error) => (String::new(), 0, Some(error)),
        };
        self.turn.tokens = before + tokens;
        metrics::ai_tokens(tokens);
        output = clip(&output, 2 * TEXT_MAX_BYTES);
        self.turn.steps.push(AiStep::Model {
            output: output.clone(),
            tokens,
            error: error.clone(),
        });
        match error {
            Some(error) => Err(handoff(
                HandoffReason::Error,
                format!("the language model failed ({error})"),
            )),
            None => Ok(output),
        }
    }

    /// Performs a step. Nothing here relies on the provider having enforced the schema.
    async fn perform(&mut self, output: &str) -> Result<(), Stop> {
        let (step, allowed) = (Step::parse(output).map_err(Stop::Refused)?, self.allowed());
        match step {
            // Models copy Markdown from articles, and replies show their text literally.
            Step::Answer { sources, text } => self.answer(&sources, &markdown::to_text(&text)),
            Step::Call { name, with } => self.call(&name, with).await,
            Step::Search { query } if allowed.search => self.search(query).await,
            Step::Ask { text } if allowed.ask => self.ask(text.trim()),
            Step::Resolve if allowed.resolve => {
                self.finish(AiOutcome::Resolved, &Phrase::Goodbye.text(self.situation.language))
            }
            Step::Handoff { summary } => {
                self.summary = Some(summary).filter(|text| !text.trim().is_empty());
                Err(handoff(
                    HandoffReason::NoAnswer,
                    "its articles and tools do not settle the request",
                ))
            }
            _ => Err(Stop::Refused("this step is not available now".to_owned())),
        }
    }

    fn refuse(&mut self, why: String) -> Result<(), Stop> {
        if let Some(AiStep::Model { error, .. }) = self.turn.steps.last_mut() {
            *error = Some(why.clone());
        }
        self.context.errors.push(why.clone());
        match self.context.errors.len() < REFUSALS_MAX {
            true => Ok(()),
            false => Err(Stop::Refused(why)),
        }
    }

    fn finish(&mut self, outcome: AiOutcome, reply: &str) -> Result<(), Stop> {
        (self.turn.outcome, self.turn.reply) = (outcome, reply.trim().to_owned());
        Err(Stop::Finished)
    }

    fn answer(&mut self, ids: &[String], text: &str) -> Result<(), Stop> {
        let sources = &self.context.sources;
        if let Some(id) = ids.iter().find(|id| sources.iter().all(|source| source.id != **id)) {
            return Err(Stop::Refused(format!("`{id}` is not one of the sources")));
        }
        if ids.is_empty() || text.trim().is_empty() {
            return Err(Stop::Refused("an answer needs text and a source".to_owned()));
        }
        let cited = Vec::from_iter(sources.iter().filter(|source| ids.contains(&source.id)));
        // Small models paste a tool's whole result. An article may quote JSON on purpose.
        if text.contains("{\"") && cited.iter().any(|source| source.article.is_none()) {
            return Err(Stop::Refused("an answer must be sentences, not JSON".to_owned()));
        }
        self.check_grounding(text, cited.iter().flat_map(|source| [&source.title, &source.content]))?;
        self.turn.citations = cited.iter().filter_map(|source| source.article.clone()).collect();
        self.finish(AiOutcome::Answer, text)
    }

    fn ask(&mut self, text: &str) -> Result<(), Stop> {
        if folded(text) == folded(self.turn.question.trim()) {
            return Err(Stop::Refused("`ask` only repeats the customer's message".to_owned()));
        }
        let question = first_question(text).filter(|question| question.chars().count() <= QUESTION_MAX_CHARS);
        let question = question
            .ok_or_else(|| Stop::Refused("`ask` must be one short question with a question mark".to_owned()))?;
        self.check_grounding(question, std::iter::once(&self.known_text()))?;
        self.finish(AiOutcome::Question, question)
    }

    /// Returns the sources and the customer's messages, which a question may quote. An answer may not rely on the
    /// latter, or a customer could have any figure confirmed.
    fn known_text(&self) -> String {
        let messages = self.context.conversation.iter().filter(|message| message.from_customer);
        let sources = self.context.sources.iter().map(|source| source.content.as_str());
        Vec::from_iter(messages.map(|message| message.text.as_str()).chain(sources)).join("\n")
    }

    fn check_grounding<'t>(&self, text: &str, sources: impl Iterator<Item = &'t String>) -> Result<(), Stop> {
        let evidence = sources.fold(self.situation.agent.instructions.clone(), |all, source| {
            all + "\n" + source.as_str()
        });
        match unsupported(text, &evidence) {
            Some(claim) => Err(Stop::Refused(format!(
                "`{claim}` is not in the cited sources and must be left out"
            ))),
            None => Ok(()),
        }
    }

    async fn search(&mut self, query: String) -> Result<(), Stop> {
        let search = Search {
            limit: 4,
            scope: Scope::Related,
            ..Search::new(&query, self.situation.language)
        };
        let hits = retrieval::search(self.state, self.tenant, search).await?;
        let mut articles = Vec::new();
        for hit in hits {
            let id = format!("article:{}", hit.name);
            let article = AiArticle {
                name: hit.name,
                language: hit.language,
                title: hit.title.clone(),
                confidence: hit.confidence,
                confident: hit.confident,
            };
            if hit.confident && self.context.sources.iter().all(|source| source.id != id) {
                let is_whole = hit.text.len() <= WHOLE_ARTICLE_MAX_BYTES && !hit.text.ends_with('…');
                let content = if is_whole { hit.text } else { hit.passage };
                self.context.sources.push(Source {
                    id,
                    title: hit.title,
                    content,
                    article: Some(article.clone()),
                });
            }
            articles.push(article);
        }
        let mut redacted = query.clone();
        self.redactor.redact(&mut redacted);
        self.context.searched.push(clip(&redacted, 200));
        self.turn.steps.push(AiStep::Search { query, articles });
        Ok(())
    }

    async fn call(&mut self, name: &str, arguments: Arguments) -> Result<(), Stop> {
        let tool = self.tools.iter().find(|tool| tool.name == name);
        let tool = tool.ok_or_else(|| Stop::Refused(format!("`{name}` is not one of the tools")))?;
        let mut call = tool.prepare(arguments).map_err(Stop::Refused)?;
        self.check_addresses(tool, &call)?;
        if self.was_made(&call) {
            return Err(Stop::Refused(format!(
                "`{name}` was already called with these arguments"
            )));
        }
        if tool.settings.approval != AiToolApproval::ReadOnly {
            let action = self.propose(tool, call.clone()).await?;
            let (approval, question) = (action.approval, action.description.clone());
            self.turn.steps.push(AiStep::Tool { call });
            (self.action, self.turn.outcome) = (Some(action), AiOutcome::Action);
            return match approval {
                AiToolApproval::Customer => self.finish(AiOutcome::Action, &question),
                _ => Err(handoff(HandoffReason::Approval, "an action needs your approval")),
            };
        }
        // This step stands if the deadline cancels the call.
        call.status = AiCallStatus::Unknown;
        self.turn.steps.push(AiStep::Tool { call: call.clone() });
        tool.run(self.state, self.tenant, &mut call, None, &self.redactor).await;
        self.turn.steps.pop();
        self.turn.steps.push(AiStep::Tool { call: call.clone() });
        if !matches!(call.status, AiCallStatus::Succeeded | AiCallStatus::Rejected) {
            return Err(tool_failure(&call));
        }
        self.add_result(&call);
        Ok(())
    }

    /// A call becomes a source together with its arguments, so an invented link in one would vouch for itself.
    fn check_addresses(&self, tool: &Tool, call: &AiToolCall) -> Result<(), Stop> {
        let (instructions, description) = (&self.situation.agent.instructions, &tool.settings.description);
        let known = format!("{instructions}\n{description}\n{}", self.known_text());
        for parameter in &tool.settings.parameters {
            if parameter.values.is_empty()
                && let Some(Value::String(value)) = call.arguments.get(&parameter.name)
                && let Some(address) = unsupported_address(value, &format!("{known}\n{}", parameter.description))
            {
                return Err(Stop::Refused(format!(
                    "`{address}` comes from neither the customer nor a source"
                )));
            }
        }
        Ok(())
    }

    /// Returns whether the same lookup was made in this turn, or the same action in this conversation.
    fn was_made(&self, call: &AiToolCall) -> bool {
        let lookups = self.turn.steps.iter().filter_map(|step| match step {
            AiStep::Tool { call } => Some(call),
            _ => None,
        });
        let actions = self.situation.earlier.actions.iter().map(|action| &action.call);
        lookups.chain(actions).any(|other| {
            (&other.tool, &other.arguments) == (&call.tool, &call.arguments)
                && matches!(
                    other.status,
                    AiCallStatus::Running | AiCallStatus::Succeeded | AiCallStatus::Unknown
                )
        })
    }

    /// The question comes from the tenant's template, so the model cannot misdescribe what is confirmed or approved.
    async fn propose(&self, tool: &Tool, call: AiToolCall) -> Result<AiAction, Stop> {
        let mut values = all_arguments(&call);
        for parameter in &tool.settings.parameters {
            let name = &parameter.name;
            if !tool.settings.confirmation.is_empty()
                && parameter.values.is_empty()
                && let Some(Value::String(value)) = call.arguments.get(name)
            {
                let Some(shown) = confirmable(value, &self.known_text()) else {
                    return Err(Stop::Refused(format!(
                        "`{name}` has a question, a quote, or an unknown link or number"
                    )));
                };
                values.insert(name.clone(), json!(shown));
            }
            values.entry(parameter.name.clone()).or_insert(json!("–"));
        }
        let mut confirmation = tool.settings.confirmation.clone();
        let translations = self.state.translations(self.tenant).await?;
        translations.fill_for(&mut confirmation, self.situation.language);
        let mut description = match pick(&confirmation, self.situation.language) {
            Some(template) => text::template::render(template, &json!(values)).map_err(|error| {
                handoff(
                    HandoffReason::Error,
                    format!("the confirmation of `{}` failed ({error})", tool.name),
                )
            })?,
            None => tool.settings.description.clone(),
        };
        redactor(&*self.state.backend, self.tenant, &[])
            .await?
            .redact(&mut description);
        Ok(AiAction {
            id: format!("act_{:032x}", rand::random::<u128>()),
            call,
            tool_version: tool.version,
            approval: tool.settings.approval,
            description: description.trim().to_owned(),
            updated_at_ms: now_ms(),
            started_seq: None,
            decided_by: None,
        })
    }

    fn add_result(&mut self, call: &AiToolCall) {
        let number = 1 + self
            .context
            .sources
            .iter()
            .filter(|source| source.article.is_none())
            .count();
        let mut content = call.result.clone();
        self.redactor.redact(&mut content);
        self.context.sources.push(Source {
            id: format!("tool:{}:{number}", call.tool),
            title: format!("{} {} {}", call.tool, json!(call.arguments), call.status.as_str()),
            content,
            article: None,
        });
    }

    async fn hand_off(&mut self, reason: HandoffReason, detail: String) {
        if self.summary.is_none() && !matches!(reason, HandoffReason::Error | HandoffReason::Limit) {
            let request = self.context.summary_request();
            let elapsed_ms = now_ms().saturating_sub(self.turn.at_ms);
            let left = Duration::from_millis(self.situation.agent.deadline_ms.saturating_sub(elapsed_ms));
            self.summary = timeout(left.min(SUMMARY_TIMEOUT), self.complete(&request))
                .await
                .ok()
                .and_then(Result::ok);
        }
        let Situation {
            agent,
            language,
            decided,
            ..
        } = self.situation;
        let mut sentences = Vec::new();
        if decided.is_some_and(|action| action.call.status == AiCallStatus::Succeeded) {
            sentences.push(Phrase::Done.text(language));
        } else if matches!(reason, HandoffReason::NoAnswer) && !agent.handoff_message.contains_key(language) {
            sentences.push(Notice::NoAnswer.text(language));
        }
        sentences.push(
            agent
                .handoff_message
                .get(language)
                .map_or_else(|| Notice::Handoff.text(language), String::clone),
        );
        self.turn.reply = sentences.join(" ");
        let summary = self.summary.as_deref().map(|text| clip(text, 1_500));
        self.turn.handoff = Some(AiHandoff {
            reason,
            detail,
            summary,
        });
    }
}

fn tool_failure(call: &AiToolCall) -> Stop {
    handoff(
        HandoffReason::Error,
        format!(
            "the tool `{}` did not complete ({})",
            call.tool,
            clip(&call.result, 200)
        ),
    )
}
