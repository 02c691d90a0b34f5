//! Turns actions into the steps of a command: renders templates, validates values and finds recipients.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use engine::message_text::template_message;
use engine::query::customers::Profile;
use engine::service::addresses::Destination;
use engine::service::blocklist::Sender;
use engine::service::commands::Start;
use engine::service::update::validate_update;
use engine::{AppState, query};
use policy::language::language_of;
use policy::resources::{AutomationAction as Action, ChannelAccount, fill_template};
use policy::rules::RoutingOverrides;
use protocol::access::{Identity, Permission};
use protocol::attribute::origin::verification_of;
use protocol::attribute::{Attribute, Attributes};
use protocol::frames::Text;
use protocol::update::ConversationUpdate;
use routing::command::{Body, Value};
use routing::conversation::channels::{ChannelAddress, SUBJECT};
use routing::helpdesk::FIELD_ATTRIBUTES;
use routing::ids::{Channel, QueueId, TenantId};
use routing::platform::automation::{ACTOR, ActionError, Operation, ProactiveStart, Step, UNVERIFIED_UPDATES_SINCE};
use runtime::problem::Problem;
use serde_json::{Value as Json, json};
use text::template::{self, Template};

use super::rule::Context;

/// Returns the identity that rules act as. It cannot vouch for a contact's addresses.
pub(super) fn rule_identity(tenant: TenantId) -> Identity {
    let mut identity = Identity::operator(tenant, ACTOR);
    identity.permissions = identity.permissions.without(Permission::ContactsMerge);
    identity
}

/// Converts a permanent error to the result of an action. Returns a temporary one as it is, so that the run is retried.
pub(super) fn action_error(problem: Problem) -> Result<ActionError, Problem> {
    let is_temporary = match problem.code {
        "stale_version" | "not_due" => true,
        "quota_exceeded" | "archive_corrupt" | "channel_misconfigured" => false,
        _ => problem.status >= 500 || problem.status == 429,
    };
    match is_temporary {
        true => Err(problem),
        false => Ok(ActionError::new(problem.code, problem.detail)),
    }
}

pub(super) struct Planner<'a> {
    state: &'a AppState,
    identity: &'a Identity,
    context: &'a Context,
    contact: Option<Profile>,
    variables: Json,
    /// The names of the variables whose values are verified. A variable that is not listed is unverified.
    verified: BTreeSet<String>,
    /// Whether to skip the changes that precede a new conversation, such as saving its address.
    pub is_dry_run: bool,
}

impl<'a> Planner<'a> {
    /// Loads the values that the templates of `actions` use.
    pub(super) async fn new(
        state: &'a AppState,
        identity: &'a Identity,
        context: &'a Context,
        event: Option<&Json>,
        actions: &[Action],
    ) -> Result<Self, Problem> {
        let names = variable_names(actions);
        let needs_contact = names
            .iter()
            .any(|name| name.starts_with("customer") || name.starts_with("contact_"))
            || actions
                .iter()
                .any(|action| matches!(action, Action::StartConversation { .. }));
        let contact = match needs_contact && identity.has(Permission::ContactsRead) {
            true => {
                state
                    .query(identity.tenant, query::Contact(context.customer.clone()))
                    .await?
            }
            false => None,
        };
        let view = context.view.as_ref();
        let agent = identity.agent().or(view.and_then(|view| view.assignee));
        let mut variables = json!({
            "customer": contact.as_ref().and_then(Profile::name),
            "agent": agent.and_then(|agent| state.backend.agent_name(identity.tenant, agent)),
            "number": view.map(|view| view.number),
            "subject": view.and_then(|view| view.subject()),
        });
        for name in ["customer", "agent"] {
            let first = json!(variables[name].as_str().and_then(|full| full.split_whitespace().next()));
            variables[format!("{name}_first_name")] = first;
        }
        for (name, value) in view.into_iter().flat_map(|view| view.fields()) {
            variables[format!("field_{name}")] = json!(Attribute::from(value));
        }
        for (name, value) in contact.iter().flat_map(|contact| &contact.fields) {
            variables[format!("contact_{name}")] = json!(Attribute::from(value));
        }
        let mut verified = verified_variables(context, contact.as_ref());
        for name in &names {
            if let Some(value) = event.and_then(|event| find(event, name.strip_prefix("event")?)) {
                variables[name] = value.clone();
                // Like a contact update, an event comes from the tenant's own systems.
                verified.insert(name.clone());
            }
        }
        Ok(Self {
            state,
            identity,
            context,
            contact,
            variables,
            verified,
            is_dry_run: false,
        })
    }

    /// Returns a rule's steps. An action that cannot be prepared becomes a step that records why.
    pub(super) async fn steps(&self, actions: &[Action]) -> Result<Vec<Step>, Problem> {
        let mut steps = Vec::new();
        for action in actions {
            let action = &self.translated(action).await?;
            let operation = self
                .operation(action)
                .await
                .or_else(|problem| action_error(problem).map(Operation::Fail))?;
            steps.push(Step {
                action: action.name(),
                operation,
            });
        }
        Ok(steps)
    }

