//! Inbound messages from channel providers, such as email and SMS services.
//!
//! A single command both selects the conversation and adds the message. As a result, two messages from one customer
//! create only one conversation, even if they reach different nodes at once. Redelivered messages are ignored.

use super::email_threads::{self, Thread};
use super::outbox::{self, push_bounded};
use super::{chat, quarantine, reply_limits};
use crate::command::{Author, Body, Reader, STAFF_ATTRIBUTES, TOKEN_ATTRIBUTES, Value};
use crate::conversation::channels::{
    AUTO_REPLY, AUTOMATIC, CAMPAIGN, ChannelAddress, EMAIL, IN_REPLY_TO, ProviderId, RECIPIENT, SUBJECT,
};
use crate::conversation::chat::ChatInput;
use crate::conversation::email::{Email, SenderClaim};
use crate::conversation::quarantine::QuarantineReason;
use crate::event::{EntryKind, Event, Receipt};
use crate::helpdesk::ConversationStatus;
use crate::ids::{ConversationId, CustomerId, Seq};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::conversation::start::{self, NewConversation};
use crate::state::conversation::{eviction, merge, message, reopening};
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Conversation, NO_ENTRY};
use crate::state::validate;
use crate::trust::Trust;

/// An inbound message from a channel provider.
pub(crate) struct Received<'a> {
    pub from: &'a ChannelAddress,
    /// What is known about the sender, or `None` if the channel's provider vouches for their address.
    pub claim: Option<&'a SenderClaim>,
    pub provider: ProviderId,
    /// The conversation that the message replies to, if the message identifies one.
    pub thread: Option<ConversationId>,
    /// Whether the message may reopen a recently closed conversation even if `thread` does not name it.
    pub continues_recent: bool,
    /// Whether the message is an opt-out, such as `STOP`. An opt-out does not reopen a closed campaign conversation.
    pub is_opt_out: bool,
    pub body: &'a Body,
    pub chat: Option<&'a ChatInput>,
}

impl Received<'_> {
    fn email(&self) -> Option<&Email> {
        self.claim.map(|claim| &claim.email)
    }

    /// Returns whether the sender's address alone may select a conversation. Anyone can claim an unverified address,
    /// and a form's address stands for many people.
    fn identifies_sender(&self) -> bool {
        self.claim.is_none_or(|claim| {
            claim.email.source.is_verified() && claim.email.on_behalf_of.is_none() && !claim.is_shared
        })
    }

    /// Returns whether the message is an out-of-office email.
    fn is_auto_reply(&self) -> bool {
        self.email()
            .is_some_and(|email| email.automatic.as_deref() == Some(AUTO_REPLY))
    }

    fn entry(&self, author: &Author) -> EntryKind {
        EntryKind::Message {
            author: author.clone(),
            body: self.body.clone(),
        }
    }

    fn third_party(&self) -> Author {
        Author::ThirdParty {
            address: self.from.address.to_string(),
        }
    }
}

/// Where and under which author a message was added.
struct Posted {
    thread: Thread,
    seq: Seq,
    author: Author,
}

