//! Inbound messages from channel providers, such as email and SMS services.
//!
//! A single command both selects the conversation and adds the message. As a result, two messages from one customer
//! create only one conversation, even if they reach different nodes at once. Redelivered messages are ignored.

use super::outbox;
use super::outbox::push_bounded;
use crate::channels::{
    AUTOMATIC, CAMPAIGN, ChannelAddress, DeliveryStatus, EMAIL, IN_REPLY_TO, ProviderId, RECIPIENT, SUBJECT,
    SentMessage,
};
use crate::command::{Author, Body, Reader, STAFF_ATTRIBUTES, TOKEN_ATTRIBUTES, Value};
use crate::event::{EntryKind, Event, Receipt};
use crate::helpdesk::ConversationStatus;
use crate::ids::{ConversationId, CustomerId, Seq};
use crate::known_bugs;
use crate::limits;
use crate::rejection::Rejection;
use crate::state::conversation::start::{self, NewConversation};
use crate::state::conversation::{eviction, merge, message, reopening};
use crate::state::draft::Draft;
use crate::state::rows::conversation::Conversation;
use crate::state::validate;
use crate::verification::SenderClaim;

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
}

pub(crate) fn receive(d: &mut Draft<'_>, who: NewConversation<'_>, came: &Received<'_>) -> Result<Receipt, Rejection> {
    d.asynchronous = true;
    validate::name("account", &came.from.account)?;
    validate::body(came.body)?;
    validate::length("address", came.from.address.len(), limits::ADDRESS_MAX_BYTES)?;
    let reply_to = came.claim.and_then(|claim| claim.reply_to.as_deref());
    validate::length("address", reply_to.map_or(0, str::len), limits::ADDRESS_MAX_BYTES)?;
    eviction::require_message(d, who.customer, came.provider)?;
    eviction::require_thread(d, came.thread, came.provider)?;
    let theirs: Vec<ConversationId> = d.base().conversations_of_customer(who.customer).collect();
    let thread = came.thread.filter(|id| d.conversation(*id).is_ok());
    let has_it = |id: &ConversationId| {
        let row = d.conversation(*id);
        row.is_ok_and(|row| row.delivery().received.contains(&came.provider))
    };
    let beside: Vec<ConversationId> = d.base().conversations_of_external(came.from).collect();
    if let Some(id) = (theirs.iter().chain(&beside).copied().chain(thread)).find(has_it) {
        // The message may have been passed on after a merge, and its attachments must follow it.
        let id = reopening::merge_target(d, id)?.filter(has_it).unwrap_or(id);
        return Ok(Receipt {
            repeated: true,
            ..d.receipt_for(id)
        });
    }
    let by_program = (who.attributes.get(AUTOMATIC)).is_some_and(|why| *why != Value::Bool(false));
    let customer = who.customer;
    // Anyone can claim an unverified address, so it joins only a conversation whose ID it knows.
    let is_verified = came.claim.is_none_or(|claim| claim.source.is_verified());
    if let Some(receipt) = forward(d, thread, &who, came, by_program)? {
        return Ok(receipt);
    }
    let place = match thread {
        Some(thread) => Some(thread),
        // An email that is not a reply to one of ours is about a different topic.
        None if !is_verified || who.attributes.contains_key(SUBJECT) => None,
        None => last_addressed(d, &beside, &theirs, came.from),
    };
    if let Some((id, author)) = place.and_then(|id| Some((id, other_author(d, id, customer, came)?)))
        && d.conversation(id)?.open()
    {
        let said = EntryKind::Message {
            author: author.clone(),
            body: came.body.clone(),
        };
        let row = d.conversation(id)?;
        // The customer's colleague may answer for them, and no timer would ever end the pending status.
        let ends_pending = matches!(author, Author::ThirdParty { .. }) && row.status() == ConversationStatus::Pending;
        if !by_program && (row.triage().snooze.is_some() || ends_pending) {
            merge::demand_attention(d, id)?;
        }
        let receipt = message::post(d, id, said)?;
        record_inbound(d, id, came, (customer, author), receipt.seq, by_program)?;
        return Ok(receipt);
    }
    // Only its customer continues a conversation. Anyone else gets one of their own, which refers to it.
    let is_own = |id: &ConversationId| {
        external_author(d, *id, came.from).is_none()
            && d.conversation(*id)
                .is_ok_and(|row| is_from_customer(row, customer, came))
    };
    let answered = thread.filter(|id| !is_own(id) && external_author(d, *id, came.from).is_none());
    let answered = answered.map(|id| Value::Text(id.to_string()));
    let thread = thread.filter(is_own);
    let continues_recent = |id: &ConversationId| d.conversation(*id).is_ok_and(|row| reopening::may_continue(d, row));
    let is_last = |id: &&ConversationId| {
        let row = d.conversation(**id);
        row.is_ok_and(|row| {
            let is_about_it = match &answered {
                Some(answered) => row.attributes.get(IN_REPLY_TO) == Some(answered),
                None => is_verified && has_same_subject(row, &who),
            };
            *row.channel == *who.channel && (row.open() || came.continues_recent) && is_about_it
        }) && continues_recent(id)
    };
    let on_channel = |id: &&ConversationId| {
        let row = d.conversation(**id);
        row.is_ok_and(|row| row.open() && *row.channel == *who.channel)
    };
    let thread = thread.filter(continues_recent);
    let last = theirs.iter().rev().find(is_last).copied();
    if thread.is_none() && came.continues_recent {
        let evicted = last_evicted(d, &who, answered.as_ref(), is_verified);
        eviction::require(d, evicted.filter(|id| Some(*id) > last))?;
    }
    let place = thread
        .or(last)
        // If the customer is at the conversation limit, append to an open conversation instead of rejecting the
        // message.
        .or_else(|| {
            let is_full = start::check_customer_limits(d, &who).is_err();
            theirs.iter().rev().filter(|_| is_full).find(on_channel).copied()
        });
    // Without a thread, another customer's message may be about anything, and needs an answer of its own.
    let target = place.map(|id| reopening::merge_target(d, id)).transpose()?.flatten();
    if target.as_ref().is_some_and(is_own)
        && let Some(receipt) = forward(d, place, &who, came, by_program)?
    {
        return Ok(receipt);
    }
    let is_automatic = place.is_some() && by_program;
    let receipt = match place {
        Some(id) => {
            // Set the message's attributes, such as its subject and whether it is automated, before an agent or bot
            // sees it.
            let keeps_subject = d.conversation(id)?.triage().original_topic.is_some();
            let said = who
                .attributes
                .iter()
                .filter(|(name, _)| !(keeps_subject && *name == SUBJECT));
            let said = said.map(|(name, value)| (name.clone(), Some(value.clone()))).collect();
            // If the attributes exceed a limit, drop them but still accept the message.
            _ = message::update_attributes(d, id, &said, message::AttributeSource::Client);
            let said = EntryKind::Message {
                author: Author::Customer,
                body: came.body.clone(),
            };
            let row = d.conversation(id)?;
            match came.is_opt_out && !row.open() && row.attributes.contains_key(CAMPAIGN) {
                true => Receipt {
                    seq: Some(d.entry(id, said)?),
                    ..d.receipt_for(id)
                },
                false => message::post(d, id, said)?,
            }
        }
        None => {
            start::validate_new_conversation(d, &who)?;
            if let Some(source) = came.thread {
                // A reply usually quotes the conversation that it could not join.
                let conversation = who.id;
                d.emit(Event::Derived { source, conversation });
            }
            start::begin(d, who, Some(came.body))?
        }
    };
    let id = receipt.conversation.ok_or(Rejection::NothingOutstanding)?;
    if place.is_none() && answered.is_some() {
        let link = [(IN_REPLY_TO.to_owned(), answered)].into();
        message::update_attributes(d, id, &link, message::AttributeSource::Automation)?;
    }
    // `Reply-To` applies only to the conversations of the contact that was created for it, so it cannot divert others.
    let is_theirs = *d.conversation(id)?.customer == *customer;
    let sender = match reply_to.filter(|_| is_theirs) {
        Some(address) => ChannelAddress {
            account: came.from.account.clone(),
            address: address.into(),
        },
        None => came.from.clone(),
    };
    // Never switch to an automated sender's address.
    let reach = (!is_automatic).then_some(sender);
    let at_ms = d.at_ms;
    d.conversation_mut(id)?.update_delivery(|delivery| {
        delivery.reach = reach.or(delivery.reach.take());
        delivery.last_message_ms = at_ms;
    });
    record_inbound(d, id, came, (customer, Author::Customer), receipt.seq, by_program)?;
    Ok(receipt)
}

