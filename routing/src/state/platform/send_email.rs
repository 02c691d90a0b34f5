//! Outbound email: replies and side conversations that staff compose, and the emails that carry ordinary messages.

use super::{files, outbox};
use crate::command::{Author, Principal, RecordEmail, SendEmail};
use crate::conversation::channels::ChannelAddress;
use crate::conversation::email::Email;
use crate::conversation::outbound_email::{
    ATTACHMENTS_MAX, QUOTED_MAX, RECIPIENTS_MAX, SIGNATURE_MAX_BYTES, message_id,
};
use crate::event::{EntryKind, Receipt};
use crate::ids::{ConversationId, Seq};
use crate::rejection::Rejection;
use crate::state::conversation::message;
use crate::state::draft::Draft;
use crate::state::{TIMELINES_SINCE, validate};

pub(crate) fn send(d: &mut Draft<'_>, request: &SendEmail) -> Result<Receipt, Rejection> {
    let (id, author) = (request.conversation, &request.author);
    let by = match author {
        Author::Agent { agent, .. } | Author::Participant { agent } => Principal::Agent(*agent),
        Author::Supervisor(principal) => principal.clone(),
        _ => return Err(validate::not_yours()),
    };
    message::may_post(d, id, author)?;
    let to = validate_email(&request.email)?;
    validate::at_most("number of attachments", request.staged.len(), ATTACHMENTS_MAX)?;
    let is_side = request.starts_side || request.email.side.is_some();
    let reach = d.conversation(id)?.delivery().reach.as_ref();
    if !is_side && reach.is_none_or(|reach| reach.account != to.account) {
        return Err(validate::invalid(
            "account",
            "the customer is not reached through this mailbox",
        ));
    }
    // A note is hidden from the customer and from bots, and is not a response.
    let receipt = match is_side {
        true => message::note(d, id, &by, &request.body)?,
        false => message::message(d, id, author, &request.body)?,
    };
    let seq = receipt.seq.ok_or(Rejection::NothingOutstanding)?;
    let mut email = request.email.clone();
    if request.starts_side {
        email.side = Some(seq);
    }
    append(d, id, seq, email)?;
    for head in &request.staged {
        if head.conversation != id {
            return Err(Rejection::UnknownFile(head.file));
        }
        files::attach(d, head, is_side);
        let entry = EntryKind::File {
            author: author.clone(),
            file: head.file,
            name: head.name.clone(),
            media_type: head.media_type.clone(),
            bytes: head.bytes,
            private: is_side,
        };
        d.entry(id, entry)?;
    }
    if is_side {
        outbox::push(d, id, seq, to, true)?;
    }
    Ok(receipt)
}

pub(crate) fn record(d: &mut Draft<'_>, request: &RecordEmail) -> Result<Receipt, Rejection> {
    let id = request.conversation;
    if !(1..=d.conversation(id)?.last_seq).contains(&request.of) {
        return Err(validate::invalid("seq", "the conversation has no such entry"));
    }
    validate_email(&request.email)?;
    validate::at_most("number of attachments", request.includes.len(), ATTACHMENTS_MAX)?;
    for seq in &request.includes {
        outbox::remove(d, id, *seq)?;
    }
    Ok(Receipt {
        seq: Some(append(d, id, request.of, request.email.clone())?),
        ..d.receipt_for(id)
    })
}

/// Checks an outbound email's limits, and returns its account and first recipient.
fn validate_email(email: &Email) -> Result<ChannelAddress, Rejection> {
    email.validate()?;
    let (Some(first), Some(composition)) = (email.to.first(), &email.composition) else {
        return Err(validate::invalid("email", "must be outbound and have a recipient"));
    };
    let recipients = email.to.len() + email.cc.len() + email.bcc.len();
    validate::at_most("number of recipients", recipients, RECIPIENTS_MAX)?;
    validate::at_most("number of attachments", email.attachments.len(), ATTACHMENTS_MAX)?;
    validate::at_most("number of quoted messages", composition.quoted.len(), QUOTED_MAX)?;
    validate::length("signature", composition.signature.len(), SIGNATURE_MAX_BYTES)?;
    Ok(ChannelAddress {
        account: email.account.as_str().into(),
        address: first.address.as_str().into(),
    })
}

fn append(d: &mut Draft<'_>, id: ConversationId, of: Seq, mut email: Email) -> Result<Seq, Rejection> {
    // A restore or a failover reuses sequence numbers, but not the log's time.
    let salt = if d.version >= TIMELINES_SINCE { d.at_ms } else { 0 };
    email.message_id = Some(message_id(id, of, email.side, salt, &email.from.address));
    email.date_ms = Some(d.at_ms);
    let email = Box::new(email);
    d.entry(id, EntryKind::Email { of, email })
}
