//! Follows up on a reply that a live chat's customer has not read: by push notification, and then by email.
//!
//! [`engine::notifications::escalation`] decides when. The push account and the mailbox read the feed independently, so
//! each holds the reply and applies the rule to its own step. Only what a person wrote is followed up, because an
//! anonymous visitor could otherwise make a bot write to any address.
//!
//! The state does not track these replies, so a closed chat can be evicted while one waits. A reply on which the state
//! in memory cannot decide is [`Undecided`]. It enters the delivery queue, whose attempts restore the chat and are retried.

use std::sync::Arc;
use std::time::Duration;

use engine::notifications::escalation::{SCREEN_WAIT, Situation};
use engine::query;
use engine::query::customers::Profile;
use policy::resources::{ChannelAccount, id_of};
use protocol::attribute::reserved::CHAT_WIDGET;
use protocol::conversation::{EntryContent, Party};
use routing::command::{Reader, STAFF_ATTRIBUTES, TOKEN_ATTRIBUTES};
use routing::conversation::channels::{ChannelAddress, DeliveryState, EMAIL};
use routing::conversation::verification::VerificationSource;
use routing::event::{ClosedConversation, ConversationView, DELETED, Entry, EntryKind, Phase};
use routing::ids::{ConversationId, Millis, Seq};
use routing::state::Tenant;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::limits::WEBHOOK_RETRY_WINDOW_MS;
use runtime::metrics;
use runtime::problem::Problem;
use webhooks::OutboundEvent;

use super::{ChannelSender, EventPayload, verified_word, word};
use crate::email::smtp_address;
use crate::message::OutboundMessage;
use crate::{entries_after, registry};

/// How long an email waits for a further reply.
const GATHER_WAIT: Duration = Duration::from_secs(20);
/// How long a reply that cannot be followed up waits for someone to add an address.
const HOLD_MAX: Duration = Duration::from_secs(3_600);
/// The restores in one attempt. The first is rejected as stale if the shard has been idle.
const RESTORES_MAX: usize = 3;

/// Why the state in memory cannot decide whether to follow up on a reply.
pub(super) enum Undecided {
    /// The chat is not in memory, and its customer may still need the reply.
    Evicted(EvictedReply),
    /// The contact, which may have the only address, could not be read.
    Contact(EngineError),
}

/// A person's reply in a chat that is not in memory.
#[derive(Clone, Copy)]
pub(super) struct EvictedReply {
    conversation: ConversationId,
    seq: Seq,
    /// The state's time when the chat was found missing. A restore needs it.
    missing_at_ms: Millis,
}

/// Returns the name of the one account that emails unread chat replies. `accounts` must be sorted by name.
///
/// A mailbox that turns on `email_continuity` comes before one that only has it by default, which is the case only if
/// the workspace [`is_new`](engine::service::workspace::is_new).
pub(crate) fn continuity_account(accounts: &[(String, ChannelAccount)], is_new: bool) -> Option<&str> {
    let is_default = |account: &ChannelAccount| account.email.iter().any(|email| email.email_continuity.is_none());
    let able = accounts.iter().filter(|(_, account)| {
        !account.paused && registry::capabilities(account).email_continuity && (is_new || !is_default(account))
    });
    let chosen = able.min_by_key(|(_, account)| is_default(account));
    chosen.map(|(name, _)| name.as_str())
}

/// Returns the email address for a chat's unread replies. A verified address comes before one that was typed.
pub(crate) fn reply_address(view: &ConversationView) -> Option<String> {
    // A flow may have stored the address that the customer typed.
    let stored = word(view, &format!("{STAFF_ATTRIBUTES}{EMAIL}"));
    let known = [verified_word(view, EMAIL), stored, word(view, EMAIL)];
    let mut known = known.into_iter().flatten().map(|address| address.trim().to_owned());
    known.find(|address| smtp_address(address).is_some())
}

/// Returns whether a chat's unread replies may go to an address of its contact, because it has none of its own.
///
/// An anonymous or unverified ID proves nothing, even if a merge links it to a contact.
pub(crate) fn uses_contact_address(view: &ConversationView) -> bool {
    !view.customer.is_visitor() && !view.customer.is_unverified() && reply_address(view).is_none()
}

