//! The outbox of a conversation: messages that the customer's channel provider has not accepted yet.
//!
//! The command that posts a message also adds it to the outbox, along with its destination. The message stays there
//! until the provider accepts it or an [`EntryKind::Undelivered`] transcript entry reports the failure. The state
//! machine enforces this, so no message is lost silently even if its channel account is paused, deleted or far behind.

use serde::{Deserialize, Serialize};

use super::{mentions, reply_limits};
use crate::command::{Author, Principal, Value};
use crate::conversation::channels::{ACCOUNT_KIND, AUTOMATIC, ChannelAddress, DeliveryState, SUBJECT};
use crate::conversation::email::{Email, Mailbox};
use crate::event::{EntryKind, Event, Receipt};
use crate::ids::{AgentId, ConversationId, Millis, Seq};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::resources::ResourceId;
use crate::state::Tenant;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation};

/// The unsent messages of one conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outbox {
    /// The sequence number of the first transcript entry that the outbox tracks. Earlier entries need no delivery,
    /// because the customer was using web chat at the time.
    pub tracked_from: Option<Seq>,
    /// The messages that the channel provider has not accepted yet, oldest first.
    pub unsent: Vec<Unsent>,
}

/// A message that its channel provider has not accepted yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unsent {
    pub seq: Seq,
    /// The destination address, which is fixed when the message is posted.
    ///
    /// Redirecting the message to another channel account could lose it. Accounts read the event feed independently, so
    /// the other account may already have skipped it.
    to: ChannelAddress,
    deadline_ms: Millis,
    /// Whether the message belongs to a side conversation, and is therefore not for the customer.
    is_side: bool,
}

/// Adds a command's new messages to their conversations' outboxes. If the command deleted a channel account, marks that
/// account's unsent messages as failed.
pub(crate) fn update(d: &mut Draft<'_>) -> Result<(), Rejection> {
    let written = d.changes.events.iter().filter_map(|event| {
        let Event::Entry(entry) = event else { return None };
        match &entry.kind {
            // These files are attachments, which leave with their email.
            EntryKind::File { .. } if new_email(d, entry.conversation).is_some() => None,
            EntryKind::Message { author, .. } | EntryKind::File { author, .. }
                if *author != Author::Customer && entry.kind.for_customer() =>
            {
                Some((entry.conversation, entry.seq, author.clone()))
            }
            _ => None,
        }
    });
    for (id, seq, author) in written.collect::<Vec<_>>() {
        enqueue(d, id, seq, &author)?;
    }
    for account in deleted_accounts(d) {
        let uses_account = |message: &Unsent| *message.to.account == *account;
        let why = format!("the channel account `{account}` was deleted before sending was confirmed");
        for (id, row) in d.stored().conversations.iter() {
            if unsent(row).iter().any(uses_account) {
                fail_unsent(d, *id, uses_account, &why)?;
            }
        }
    }
    Ok(())
}

/// Returns the names of the channel accounts that the current command deleted.
pub(super) fn deleted_accounts(d: &Draft<'_>) -> Vec<String> {
    let changed = d.changes.resources.iter();
    let deleted = changed.filter(|(resource, row)| resource.kind == ACCOUNT_KIND && row.is_none());
    deleted.map(|(resource, _)| resource.name.clone()).collect()
}

fn enqueue(d: &mut Draft<'_>, id: ConversationId, seq: Seq, author: &Author) -> Result<(), Rejection> {
    let agent = match author {
        Author::Agent { agent, .. } | Author::Participant { agent } | Author::Supervisor(Principal::Agent(agent)) => {
            Some(*agent)
        }
        _ => None,
    };
    let is_automatic = *author == Author::System || agent.is_some_and(|agent| is_bot(d, agent));
    let row = d.conversation(id)?;
    let delivery = row.delivery();
    let is_auto_reply = delivery
        .automatic_replies
        .iter()
        .any(|(reply_seq, _)| *reply_seq == seq);
    let answers_program = (row.attributes.get(AUTOMATIC)).is_some_and(|why| *why != Value::Bool(false));
    let reach = delivery.reach.clone();
    let limited_sender = delivery.email_sender.filter(|_| is_automatic);
    let unreachable: Vec<String> = (row.features().external_participants.iter())
        .filter(|participant| !is_automatic && !is_auto_reply && !account_exists(d, &participant.reach))
        .map(|participant| format!("{}: {}", participant.name, no_such_account(&participant.reach)))
        .collect();
    for why in unreachable {
        report(d, id, seq, &why)?;
    }
    let Some(to) = reach else { return Ok(()) };
    d.conversation_mut(id)?
        .update_delivery(|delivery| _ = delivery.outbox.tracked_from.get_or_insert(seq));
    // These are not replies to the customer, and sending them could start a mail loop.
    if is_auto_reply || (answers_program && *author == Author::System) {
        return Ok(());
    }
    if answers_program && is_automatic {
        return mark_failed(
            d,
            id,
            seq,
            "bots do not answer automated messages, to prevent mail loops",
        )
        .map(drop);
    }
    if limited_sender.is_some_and(|sender| !reply_limits::try_acquire(d, sender, &to.address, author)) {
        if *author != Author::System {
            mark_failed(
                d,
                id,
                seq,
                "this address has had too many automatic replies, which suggests a mail loop",
            )?;
        }
        return Ok(());
    }
    if *author == Author::System {
        record_acknowledgment(d, id, seq, &to)?;
    }
    push(d, id, seq, to, false)
}

