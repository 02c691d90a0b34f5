//! Finds earlier inbound emails, to recognize redeliveries and replies that refer to none of our own emails.

use crate::conversation::channels::{ChannelAddress, ProviderId};
use crate::conversation::email::Email;
use crate::ids::{ConversationId, Millis, Seq};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::Tenant;
use crate::state::conversation::{eviction, reopening};
use crate::state::draft::Draft;
use crate::state::rows::email_tables::{KnownEmail, insert_bounded};

/// The conversation that a message replies to.
#[derive(Clone, Copy)]
pub(super) struct Thread {
    pub conversation: ConversationId,
    /// The first entry of the side conversation, or `None` in the customer's thread.
    pub side: Option<Seq>,
}

impl Thread {
    /// Returns the customer's thread of a conversation.
    pub(super) fn main(conversation: ConversationId) -> Self {
        Self {
            conversation,
            side: None,
        }
    }
}

fn content_key(d: &Draft<'_>, account: &str, content: ProviderId) -> u64 {
    d.base()
        .keys()
        .hash(&format!("content {account}"), &content.to_string())
}

fn message_id_key(d: &Draft<'_>, account: &str, message_id: &str) -> u64 {
    d.base().keys().hash(&format!("id {account}"), message_id)
}

fn participant(d: &Draft<'_>, address: &str) -> u32 {
    d.base().keys().hash("participant", address) as u32
}

fn get<'a>(d: &Draft<'a>, key: u64) -> Option<&'a KnownEmail> {
    let known = d.stored().emails.get(&key)?;
    (!d.base().keys().is_erased(known.conversation)).then_some(&**known)
}

/// Returns where the mailbox `account` has already stored this email. The conversation may be evicted.
pub(super) fn duplicate<'a>(d: &Draft<'a>, account: &str, content: ProviderId) -> Option<&'a KnownEmail> {
    get(d, content_key(d, account, content))
}

/// Returns the thread of an email. `tagged` is the conversation that its plus address or one of our `Message-ID`s
/// names. If that one has ended, the nearest inbound email that it refers to decides.
///
/// Other people's `Message-ID`s can be guessed, so they count only for the participants of the earlier email.
pub(super) fn find(
    d: &Draft<'_>,
    from: &ChannelAddress,
    email: &Email,
    content: ProviderId,
    tagged: Option<ConversationId>,
) -> Result<Option<Thread>, Rejection> {
    let tagged = tagged.map(|conversation| Thread {
        conversation,
        side: email.side,
    });
    let senders = [&*from.address].into_iter().chain(email.requester_address());
    let senders: Vec<u32> = senders.map(|address| participant(d, address)).collect();
    let referenced = (email.references.iter().rev())
        .filter_map(|id| get(d, message_id_key(d, &from.account, id)))
        .filter(|known| senders.iter().any(|sender| known.participants.contains(sender)))
        .map(|known| Thread {
            conversation: known.conversation,
            side: known.side,
        });
    for thread in tagged.into_iter().chain(referenced) {
        eviction::require_thread(d, Some(thread.conversation), content)?;
        match (d.conversation(thread.conversation), thread.side) {
            (Ok(row), None) if reopening::may_continue(d, row) => return Ok(Some(thread)),
            // An agent is waiting for the answer in a side conversation, however late it comes.
            (Ok(row), Some(side)) if side <= row.last_seq => return Ok(Some(thread)),
            (Err(_), Some(_)) if !d.base().keys().is_erased(thread.conversation) => {
                eviction::require(d, Some(thread.conversation))?;
            }
            _ => {}
        }
    }
    Ok(tagged.map(|thread| Thread { side: None, ..thread }))
}

/// Records that `email` is the message `seq` of `conversation`.
pub(super) fn remember(
    d: &mut Draft<'_>,
    from: &ChannelAddress,
    email: &Email,
    content: ProviderId,
    conversation: ConversationId,
    seq: Seq,
) {
    let mut known = KnownEmail {
        conversation,
        seq,
        side: email.side,
        participants: Default::default(),
        expires_ms: d.at_ms.saturating_add(limits::EMAIL_MEMORY_MS),
    };
    let key = content_key(d, &from.account, content);
    d.changes.emails.push((key, known.clone()));
    let Some(message_id) = &email.message_id else { return };
    let key = message_id_key(d, &from.account, message_id);
    // The first email keeps a reused ID, so that a later one cannot divert the replies to it.
    if get(d, key).is_none() {
        let recipients = email.to.iter().chain(&email.cc).map(|mailbox| mailbox.address.as_str());
        let addresses = recipients.chain([&*from.address]).chain(email.requester_address());
        known.participants = addresses.map(|address| participant(d, address)).collect();
        d.changes.emails.push((key, known));
    }
}

/// Records the `Message-ID`s of an imported conversation, so that replies from `from` continue it.
pub(super) fn remember_imported(
    d: &mut Draft<'_>,
    from: &ChannelAddress,
    conversation: ConversationId,
    message_ids: &[String],
) {
    let known = KnownEmail {
        conversation,
        seq: 1,
        side: None,
        participants: std::iter::once(participant(d, &from.address)).collect(),
        expires_ms: d.at_ms.saturating_add(limits::EMAIL_MEMORY_MS),
    };
    for message_id in message_ids {
        let key = message_id_key(d, &from.account, message_id);
        if get(d, key).is_none() {
            d.changes.emails.push((key, known.clone()));
        }
    }
}

impl Tenant {
    pub(crate) fn commit_emails(&mut self, emails: Vec<(u64, KnownEmail)>, at_ms: Millis) {
        let stored = &mut self.stored;
        for (key, email) in emails {
            insert_bounded(&mut stored.emails, key, email, limits::EMAIL_ROWS_MAX, at_ms, |row| {
                let id = &row.conversation;
                match stored.conversations.contains(id) || stored.tombstones.rows().contains(id) {
                    true => row.expires_ms.max(at_ms),
                    false => row.expires_ms,
                }
            });
        }
    }
}
