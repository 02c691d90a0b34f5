//! The route that tries an unsaved rule on past conversations or events.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::scope::require_all_queues;
use engine::{AppState, Reply, query};
use policy::calendars::BusinessClock;
use policy::resources::{AutomationRule, AutomationTrigger, Resource};
use protocol::access::{Identity, Permission};
use routing::conditions::Field;
use routing::helpdesk::StatusChange;
use routing::ids::{AgentId, CalendarId, ConversationId, Millis, TenantId};
use routing::platform::automation::{ActionError, Cursor, Operation, STATE_RULES_SINCE};
use routing::settings::Policy;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::deadlines::business_clock;
use super::firing::failed_steps;
use super::history::{Replay, was_open};
use super::occurrence::{Occurrence, Opening, Signal, Subject};
use super::planner::{Planner, rule_identity};
use super::rule::{Context, Rule};

const DEFAULT_LIMIT: u16 = 100;
/// The number of entries that are read of each transcript, and the size of a page of the feed.
const PAGE: usize = 200;
/// The number of the newest feed items that are searched for external events.
const FEED_ITEMS_MAX: u64 = 10_000;

/// A request to try a rule.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct DryRunRequest {
    /// The rule, which need not be saved or enabled.
    pub rule: AutomationRule,
    /// The number of recent conversations or events to examine. The default is 100.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 200)]
    pub limit: Option<u16>,
}

/// What a rule would have done.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(super) struct DryRunResult {
    /// The number of conversations or events that were examined.
    pub examined: u32,
    /// The first run on each of them that has one, newest conversation or event first.
    pub matches: Vec<DryRunMatch>,
}

/// A run that would have happened.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct DryRunMatch {
    /// The conversation. It is absent for an event about a contact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<ConversationId>,
    /// The conversation's number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The conversation's subject or, without one, the beginning of its first message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The time of the trigger, in milliseconds since the Unix epoch.
    pub at_ms: Millis,
    /// The rule's actions.
    pub actions: Vec<DryRunAction>,
}

/// An action that would have been applied.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct DryRunAction {
    /// The action's type.
    pub action: String,
    /// The rendered message or note.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The reason that the action would have failed, such as a missing template value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ActionError>,
}

/// Tries an automation rule on recent conversations, without changing anything.
///
/// Messages, statuses, assignees and business hours are those at the time of each trigger. All other conditions test the
/// conversation as it is now. A rule with the trigger `event` is tried on recent external events instead.
///
/// # Errors
/// Returns `forbidden` unless the caller may read all conversations and contacts, and for external events the event feed.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/automation/dry-run", tag = "automation", request_body = DryRunRequest,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = DryRunResult)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("read: try_rule")))
)]
pub(super) async fn dry_run_rule(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<DryRunRequest>,
) -> Reply<DryRunResult> {
    let identity = admin.within(tenant);
    let rule = unsaved_rule(&identity, request.rule)?;
    let limit = request.limit.unwrap_or(DEFAULT_LIMIT).into();
    let mut run = DryRun {
        state,
        tenant,
        rule,
        result: DryRunResult::default(),
    };
    if let AutomationTrigger::Event { .. } = run.rule.definition.trigger {
        identity.require(Permission::EventsRead)?;
        run.on_events(limit).await?;
    } else {
        run.on_conversations(limit).await?;
    }
    Ok(axum::Json(run.result))
}

/// Checks a rule from a request, and that the caller may learn which conversations it matches.
pub(super) fn unsaved_rule(identity: &Identity, definition: AutomationRule) -> Result<Rule, Problem> {
    require_all_queues(identity)?;
    identity.require(Permission::ConversationsRead)?;
    identity.require(Permission::ContactsRead)?;
    if let Some((path, detail)) = definition.nested_error() {
        return Err(Problem::invalid("invalid_value", format!("/rule/{path}"), detail));
    }
    Ok(Rule::new(String::new(), 0, definition, Cursor::default()))
}

/// Returns the clock of an unsaved rule with this calendar, for the periods that have ended by now.
pub(super) fn clock_of(policy: Option<&Policy>, calendar: Option<CalendarId>) -> Result<BusinessClock, Problem> {
    let Some(id) = calendar else {
        return Ok(BusinessClock::always_open());
    };
    let calendar = policy.and_then(|policy| policy.calendars.get(&id));
    let clock = calendar.and_then(|calendar| business_clock(&calendar.settings, runtime::clock::now_ms()).ok());
    let detail = format!("calendar {id} was not found");
    clock.ok_or_else(|| Problem::invalid("invalid_value", "/rule/trigger/calendar", detail))
}