/// Returns whether a message has the conversation's subject, or the one that it had before staff edited it.
fn has_same_subject(row: &Conversation, who: &NewConversation<'_>) -> bool {
    let subject = who.attributes.get(SUBJECT);
    // Messaging services have no subjects, so one that the conversation got elsewhere does not tell topics apart.
    (subject.is_none() && who.channel.0 != EMAIL)
        || subject == row.attributes.get(SUBJECT)
        || row.triage().original_topic == Some(eviction::topic(who.channel, subject))
}

/// Passes a reply to the merged conversation `source` on to its target. Returns `None` if there is no such target.
///
/// Unless the sender is the target's own customer, only staff see the message. The target keeps its reply address.
fn forward(
    d: &mut Draft<'_>,
    source: Option<ConversationId>,
    who: &NewConversation<'_>,
    came: &Received<'_>,
    by_program: bool,
) -> Result<Option<Receipt>, Rejection> {
    let Some(source) = source else { return Ok(None) };
    let Some(target) = reopening::merge_target(d, source)? else {
        return Ok(None);
    };
    let author = if is_from_customer(d.conversation(target)?, who.customer, came) {
        if !by_program {
            // A customer who writes by email may no longer be reading the chat.
            d.conversation_mut(target)?
                .update_delivery(|delivery| _ = delivery.reach.get_or_insert_with(|| came.from.clone()));
        }
        // This attribute prevents mail loops. As for any reply, exceeding a limit does not reject the message.
        let automatic = [(AUTOMATIC.to_owned(), who.attributes.get(AUTOMATIC).cloned())].into();
        _ = message::update_attributes(d, target, &automatic, message::AttributeSource::Client);
        Author::Customer
    } else {
        // An automatic reply does not end a snooze, but only an open conversation can store it.
        if !by_program || !d.conversation(target)?.open() {
            merge::demand_attention(d, target)?;
        }
        Author::ThirdParty {
            address: came.from.address.to_string(),
        }
    };
    let said = EntryKind::Message {
        author: author.clone(),
        body: came.body.clone(),
    };
    let receipt = message::post(d, target, said)?;
    record_inbound(d, target, came, (who.customer, author), receipt.seq, by_program)?;
    // A redelivery finds the source first.
    d.conversation_mut(source)?
        .update_delivery(|delivery| push_bounded(&mut delivery.received, came.provider));
    Ok(Some(receipt))
}