/// Returns a verified email address of a contact, preferably the primary. An unverified one may belong to another person.
pub(crate) fn contact_address(profile: &Profile) -> Option<String> {
    let signed = (profile.provided.get(EMAIL)).filter(|detail| detail.source == VerificationSource::Token);
    let stored = (profile.addresses.iter())
        .filter(|((channel, _), source)| channel.0 == "email" && source.is_verified())
        .map(|((_, address), _)| address);
    let known = stored.chain(signed.map(|detail| &detail.value));
    let valid = known.filter(|address| smtp_address(address).is_some());
    valid.min_by_key(|address| !profile.is_primary(address)).cloned()
}

/// Returns the last entry that the customer has read, or 0.
pub(super) fn read_until(view: &ConversationView) -> Seq {
    cursor(view, Reader::Customer).unwrap_or(0)
}

fn cursor(view: &ConversationView, reader: Reader) -> Option<Seq> {
    view.read.iter().find(|(who, _)| *who == reader).map(|(_, seq)| *seq)
}

/// Returns whether the customer is present with a client that has never sent a read receipt, and may be unable to.
fn counts_as_read(view: &ConversationView) -> bool {
    let mut names = view.attributes.keys();
    let is_widget = names.any(|name| name.strip_prefix(TOKEN_ATTRIBUTES).unwrap_or(name) == CHAT_WIDGET);
    view.customer_present && !is_widget && cursor(view, Reader::Customer).is_none()
}

fn age(event: &OutboundEvent) -> Duration {
    Duration::from_millis(now_ms().saturating_sub(event.at_ms))
}

/// Returns what the escalation rule needs to know for the push step, or else for the email step.
fn situation(is_push: bool, age: Duration, is_present: bool, has_device: bool) -> Situation {
    // The mailbox does not see the push account's attempts, so it assumes that the notification left when it was due.
    let pushed_after = if is_present { SCREEN_WAIT } else { Duration::ZERO };
    Situation {
        age,
        is_present,
        can_push: is_push && has_device,
        pushed_ago: (!is_push && has_device).then(|| age.saturating_sub(pushed_after)),
        can_email: !is_push,
        ..Situation::default()
    }
}

impl ChannelSender {
    fn follows_up(&self) -> bool {
        self.capabilities.email_continuity || self.capabilities.is_notification_only()
    }

    /// Returns the view of a live chat that is in memory.
    fn live_chat(&self, conversation: ConversationId) -> Option<ConversationView> {
        let state = self.leader.state.read();
        let tenant = state.tenant(self.tenant)?;
        match tenant.reach(conversation) {
            Some(_) => None,
            None => tenant.conversation(conversation),
        }
    }

    /// Returns the contact's address if a follow-up on this chat would go there. The caller must not hold the state's
    /// lock, because reading the contact takes it.
    fn address_of_contact(&self, view: &ConversationView) -> Result<Option<String>, EngineError> {
        if !uses_contact_address(view) {
            return Ok(None);
        }
        cluster::fail_point!("channels::contact", |_| Err(EngineError::NoLeader));
        let contact = query::Contact(view.customer.clone());
        let profile = (self.leader.reader).read_cached(self.tenant, |replica| replica.query(contact))?;
        Ok(profile.as_ref().and_then(contact_address))
    }

    /// Like [`Self::address_of_contact`], for a conversation that may be in memory.
    pub(super) fn stored_address(&self, conversation: ConversationId) -> Result<Option<String>, EngineError> {
        let view = self.live_chat(conversation);
        view.map_or(Ok(None), |view| self.address_of_contact(&view))
    }

