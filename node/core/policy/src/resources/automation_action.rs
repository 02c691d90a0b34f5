use protocol::attribute::Attribute;
use protocol::messaging::FilledTemplate;
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, QueueId};
use serde::{Deserialize, Serialize};
use text::template::Template;
use utoipa::ToSchema;

/// An action of an automation rule or a macro, tagged by `type`.
///
/// Texts are templates with the variables `customer`, `agent`, `number`, `subject`, `field_NAME`, `contact_NAME` and
/// `event_PATH`, such as `event_data_order_id`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum AutomationAction {
    /// Assigns the conversation. For a live chat, the agent must be online and have capacity.
    AssignAgent {
        /// The new assignee.
        agent: AgentId,
    },
    /// Assigns the conversation to the agent who uses the macro. Not available in rules.
    AssignToMe,
    /// Returns the conversation to its queue.
    Unassign,
    /// Sets the team that is responsible for the conversation.
    AssignTeam {
        /// The name of a `team` resource.
        #[schema(min_length = 1, max_length = 64)]
        team: String,
    },
    /// Moves the conversation to another queue. It keeps its assignee.
    MoveToQueue {
        /// The new queue.
        queue: QueueId,
    },
    /// Adds tags.
    AddTags {
        /// The names of `tag` resources.
        #[schema(min_items = 1, max_items = 32)]
        tags: Vec<String>,
    },
    /// Removes tags.
    RemoveTags {
        /// The names of the tags.
        #[schema(min_items = 1, max_items = 32)]
        tags: Vec<String>,
    },
    /// Sets or clears a custom field.
    SetField {
        /// The name of a `conversation_field` resource.
        #[schema(min_length = 1, max_length = 64)]
        field: String,
        /// The new value. A string is a template. Omit it to clear the field.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<Attribute>,
    },
    /// Sets the priority.
    SetPriority {
        /// The new priority, from 0 (lowest) to 9 (highest).
        #[schema(maximum = 9)]
        priority: u8,
    },
    /// Sends a message to the customer. A rule's message does not count as a response.
    Reply {
        /// The template of the message.
        #[schema(min_length = 1, max_length = 8000)]
        text: String,
    },
    /// Adds an internal note.
    AddNote {
        /// The template of the note.
        #[schema(min_length = 1, max_length = 8000)]
        text: String,
    },
    /// Snoozes the conversation.
    Snooze {
        /// The length of the snooze in milliseconds, from one minute to 30 days.
        #[schema(minimum = 60000, maximum = 2592000000_u64)]
        duration_ms: u64,
    },
    /// Reopens or resolves the conversation, or sets an assigned one to pending.
    SetStatus {
        /// `open`, `pending` or `resolved`.
        status: ConversationStatus,
    },
    /// Writes to the contact in a new conversation, to which the remaining actions apply. Not available in macros.
    StartConversation {
        /// The name of the `channel` resource that sends the message.
        #[schema(min_length = 1, max_length = 64)]
        account: String,
        /// The queue that handles the conversation.
        queue: QueueId,
        /// The template of the subject.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(max_length = 200)]
        subject: Option<String>,
        /// The template of the message.
        #[schema(min_length = 1, max_length = 8000)]
        text: String,
        /// The messaging service's own template, which WhatsApp requires. It is sent instead of `text`, which the
        /// transcript shows. Its values can use the same variables.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        template: Option<FilledTemplate>,
        /// Whether to queue the conversation at once. By default, it is resolved until the customer replies.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        open: bool,
        /// The name of a boolean customer field. If it is given, only contacts with `true` receive the message.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(max_length = 64)]
        consent_field: Option<String>,
    },
    /// Sends the run's `conversation.automation` event to a webhook, regardless of the webhook's `types`.
    CallWebhook {
        /// The name of a `webhook` resource.
        #[schema(min_length = 1, max_length = 64)]
        webhook: String,
    },
    /// Notifies members who may see the conversation, as their preferences say. Not available in macros.
    Notify {
        /// Who is notified.
        #[schema(min_items = 1, max_items = 32)]
        recipients: Vec<NotifyRecipient>,
        /// A text to show with the rule's title and the conversation. It is not a template.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(max_length = 200)]
        message: Option<String>,
    },
}