/// Returns whether the tenant's log version lets elapsed-time rules run after their deadline.
pub(super) async fn holds_on_states(state: &AppState, tenant: TenantId) -> Result<bool, Problem> {
    match state.backend.require_version(tenant, STATE_RULES_SINCE).await {
        Ok(()) => Ok(true),
        Err(EngineError::NotSwitchedOn { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

struct DryRun {
    state: AppState,
    tenant: TenantId,
    rule: Rule,
    result: DryRunResult,
}

impl DryRun {
    async fn on_conversations(&mut self, limit: usize) -> Result<(), Problem> {
        let calendar = self.rule.definition.trigger.calendar();
        let policy = match calendar.is_some() || self.rule.definition.conditions.tests(&Field::BusinessHours) {
            true => {
                self.state
                    .query(self.tenant, query::Policy { version: None })
                    .await?
                    .policy
            }
            false => None,
        };
        let clock = clock_of(policy.as_deref(), calendar)?;
        let holds_on_states = holds_on_states(&self.state, self.tenant).await?;
        for hit in self
            .state
            .query(
                self.tenant,
                query::Search {
                    limit,
                    ..query::Search::default()
                },
            )
            .await?
            .found
        {
            let (conversation, queue) = (hit.view.conversation, hit.view.queue);
            let entries = self
                .state
                .query(
                    self.tenant,
                    query::Entries {
                        conversation,
                        after: 0,
                        limit: PAGE,
                    },
                )
                .await?;
            let cut_off = entries.last().filter(|last| last.seq < hit.view.last_seq);
            let until_ms = cut_off.map_or_else(runtime::clock::now_ms, |last| last.at_ms);
            let opening = Some(Opening::of(&hit.view, &entries));
            let is_bot = |agent: AgentId| {
                let settings = self.state.backend.agent_settings(self.tenant, agent);
                settings.is_some_and(|settings| settings.is_bot())
            };
            let replay = Replay {
                trigger: &self.rule.definition.trigger,
                clock: &clock,
                holds_on_states,
            };
            let signals = replay.signals(&hit.view, entries, until_ms, is_bot);
            let mut context = Context {
                opening,
                ..Context::of(hit.view, None)
            };
            self.result.examined += 1;
            for past in signals {
                if let Some(view) = &mut context.view {
                    (view.status, view.assignee) = (past.status, past.assignee);
                }
                context.within_business_hours = policy.as_ref().and_then(|policy| was_open(policy, queue?, past.at_ms));
                if self.test(&past.signal, past.at_ms, &context).await? {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn on_events(&mut self, limit: usize) -> Result<(), Problem> {
        let end = self
            .state
            .query(self.tenant, query::Feed { after: 0, limit: 1 })
            .await?
            .last;
        let (mut after, mut recent) = (end.saturating_sub(FEED_ITEMS_MAX), Vec::new());
        while after < end {
            let items = self
                .state
                .query(self.tenant, query::Feed { after, limit: PAGE })
                .await?
                .items;
            after = items.last().map_or(end, |last| last.number);
            recent.extend(
                items
                    .into_iter()
                    .filter_map(Occurrence::of)
                    .filter(|one| self.rule.is_triggered_by(one)),
            );
            recent.drain(..recent.len().saturating_sub(limit));
        }
        for occurrence in recent.into_iter().rev() {
            let context = match occurrence.subject {
                Subject::Conversation(id) => Context::of(self.state.view(self.tenant, id).await?, None),
                Subject::Contact(customer) => Context::of_contact(customer),
            };
            self.result.examined += 1;
            self.test(&occurrence.signal, occurrence.at_ms, &context).await?;
        }
        Ok(())
    }

    /// Adds a match if the rule would have run, and returns whether it did.
    async fn test(&mut self, signal: &Signal, at_ms: Millis, context: &Context) -> Result<bool, Problem> {
        let steps = match self.rule.matches(signal, context) {
            Ok(false) => return Ok(false),
            Err(error) => failed_steps(&self.rule, &error),
            Ok(true) => {
                let (identity, actions) = (rule_identity(self.tenant), self.rule.actions(context));
                if actions.is_empty() {
                    return Ok(false);
                }
                let mut planner = Planner::new(&self.state, &identity, context, signal.event(), &actions).await?;
                planner.is_dry_run = true;
                planner.steps(&actions).await?
            }
        };
        let mut assignee = context.view.as_ref().and_then(|view| view.assignee);
        let actions = steps.into_iter().map(|step| {
            let (text, error) = match step.operation {
                Operation::Reply(body) | Operation::Note(body) => (Some(body.text), None),
                Operation::Start(start) => {
                    assignee = None;
                    (Some(start.body.text), None)
                }
                Operation::Fail(error) => (None, Some(error)),
                Operation::Update(update) | Operation::UnverifiedUpdate(update) => {
                    assignee = update.assignee.unwrap_or(assignee);
                    let fails = update.status == Some(StatusChange::Pending) && assignee.is_none();
                    let detail = "only an assigned conversation can be set to pending";
                    (None, fails.then(|| ActionError::new("wrong_state", detail)))
                }
                Operation::CallWebhook(_) => (None, None),
            };
            DryRunAction {
                action: step.action,
                text,
                error,
            }
        });
        let view = context.view.as_ref();
        let subject = view.and_then(|view| view.subject()).or(context.first_message());
        self.result.matches.push(DryRunMatch {
            conversation: view.map(|view| view.conversation),
            number: view.map(|view| view.number),
            subject: subject
                .filter(|text| !text.is_empty())
                .map(|text| format!("{text:.120}")),
            at_ms,
            actions: actions.collect(),
        });
        Ok(true)
    }
}