    /// Returns the address at which this account must now follow up on the reply `seq`, if any. `stored` is the result of
    /// [`Self::stored_address`].
    pub(super) fn follow_up_address(
        &self,
        tenant: &Tenant,
        view: &ConversationView,
        seq: Seq,
        event: &OutboundEvent,
        stored: Result<Option<String>, EngineError>,
    ) -> Result<Option<ChannelAddress>, Undecided> {
        let is_push = self.capabilities.is_notification_only();
        let mut devices = view.features.push_subscriptions.iter();
        let has_device = devices.any(|device| tenant.resource(&id_of::<ChannelAccount>(&device.account)).is_some());
        // A closed conversation no longer records that its customer leaves.
        let situation = match view.phase {
            Phase::WrapUp | Phase::Closed => situation(is_push, age(event), false, is_push),
            _ => situation(is_push, age(event), view.customer_present, has_device),
        };
        let is_read = read_until(view) >= seq || counts_as_read(view);
        let next = Situation { is_read, ..situation }.next();
        if next.is_none_or(|(_, wait)| !wait.is_zero()) {
            return Ok(None);
        }
        let address = self.own_address(view, stored.map_err(Undecided::Contact)?);
        Ok(address.map(|address| ChannelAddress {
            account: self.name.as_str().into(),
            address: address.into(),
        }))
    }

    /// Returns the customer's device or email address, if this account follows up on chats.
    fn own_address(&self, view: &ConversationView, stored: Option<String>) -> Option<String> {
        if self.capabilities.email_continuity {
            return reply_address(view).or(stored);
        }
        let mut devices = view.features.push_subscriptions.iter();
        let device = devices.find(|device| device.account == self.name)?;
        self.capabilities.is_notification_only().then(|| device.address.clone())
    }

    /// Returns the conversation and the entry's `seq` if `event` is a person's reply, and this account follows up on chats.
    fn reply_in(&self, event: &OutboundEvent) -> Option<(ConversationId, Seq)> {
        if !self.follows_up() || !matches!(event.kind.as_str(), "conversation.message" | "conversation.file") {
            return None;
        }
        let EventPayload { data: entry } = serde_json::from_slice(&event.body).ok()?;
        let (EntryContent::Message { author, .. }
        | EntryContent::File {
            author, private: false, ..
        }) = &entry.content
        else {
            return None;
        };
        let state = self.leader.state.read();
        let tenant = state.tenant(self.tenant)?;
        let is_person = match author {
            Party::Agent { agent } => tenant.agent(*agent).is_none_or(|view| !view.settings.is_bot()),
            Party::Customer | Party::System | Party::ThirdParty { .. } => false,
            _ => true,
        };
        let is_deleted = matches!(&entry.content, EntryContent::Message { body, .. } if body.text == DELETED);
        (is_person && !is_deleted).then_some((entry.conversation, entry.seq))
    }

    /// Returns whether a closed chat's customer has not read the reply `seq`, and this account may be able to reach them.
    fn may_owe(&self, closed: &ClosedConversation, seq: Seq) -> bool {
        let view = &closed.view;
        let is_pushed = self.capabilities.is_notification_only() && cursor(view, Reader::Provider) >= Some(seq);
        if is_pushed || read_until(view) >= seq || counts_as_read(view) || closed.reach().is_some() {
            return false;
        }
        self.own_address(view, None).is_some()
            || (self.capabilities.email_continuity && !matches!(self.address_of_contact(view), Ok(None)))
    }

    /// Fails if this account may have to follow up on `event`, whose conversation was not in memory at the state's time
    /// `missing_at_ms`. The caller must not hold the state's lock.
    pub(super) fn check_evicted(&self, event: &OutboundEvent, missing_at_ms: Millis) -> Result<(), Undecided> {
        // An account that was paused for longer than a message is retried does not catch up.
        let is_recent = age(event) < Duration::from_millis(WEBHOOK_RETRY_WINDOW_MS);
        let Some((conversation, seq)) = self.reply_in(event).filter(|_| is_recent) else {
            return Ok(());
        };
        let stored = query::StoredConversation(conversation);
        match (self.leader.reader).read_cached(self.tenant, |replica| replica.query(stored)) {
            Ok(Some(closed)) if !self.may_owe(&closed, seq) => Ok(()),
            // The row is missing while its eviction is being applied.
            _ => Err(Undecided::Evicted(EvictedReply {
                conversation,
                seq,
                missing_at_ms,
            })),
        }
    }

