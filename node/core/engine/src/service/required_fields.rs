//! Keeps a person from resolving a conversation that lacks a required custom field or disposition.
//!
//! Customers, bots, rules, timers and API keys cannot be asked for a value, so they are exempt. So are spam and merges.
//! A call must always be able to end, so its values are required when its wrap-up ends.

use std::collections::BTreeMap;

use policy::resources::{ConversationField, Resource};
use protocol::access::{Identity, IdentityKind};
use protocol::json_pointer;
use routing::command::{Command, Value};
use routing::conversation::channels::TELEPHONE_LINE;
use routing::event::Phase;
use routing::helpdesk::{ConversationStatus, FIELD_ATTRIBUTES, StatusChange, Update};
use routing::ids::ConversationId;
use routing::platform::automation::{AutomationCommand, Operation};
use runtime::problem::Problem;

use crate::executor::{CommandExecutor, list_resources};
use crate::query;

/// A person's command that resolves a conversation, with the values that it supplies.
struct Resolution<'a> {
    conversation: ConversationId,
    has_disposition: bool,
    attributes: BTreeMap<&'a str, Option<&'a Value>>,
    ends_wrap_up: bool,
}

impl<'a> Resolution<'a> {
    fn of(identity: &Identity, command: &'a Command) -> Option<Self> {
        if !matches!(&identity.who, IdentityKind::Agent { settings, .. } if !settings.is_bot()) {
            return None;
        }
        match command {
            Command::Close {
                conversation,
                disposition,
                ..
            }
            | Command::FinishWrapUp {
                conversation,
                disposition,
                ..
            } => Some(Self {
                conversation: *conversation,
                has_disposition: disposition.is_some(),
                attributes: BTreeMap::new(),
                ends_wrap_up: matches!(command, Command::FinishWrapUp { .. }),
            }),
            Command::UpdateConversation {
                conversation, update, ..
            } => Self::of_updates(*conversation, &[&**update]),
            Command::Automation(command) => {
                let AutomationCommand::RunMacro(run) = &**command else {
                    return None;
                };
                let updates = run.plan.steps.iter().filter_map(|step| match &step.operation {
                    Operation::Update(update) | Operation::UnverifiedUpdate(update) => Some(&**update),
                    _ => None,
                });
                Self::of_updates(run.conversation, &Vec::from_iter(updates))
            }
            _ => None,
        }
    }

    fn of_updates(conversation: ConversationId, updates: &[&'a Update]) -> Option<Self> {
        let resolves = updates.iter().rev().find_map(|update| update.status) == Some(StatusChange::Resolved);
        let is_spam = updates.iter().any(|update| update.spam == Some(true));
        let attributes = updates.iter().copied().flat_map(|update| &update.attributes);
        (resolves && !is_spam).then(|| Self {
            conversation,
            has_disposition: updates.iter().any(|update| update.disposition.is_some()),
            attributes: attributes
                .map(|(name, value)| (name.as_str(), value.as_ref()))
                .collect(),
            ends_wrap_up: false,
        })
    }
}

/// Returns whether [`check`] has anything to check.
pub(super) fn applies(identity: &Identity, command: &Command) -> bool {
    Resolution::of(identity, command).is_some()
}

/// Checks that a command does not resolve a conversation without its required values.
///
/// # Errors
/// Returns `required_fields_missing` (422), with the pointers `/fields/NAME` and `/disposition`. Also fails if a query
/// fails.
pub(super) async fn check(core: &dyn CommandExecutor, identity: &Identity, command: &Command) -> Result<(), Problem> {
    let Some(resolution) = Resolution::of(identity, command) else {
        return Ok(());
    };
    let tenant = identity.tenant;
    let (view, fields, queues) = futures::try_join!(
        core.query(tenant, query::Conversation(resolution.conversation)),
        list_resources(core, tenant, ConversationField::KIND),
        core.query(tenant, query::Queues),
    )?;
    // The state refuses a command on any other conversation, or recognizes it as a retry.
    let Some(view) = view.filter(|view| identity.may_see(view)) else {
        return Ok(());
    };
    let is_due = match resolution.ends_wrap_up {
        true => view.phase == Phase::WrapUp,
        false => view.status != ConversationStatus::Resolved && !view.attributes.contains_key(TELEPHONE_LINE),
    };
    if !is_due {
        return Ok(());
    }
    let mut missing = Vec::new();
    for stored in &fields {
        let field = (stored.body.as_deref()).and_then(|body| serde_json::from_str::<ConversationField>(body).ok());
        let attribute = format!("{FIELD_ATTRIBUTES}{}", stored.resource.name);
        let value = resolution.attributes.get(attribute.as_str()).copied();
        let is_empty = match value.unwrap_or_else(|| view.attributes.get(&attribute)) {
            Some(Value::Text(text)) => text.trim().is_empty(),
            value => value.is_none(),
        };
        if is_empty && field.is_some_and(|field| field.0.required) {
            missing.push(format!("/fields/{}", json_pointer::escape(&stored.resource.name)));
        }
    }
    let queue = queues.iter().find(|record| Some(record.queue) == view.queue);
    let needs_disposition = queue.is_some_and(|record| record.settings.requires_disposition);
    if needs_disposition && !resolution.has_disposition && view.disposition.is_none() {
        missing.push("/disposition".to_owned());
    }
    if missing.is_empty() {
        return Ok(());
    }
    let detail = "fill in the required fields before you resolve the conversation";
    let problem = Problem::unprocessable("required_fields_missing", detail);
    Err(missing
        .into_iter()
        .fold(problem, |problem, pointer| problem.at(pointer)))
}