/// Returns the customer's newest evicted conversation that their message may reopen. `answered` is the ID of somebody
/// else's conversation that the message replies to.
fn last_evicted(
    d: &Draft<'_>,
    who: &NewConversation<'_>,
    answered: Option<&Value>,
    is_verified: bool,
) -> Option<ConversationId> {
    let topic = eviction::topic(who.channel, answered.or(who.attributes.get(SUBJECT)));
    let mut theirs = d.base().tombstones_of(who.customer, d.at_ms).into_iter();
    let found = theirs.rfind(|(_, tombstone)| {
        let is_about_it = match answered {
            Some(_) => tombstone.in_reply_to == topic,
            None => is_verified && tombstone.subject == topic,
        };
        is_about_it && d.at_ms <= tombstone.reopen_until_ms
    });
    found.map(|(id, _)| id)
}

/// Records the provider's message ID for deduplication, and who sent the message `seq`. Marks the message as an
/// automatic reply if `by_program` is set.
fn record_inbound(
    d: &mut Draft<'_>,
    id: ConversationId,
    came: &Received<'_>,
    (sender, author): (&CustomerId, Author),
    seq: Option<Seq>,
    by_program: bool,
) -> Result<(), Rejection> {
    let mut entries = Vec::from_iter(seq);
    if let (Some(of), Some(claim)) = (seq, came.claim) {
        let entry = EntryKind::Sender {
            of,
            address: came.from.address.to_string(),
            source: claim.source,
            reply_to: claim.reply_to.clone(),
        };
        // The attachments of an automatic reply are recognized by following its last entry.
        entries.push(d.entry(id, entry)?);
    }
    let is_other = *d.conversation(id)?.customer != *sender;
    d.conversation_mut(id)?.update_delivery(|delivery| {
        push_bounded(&mut delivery.received, came.provider);
        for seq in entries.into_iter().filter(|_| by_program) {
            push_bounded(&mut delivery.automatic_replies, (seq, author.clone()));
        }
        if is_other {
            delivery.senders.retain(|(known, _)| known != sender);
            push_bounded(&mut delivery.senders, (sender.clone(), author));
        }
    });
    Ok(())
}