    /// Returns `action` with its message in the language of the conversation, or else in that of the contact.
    async fn translated(&self, action: &Action) -> Result<Action, Problem> {
        let mut action = action.clone();
        let texts = match &mut action {
            Action::Reply { text } => vec![text],
            // A messaging service's template has a language of its own, and `text` must show what it says.
            Action::StartConversation {
                subject,
                text,
                template: None,
                ..
            } => Vec::from_iter(subject.iter_mut().chain([text])),
            _ => Vec::new(),
        };
        let language = (self.context.view.as_ref())
            .and_then(|view| language_of(&view.attributes))
            .or_else(|| self.contact.as_ref()?.text("language"));
        if let Some(language) = language.filter(|_| !texts.is_empty()) {
            let translations = self.state.translations(self.identity.tenant).await?;
            for text in texts {
                *text = translations.translate(text, language);
            }
        }
        Ok(action)
    }

    pub(super) async fn operation(&self, action: &Action) -> Result<Operation, Problem> {
        Ok(match action {
            Action::Reply { text } => Operation::Reply(self.body(text)?),
            Action::AddNote { text } => Operation::Note(self.body(text)?),
            Action::CallWebhook { webhook } => Operation::CallWebhook(webhook.clone()),
            Action::StartConversation {
                account,
                queue,
                subject,
                text,
                template,
                open,
                consent_field,
            } => {
                let consent = |field: &String| self.contact.as_ref()?.fields.get(field).cloned();
                let is_unsubscribed = self.contact.as_ref().is_some_and(Profile::is_unsubscribed);
                let is_refused = |field: &String| is_unsubscribed || consent(field) != Some(Value::Bool(true));
                // A message that needs no consent is transactional, such as a shipping notice.
                if consent_field.as_ref().is_some_and(is_refused) {
                    return Err(Problem::new(
                        StatusCode::CONFLICT,
                        "no_consent",
                        "the contact has not opted in, or has opted out",
                    ));
                }
                let body = match template {
                    Some(source) => {
                        let filled = fill_template(source, &self.variables)
                            .map_err(|error| Problem::unprocessable("invalid_value", error.to_string()))?;
                        template_message(&self.render(text)?, &filled).into()
                    }
                    None => self.body(text)?,
                };
                let (start, to) = Box::pin(self.new_conversation(account, *queue, subject.as_deref())).await?;
                let Start {
                    conversation,
                    customer,
                    channel,
                    attributes,
                    ..
                } = start;
                Operation::Start(Box::new(ProactiveStart {
                    conversation,
                    customer,
                    channel,
                    to,
                    queue: *queue,
                    attributes,
                    body,
                    open: *open,
                }))
            }
            _ => {
                let tenant = self.identity.tenant;
                let update = Box::new(validate_update(self.state, tenant, self.update(action)?).await?);
                match self.reads_unverified(action) && self.can_record_sources().await? {
                    true => Operation::UnverifiedUpdate(update),
                    false => Operation::Update(update),
                }
            }
        })
    }

    /// Returns whether the log version has [`Operation::UnverifiedUpdate`].
    async fn can_record_sources(&self) -> Result<bool, Problem> {
        match self.state.query(self.identity.tenant, query::LogVersion).await {
            Ok(version) => Ok(version >= UNVERIFIED_UPDATES_SINCE),
            Err(problem) if problem.code == "feature_not_enabled" => Ok(false),
            Err(problem) => Err(problem),
        }
    }

    /// Returns whether a template of `action` reads an unverified value, even if only in a condition.
    fn reads_unverified(&self, action: &Action) -> bool {
        let names = variable_names(std::slice::from_ref(action));
        names
            .iter()
            .any(|name| self.variables.get(name).is_some() && !self.verified.contains(name))
    }

    /// Returns the change of properties that `action` makes, which is empty for the other kinds of actions.
    pub(super) fn update(&self, action: &Action) -> Result<ConversationUpdate, Problem> {
        let mut update = ConversationUpdate::default();
        match action.clone() {
            Action::AssignAgent { agent } => update.assignee = Some(Some(agent)),
            Action::AssignToMe => {
                let agent = self
                    .identity
                    .agent()
                    .ok_or_else(|| Problem::forbidden("an API key cannot be an assignee"))?;
                update.assignee = Some(Some(agent));
            }
            Action::Unassign => update.assignee = Some(None),
            Action::AssignTeam { team } => update.team = Some(Some(team)),
            Action::MoveToQueue { queue } => update.queue = Some(queue),
            Action::AddTags { tags } => update.add_tags = tags,
            Action::RemoveTags { tags } => update.remove_tags = tags,
            Action::SetField {
                field,
                value: Some(Attribute::Text(text)),
            } => _ = update.fields.insert(field, Some(Attribute::Text(self.render(&text)?))),
            Action::SetField { field, value } => _ = update.fields.insert(field, value),
            Action::SetPriority { priority } => update.priority = Some(priority),
            Action::Snooze { duration_ms } => update.snoozed_until_ms = Some(runtime::clock::now_ms() + duration_ms),
            Action::SetStatus { status } => update.status = Some(status),
            Action::Reply { .. }
            | Action::AddNote { .. }
            | Action::StartConversation { .. }
            | Action::CallWebhook { .. } => {}
            // The empty update succeeds, and the `notifications` feature acts on that result in the run's entry.
            Action::Notify { .. } => {}
        }
        Ok(update)
    }

