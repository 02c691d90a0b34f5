//! Applies the actions of a rule or macro, and records their results in the transcript.

use std::collections::BTreeSet;

use crate::command::{Author, Body, Principal, Value};
use crate::conversation::channels::AUTOMATIC;
use crate::event::{EntryKind, Receipt};
use crate::helpdesk::{Editor, Update};
use crate::ids::{ConversationId, CustomerId, Seq};
use crate::limits;
use crate::platform::automation::{
    ACTIONS_MAX, ACTOR, ActionError, ActionResult, MESSAGES_PER_DAY_MAX, MacroRun, Operation, Plan, ProactiveStart,
    RuleFailure, RuleRun, RunRecord, Step,
};
use crate::rejection::Rejection;
use crate::settings::Classification;
use crate::state::conversation::start::{self, NewConversation};
use crate::state::conversation::{message, ownership, update};
use crate::state::draft::Draft;
use crate::state::platform::outbound::{self, Outbound};
use crate::state::platform::{mentions, reply_limits};
use crate::state::validate;

/// How long a customer's reply continues a proactive conversation.
const REPLY_WINDOW_MS: u64 = 7 * 24 * 3_600_000;
/// The type of the action after which the steps apply to the new conversation, or fail without one.
const START_ACTION: &str = "start_conversation";
/// The code of a reply that was withheld from a program. This is routine, so it does not count as a failure.
const AUTOMATED_SENDER: &str = "automated_sender";
/// The code of a reply that was withheld from the customer of an internal ticket. It is not a failure either.
const INTERNAL_TICKET: &str = "internal_ticket";

impl From<Rejection> for ActionError {
    fn from(rejection: Rejection) -> Self {
        Self::new(rejection.code(), &rejection)
    }
}

pub(super) fn run_macro(d: &mut Draft<'_>, run: &MacroRun) -> Result<Receipt, Rejection> {
    let (id, by) = (run.conversation, &run.editor.by);
    validate_plan(&run.plan)?;
    update::may_edit(d, d.conversation(id)?, &run.editor)?;
    // The remaining steps still apply after one of them gives the conversation away.
    let editor = Editor {
        by: by.clone(),
        supervising: true,
    };
    for step in &run.plan.steps {
        match &step.operation {
            Operation::Update(change) => _ = update::update(d, id, &editor, change)?,
            Operation::UnverifiedUpdate(change) => update_unverified(d, id, &editor, change)?,
            Operation::Note(body) => _ = message::note(d, id, by, body)?,
            Operation::Reply(body) => {
                let row = d.conversation(id)?;
                let author = match row.assignee().filter(|agent| *by == Principal::Agent(*agent)) {
                    Some(agent) => Author::Agent {
                        agent,
                        epoch: row.epoch,
                    },
                    None if run.may_write => Author::Supervisor(by.clone()),
                    None => return Err(validate::not_yours()),
                };
                message::message(d, id, &author, body)?;
            }
            Operation::CallWebhook(_) => {}
            Operation::Start(_) | Operation::Fail(_) => {
                return Err(validate::invalid(&step.action, "is not available in macros"));
            }
        }
    }
    let results = run.plan.steps.iter().map(success).collect();
    let seq = Some(record(d, id, &run.plan, Some(by), results)?);
    Ok(Receipt {
        seq,
        ..d.receipt_for(id)
    })
}