/// Who is notified by a rule, tagged by `type`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum NotifyRecipient {
    /// The conversation's assignee, if it has one.
    Assignee,
    /// The members of the conversation's queue.
    QueueMembers,
    /// The members who have `conversations:manage`.
    Supervisors,
    /// One member.
    Agent {
        /// The member.
        agent: AgentId,
    },
    /// The members of a team.
    Team {
        /// The name of a `team` resource.
        #[schema(min_length = 1, max_length = 64)]
        team: String,
    },
}

impl AutomationAction {
    /// Returns the action's `type`.
    pub fn name(&self) -> String {
        serde_json::json!(self)["type"].as_str().unwrap_or_default().to_owned()
    }

    /// Returns the action's templates, each with the name of its field.
    pub fn templates(&self) -> Vec<(&'static str, &str)> {
        match self {
            Self::Reply { text } | Self::AddNote { text } => vec![("text", text.as_str())],
            Self::SetField {
                value: Some(Attribute::Text(text)),
                ..
            } => vec![("value", text.as_str())],
            Self::StartConversation {
                text,
                subject,
                template,
                ..
            } => {
                let mut sources = vec![
                    ("text", text.as_str()),
                    ("subject", subject.as_deref().unwrap_or_default()),
                ];
                let values = template.iter().flat_map(|template| template.values.values());
                sources.extend(values.map(|value| ("template", value.as_str())));
                sources
            }
            _ => Vec::new(),
        }
    }

    fn changes_status(&self) -> bool {
        matches!(self, Self::SetStatus { .. } | Self::Snooze { .. })
    }

    /// Returns the invalid field and an error message. `earlier` are the actions before this one.
    fn error(&self, earlier: &[Self], is_macro: bool) -> Option<(&'static str, String)> {
        let is_repeated = || {
            earlier
                .iter()
                .any(|other| std::mem::discriminant(other) == std::mem::discriminant(self))
        };
        let (field, message) = match self {
            Self::AssignToMe if !is_macro => ("type", "this action is available only in macros"),
            Self::StartConversation { .. } | Self::Notify { .. } if is_macro => {
                ("type", "this action is available only in rules")
            }
            Self::Reply { .. } | Self::StartConversation { .. } | Self::Notify { .. } if is_repeated() => {
                ("type", "this action can be used only once")
            }
            Self::Reply { text } | Self::AddNote { text } | Self::StartConversation { text, .. }
                if text.trim().is_empty() =>
            {
                ("text", "the text must not be blank")
            }
            _ if self.changes_status() && earlier.iter().any(Self::changes_status) => {
                ("type", "only one action can change the status")
            }
            Self::SetStatus {
                status: ConversationStatus::Snoozed,
            } => ("status", "use the `snooze` action"),
            _ => {
                return self
                    .templates()
                    .into_iter()
                    .find_map(|(field, source)| Some((field, template_error(source)?)));
            }
        };
        Some((field, message.to_owned()))
    }
}

fn template_error(source: &str) -> Option<String> {
    let template = match Template::parse(source) {
        Ok(template) => template,
        Err(error) => return Some(error.to_string()),
    };
    let is_known = |name: &str| {
        [
            "customer",
            "customer_first_name",
            "agent",
            "agent_first_name",
            "number",
            "subject",
        ]
        .contains(&name)
            || ["field_", "contact_", "event_"]
                .iter()
                .any(|prefix| name.starts_with(prefix))
    };
    let unknown = template.variables().iter().find(|name| !is_known(name))?;
    Some(format!(
        "unknown variable `{unknown}`: use customer, agent, number, subject, field_NAME, contact_NAME or event_PATH"
    ))
}

/// Returns the path and the message of the first error in a list of actions.
pub(super) fn actions_error(actions: &[AutomationAction], is_macro: bool) -> Option<(String, String)> {
    actions.iter().enumerate().find_map(|(index, action)| {
        let (field, message) = action.error(&actions[..index], is_macro)?;
        Some((format!("actions/{index}/{field}"), message))
    })
}