/// Adds an inbound message to its conversation. The receipt has the message's sequence number. For a redelivery, it
/// has one only if the message is an email that the same mailbox stored.
pub(crate) fn receive(
    d: &mut Draft<'_>,
    new: NewConversation<'_>,
    inbound: &Received<'_>,
) -> Result<Receipt, Rejection> {
    d.asynchronous = true;
    validate::name("account", &inbound.from.account)?;
    validate::incoming(inbound.body)?;
    validate::length("address", inbound.from.address.len(), limits::ADDRESS_MAX_BYTES)?;
    inbound.chat.map(chat::validate_input).transpose()?;
    let repeated = |id, seq| Receipt {
        repeated: true,
        seq,
        ..d.receipt_for(id)
    };
    let thread = match inbound.claim {
        Some(claim) => {
            claim.email.validate()?;
            if let Some(known) = email_threads::duplicate(d, &inbound.from.account, inbound.provider) {
                return Ok(repeated(known.conversation, Some(known.seq)));
            }
            match claim.quarantine {
                // A reply that knows its thread outweighs a spam verdict.
                None | Some(QuarantineReason::Spam | QuarantineReason::AutoReply) => {
                    email_threads::find(d, inbound.from, &claim.email, inbound.provider, inbound.thread)?
                }
                Some(_) => None,
            }
        }
        None => {
            eviction::require_thread(d, inbound.thread, inbound.provider)?;
            inbound.thread.map(Thread::main)
        }
    };
    let thread = thread.filter(|thread| d.conversation(thread.conversation).is_ok());
    let replied_to = thread.map(|thread| thread.conversation);
    if let Some(id) = find_duplicate(d, new.customer, inbound, replied_to)? {
        return Ok(repeated(id, None));
    }
    let (customer, is_automatic) = (new.customer, is_automatic(&new));
    let posted = if let Some(posted) = join_side(d, thread, inbound)? {
        posted
    } else if let Some(posted) = forward(d, replied_to, &new, inbound)? {
        posted
    } else if let Some(posted) = join_as_other(d, replied_to, &new, inbound)? {
        posted
    } else {
        post_as_customer(d, replied_to, new, inbound)?
    };
    record_inbound(d, &posted, inbound, customer, is_automatic)?;
    Ok(Receipt {
        seq: Some(posted.seq),
        ..d.receipt_for(posted.thread.conversation)
    })
}

/// Returns whether greetings and bots must not answer the message.
fn is_automatic(new: &NewConversation<'_>) -> bool {
    new.attributes
        .get(AUTOMATIC)
        .is_some_and(|reason| *reason != Value::Bool(false))
}

/// Returns whether a third party's message should end a snooze. An email from a supplier's ticket system should.
fn needs_attention(new: &NewConversation<'_>, inbound: &Received<'_>) -> bool {
    match inbound.claim {
        Some(_) => !inbound.is_auto_reply(),
        None => !is_automatic(new),
    }
}

/// Returns whether the conversation is answered from a different account than the one that received the message.
fn is_other_account(row: &Conversation, inbound: &Received<'_>) -> bool {
    let reach = row.delivery().reach.as_ref();
    reach.is_some_and(|reach| reach.account != inbound.from.account)
}

/// Returns the conversation that already has the message. An email to two mailboxes starts a conversation in each, but
/// a reply to both joins its thread once.
fn find_duplicate(
    d: &Draft<'_>,
    customer: &CustomerId,
    inbound: &Received<'_>,
    thread: Option<ConversationId>,
) -> Result<Option<ConversationId>, Rejection> {
    eviction::require_message(d, customer, inbound.provider)?;
    let has_message = |id: &ConversationId| {
        d.conversation(*id)
            .is_ok_and(|row| row.delivery().has_received(inbound.provider))
    };
    let is_other_mailbox = |row: &Conversation| inbound.claim.is_some() && is_other_account(row, inbound);
    let mut candidates = (d.base().conversations_of_customer(customer))
        .filter(|id| d.conversation(*id).is_ok_and(|row| !is_other_mailbox(row)))
        .chain(d.base().conversations_of_external(inbound.from))
        .chain(thread);
    let Some(id) = candidates.find(has_message) else {
        return Ok(None);
    };
    // The message may have been passed on after a merge, and its attachments must follow it.
    Ok(Some(reopening::merge_target(d, id)?.filter(has_message).unwrap_or(id)))
}

/// Posts the message. An out-of-office email is only stored: it reopens nothing and starts no timer.
fn post(d: &mut Draft<'_>, id: ConversationId, inbound: &Received<'_>, author: Author) -> Result<Posted, Rejection> {
    let entry = inbound.entry(&author);
    let row = d.conversation(id)?;
    let ends_campaign = inbound.is_opt_out && !row.open() && row.attributes.contains_key(CAMPAIGN);
    let seq = match inbound.is_auto_reply() || ends_campaign {
        true => d.entry(id, entry)?,
        false => message::post(d, id, entry)?.seq.ok_or(Rejection::NothingOutstanding)?,
    };
    Ok(Posted {
        thread: Thread::main(id),
        seq,
        author,
    })
}