/// Applies each step that succeeds, and returns the first failure.
pub(super) fn run_rule(d: &mut Draft<'_>, run: &RuleRun) -> Result<Option<RuleFailure>, Rejection> {
    validate_plan(&run.plan)?;
    let excess = excess_runs(d, run)?;
    let (mut target, mut results, mut first_failure) = (run.conversation, Vec::new(), None);
    // The entry goes to the last conversation, even if a failed start leaves the remaining steps without a target.
    let mut recorded_in = target;
    for step in &run.plan.steps {
        let outcome = match excess {
            0 => d.attempt(|d| apply(d, run, target, &step.operation)),
            _ => Err(ActionError::new(
                "loop_detected",
                "the rule has run too often here without a new message",
            )),
        };
        let result = match outcome {
            Ok(()) => success(step),
            Err(error) => ActionResult {
                action: step.action.clone(),
                error: Some(error),
                ..ActionResult::default()
            },
        };
        if let (None, Some(error)) = (&first_failure, failure(&result)) {
            first_failure = Some(RuleFailure {
                at_ms: d.at_ms,
                conversation: recorded_in,
                action: step.action.clone(),
                error: error.clone(),
            });
        }
        if step.action == START_ACTION {
            target = result.conversation;
        }
        if let Some(started) = result.conversation {
            let mut earlier = std::mem::take(&mut results);
            earlier.push(result.clone());
            if let Some(source) = recorded_in.replace(started) {
                record(d, source, &run.plan, None, earlier)?;
            }
        }
        results.push(result);
    }
    // A loop is reported in the transcript once.
    if let Some(id) = recorded_in.filter(|_| excess <= 1) {
        record(d, id, &run.plan, None, results)?;
    }
    Ok(first_failure)
}

fn validate_plan(plan: &Plan) -> Result<(), Rejection> {
    validate::name("name", &plan.name)?;
    validate::length("title", plan.title.len(), limits::REMARK_MAX_BYTES)?;
    validate::at_most("number of actions", plan.steps.len(), ACTIONS_MAX)
}

/// Counts the run, and returns by how many runs the rule now exceeds its limit. This ends the loops that pass through the
/// router, a timer or another system.
fn excess_runs(d: &mut Draft<'_>, run: &RuleRun) -> Result<u16, Rejection> {
    let Some(max) = run.runs_max else { return Ok(0) };
    let subject = match run.conversation {
        Some(id) => format!("{id} {}", d.conversation(id)?.tracking.activity.last_message_ms()),
        None => run.customer.0.clone(),
    };
    let mut runs = reply_limits::count_today(d, &format!("runs of {}", run.plan.name), &subject);
    // A change of status starts timers, through which a loop can be too slow to reach a daily limit.
    let sets_status = |step: &Step| matches!(&step.operation, Operation::Update(change) if change.status.is_some());
    if let Some(id) = run.conversation.filter(|_| run.plan.steps.iter().any(sets_status)) {
        let activity = &mut d.conversation_mut(id)?.tracking.activity;
        activity.status_runs = activity.status_runs.saturating_add(1);
        runs = runs.max(activity.status_runs);
    }
    Ok(runs.saturating_sub(max))
}

fn apply(
    d: &mut Draft<'_>,
    run: &RuleRun,
    target: Option<ConversationId>,
    operation: &Operation,
) -> Result<(), ActionError> {
    let by = Principal::Admin(ACTOR.to_owned());
    match (operation, target) {
        (Operation::Fail(error), _) => return Err(error.clone()),
        (Operation::Start(new), _) => {
            admit_message(d, &run.customer, target)?;
            start_conversation(d, new)?;
        }
        (_, None) => return Err(ActionError::no_conversation()),
        (Operation::Update(change), Some(id)) => _ = update::update(d, id, &Editor { by, supervising: true }, change)?,
        (Operation::UnverifiedUpdate(change), Some(id)) => {
            update_unverified(d, id, &Editor { by, supervising: true }, change)?;
        }
        (Operation::Note(body), Some(id)) => _ = message::note(d, id, &by, body)?,
        (Operation::Reply(body), Some(id)) => {
            admit_message(d, &run.customer, target)?;
            reply(d, id, body)?;
        }
        (Operation::CallWebhook(_), Some(_)) => {}
    }
    Ok(())
}

/// Applies `change`, and records that the attributes it sets are unverified.
fn update_unverified(d: &mut Draft<'_>, id: ConversationId, editor: &Editor, change: &Update) -> Result<(), Rejection> {
    _ = update::update(d, id, editor, change)?;
    message::update_attributes(d, id, &change.attributes, message::AttributeSource::Automation)
}

