//! Tests the rules on a page of occurrences, and proposes a run for each match.

use std::collections::BTreeMap;

use engine::store::state_machine::SharedState;
use engine::{AppState, query};
use futures::{StreamExt, stream};
use routing::command::Command;
use routing::conditions::fold_case;
use routing::event::ConversationView;
use routing::helpdesk::ConversationStatus;
use routing::ids::{ConversationId, FileId, Seq, TenantId};
use routing::platform::automation::{ActionError, AutomationCommand, Cause, Operation, Plan, RuleRun, Step};
use routing::rejection::Rejection;
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::problem::Problem;

use super::occurrence::{Occurrence, Opening, Signal, Subject, is_attached_to};
use super::planner::{Planner, action_error, rule_identity};
use super::rule::{Context, Rule};

/// The number of conversations on which rules run at the same time.
const CONCURRENCY: usize = 64;
/// The number of entries among which a new conversation's first message is looked for.
const OPENING_ENTRIES: usize = 10;
/// The number of entries before a file among which its email or message is looked for.
const ATTACHMENT_ENTRIES: u64 = 200;

pub(super) struct Evaluator {
    pub state: AppState,
    pub replica: SharedState,
    pub tenant: TenantId,
    /// The enabled rules, in order.
    pub rules: Vec<Rule>,
}

impl Evaluator {
    pub(super) fn read<T>(&self, read: impl FnOnce(&Tenant) -> T) -> Result<T, Problem> {
        let result = self.replica.read().tenant(self.tenant).map(read);
        result.ok_or_else(|| EngineError::Rejected(Rejection::UnknownTenant).into())
    }

    pub(super) async fn submit(&self, command: AutomationCommand) -> Result<(), Problem> {
        self.state
            .backend
            .command(self.tenant, None, Command::Automation(Box::new(command)))
            .await?;
        Ok(())
    }

    /// Runs the rules that match, and returns whether there were any.
    pub(super) async fn run(&self, occurrences: Vec<Occurrence>) -> Result<bool, Problem> {
        let mut tasks = Vec::new();
        for group in self.candidates(occurrences)?.into_values() {
            tasks.push(Box::pin(self.run_in_order(group)));
        }
        let mut results = stream::iter(tasks).buffer_unordered(CONCURRENCY);
        let mut has_run = false;
        while let Some(result) = results.next().await {
            has_run |= result?;
        }
        Ok(has_run)
    }

    /// Lets the router assign those of these new conversations that are held for the rules.
    pub(super) async fn release(&self, mut conversations: Vec<ConversationId>) -> Result<(), Problem> {
        if !conversations.is_empty() {
            self.read(|tenant| conversations.retain(|id| tenant.awaits_rules(*id)))?;
        }
        match conversations.is_empty() {
            true => Ok(()),
            false => self.submit(AutomationCommand::Release { conversations }).await,
        }
    }

    /// Drops the occurrences that no rule matches, as far as memory tells. Most messages cost no more than this.
    fn candidates(&self, occurrences: Vec<Occurrence>) -> Result<BTreeMap<Subject, Vec<Occurrence>>, Problem> {
        let mut triggered = Vec::new();
        for occurrence in occurrences {
            let mut rules: Vec<&Rule> = self
                .rules
                .iter()
                .filter(|rule| rule.is_triggered_by(&occurrence))
                .collect();
            if let Some(text) = occurrence.signal.text().filter(|_| !rules.is_empty()) {
                let folded = fold_case(text);
                rules.retain(|rule| rule.may_match(&folded));
            }
            if !rules.is_empty() {
                triggered.push((occurrence, rules));
            }
        }
        let contexts: Vec<Option<Context>> = self.read(|tenant| {
            triggered.retain(|(occurrence, _)| is_trigger(tenant, occurrence));
            triggered
                .iter()
                .map(|(occurrence, _)| resident_context(tenant, &occurrence.subject))
                .collect()
        })?;
        let mut groups = BTreeMap::<Subject, Vec<Occurrence>>::new();
        for ((occurrence, rules), context) in triggered.into_iter().zip(contexts) {
            let may_match = |context: Context| {
                rules
                    .iter()
                    .any(|rule| rule.needs_opening() || rule.matches(&occurrence.signal, &context) != Ok(false))
            };
            // An earlier run may change what matches in the same conversation.
            if groups.contains_key(&occurrence.subject) || context.is_none_or(may_match) {
                groups.entry(occurrence.subject.clone()).or_default().push(occurrence);
            }
        }
        Ok(groups)
    }

    async fn run_in_order(&self, occurrences: Vec<Occurrence>) -> Result<bool, Problem> {
        let mut has_run = false;
        for occurrence in &occurrences {
            if let (Subject::Conversation(id), Some(file)) = (&occurrence.subject, occurrence.signal.file())
                && self.is_attachment(*id, file).await?
            {
                continue;
            }
            let mut cached = None;
            for rule in &self.rules {
                if !rule.is_triggered_by(occurrence) {
                    continue;
                }
                if cached.is_none() {
                    cached = self.context(&occurrence.subject).await?;
                }
                let Some(context) = &mut cached else { break };
                if let Some(view) = &context.view
                    && context.opening.is_none()
                    && rule.needs_opening()
                {
                    let first = query::Entries {
                        conversation: view.conversation,
                        after: 0,
                        limit: OPENING_ENTRIES,
                    };
                    let entries = self.state.query(self.tenant, first).await?;
                    context.opening = Some(Opening::of(view, &entries));
                }
                let matches = rule.matches(&occurrence.signal, context);
                if matches != Ok(false) {
                    self.fire(rule, occurrence, context, matches.err()).await?;
                    (has_run, cached) = (true, None);
                }
            }
        }
        Ok(has_run)
    }