/// Returns the email that the current command added to the conversation, if any.
fn new_email<'d>(d: &'d Draft<'_>, id: ConversationId) -> Option<&'d Email> {
    d.changes.events.iter().find_map(|event| match event {
        Event::Entry(entry) if entry.conversation == id => match &entry.kind {
            EntryKind::Email { email, .. } => Some(&**email),
            _ => None,
        },
        _ => None,
    })
}

/// Records the email for the system message `of` if it answers an email that arrived in the same command. This saves a
/// command for each greeting. The state does not know the mailbox's address, so `from` and `message_id` stay empty.
fn record_acknowledgment(d: &mut Draft<'_>, id: ConversationId, of: Seq, to: &ChannelAddress) -> Result<(), Rejection> {
    let Some(inbound) = new_email(d, id)
        .filter(|email| email.composition.is_none() && email.side.is_none() && *email.account == *to.account)
    else {
        return Ok(());
    };
    let email = Email {
        account: inbound.account.clone(),
        to: vec![Mailbox {
            name: None,
            address: to.address.to_string(),
        }],
        subject: match d.conversation(id)?.attributes.get(SUBJECT) {
            Some(Value::Text(subject)) if !subject.is_empty() => format!("Re: {subject}"),
            _ => String::new(),
        },
        references: inbound.references.iter().chain(&inbound.message_id).cloned().collect(),
        date_ms: Some(d.at_ms),
        automatic: Some("auto-reply".to_owned()),
        composition: Some(Default::default()),
        ..Email::default()
    };
    let email = Box::new(email.fit());
    d.entry(id, EntryKind::Email { of, email }).map(drop)
}

/// Returns whether the channel provider has not accepted all of the message `seq` yet.
pub(crate) fn is_unsent(row: &Conversation, seq: Seq) -> bool {
    unsent(row).iter().any(|message| message.seq == seq)
}

/// Returns whether `seq` is an unsent message of a side conversation.
pub(crate) fn is_unsent_side(row: &Conversation, seq: Seq) -> bool {
    unsent(row).iter().any(|message| message.seq == seq && message.is_side)
}

/// Adds a message to the outbox, or marks it as failed if it cannot be sent.
pub(crate) fn push(
    d: &mut Draft<'_>,
    id: ConversationId,
    seq: Seq,
    to: ChannelAddress,
    is_side: bool,
) -> Result<(), Rejection> {
    let is_full = unsent(d.conversation(id)?).len() >= limits::UNSENT_MAX;
    let why = if !account_exists(d, &to) {
        no_such_account(&to)
    } else if is_full {
        format!("{} earlier messages are still waiting to be sent", limits::UNSENT_MAX)
    } else {
        let message = Unsent {
            seq,
            to,
            deadline_ms: d.at_ms.saturating_add(limits::REACHABLE_FOR_MS),
            is_side,
        };
        change(d.conversation_mut(id)?, |unsent| unsent.push(message));
        return Ok(());
    };
    mark_failed(d, id, seq, &why).map(drop)
}

/// Removes a message from the outbox, if it is there.
pub(crate) fn remove(d: &mut Draft<'_>, id: ConversationId, seq: Seq) -> Result<(), Rejection> {
    if let Some(at) = unsent(d.conversation(id)?).iter().position(|one| one.seq == seq) {
        change(d.conversation_mut(id)?, |unsent| _ = unsent.remove(at));
    }
    Ok(())
}

/// Marks a conversation's unsent messages as undelivered if their delivery deadline has passed.
pub(crate) fn expire(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::DeliveryDeadline)?;
    let now_ms = d.at_ms;
    fail_unsent(d, id, |message| message.deadline_ms <= now_ms, DELIVERY_TIMED_OUT)?;
    Ok(d.receipt_for(id))
}