/// Adds an email to a side conversation, where only staff see it, whoever sent it. Every email from an external
/// participant belongs to one. Returns `None` for any other message.
fn join_side(d: &mut Draft<'_>, thread: Option<Thread>, inbound: &Received<'_>) -> Result<Option<Posted>, Rejection> {
    let Some(mut thread) = thread.filter(|_| inbound.claim.is_some()) else {
        return Ok(None);
    };
    let (id, row) = (thread.conversation, d.conversation(thread.conversation)?);
    let participant = row
        .features()
        .external_participants
        .iter()
        .find(|one| one.reach == *inbound.from);
    thread.side = thread.side.or(participant.map(|participant| participant.since));
    if thread.side.is_none() || !reopening::may_return_to_staff(row) {
        return Ok(None);
    }
    if !inbound.is_auto_reply() && row.status() != ConversationStatus::Open {
        merge::demand_attention(d, id)?;
    }
    Ok(Some(Posted {
        thread,
        ..post(d, id, inbound, inbound.third_party())?
    }))
}

/// Adds the message of an external participant or a third party. Returns `None` if the sender is neither, or if the
/// conversation has ended for them.
fn join_as_other(
    d: &mut Draft<'_>,
    thread: Option<ConversationId>,
    new: &NewConversation<'_>,
    inbound: &Received<'_>,
) -> Result<Option<Posted>, Rejection> {
    // An email that is not a reply is about a different topic.
    let has_topic = inbound.claim.is_some() || new.attributes.contains_key(SUBJECT);
    let id = match thread {
        None if !has_topic => last_addressed(d, new.customer, inbound.from),
        thread => thread,
    };
    let Some((id, author)) = id.and_then(|id| Some((id, other_author(d, id, new.customer, inbound)?))) else {
        return Ok(None);
    };
    let row = d.conversation(id)?;
    let may_reopen = inbound.claim.is_some()
        && !row.is_live()
        && reopening::may_continue(d, row)
        && reopening::may_return_to_staff(row);
    if !row.open() && !may_reopen {
        return Ok(None);
    }
    // The customer's colleague may answer for them, and no timer would ever end the pending status.
    let ends_pending = matches!(author, Author::ThirdParty { .. }) && row.status() == ConversationStatus::Pending;
    if needs_attention(new, inbound) && (row.triage().snooze.is_some() || ends_pending || !row.open()) {
        merge::demand_attention(d, id)?;
    }
    post(d, id, inbound, author).map(Some)
}