    /// Reads the stored chat of `reply`, unless this account owes its customer nothing.
    async fn stored_chat(&self, reply: EvictedReply) -> Result<Option<ClosedConversation>, Problem> {
        let stored = query::StoredConversation(reply.conversation);
        let closed = self.state.query(self.tenant, stored).await?;
        Ok(closed.filter(|closed| self.may_owe(closed, reply.seq)))
    }

    /// Like [`Self::outbound_messages`], but restores an evicted chat that needs a follow-up. After an error, the attempt
    /// must be repeated.
    pub(super) async fn load_messages(&self, event: &OutboundEvent) -> Result<Vec<OutboundMessage>, String> {
        for _ in 0..RESTORES_MAX {
            let reply = match self.outbound_messages(event) {
                Ok(messages) => return Ok(messages),
                Err(Undecided::Evicted(reply)) => reply,
                Err(Undecided::Contact(error)) => {
                    return Err(format!("the contact could not be read ({})", error.code()));
                }
            };
            let restore = match self.stored_chat(reply).await {
                Ok(Some(closed)) => closed.into_restore(reply.missing_at_ms),
                Ok(None) => return Ok(Vec::new()),
                Err(problem) => return Err(format!("the closed chat could not be read ({})", problem.code)),
            };
            // The next round shows whether the chat is still missing.
            if self.state.backend.command(self.tenant, None, restore).await.is_ok() {
                metrics::conversation_restored();
            }
        }
        Err("the closed chat could not be restored".to_owned())
    }

    /// Returns the conversation and the entry's `seq` if `event` is a person's reply in a live chat, and the customer has
    /// not read it.
    fn with_unread_reply(&self, event: &OutboundEvent) -> Result<Option<(ConversationView, Seq)>, Undecided> {
        let Some((conversation, seq)) = self.reply_in(event) else {
            return Ok(None);
        };
        let missing_at_ms = {
            let state = self.leader.state.read();
            if let Some(tenant) = state.tenant(self.tenant)
                && let Some(view) = tenant.conversation(conversation)
            {
                let is_unread = tenant.route(conversation, seq) == DeliveryState::Untracked && read_until(&view) < seq;
                return Ok(is_unread.then_some((view, seq)));
            }
            state.at_ms()
        };
        self.check_evicted(event, missing_at_ms).map(|()| None)
    }

    /// Like [`Self::with_unread_reply`], if this account has no other reason to send the reply.
    fn with_reply_to_follow_up(&self, event: &OutboundEvent) -> Result<Option<(ConversationView, Seq)>, Undecided> {
        Ok(self.with_unread_reply(event)?.filter(|(view, _)| {
            let mut others = view.features.external_participants.iter();
            others.all(|other| *other.reach.account != *self.name)
        }))
    }

    /// Returns whether `event` is a chat reply on which this account may follow up later.
    pub fn holds(&self, event: &OutboundEvent) -> bool {
        match self.with_reply_to_follow_up(event) {
            // An email waits for further replies, or for an address. A notification to someone who has left leaves at once.
            Ok(Some((view, _))) => {
                self.capabilities.email_continuity || (view.customer_present && self.own_address(&view, None).is_some())
            }
            Ok(None) => false,
            Err(_) => true,
        }
    }

    /// Returns whether `event` is a chat reply on which this account has yet to follow up.
    ///
    /// # Errors
    /// Fails if the transcript cannot be read.
    pub async fn still_holds(&self, event: &OutboundEvent) -> Result<bool, Problem> {
        let found = match self.with_reply_to_follow_up(event) {
            Ok(found) => found,
            Err(Undecided::Evicted(reply)) => match self.stored_chat(reply).await {
                Ok(closed) => closed.map(|closed| (closed.view, reply.seq)),
                // An error here would stop the account's other conversations too.
                Err(_) => return Ok(true),
            },
            Err(Undecided::Contact(_)) => return Ok(true),
        };
        let Some((view, seq)) = found else {
            return Ok(false);
        };
        if !self.capabilities.email_continuity && self.own_address(&view, None).is_none() {
            return Ok(false);
        }
        let is_sent = cursor(&view, Reader::Provider).is_some_and(|taken| taken >= seq);
        if !is_sent || !self.is_mailbox {
            return Ok(!is_sent);
        }
        // A push notification moves that cursor too.
        let later = entries_after(&self.state, self.tenant, view.conversation, seq).await?;
        let carries_it =
            |entry: &Entry| matches!(&entry.kind, EntryKind::Email { of, email } if *of >= seq && email.side.is_none());
        Ok(!later.iter().any(carries_it))
    }

