//! A rule that is ready to be evaluated.

use policy::mapping::Mapping;
use policy::resources::{AutomationAction as Action, AutomationRule, AutomationTrigger as Trigger};
use protocol::access::Viewer;
use protocol::conversation::Conversation;
use routing::conditions::{Facts, Field, Operator, fold_case};
use routing::event::{ConversationView, Phase};
use routing::ids::CustomerId;
use routing::platform::automation::{ActionError, Cursor};
use serde_json::{Value, json};

use super::occurrence::{Occurrence, Opening, Signal};

/// How often a rule may run on changes of one conversation in 24 hours without a new message.
const CHANGE_RUNS_MAX: u16 = 20;
/// The same limit for external events, which a device may well send every few minutes.
const EVENT_RUNS_MAX: u16 = 500;

pub(super) struct Rule {
    pub name: String,
    pub version: u64,
    pub definition: AutomationRule,
    enabled_at: Cursor,
    expression: Result<Option<Mapping>, String>,
    /// Case-folded words of which the message must contain one, unless there are none. They rule out most messages cheaply.
    keywords: Vec<String>,
}

/// The data that a rule is tested on, apart from the signal.
pub(super) struct Context {
    pub customer: CustomerId,
    pub view: Option<ConversationView>,
    pub within_business_hours: Option<bool>,
    /// It is loaded only if a rule needs it.
    pub opening: Option<Opening>,
}

impl Context {
    pub(super) fn of_contact(customer: CustomerId) -> Self {
        Self {
            customer,
            view: None,
            within_business_hours: None,
            opening: None,
        }
    }

    pub(super) fn of(view: ConversationView, within_business_hours: Option<bool>) -> Self {
        Self {
            customer: view.customer.clone(),
            view: Some(view),
            within_business_hours,
            opening: None,
        }
    }

    pub(super) fn first_message(&self) -> Option<&str> {
        self.opening.as_ref().map(|opening| opening.first_message.as_str())
    }
}

impl Rule {
    pub(super) fn new(name: String, version: u64, definition: AutomationRule, enabled_at: Cursor) -> Self {
        let required = definition
            .conditions
            .all
            .iter()
            .find(|one| one.field == Field::Message && one.operator == Operator::Contains);
        Self {
            name,
            version,
            enabled_at,
            expression: definition.compile().map_err(|error| error.to_string()),
            keywords: required
                .into_iter()
                .flat_map(|condition| &condition.values)
                .map(|word| fold_case(word))
                .collect(),
            definition,
        }
    }

    pub(super) fn is_triggered_by(&self, occurrence: &Occurrence) -> bool {
        match &occurrence.signal {
            Signal::Overdue(name) => *name == self.name,
            signal => signal.triggers(&self.definition.trigger) && !self.enabled_at.covers(occurrence.cause),
        }
    }

    /// Returns `false` if the conditions cannot hold for a message with this case-folded text.
    pub(super) fn may_match(&self, folded: &str) -> bool {
        self.keywords.is_empty() || self.keywords.iter().any(|word| folded.contains(word.as_str()))
    }

    pub(super) fn needs_opening(&self) -> bool {
        self.definition.trigger == Trigger::ConversationCreated
            && (self.definition.conditions.tests(&Field::Message)
                || self.definition.actions.iter().any(is_reply)
                || matches!(&self.expression, Ok(Some(expression)) if expression.uses("message")))
    }

    /// Returns the actions that apply. A reply to a new conversation acknowledges the customer's request, and an outbound
    /// conversation has none.
    pub(super) fn actions(&self, context: &Context) -> Vec<Action> {
        let mut skips_reply = self.definition.trigger == Trigger::ConversationCreated
            && context.opening.as_ref().is_some_and(|opening| opening.is_outbound);
        let mut actions = self.definition.actions.clone();
        actions.retain(|action| {
            // The remaining actions apply to another conversation.
            skips_reply &= !matches!(action, Action::StartConversation { .. });
            !(skips_reply && is_reply(action))
        });
        actions
    }

    /// See [`routing::platform::automation::RuleRun::runs_max`].
    pub(super) fn runs_max(&self) -> Option<u16> {
        match self.definition.trigger {
            Trigger::ConversationCreated | Trigger::MessageReceived | Trigger::AgentReplied => None,
            Trigger::Event { .. } => Some(EVENT_RUNS_MAX),
            _ => Some(CHANGE_RUNS_MAX),
        }
    }

    /// Tests the conditions and the expression. Fails if the expression cannot be evaluated.
    pub(super) fn matches(&self, signal: &Signal, context: &Context) -> Result<bool, ActionError> {
        let view = context.view.as_ref();
        // Any other reply reopens a campaign's conversation. A rule must not answer the customer who has just opted out.
        let is_opt_out = |view: &ConversationView| {
            matches!(signal, Signal::Message(_)) && view.phase == Phase::Closed && view.outcome.is_none()
        };
        let is_exempt = |view: &ConversationView| {
            view.spam
                || is_opt_out(view)
                || view.quarantine.is_some()
                || view.merged_into.is_some()
                || (signal.starts_resolved() && view.outcome != Some(routing::event::CloseOutcome::Offline))
        };
        let mut facts = Facts {
            customer: Some(&context.customer),
            message: signal.text().or(context.first_message()),
            event: signal.event(),
            within_business_hours: context.within_business_hours,
            ..view.map(ConversationView::facts).unwrap_or_default()
        };
        if let Signal::Rated { rating, .. } = signal {
            facts.rating = Some(*rating);
        }
        if view.is_some_and(is_exempt) || !self.definition.conditions.matches(&facts) {
            return Ok(false);
        }
        let result = match &self.expression {
            Ok(None) => return Ok(true),
            Err(error) => Err(error.clone()),
            Ok(Some(expression)) => expression.of(&[
                (
                    "conversation",
                    &json!(view.map(|view| Conversation::of(view, Viewer::Staff))),
                ),
                ("message", &json!(facts.message.unwrap_or_default())),
                ("event", facts.event.unwrap_or(&Value::Null)),
            ]),
        };
        let result = result.and_then(|value| {
            value
                .as_bool()
                .ok_or_else(|| "the expression is neither true nor false".to_owned())
        });
        result.map_err(|detail| ActionError::new("expression_failed", detail))
    }
}

fn is_reply(action: &Action) -> bool {
    matches!(action, Action::Reply { .. })
}