/// Refuses a message that could keep an automatic responder going (RFC 3834, section 2).
fn admit_message(
    d: &mut Draft<'_>,
    customer: &CustomerId,
    answered: Option<ConversationId>,
) -> Result<(), ActionError> {
    let mut recipient = customer.0.clone();
    let mut is_allowed = true;
    if let Some(id) = answered {
        let row = d.conversation(id)?;
        if row
            .attributes
            .get(AUTOMATIC)
            .is_some_and(|reason| *reason != Value::Bool(false))
        {
            return Err(ActionError::new(
                AUTOMATED_SENDER,
                "rules do not answer automated messages, to prevent mail loops",
            ));
        }
        if message::is_internal(d, id) {
            return Err(ActionError::new(
                INTERNAL_TICKET,
                "rules do not write to the customer of an internal ticket before staff do",
            ));
        }
        if let Some(reach) = &row.delivery().reach {
            recipient = reach.address.to_string();
        }
        if let Some(sender) = row.delivery().email_sender {
            // The outbox counts the email, and would drop one beyond its limits without a trace.
            let counts = d.changes.reply_counts.clone();
            is_allowed = reply_limits::try_acquire(d, sender, &recipient, &Author::System);
            d.changes.reply_counts = counts;
        }
    }
    match is_allowed && reply_limits::count_today(d, "rule", &recipient) <= MESSAGES_PER_DAY_MAX {
        true => Ok(()),
        false => Err(ActionError::new(
            "reply_limit",
            "the customer has had too many automatic messages today",
        )),
    }
}

fn reply(d: &mut Draft<'_>, id: ConversationId, body: &Body) -> Result<(), Rejection> {
    validate::body(body)?;
    message::check_deliverable(d, id)?;
    message::post_system_message(d, id, body.clone())
}

fn start_conversation(d: &mut Draft<'_>, new: &ProactiveStart) -> Result<(), Rejection> {
    let conversation = NewConversation {
        id: new.conversation,
        channel: &new.channel,
        customer: &new.customer,
        attributes: &new.attributes,
        tags: &BTreeSet::new(),
        classification: &Classification {
            queues: vec![new.queue],
            priority: limits::PRIORITY_DEFAULT,
            ..Classification::default()
        },
        schedule: None,
        callback: None,
        recipient: new.open.then_some(&new.to),
    };
    if !new.open {
        let message = Outbound {
            to: &new.to,
            queue: new.queue,
            body: &new.body,
            reply_window_ms: REPLY_WINDOW_MS,
            pace_ms: 0,
        };
        return outbound::begin(d, conversation, &message).map(drop);
    }
    start::validate_new_conversation(d, &conversation)?;
    validate::length("address", new.to.address.len(), limits::ADDRESS_MAX_BYTES)?;
    d.asynchronous = true;
    start::begin(d, conversation, None)?;
    reply(d, new.conversation, &new.body)
}

fn success(step: &Step) -> ActionResult {
    let (webhook, conversation) = match &step.operation {
        Operation::CallWebhook(name) => (Some(name.clone()), None),
        Operation::Start(new) => (None, Some(new.conversation)),
        _ => (None, None),
    };
    ActionResult {
        action: step.action.clone(),
        webhook,
        conversation,
        error: None,
    }
}

fn failure(result: &ActionResult) -> Option<&ActionError> {
    result
        .error
        .as_ref()
        .filter(|error| error.code != AUTOMATED_SENDER && error.code != INTERNAL_TICKET)
}

/// Appends the run's entry, and notifies the assignee if an action failed.
fn record(
    d: &mut Draft<'_>,
    id: ConversationId,
    plan: &Plan,
    by: Option<&Principal>,
    results: Vec<ActionResult>,
) -> Result<Seq, Rejection> {
    let has_failure = results.iter().any(|result| failure(result).is_some());
    let record = RunRecord {
        name: plan.name.clone(),
        title: plan.title.clone(),
        by: by.cloned(),
        results,
    };
    let seq = d.entry(id, EntryKind::Automation(Box::new(record)))?;
    if let Some(agent) = d
        .conversation(id)?
        .assignee()
        .filter(|agent| has_failure && ownership::is_person(d, *agent))
    {
        mentions::notify(d, id, seq, agent)?;
    }
    Ok(seq)
}