    /// Removes the `held` replies of one conversation once they are read or due, and returns the one to send.
    pub fn release(&self, held: &mut Vec<Arc<OutboundEvent>>) -> Vec<Arc<OutboundEvent>> {
        while let Some(latest) = held.last() {
            let is_due = match self.with_unread_reply(latest) {
                Ok(None) => {
                    held.pop();
                    continue;
                }
                Ok(Some((view, _))) if counts_as_read(&view) => {
                    // A lost connection is noticed only after a while.
                    held.retain(|event| age(event) < SCREEN_WAIT);
                    break;
                }
                Ok(Some((view, _))) => {
                    let may_gather = self.capabilities.email_continuity || view.customer_present;
                    (!may_gather || age(latest) >= GATHER_WAIT) && self.wants(latest)
                }
                Err(_) => true,
            };
            if is_due {
                // The latest reply's email carries the others, and its notification would replace theirs.
                return Vec::from_iter(std::mem::take(held).pop());
            }
            if age(latest) > HOLD_MAX {
                held.clear();
            }
            break;
        }
        Vec::new()
    }

    /// Returns whether `message` is a push notification, and a mailbox will follow up if it stays unread.
    pub(super) fn is_followed_by_email(&self, message: &OutboundMessage) -> bool {
        if !self.capabilities.is_notification_only() || !self.has_continuity {
            return false;
        }
        // If the contact cannot be read, the agent sees the failure.
        if matches!(self.stored_address(message.conversation), Ok(Some(_))) {
            return true;
        }
        let state = self.leader.state.read();
        let tenant = state.tenant(self.tenant);
        let view = tenant.and_then(|tenant| tenant.conversation(message.conversation));
        view.is_some_and(|view| reply_address(&view).is_some())
    }
}

#[cfg(test)]
mod tests {
    use engine::notifications::escalation::PUSH_WAIT;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn an_email_waits_for_the_screen_and_for_a_notification() {
        let wait = |is_push, is_present, has_device| {
            let mut ages = (0..1_000).map(Duration::from_secs);
            let next = |age| situation(is_push, age, is_present, has_device).next();
            ages.find(|age| next(*age).is_some_and(|(_, wait)| wait.is_zero()))
        };
        assert_eq!(wait(true, false, true), Some(Duration::ZERO));
        assert_eq!(wait(true, true, true), Some(SCREEN_WAIT));
        assert_eq!(wait(true, false, false), None);
        assert_eq!(wait(false, false, false), Some(Duration::ZERO));
        assert_eq!(wait(false, true, false), Some(SCREEN_WAIT));
        assert_eq!(wait(false, false, true), Some(PUSH_WAIT));
        assert_eq!(wait(false, true, true), Some(SCREEN_WAIT + PUSH_WAIT));
    }

    #[test]
    fn exactly_one_mailbox_follows_up() {
        let chosen = |mailboxes: &[(&str, Option<bool>, bool)]| {
            let accounts = mailboxes.iter().map(|(name, setting, paused)| {
                let email = json!({"address": "a@shop.example", "smtp": "smtp://mx", "email_continuity": setting});
                let account: Value = json!({"channel": "email", "email": email, "paused": paused});
                ((*name).to_owned(), serde_json::from_value(account).unwrap())
            });
            continuity_account(&accounts.collect::<Vec<_>>(), true).map(str::to_owned)
        };
        assert_eq!(chosen(&[("a", None, false), ("b", None, false)]).unwrap(), "a");
        assert_eq!(chosen(&[("a", None, false), ("b", Some(true), false)]).unwrap(), "b");
        assert_eq!(chosen(&[("a", Some(true), true), ("b", None, false)]).unwrap(), "b");
        assert_eq!(chosen(&[("a", Some(false), false)]), None);
    }
}