/// Adds the message to one of the sender's own conversations, or starts one.
fn post_as_customer(
    d: &mut Draft<'_>,
    thread: Option<ConversationId>,
    new: NewConversation<'_>,
    inbound: &Received<'_>,
) -> Result<Posted, Rejection> {
    let customer = new.customer;
    // Only its customer continues a conversation. Anyone else gets one of their own, which refers to it.
    let is_own = |id: &ConversationId| {
        external_author(d, *id, inbound.from).is_none()
            && d.conversation(*id)
                .is_ok_and(|row| is_from_customer(row, customer, inbound))
    };
    let answered = thread.filter(|id| !is_own(id) && external_author(d, *id, inbound.from).is_none());
    let answered = answered.map(|id| Value::Text(id.to_string()));
    let may_continue = |id: &ConversationId| d.conversation(*id).is_ok_and(|row| reopening::may_continue(d, row));
    let place = match thread.filter(is_own).filter(may_continue) {
        None if inbound.claim.is_none_or(|claim| claim.quarantine.is_none()) => {
            by_topic(d, &new, inbound, answered.as_ref())?
        }
        thread => thread,
    };
    // Without a thread, another customer's message may be about anything, and needs an answer of its own.
    let target = place.map(|id| reopening::merge_target(d, id)).transpose()?.flatten();
    if target.as_ref().is_some_and(is_own)
        && let Some(posted) = forward(d, place, &new, inbound)?
    {
        return Ok(posted);
    }
    // Never switch to an automated sender's address.
    let keeps_address = place.is_some() && is_automatic(&new);
    let posted = match place {
        Some(id) => {
            // Set the message's attributes, such as its subject and whether it is automated, before an agent or bot
            // sees it.
            let keeps_subject = d.conversation(id)?.triage().original_topic.is_some();
            let applies =
                |name: &str| name == AUTOMATIC || !(inbound.is_auto_reply() || (keeps_subject && name == SUBJECT));
            // The company and the sender describe the first message only.
            let is_fixed = |name: &str| matches!(name, crate::conditions::COMPANY | crate::conditions::SENDER);
            let changes = new
                .attributes
                .iter()
                .filter(|(name, _)| applies(name) && !is_fixed(name));
            let mut changes = changes
                .map(|(name, value)| (name.clone(), Some(value.clone())))
                .collect();
            if inbound.chat.is_some() {
                chat::adjust_attributes(d.conversation(id)?, inbound.from, &mut changes);
            }
            // If the attributes exceed a limit, drop them but still accept the message.
            _ = message::update_attributes(d, id, &changes, message::AttributeSource::Inbound);
            post(d, id, inbound, Author::Customer)?
        }
        None => begin(d, new, inbound, answered)?,
    };
    let id = posted.thread.conversation;
    let reach = (!keeps_address).then_some(reply_address(d, d.conversation(id)?, customer, inbound));
    let (at_ms, row) = (d.at_ms, d.conversation_mut(id)?);
    // A quarantined conversation cannot be continued, so it needs no tombstone.
    let last_message_ms = if row.triage().quarantine.is_some() { 0 } else { at_ms };
    row.update_delivery(|delivery| {
        delivery.reach = reach.or(delivery.reach.take());
        delivery.last_message_ms = last_message_ms;
    });
    Ok(posted)
}

/// Returns where the answers to a customer's message go.
fn reply_address(d: &Draft<'_>, row: &Conversation, customer: &CustomerId, inbound: &Received<'_>) -> ChannelAddress {
    let mut reach = inbound.from.clone();
    // `Reply-To` applies only to the conversations of the contact that was created for it, so it cannot divert others.
    if let Some(address) = inbound.email().and_then(Email::requester_address)
        && *row.customer == *customer
    {
        reach.address = address.into();
    }
    // Copying a second mailbox does not move the conversation there.
    let current = row.delivery().reach.clone().filter(|current| {
        inbound.claim.is_some()
            && current.address == reach.address
            && d.resource(&outbox::account_of(current)).is_some()
    });
    current.unwrap_or(reach)
}

/// Returns the customer's conversation for a message that names none of theirs. `answered` is the ID of somebody else's
/// conversation that the message replies to.
fn by_topic(
    d: &Draft<'_>,
    new: &NewConversation<'_>,
    inbound: &Received<'_>,
    answered: Option<&Value>,
) -> Result<Option<ConversationId>, Rejection> {
    let rows = d
        .base()
        .conversations_of_customer(new.customer)
        .filter_map(|id| d.conversation(id).ok());
    let rows: Vec<&Conversation> = rows
        .filter(|row| *row.channel == *new.channel && !is_other_account(row, inbound))
        .collect();
    let last = rows.iter().rfind(|row| {
        let is_about_it = match answered {
            Some(_) => row.attributes.get(IN_REPLY_TO) == answered,
            None => inbound.identifies_sender() && has_same_subject(row, new),
        };
        is_about_it && (row.open() || inbound.continues_recent) && reopening::may_continue(d, row)
    });
    let last = last.map(|row| row.id);
    if inbound.continues_recent {
        let evicted = last_evicted(d, new, answered, inbound.identifies_sender());
        eviction::require(d, evicted.filter(|id| Some(*id) > last))?;
    }
    // At the customer's conversation limit, append instead of rejecting the message. Email has the quarantine for this.
    if last.is_none() && inbound.claim.is_none() && start::check_customer_limits(d, new).is_err() {
        return Ok(rows.iter().rfind(|row| row.open()).map(|row| row.id));
    }
    Ok(last)
}