const DELIVERY_TIMED_OUT: &str =
    "it could not be sent in time: the channel account was paused or its provider was unavailable";

fn fail_unsent(
    d: &mut Draft<'_>,
    id: ConversationId,
    fails: impl Fn(&Unsent) -> bool,
    why: &str,
) -> Result<(), Rejection> {
    let failing = unsent(d.conversation(id)?).iter().filter(|message| fails(message));
    for seq in failing.map(|message| message.seq).collect::<Vec<_>>() {
        remove(d, id, seq)?;
        mark_failed(d, id, seq, why)?;
    }
    Ok(())
}

/// Records that the message with the sequence number `of` will never reach the customer. Returns the sequence number of
/// the transcript entry that reports the failure.
pub(crate) fn mark_failed(d: &mut Draft<'_>, id: ConversationId, of: Seq, why: &str) -> Result<Seq, Rejection> {
    d.conversation_mut(id)?
        .update_delivery(|delivery| push_bounded(&mut delivery.failed, of));
    report(d, id, of, why)
}

/// Appends an `Undelivered` entry to the transcript and returns its sequence number.
///
/// Also notifies the current or last assignee, because the conversation is often closed by the time a delivery fails.
/// No one is notified for a queued conversation, because its next agent reads the transcript and an earlier agent must
/// not regain access.
pub(crate) fn report(d: &mut Draft<'_>, id: ConversationId, of: Seq, why: &str) -> Result<Seq, Rejection> {
    let why = why.to_owned();
    let seq = d.entry(id, EntryKind::Undelivered { of, why })?;
    let row = d.conversation(id)?;
    let assignee = row.offers.last_agent.filter(|_| !row.in_queue());
    if let Some(agent) = assignee.filter(|agent| d.agent(*agent).is_ok() && !is_bot(d, *agent)) {
        mentions::notify(d, id, seq, agent)?;
    }
    Ok(seq)
}

fn unsent(row: &Conversation) -> &[Unsent] {
    &row.delivery().outbox.unsent
}

/// Applies `change` to a conversation's unsent messages, and sets its delivery timer to the deadline of the oldest one.
fn change(row: &mut Conversation, change: impl FnOnce(&mut Vec<Unsent>)) {
    row.update_delivery(|delivery| change(&mut delivery.outbox.unsent));
    match next_deadline_ms(row) {
        Some(deadline_ms) => row.set_alarm(Alarm::DeliveryDeadline, deadline_ms),
        None => row.clear_alarm(Alarm::DeliveryDeadline),
    }
}

pub(crate) fn next_deadline_ms(row: &Conversation) -> Option<Millis> {
    unsent(row).first().map(|oldest| oldest.deadline_ms)
}

fn is_bot(d: &Draft<'_>, agent: AgentId) -> bool {
    d.agent(agent).is_ok_and(|row| row.settings.is_bot())
}

fn account_exists(d: &Draft<'_>, reach: &ChannelAddress) -> bool {
    d.resource(&account_of(reach)).is_some()
}

pub(crate) fn account_of(reach: &ChannelAddress) -> ResourceId {
    ResourceId {
        kind: ACCOUNT_KIND.to_owned(),
        name: reach.account.to_string(),
    }
}

fn no_such_account(reach: &ChannelAddress) -> String {
    format!("the channel account `{}` no longer exists", reach.account)
}

impl Tenant {
    /// Returns the delivery state of transcript entry `seq`. If the entry must still be sent to the customer, the
    /// result includes the destination address.
    pub fn route(&self, conversation: ConversationId, seq: Seq) -> DeliveryState<'_> {
        let Some(row) = self.stored.conversations.get(&conversation) else {
            return DeliveryState::Settled;
        };
        let delivery = row.delivery();
        // A return to the web chat resets `tracked_from`, but a message that is shown as failed must still never be sent.
        let is_settled =
            delivery.outbox.tracked_from.is_some_and(|first| first <= seq) || delivery.failed.contains(&seq);
        match unsent(row).iter().find(|message| message.seq == seq) {
            Some(message) => DeliveryState::Unsent(&message.to),
            None if is_settled => DeliveryState::Settled,
            None => DeliveryState::Untracked,
        }
    }
}

pub(crate) fn push_bounded<T>(all: &mut Vec<T>, next: T) {
    all.push(next);
    all.drain(..all.len().saturating_sub(limits::INBOUND_DEDUP_WINDOW));
}
