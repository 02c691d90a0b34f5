use protocol::access::Permission;
use routing::conditions::{Conditions, Field, Usage};
use routing::helpdesk::ConversationStatus;
use routing::ids::{CalendarId, Millis};
use routing::platform::automation::{ElapsedSince, RULE_KIND};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::automation_action::{AutomationAction, actions_error};
use super::{Resource, ResourceScope, StaffFields};
use crate::mapping::Mapping;
use crate::rules::RuleError;

/// A rule that applies actions when its trigger occurs and its conditions hold. Changes that rules make trigger no rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AutomationRule {
    /// The title that staff see in conversations.
    #[schema(min_length = 1, max_length = 120, example = "Escalate refunds")]
    pub title: String,
    /// Whether the rule runs. It ignores earlier events, but the trigger `elapsed` also counts the time before it was enabled.
    #[serde(default = "enabled_by_default")]
    pub enabled: bool,
    /// The order among the rules with the same trigger, lowest first. Each rule sees the changes of earlier ones.
    #[serde(default)]
    pub position: u32,
    /// When the rule is evaluated.
    pub trigger: AutomationTrigger,
    /// With the trigger `elapsed`, the rule does not run where its time began to count before this moment, in Unix
    /// milliseconds. Omit it to include all existing conversations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ignore_before_ms: Option<Millis>,
    /// The conditions that the conversation must satisfy.
    #[serde(default, skip_serializing_if = "Conditions::is_empty")]
    pub conditions: Conditions,
    /// A CEL expression that must also be true. Its variables are `conversation` (as in the API), `message` and `event`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2000)]
    pub expression: Option<String>,
    /// The actions, in order. One that fails does not prevent the others.
    #[schema(min_items = 1, max_items = 20)]
    pub actions: Vec<AutomationAction>,
}

fn enabled_by_default() -> bool {
    true
}

/// The occurrence that makes a rule run, tagged by `type`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum AutomationTrigger {
    /// A conversation starts or is released from quarantine. Campaign messages do not count. The rule runs before the
    /// conversation is assigned automatically. An outbound conversation gets no `reply`.
    ConversationCreated,
    /// The customer sends a message or a file, including the first one. Attachments and out-of-office replies do not count.
    MessageReceived,
    /// An agent, a supervisor or a bot sends a message or a file. Attachments do not count.
    AgentReplied,
    /// An internal note is added.
    NoteAdded,
    /// The conversation gets a new assignee.
    Assigned,
    /// The status changes.
    StatusChanged {
        /// The new status. Omit it to match any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        status: Option<ConversationStatus>,
    },
    /// The priority changes.
    PriorityChanged,
    /// The conversation moves to another queue.
    QueueChanged,
    /// A tag is added.
    TagAdded {
        /// The name of a `tag` resource.
        #[schema(min_length = 1, max_length = 64)]
        tag: String,
    },
    /// A custom field changes.
    FieldChanged {
        /// The name of a `conversation_field` resource.
        #[schema(min_length = 1, max_length = 64)]
        field: String,
    },
    /// The customer gives a satisfaction rating.
    Rated,
    /// An SLA target is about to be missed.
    SlaWarning,
    /// An SLA target is missed.
    SlaBreached,
    /// Time has passed in an unresolved conversation. The rule runs once, as soon as its conditions hold too.
    Elapsed {
        /// The moment to count from.
        since: ElapsedSince,
        /// The time in milliseconds, from one second to 30 days.
        #[schema(minimum = 1000, maximum = 2592000000_u64)]
        after_ms: u64,
        /// The calendar whose business hours count. Without one, all time counts.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        calendar: Option<CalendarId>,
    },
    /// Another system posts a CloudEvent to `/v1/events`.
    Event {
        /// The event's `type`.
        #[schema(min_length = 1, max_length = 256, example = "com.example.cart.abandoned")]
        event_type: String,
        /// The event's `source`. Omit it to match any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 1, max_length = 256)]
        source: Option<String>,
    },
}

impl AutomationTrigger {
    /// Returns the calendar whose business hours the trigger counts, if any.
    pub fn calendar(&self) -> Option<CalendarId> {
        match self {
            Self::Elapsed { calendar, .. } => *calendar,
            _ => None,
        }
    }
}

impl AutomationRule {
    /// Compiles the rule's expression, if it has one.
    ///
    /// # Errors
    /// Returns an error if the expression is not valid CEL or uses an unknown variable.
    pub fn compile(&self) -> Result<Option<Mapping>, RuleError> {
        let source = self.expression.as_deref().filter(|source| !source.trim().is_empty());
        source
            .map(|source| Mapping::new(source, &["conversation", "message", "event"]))
            .transpose()
    }

    /// Finds a condition on a message or an event that the trigger does not have.
    fn unavailable_field(&self) -> Option<(String, String)> {
        use AutomationTrigger::{AgentReplied, ConversationCreated, Event, MessageReceived, NoteAdded, Rated};
        let is_available = |field: &Field| match field {
            Field::Message => matches!(
                self.trigger,
                ConversationCreated | MessageReceived | AgentReplied | NoteAdded | Rated
            ),
            Field::Event(_) => matches!(self.trigger, Event { .. }),
            _ => true,
        };
        [("all", &self.conditions.all), ("any", &self.conditions.any)]
            .into_iter()
            .find_map(|(name, list)| {
                let index = list.iter().position(|condition| !is_available(&condition.field))?;
                Some((
                    format!("conditions/{name}/{index}/field"),
                    format!("`{}` is not available with this trigger", list[index].field),
                ))
            })
    }
}

impl Resource for AutomationRule {
    const KIND: &'static str = RULE_KIND;
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn nested_error(&self) -> Option<(String, String)> {
        if let Err(error) = self.conditions.validate(Usage::Automation) {
            return Some((format!("conditions{}", error.pointer()), error.message));
        }
        if let Err(error) = self.compile() {
            return Some(("expression".to_owned(), error.to_string()));
        }
        self.unavailable_field().or_else(|| actions_error(&self.actions, false))
    }
}

/// A list of actions that an agent applies to a conversation in one step, with their own permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Macro {
    /// The title that agents choose it by.
    #[schema(min_length = 1, max_length = 120, example = "Refund and resolve")]
    pub title: String,
    /// The actions, in order. If one fails, none is applied.
    #[schema(min_items = 1, max_items = 20)]
    pub actions: Vec<AutomationAction>,
}

impl Resource for Macro {
    const KIND: &'static str = "macro";
    const WRITE_PERMISSION: Permission = Permission::ContentWrite;
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::All;

    fn nested_error(&self) -> Option<(String, String)> {
        actions_error(&self.actions, true)
    }
}