/// Starts a conversation with the message, in its queue or in quarantine.
fn begin(
    d: &mut Draft<'_>,
    new: NewConversation<'_>,
    inbound: &Received<'_>,
    answered: Option<Value>,
) -> Result<Posted, Rejection> {
    start::validate_new_conversation(d, &new)?;
    let conversation = new.id;
    if let Some(source) = inbound.thread {
        // A reply usually quotes the conversation that it could not join.
        d.emit(Event::Derived { source, conversation });
    }
    let seq = match inbound.claim.and_then(|claim| quarantine::reason(d, &new, claim)) {
        Some(reason) => quarantine::begin(d, &new, inbound.body, reason)?,
        None => {
            start::begin(d, new, Some(inbound.body))?;
            // The receipt of an offline message names a later entry.
            let seq = d.changes.events.iter().find_map(|event| {
                let Event::Entry(entry) = event else { return None };
                matches!(entry.kind, EntryKind::Message { ref author, .. } if *author != Author::System)
                    .then_some(entry.seq)
            });
            seq.ok_or(Rejection::NothingOutstanding)?
        }
    };
    if answered.is_some() {
        let link = [(IN_REPLY_TO.to_owned(), answered)].into();
        message::update_attributes(d, conversation, &link, message::AttributeSource::Automation)?;
    }
    Ok(Posted {
        thread: Thread::main(conversation),
        seq,
        author: Author::Customer,
    })
}

/// Returns whether a message has the conversation's subject, or the one that it had before staff edited it.
fn has_same_subject(row: &Conversation, new: &NewConversation<'_>) -> bool {
    let subject = new.attributes.get(SUBJECT);
    // Messaging services have no subjects, so one that the conversation got elsewhere does not tell topics apart.
    (subject.is_none() && new.channel.0 != EMAIL)
        || subject == row.attributes.get(SUBJECT)
        || row.triage().original_topic == Some(eviction::topic(new.channel, subject))
}

/// Passes a reply to the merged conversation `source` on to its target. Returns `None` if there is no such target.
///
/// Unless the sender is the target's own customer, only staff see the message. The target keeps its reply address.
fn forward(
    d: &mut Draft<'_>,
    source: Option<ConversationId>,
    new: &NewConversation<'_>,
    inbound: &Received<'_>,
) -> Result<Option<Posted>, Rejection> {
    let Some(source) = source else { return Ok(None) };
    let Some(target) = reopening::merge_target(d, source)? else {
        return Ok(None);
    };
    let author = if is_from_customer(d.conversation(target)?, new.customer, inbound) {
        if !is_automatic(new) {
            // A customer who writes by email may no longer be reading the chat.
            d.conversation_mut(target)?
                .update_delivery(|delivery| _ = delivery.reach.get_or_insert_with(|| inbound.from.clone()));
        }
        // This attribute prevents mail loops. As for any reply, exceeding a limit does not reject the message.
        let automatic = [(AUTOMATIC.to_owned(), new.attributes.get(AUTOMATIC).cloned())].into();
        _ = message::update_attributes(d, target, &automatic, message::AttributeSource::Client);
        Author::Customer
    } else {
        // An automatic message does not end a snooze, but `post` needs an open conversation for it.
        if needs_attention(new, inbound) || !(inbound.is_auto_reply() || d.conversation(target)?.open()) {
            merge::demand_attention(d, target)?;
        }
        inbound.third_party()
    };
    let posted = post(d, target, inbound, author)?;
    // A redelivery finds the source first, although it has no entry for the message.
    d.conversation_mut(source)?
        .update_delivery(|delivery| delivery.record_received(inbound.provider, NO_ENTRY));
    Ok(Some(posted))
}