    /// Returns whether the file in the entry `seq` came with an email or with a message from a messaging service.
    async fn is_attachment(&self, conversation: ConversationId, (seq, file): (Seq, FileId)) -> Result<bool, Problem> {
        let mut after = seq.saturating_sub(ATTACHMENT_ENTRIES + 1);
        while after + 1 < seq {
            let earlier = query::Entries {
                conversation,
                after,
                limit: (seq - after - 1) as usize,
            };
            let page = self.state.query(self.tenant, earlier).await?;
            if page.iter().any(|entry| is_attached_to(entry, file)) {
                return Ok(true);
            }
            after = page.last().map_or(seq, |last| last.seq);
        }
        Ok(false)
    }

    /// Returns the current state of `subject`, or `None` if it was erased.
    async fn context(&self, subject: &Subject) -> Result<Option<Context>, Problem> {
        if let Some(context) = self.read(|tenant| resident_context(tenant, subject))? {
            return Ok(Some(context));
        }
        match subject {
            Subject::Conversation(id) => {
                let view = self.state.query(self.tenant, query::Conversation(*id)).await?;
                self.read(|tenant| Some(context_of(tenant, view?)))
            }
            Subject::Contact(customer) => {
                let Some(contact) = self.state.query(self.tenant, query::Contact(customer.clone())).await? else {
                    return Ok(None);
                };
                self.read(|tenant| {
                    let ids = contact.ids().flat_map(|id| tenant.conversations_of_customer(id));
                    let unresolved = ids
                        .filter_map(|id| tenant.conversation(id))
                        .filter(|view| view.status != ConversationStatus::Resolved);
                    Some(match unresolved.max_by_key(|view| view.number) {
                        Some(view) => context_of(tenant, view),
                        None => Context::of_contact(contact.customer.clone()),
                    })
                })
            }
        }
    }

    /// Proposes a run. `expression_error` makes it a failure that appears only in the rule's statistics.
    async fn fire(
        &self,
        rule: &Rule,
        occurrence: &Occurrence,
        context: &Context,
        expression_error: Option<ActionError>,
    ) -> Result<(), Problem> {
        let conversation = context
            .view
            .as_ref()
            .filter(|_| expression_error.is_none())
            .map(|view| view.conversation);
        let steps = match expression_error {
            Some(error) => failed_steps(rule, &error),
            None => {
                let (identity, actions) = (rule_identity(self.tenant), rule.actions(context));
                if actions.is_empty() {
                    return Ok(());
                }
                let planner =
                    Planner::new(&self.state, &identity, context, occurrence.signal.event(), &actions).await?;
                planner.steps(&actions).await?
            }
        };
        let mut run = RuleRun {
            plan: Plan {
                name: rule.name.clone(),
                title: rule.definition.title.clone(),
                steps,
            },
            version: rule.version,
            cause: occurrence.cause,
            customer: context.customer.clone(),
            conversation,
            runs_max: rule.runs_max(),
        };
        // A run can be refused as a whole, for example by a quota. Record that in the conversation, or else in the statistics.
        for fallback in [conversation, None] {
            let Err(problem) = self.propose(&run).await else {
                return Ok(());
            };
            run.plan.steps = failed_steps(rule, &action_error(problem)?);
            run.conversation = fallback;
        }
        self.propose(&run).await
    }

    async fn propose(&self, run: &RuleRun) -> Result<(), Problem> {
        match self.submit(AutomationCommand::RunRule(run.clone())).await {
            // The period was interrupted, or the conversation became spam or was erased.
            Err(problem) if matches!(problem.code, "nothing_outstanding" | "unknown_conversation") => Ok(()),
            result => result,
        }
    }
}

pub(super) fn failed_steps(rule: &Rule, error: &ActionError) -> Vec<Step> {
    let actions = rule.definition.actions.iter();
    actions
        .map(|action| Step {
            action: action.name(),
            operation: Operation::Fail(error.clone()),
        })
        .collect()
}

fn is_trigger(tenant: &Tenant, occurrence: &Occurrence) -> bool {
    match (occurrence.cause, &occurrence.subject, &occurrence.signal) {
        (_, Subject::Conversation(id), Signal::Message(sent)) => !tenant.is_automatic_reply(*id, sent.seq),
        (Cause::Event(number), ..) => !tenant.is_rule_event(number),
        (
            Cause::Elapsed {
                conversation,
                since,
                since_ms,
                ..
            },
            ..,
        ) => tenant.period_start_ms(conversation, since) == Some(since_ms),
    }
}

fn resident_context(tenant: &Tenant, subject: &Subject) -> Option<Context> {
    match subject {
        Subject::Conversation(id) => Some(context_of(tenant, tenant.conversation(*id)?)),
        Subject::Contact(_) => None,
    }
}

fn context_of(tenant: &Tenant, view: ConversationView) -> Context {
    let is_open = view.queue.and_then(|queue| tenant.queue(queue)).map(|queue| queue.open);
    Context::of(view, is_open)
}
