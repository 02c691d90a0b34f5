//! Follows up on a reply that a live chat's customer has not read: by push notification, and then by email.
//!
//! [`engine::notifications::escalation`] decides when. The push account and the mailbox read the feed independently, so
//! each holds the reply and applies the rule to its own step. Only what a person wrote is followed up, because an
//! anonymous visitor could otherwise make a bot write to any address.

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
use routing::event::{ConversationView, DELETED, Entry, EntryKind, Phase};
use routing::ids::{ConversationId, Seq};
use routing::state::Tenant;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use webhooks::OutboundEvent;

use super::{ChannelSender, EventPayload, verified_word, word};
use crate::email::smtp_address;
use crate::message::OutboundMessage;
use crate::{entries_after, registry};

/// How long an email waits for a further reply. It is shorter than the time for which a closed conversation stays in
/// memory by default.
const GATHER_WAIT: Duration = Duration::from_secs(20);
/// How long a reply that cannot be followed up waits for someone to add an address.
const HOLD_MAX: Duration = Duration::from_secs(3_600);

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

/// Returns a verified email address of a contact. One that somebody only typed may belong to a stranger.
pub(crate) fn contact_address(profile: &Profile) -> Option<String> {
    let signed = (profile.provided.get(EMAIL)).filter(|detail| detail.source == VerificationSource::Token);
    let stored = (profile.addresses.iter())
        .filter(|((channel, _), source)| channel.0 == "email" && source.is_verified())
        .map(|((_, address), _)| address);
    let mut known = stored.chain(signed.map(|detail| &detail.value));
    known.find(|address| smtp_address(address).is_some()).cloned()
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
    /// Returns the contact's address if a follow-up on this chat would go there. The caller must not hold the state's
    /// lock, because reading the contact takes it.
    pub(super) fn stored_address(&self, conversation: ConversationId) -> Option<String> {
        if !self.capabilities.email_continuity && !self.capabilities.is_notification_only() {
            return None;
        }
        let view = {
            let state = self.leader.state.read();
            let tenant = state.tenant(self.tenant)?;
            if tenant.reach(conversation).is_some() {
                return None;
            }
            tenant.conversation(conversation)?
        };
        if !uses_contact_address(&view) {
            return None;
        }
        let contact = query::Contact(view.customer.clone());
        match (self.leader.reader).read_cached(self.tenant, |replica| replica.query(contact)) {
            Ok(profile) => contact_address(&profile?),
            Err(error) => {
                tracing::warn!(%conversation, %error, "the contact's address for a follow-up could not be read");
                None
            }
        }
    }

    /// Returns the address at which this account must now follow up on the reply `seq`, if any. `stored` is the result of
    /// [`Self::stored_address`].
    pub(super) fn follow_up_address(
        &self,
        tenant: &Tenant,
        view: &ConversationView,
        seq: Seq,
        event: &OutboundEvent,
        stored: Option<String>,
    ) -> Option<ChannelAddress> {
        let (address, is_push) = (
            self.own_address(view, stored)?,
            self.capabilities.is_notification_only(),
        );
        let mut devices = view.features.push_subscriptions.iter();
        let has_device = devices.any(|device| tenant.resource(&id_of::<ChannelAccount>(&device.account)).is_some());
        // A closed conversation no longer records that its customer leaves, and is evicted before a wait would end.
        let situation = match view.phase {
            Phase::WrapUp | Phase::Closed => situation(is_push, age(event), false, is_push),
            _ => situation(is_push, age(event), view.customer_present, has_device),
        };
        let is_read = read_until(view) >= seq || counts_as_read(view);
        let (_, wait) = Situation { is_read, ..situation }.next()?;
        wait.is_zero().then(|| ChannelAddress {
            account: self.name.as_str().into(),
            address: address.into(),
        })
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

    /// Returns the conversation and the entry's `seq` if `event` is a person's reply in a live chat, and the customer has
    /// not read it.
    fn with_unread_reply(&self, event: &OutboundEvent) -> Option<(ConversationView, Seq)> {
        if !matches!(event.kind.as_str(), "conversation.message" | "conversation.file") {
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
        if !is_person || is_deleted || tenant.route(entry.conversation, entry.seq) != DeliveryState::Untracked {
            return None;
        }
        let view = tenant.conversation(entry.conversation)?;
        (read_until(&view) < entry.seq).then_some((view, entry.seq))
    }

    /// Like [`Self::with_unread_reply`], if this account follows up on chats and has no other reason to send the reply.
    fn with_reply_to_follow_up(&self, event: &OutboundEvent) -> Option<(ConversationView, Seq)> {
        if !self.capabilities.email_continuity && !self.capabilities.is_notification_only() {
            return None;
        }
        self.with_unread_reply(event).filter(|(view, _)| {
            let mut others = view.features.external_participants.iter();
            others.all(|other| *other.reach.account != *self.name)
        })
    }

    /// Returns whether `event` is a chat reply on which this account may follow up later.
    pub fn holds(&self, event: &OutboundEvent) -> bool {
        let Some((view, _)) = self.with_reply_to_follow_up(event) else {
            return false;
        };
        // An email waits for further replies, or for an address. A notification to someone who has left leaves at once.
        self.capabilities.email_continuity || (view.customer_present && self.own_address(&view, None).is_some())
    }

    /// Returns whether `event` is an earlier chat reply on which this account has yet to follow up.
    ///
    /// # Errors
    /// Fails if the transcript cannot be read.
    pub async fn still_holds(&self, event: &OutboundEvent) -> Result<bool, Problem> {
        let Some((view, seq)) = self.with_reply_to_follow_up(event) else {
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
        let carries_it = |entry: &Entry| matches!(&entry.kind, EntryKind::Email { of, .. } if *of == seq);
        Ok(!later.iter().any(carries_it))
    }

    /// Removes the `held` replies of one conversation once they are read or due, and returns those to send.
    pub fn release(&self, held: &mut Vec<Arc<OutboundEvent>>) -> Vec<Arc<OutboundEvent>> {
        while let Some(latest) = held.last() {
            let Some((view, _)) = self.with_unread_reply(latest) else {
                held.pop();
                continue;
            };
            if counts_as_read(&view) {
                // A lost connection is noticed only after a while.
                held.retain(|event| age(event) < SCREEN_WAIT);
                break;
            }
            let gathers = age(latest) < GATHER_WAIT && (self.capabilities.email_continuity || view.customer_present);
            if !gathers && !self.outbound_messages(latest).is_empty() {
                let mut due = std::mem::take(held);
                // The latest reply's email carries the others, and its notification would replace theirs.
                if self.is_mailbox || self.capabilities.is_notification_only() {
                    return due.split_off(due.len() - 1);
                }
                return due;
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
        if self.stored_address(message.conversation).is_some() {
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