/// Returns the customer's newest evicted conversation that their message may reopen. `answered` is the ID of somebody
/// else's conversation that the message replies to.
fn last_evicted(
    d: &Draft<'_>,
    new: &NewConversation<'_>,
    answered: Option<&Value>,
    is_verified: bool,
) -> Option<ConversationId> {
    let topic = eviction::topic(new.channel, answered.or(new.attributes.get(SUBJECT)));
    let mut theirs = d.base().tombstones_of(new.customer, d.at_ms).into_iter();
    let found = theirs.rfind(|(_, tombstone)| {
        let is_about_it = match answered {
            Some(_) => tombstone.in_reply_to == topic,
            None => is_verified && tombstone.subject == topic,
        };
        is_about_it && d.at_ms <= tombstone.reopen_until_ms
    });
    found.map(|(id, _)| id)
}

/// Records the provider's message ID for deduplication, the sender, and the details of an email or chat message.
fn record_inbound(
    d: &mut Draft<'_>,
    posted: &Posted,
    inbound: &Received<'_>,
    sender: &CustomerId,
    is_automatic: bool,
) -> Result<(), Rejection> {
    let (id, of, author) = (posted.thread.conversation, posted.seq, &posted.author);
    if let Some(email) = inbound.email() {
        let email = Box::new(Email {
            side: posted.thread.side,
            ..email.clone()
        });
        email_threads::remember(d, inbound.from, &email, inbound.provider, id, of);
        d.entry(id, EntryKind::Email { of, email })?;
    }
    if let Some(input) = inbound.chat {
        chat::record_message(d, (id, of), inbound.from, author, input)?;
    }
    let email_sender = inbound
        .claim
        .map(|_| reply_limits::sender_key(d, &inbound.from.address));
    let row = d.conversation_mut(id)?;
    let is_other = *row.customer != *sender;
    // The attachments of an automatic reply are recognized by following its last entry.
    let entries = [Some(of), inbound.claim.map(|_| row.last_seq)];
    row.update_delivery(|delivery| {
        delivery.record_received(inbound.provider, of);
        for seq in entries.into_iter().flatten().filter(|_| is_automatic) {
            push_bounded(&mut delivery.automatic_replies, (seq, author.clone()));
        }
        if *author == Author::Customer {
            delivery.email_sender = email_sender;
        }
        if is_other {
            delivery.senders.retain(|(known, _)| known != sender);
            push_bounded(&mut delivery.senders, (sender.clone(), author.clone()));
        }
    });
    Ok(())
}

/// Returns the most recently active open conversation that involves the address `from`, either as the customer or as an
/// external participant.
fn last_addressed(d: &Draft<'_>, customer: &CustomerId, from: &ChannelAddress) -> Option<ConversationId> {
    let is_reached = |id: &ConversationId| {
        d.conversation(*id)
            .is_ok_and(|row| row.delivery().reach.as_ref() == Some(from))
    };
    let own = d.base().conversations_of_customer(customer).filter(is_reached);
    let open = d.base().conversations_of_external(from).chain(own).filter_map(|id| {
        let row = d.conversation(id).ok()?;
        row.open().then_some((row.delivery().last_message_ms, id))
    });
    open.max().map(|(_, id)| id)
}

/// Returns the author to record if `from` is the address of an external participant in the conversation.
fn external_author(d: &Draft<'_>, id: ConversationId, from: &ChannelAddress) -> Option<Author> {
    let row = d.conversation(id).ok()?;
    let participants = &row.features().external_participants;
    let name = participants.iter().find(|one| one.reach == *from)?.name.clone();
    Some(Author::External { name })
}

/// Returns the author to record if the sender writes into the conversation as someone other than its customer.
fn other_author(d: &Draft<'_>, id: ConversationId, customer: &CustomerId, inbound: &Received<'_>) -> Option<Author> {
    let row = d.conversation(id).ok()?;
    // The owner of an address that was merely typed is not a bystander. They were written to, and need an answer that
    // whoever typed it cannot read, so they get a conversation of their own.
    let was_addressed = is_reply_address(row, inbound) || holds_address(row, EMAIL, inbound);
    let is_third_party = !was_addressed && !is_from_customer(row, customer, inbound);
    let third_party = is_third_party.then(|| inbound.third_party());
    external_author(d, id, inbound.from).or(third_party)
}