/// Returns the most recently active open conversation that involves the address `from`, either as the customer or as an
/// external participant.
fn last_addressed(
    d: &Draft<'_>,
    beside: &[ConversationId],
    theirs: &[ConversationId],
    from: &ChannelAddress,
) -> Option<ConversationId> {
    let own = |id: &&ConversationId| {
        d.conversation(**id)
            .is_ok_and(|row| row.delivery().reach.as_ref() == Some(from))
    };
    let all = beside.iter().chain(theirs.iter().filter(own));
    let open = all.filter_map(|id| {
        let row = d.conversation(*id).ok()?;
        row.open().then_some((row.delivery().last_message_ms, *id))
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
fn other_author(d: &Draft<'_>, id: ConversationId, customer: &CustomerId, came: &Received<'_>) -> Option<Author> {
    let row = d.conversation(id).ok()?;
    // The owner of an address that was merely typed is not a bystander. They were written to, and need an answer that
    // whoever typed it cannot read, so they get a conversation of their own.
    let was_addressed = row.delivery().reach.as_ref() == Some(came.from) || holds_address(row, EMAIL, came);
    let is_third_party = !was_addressed && !is_from_customer(row, customer, came);
    let third_party = is_third_party.then(|| Author::ThirdParty {
        address: came.from.address.to_string(),
    });
    external_author(d, id, came.from).or(third_party)
}

/// Returns whether the sender's address is that of the conversation's customer.
///
/// Whoever holds the customer's token reads the conversation. Unless no token can exist, something other than the
/// customer's own word must therefore tie the address to them.
fn is_from_customer(row: &Conversation, customer: &CustomerId, came: &Received<'_>) -> bool {
    let owner = came.claim.and_then(|claim| claim.owner.as_ref());
    let is_verified_as = |prefix: &str| {
        let name = format!("{prefix}{EMAIL}");
        holds_address(row, &name, came) && !row.features().automated_attributes.contains(&name)
    };
    *row.customer == *customer
        || owner == Some(&*row.customer)
        || (row.customer.is_address() && row.delivery().reach.as_ref() == Some(came.from))
        || holds_address(row, RECIPIENT, came)
        || is_verified_as(TOKEN_ATTRIBUTES)
        || is_verified_as(STAFF_ATTRIBUTES)
}

/// Returns whether the conversation's attribute `name` is the sender's address.
fn holds_address(row: &Conversation, name: &str, came: &Received<'_>) -> bool {
    let value = row.attributes.get(name);
    matches!(value, Some(Value::Text(address)) if address.trim().eq_ignore_ascii_case(&came.from.address))
}

/// Records the delivery status of an outbound message. The status can arrive before the provider has returned the
/// message's ID, in which case it is saved and applied later.
pub(crate) fn update_delivery_status(
    d: &mut Draft<'_>,
    sent: &SentMessage,
    status: &DeliveryStatus,
) -> Result<Receipt, Rejection> {
    if let DeliveryStatus::Failed(why) | DeliveryStatus::Missed(why) = status {
        validate::length("reason", why.len(), limits::REMARK_MAX_BYTES)?;
    }
    match (find(d, sent), sent) {
        (Some((id, seq)), _) => apply_delivery_status(d, id, seq, status),
        (None, SentMessage::ByProviderId { customer, id }) => {
            eviction::require_message(d, customer, *id)?;
            let theirs = d.base().conversations_of_customer(customer);
            let reached = theirs.filter(|one| d.conversation(*one).is_ok_and(|row| row.delivery().reach.is_some()));
            let last = reached.last().ok_or(Rejection::NothingOutstanding)?;
            let early = (*id, status.clone());
            d.conversation_mut(last)?
                .update_delivery(|delivery| push_bounded(&mut delivery.early, early));
            Ok(d.receipt_for(last))
        }
        (None, SentMessage::Entry { conversation, .. }) => {
            let may_be_stored = d.conversation(*conversation).is_err() && !d.base().keys().is_erased(*conversation);
            eviction::require(d, may_be_stored.then_some(*conversation))?;
            Err(Rejection::NothingOutstanding)
        }
    }
}

fn apply_delivery_status(
    d: &mut Draft<'_>,
    id: ConversationId,
    seq: Seq,
    status: &DeliveryStatus,
) -> Result<Receipt, Rejection> {
    let concerns_customer = !matches!(status, DeliveryStatus::Missed(_));
    if concerns_customer && d.conversation(id)?.delivery().failed.contains(&seq) {
        // Ignore updates after a failure. They either concern another part of the message or are wrong.
        return Ok(d.receipt_for(id));
    }
    if concerns_customer {
        outbox::remove(d, id, seq)?;
    }
    let undelivered = |d: &Draft<'_>, entry| Receipt {
        seq: Some(entry),
        ..d.receipt_for(id)
    };
    match status {
        DeliveryStatus::Accepted(None) => message::read(d, id, Reader::Provider, seq),
        DeliveryStatus::Accepted(Some(known)) => {
            d.conversation_mut(id)?
                .update_delivery(|delivery| push_bounded(&mut delivery.sent, (*known, seq)));
            let customer = d.conversation(id)?.customer.clone();
            eviction::require_message(d, &customer, *known)?;
            let is_told = |one: &ConversationId| {
                let row = d.conversation(*one);
                row.is_ok_and(|row| row.delivery().early.iter().any(|(id, _)| id == known))
            };
            let told = d.base().conversations_of_customer(&customer).find(is_told);
            let mut early = Vec::new();
            if let Some(told) = told {
                d.conversation_mut(told)?
                    .update_delivery(|delivery| early = delivery.early.extract_if(.., |(id, _)| id == known).collect());
            }
            let mut receipt = message::read(d, id, Reader::Provider, seq)?;
            for (_, status) in early {
                receipt = apply_delivery_status(d, id, seq, &status)?;
            }
            Ok(receipt)
        }
        DeliveryStatus::Delivered => message::read(d, id, Reader::Device, seq),
        DeliveryStatus::Read => {
            message::read(d, id, Reader::Device, seq)?;
            message::read(d, id, Reader::Customer, seq)
        }
        DeliveryStatus::Failed(_) if known_bugs::put_in("routing::failure_not_shown") => Ok(d.receipt_for(id)),
        DeliveryStatus::Failed(why) => outbox::mark_failed(d, id, seq, why).map(|entry| undelivered(d, entry)),
        DeliveryStatus::Missed(why) => outbox::report(d, id, seq, why).map(|entry| undelivered(d, entry)),
    }
}

fn find(d: &Draft<'_>, sent: &SentMessage) -> Option<(ConversationId, Seq)> {
    let known = |row: &Conversation, id: ProviderId| {
        let found = row.delivery().sent.iter().find(|(known, _)| *known == id);
        found.map(|(_, seq)| *seq)
    };
    match sent {
        SentMessage::Entry { conversation, seq } => {
            let row = d.conversation(*conversation).ok()?;
            (*seq <= row.last_seq).then_some((*conversation, *seq))
        }
        SentMessage::ByProviderId { customer, id } => {
            let mut theirs = d.base().conversations_of_customer(customer);
            theirs.find_map(|one| Some((one, known(d.conversation(one).ok()?, *id)?)))
        }
    }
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
        row.is_some_and(|row| row.delivery().automatic_replies.iter().any(|(said, _)| *said == seq))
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