    pub(super) fn render(&self, source: &str) -> Result<String, Problem> {
        template::render(source, &self.variables)
            .map_err(|error| Problem::unprocessable("invalid_value", error.to_string()))
    }

    fn body(&self, source: &str) -> Result<Body, Problem> {
        Ok(Text::plain(self.render(source)?).into())
    }

    async fn new_conversation(
        &self,
        account: &str,
        queue: QueueId,
        subject: Option<&str>,
    ) -> Result<(Start, ChannelAddress), Problem> {
        let (state, by, customer) = (self.state, self.identity, &self.context.customer);
        let no_account = || {
            Problem::unprocessable(
                "no_channel_account",
                format!("the channel account `{account}` cannot send messages"),
            )
        };
        let settings: ChannelAccount = state.resource(by.tenant, account).await?.ok_or_else(no_account)?;
        let mut start = Start::new(by, customer.clone(), Channel(settings.channel), Attributes::new(), None)?;
        if let Some(subject) = subject.filter(|subject| !subject.is_empty()) {
            start.attributes.insert(
                SUBJECT.to_owned(),
                Value::Text(self.render(subject)?.replace(char::is_control, " ")),
            );
        }
        let destination = Destination {
            account: Some(account.to_owned()),
            ..Destination::default()
        };
        let drivers = state.channel_drivers();
        let recipient = drivers
            .resolve_recipient(state, by, &mut start, destination)
            .await?
            .ok_or_else(no_account)?;
        let sender = Sender {
            customer: Some(customer),
            channel_address: Some(&*recipient.reach.address),
            ip: None,
        };
        state.check_sender(by.tenant, sender).await?;
        if self.is_dry_run {
            return Ok((start, recipient.reach));
        }
        // This gives the conversation its retention rule and its company.
        state
            .classify(
                by,
                &mut start,
                &RoutingOverrides {
                    queues: vec![queue],
                    ..RoutingOverrides::default()
                },
            )
            .await?;
        let to = drivers.register_recipient(state, by, &start, recipient).await?;
        Ok((start, to))
    }
}

/// Returns the names of the template variables that have a verified value in the conversation or its contact.
fn verified_variables(context: &Context, contact: Option<&Profile>) -> BTreeSet<String> {
    let mut names = BTreeSet::from(["agent", "agent_first_name", "number"].map(str::to_owned));
    if let Some(view) = &context.view {
        for (name, verification) in verification_of(&view.attributes, &view.features.automated_attributes) {
            if let Some(field) = name.strip_prefix(FIELD_ATTRIBUTES).filter(|_| verification.verified) {
                names.insert(format!("field_{field}"));
            }
        }
    }
    // An anonymous or unverified ID proves nothing, even if a merge links it to a contact.
    let is_identified = !context.customer.is_visitor() && !context.customer.is_unverified();
    if let Some(contact) = contact.filter(|_| is_identified) {
        let fields = contact.field_sources.iter().filter(|(_, source)| source.is_verified());
        names.extend(fields.map(|(name, _)| format!("contact_{name}")));
        if matches!(contact.fields.get("name"), Some(Value::Text(name)) if !name.is_empty())
            && names.contains("contact_name")
        {
            names.extend(["customer", "customer_first_name"].map(str::to_owned));
        }
    }
    names
}

fn variable_names(actions: &[Action]) -> Vec<String> {
    let templates = actions
        .iter()
        .flat_map(Action::templates)
        .filter_map(|(_, source)| Template::parse(source).ok());
    templates.flat_map(|template| template.variables().to_vec()).collect()
}

/// Returns the value at a path such as `_data_items_0_sku`. Keys may contain underscores themselves.
fn find<'v>(value: &'v Json, path: &str) -> Option<&'v Json> {
    let descend = |key: &str, child: &'v Json| {
        let key = key.replace(|letter: char| !letter.is_alphanumeric(), "_");
        find(child, path.strip_prefix('_')?.strip_prefix(key.as_str())?)
    };
    match value {
        Json::Object(members) => members.iter().find_map(|(key, child)| descend(key, child)),
        Json::Array(elements) => elements
            .iter()
            .enumerate()
            .find_map(|(index, child)| descend(&index.to_string(), child)),
        _ => path.is_empty().then_some(value),
    }
}