/// Returns whether the sender's address is that of the conversation's customer.
///
/// Whoever holds the customer's token reads the conversation. Unless no token can exist, something other than the
/// customer's own word must therefore tie the address to them.
fn is_from_customer(row: &Conversation, customer: &CustomerId, inbound: &Received<'_>) -> bool {
    let owner = inbound.claim.and_then(|claim| claim.owner.as_ref());
    let is_verified_as = |prefix: &str| {
        let name = format!("{prefix}{EMAIL}");
        holds_address(row, &name, inbound) && row.features().automated_attributes.of(&name) == Trust::Verified
    };
    *row.customer == *customer
        || owner == Some(&*row.customer)
        || (row.customer.is_address() && is_reply_address(row, inbound))
        || holds_address(row, RECIPIENT, inbound)
        || is_verified_as(TOKEN_ATTRIBUTES)
        || is_verified_as(STAFF_ATTRIBUTES)
}

/// Returns whether the conversation is answered at the sender's address. An email may arrive at any mailbox.
fn is_reply_address(row: &Conversation, inbound: &Received<'_>) -> bool {
    let reach = row.delivery().reach.as_ref();
    reach.is_some_and(|reach| {
        reach == inbound.from || (inbound.claim.is_some() && reach.address == inbound.from.address)
    })
}

/// Returns whether the conversation's attribute `name` is the sender's address.
fn holds_address(row: &Conversation, name: &str, inbound: &Received<'_>) -> bool {
    let value = row.attributes.get(name);
    matches!(value, Some(Value::Text(address)) if address.trim().eq_ignore_ascii_case(&inbound.from.address))
}

impl crate::state::Tenant {
    /// Returns the conversations that have an external participant with this address.
    pub(crate) fn conversations_of_external(&self, reach: &ChannelAddress) -> impl Iterator<Item = ConversationId> {
        let range = (reach.clone(), ConversationId(0))..=(reach.clone(), ConversationId(u128::MAX));
        self.index.external_participants.range(range).map(|(_, id)| *id)
    }

    /// Returns the channel address from which a conversation's customer last wrote.
    ///
    /// Returns `None` if the customer uses a direct connection, such as web chat, or the conversation is unknown or
    /// evicted.
    pub fn reach(&self, conversation: ConversationId) -> Option<&ChannelAddress> {
        self.stored.conversations.get(&conversation)?.delivery().reach.as_ref()
    }

    /// Returns whether transcript entry `seq` is a recent automatic reply, such as an out-of-office email. Automatic
    /// replies are not forwarded to other participants.
    pub fn is_automatic_reply(&self, conversation: ConversationId, seq: Seq) -> bool {
        let row = self.stored.conversations.get(&conversation);
        row.is_some_and(|row| {
            row.delivery()
                .automatic_replies
                .iter()
                .any(|(reply_seq, _)| *reply_seq == seq)
        })
    }

    /// Returns whether the customer's channel provider is known to have accepted the message at transcript position
    /// `seq`.
    pub fn is_taken(&self, conversation: ConversationId, seq: Seq) -> bool {
        self.stored.conversations.get(&conversation).is_some_and(|row| {
            let mut read = row.notes.read.iter();
            let so_far = read.any(|(reader, taken)| *reader == Reader::Provider && *taken >= seq);
            let delivery = row.delivery();
            so_far && !delivery.failed.contains(&seq) && delivery.outbox.unsent.iter().all(|one| one.seq != seq)
        })
    }

    /// Returns whether the customer has disconnected, for example by closing the chat page. Returns `false` for an
    /// unknown conversation.
    pub fn has_left(&self, conversation: ConversationId) -> bool {
        let row = self.stored.conversations.get(&conversation);
        row.is_some_and(|row| !row.customer_present())
    }
}
