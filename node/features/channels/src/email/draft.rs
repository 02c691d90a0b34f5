//! The default recipients, subject, references and quotes of an outbound email.

use std::collections::BTreeMap;

use engine::service::grants::Expiries;
use mail::subject::strip_prefixes;
use routing::conversation::email::{Email, Mailbox, RequesterReason};
use routing::conversation::outbound_email::{Composition, RECIPIENTS_MAX};
use routing::ids::{Millis, Seq};
use runtime::clock::now_ms;
use text::email::canonical;

use super::addresses::{AddressSet, SendingAccount, SendingAccounts, smtp_address};
use super::copies::CopyGrants;
use super::history::{History, PastEmail};
use super::ids::{parse_message_id, split_plus_address};

/// How much earlier a grant counts as expired, so that a node whose clock lags still honors a revocation.
const CLOCK_MARGIN_MS: Millis = 1_000;

/// The defaults of one email.
#[derive(Default)]
pub(super) struct Draft {
    /// The message that is answered or forwarded.
    pub parent: Option<Seq>,
    pub to: Vec<Mailbox>,
    pub cc: Vec<Mailbox>,
    /// People in the thread who are not default recipients.
    pub suggested: Vec<Mailbox>,
    /// The default recipients for whom only an unverified reply vouches.
    pub unverified: Vec<Mailbox>,
    /// The former recipients whose grant has ended since staff last composed a reply.
    pub expired: Vec<Mailbox>,
    /// The addresses whose grant staff have ended. Only a deliberate request adds them again.
    pub revoked: AddressSet,
    /// The grants of the recipients other than the customer.
    pub grants: CopyGrants,
    /// For each [`canonical`] address, the latest email before which it was a default recipient.
    pub copied_until: BTreeMap<String, Seq>,
    pub subject: String,
    pub references: Vec<String>,
    pub side: Option<Seq>,
    pub composition: Composition,
}

impl Draft {
    pub(super) fn into_email(self, account: &SendingAccount, agent: Option<&str>) -> Email {
        Email {
            account: account.name.clone(),
            from: account.sender(agent),
            to: self.to,
            cc: self.cc,
            subject: self.subject,
            references: self.references,
            side: self.side,
            composition: Some(self.composition),
            ..Email::default()
        }
    }

    /// Returns the former recipients who were left out only after the entry `seq`, and whose grant has not ended.
    pub(super) fn removed_after(&self, seq: Seq) -> impl Iterator<Item = &Mailbox> {
        let until_ms = now_ms() + CLOCK_MARGIN_MS;
        self.suggested.iter().filter(move |mailbox| {
            let until = self.copied_until.get(&canonical(&mailbox.address));
            until.is_some_and(|until| *until > seq)
                && self.grants.of(mailbox).is_some_and(|(_, end_ms)| end_ms >= until_ms)
        })
    }

    /// Places the draft in the thread of `parent` (RFC 5322, section 3.6.4).
    pub(super) fn answer(&mut self, parent: PastEmail<'_>) {
        self.parent = Some(parent.entry.seq);
        self.references = parent
            .email
            .references
            .iter()
            .chain(&parent.email.message_id)
            .cloned()
            .collect();
    }
}

/// Derives drafts from a conversation's history.
pub(super) struct Drafter<'a> {
    pub history: &'a History,
    pub accounts: &'a SendingAccounts,
    pub account: &'a SendingAccount,
    /// The conversation's subject, unless an anonymous visitor chose it.
    pub topic: Option<&'a str>,
    /// The stored expiry times of the conversation's grants, or `None` while grants do not expire.
    pub expiries: Option<&'a Expiries>,
}

impl Drafter<'_> {
    /// Returns a reply to all that follows the entry `until` in the customer's thread.
    pub(super) fn reply(&self, requester: &str, until: Seq) -> Draft {
        let mut thread = self.history.thread(until);
        thread.retain(|past| past.entry.seq == 1 || !past.is_automatic_reply());
        let mut draft = self.recipients(requester, &thread);
        let latest_outbound = thread.iter().rfind(|past| past.email.composition.is_some());
        let parent = thread.iter().rfind(|past| past.is_from_customer()).or(latest_outbound);
        if let Some(parent) = parent {
            draft.answer(*parent);
        }
        draft.subject = match thread
            .iter()
            .rfind(|past| past.is_from_customer() || past.is_composed())
            .or(parent)
        {
            Some(past) => format!("Re: {}", self.subject(Some(*past))),
            None => self.subject(None),
        };
        draft.composition.quoted = self.history.quotable(until);
        draft
    }

    /// Returns a reply in the side conversation of `parent`. Copies go only to people whom staff addressed in it.
    pub(super) fn side_reply(&self, parent: PastEmail<'_>) -> Draft {
        let email = parent.email;
        let sent = self
            .history
            .emails()
            .filter(|past| past.email.side == email.side && past.is_composed());
        let addressed: Vec<_> = sent.flat_map(|past| visible_recipients(past.email)).collect();
        let invited = AddressSet::of(&addressed);
        let (cc, suggested) = visible_recipients(email).partition(|mailbox| invited.contains(&mailbox.address));
        let mut draft = Draft {
            to: if parent.is_composed() {
                email.to.clone()
            } else {
                vec![email.from.clone()]
            },
            cc,
            suggested,
            subject: format!("Re: {}", self.subject(Some(parent))),
            side: email.side,
            ..Draft::default()
        };
        draft.suggested.extend(email.reply_to.iter().cloned().chain(addressed));
        draft.composition.quoted = vec![parent.entry.seq];
        draft.answer(parent);
        self.tidy(draft)
    }

    /// Returns the first email of a side conversation, which can quote the customer's thread up to `until`.
    pub(super) fn side(&self, until: Seq) -> Draft {
        Draft {
            subject: self.subject(None),
            composition: Composition {
                quoted: self.history.quotable(until),
                ..Composition::default()
            },
            ..Draft::default()
        }
    }

    /// Returns a forward of the message `seq`. It has no references, so that it starts a thread of its own.
    pub(super) fn forward(&self, seq: Seq) -> Draft {
        Draft {
            parent: Some(seq),
            subject: format!("Fwd: {}", self.subject(self.history.email(seq))),
            composition: Composition {
                quoted: vec![seq],
                is_forward: true,
                ..Composition::default()
            },
            ..Draft::default()
        }
    }

    fn subject(&self, parent: Option<PastEmail<'_>>) -> String {
        let settings = &self.account.settings;
        let candidates = [
            parent.map(|past| strip_prefixes(&past.email.subject)),
            self.topic,
            Some(settings.name.as_str()),
        ];
        let subject = candidates
            .into_iter()
            .flatten()
            .find(|subject| !subject.trim().is_empty());
        subject.unwrap_or(&settings.address).to_owned()
    }

    /// Replays the thread. Only staff and the customer change its recipients. Anyone else is merely suggested.
    fn recipients(&self, requester: &str, thread: &[PastEmail<'_>]) -> Draft {
        let senders = thread
            .iter()
            .filter(|past| past.is_from_customer())
            .map(|past| &past.email.from);
        let named = senders
            .rev()
            .find(|from| canonical(&from.address) == canonical(requester));
        let requester = named.cloned().unwrap_or_else(|| Mailbox {
            name: None,
            address: requester.to_owned(),
        });
        let mut draft = Draft {
            to: vec![requester.clone()],
            ..Draft::default()
        };
        // These people know the thread, so they could forge an email from the customer that copies them.
        let sides = self.history.emails().filter(|past| past.email.side.is_some());
        let mut third_parties = AddressSet::of(sides.flat_map(|past| past.email.mailboxes()));
        for past in thread {
            let email = past.email;
            third_parties.extend(&Self::drop_expired(&mut draft, &requester, past.entry.at_ms));
            let current = AddressSet::of(draft.to.iter().chain(&draft.cc));
            let copied = draft.to.iter().chain(&draft.cc);
            (draft.copied_until).extend(copied.map(|mailbox| (canonical(&mailbox.address), past.entry.seq)));
            draft.suggested.extend(visible_recipients(email));
            if past.is_composed() {
                for mailbox in email.to.iter().chain(&email.cc) {
                    if !current.contains(&mailbox.address) {
                        self.grant(&mut draft, mailbox, &requester, *past);
                    } else if let Some(expiries) = self.expiries {
                        draft.grants.renew(mailbox, past.entry, expiries);
                    }
                }
                draft.expired.clear();
                let kept = AddressSet::of(email.to.iter().chain(&email.cc));
                let before = draft.to.iter().chain(&draft.cc);
                third_parties.extend(before.filter(|mailbox| !kept.contains(&mailbox.address)));
                (draft.to, draft.cc, draft.unverified) = (email.to.clone(), email.cc.clone(), Vec::new());
            } else if past.is_from_customer() {
                let is_trusted = email.source.is_verified() || past.entry.seq == 1;
                // Without `authserv_id` no email is verified, and customers could never add a colleague. But a person
                // whose copies were revoked could forge an email that adds another address of theirs.
                let is_plausible = self.account.settings.authserv_id.is_none()
                    && knows_thread(*past, thread)
                    && self.revoked(&draft, past.entry.at_ms).is_empty();
                (draft.to, draft.cc) = (vec![requester.clone()], Vec::new());
                for mailbox in self.copied(*past) {
                    if is_trusted {
                        self.grant(&mut draft, &mailbox, &requester, *past);
                        draft.cc.push(mailbox);
                    } else if current.contains(&mailbox.address) {
                        draft.cc.push(mailbox);
                    } else if is_plausible && !third_parties.contains(&mailbox.address) {
                        self.grant(&mut draft, &mailbox, &requester, *past);
                        draft.unverified.push(mailbox.clone());
                        draft.cc.push(mailbox);
                    }
                }
            } else if email.composition.is_none() {
                third_parties.extend((!current.contains(&email.from.address)).then_some(&email.from));
                draft.suggested.push(email.from.clone());
            }
        }
        let until_ms = now_ms() + CLOCK_MARGIN_MS;
        Self::drop_expired(&mut draft, &requester, until_ms);
        draft.revoked = self.revoked(&draft, until_ms);
        draft.suggested.push(requester);
        self.tidy(draft)
    }

    fn revoked(&self, draft: &Draft, at_ms: Millis) -> AddressSet {
        let revoked = self.expiries.map(|expiries| draft.grants.revoked(expiries, at_ms));
        revoked.unwrap_or_default()
    }

    /// Starts the grant of a recipient whom the email `past` adds.
    fn grant(&self, draft: &mut Draft, added: &Mailbox, requester: &Mailbox, past: PastEmail<'_>) {
        if let Some(expiries) = self.expiries
            && canonical(&added.address) != canonical(&requester.address)
        {
            draft.grants.begin(added, past.entry, expiries);
        }
    }

    /// Removes and returns the recipients whose grant ended before `at_ms`. They remain suggestions.
    fn drop_expired(draft: &mut Draft, requester: &Mailbox, at_ms: Millis) -> Vec<Mailbox> {
        let mut expired = draft.grants.take_expired(&mut draft.to, at_ms);
        if draft.to.is_empty() && !expired.is_empty() {
            draft.to.push(requester.clone());
        }
        expired.extend(draft.grants.take_expired(&mut draft.cc, at_ms));
        draft.expired.extend(expired.iter().cloned());
        expired
    }

    /// Returns the people whom the customer included in an email.
    fn copied(&self, past: PastEmail<'_>) -> Vec<Mailbox> {
        // The form's owner or a colleague chose these recipients.
        let is_form = past.requester_reason() == Some(RequesterReason::ReplyTo)
            && (self.is_own_domain(&past.email.from) || mail::automatic::is_no_reply(&past.email.from.address));
        if is_form || past.requester_reason() == Some(RequesterReason::Forward) {
            return Vec::new();
        }
        let mut copied: Vec<_> = visible_recipients(past.email).collect();
        // If the mailbox is not listed, one of the others is probably an alias or a group that leads to it.
        if !copied.iter().any(|mailbox| self.account.receives(&mailbox.address)) {
            let to = AddressSet::of(&past.email.to);
            copied.retain(|mailbox| !to.contains(&mailbox.address) && !self.is_own_domain(mailbox));
        }
        copied.retain(|mailbox| !mail::automatic::is_no_reply(&mailbox.address));
        copied
    }

    fn is_own_domain(&self, mailbox: &Mailbox) -> bool {
        mail::requester::is_same_organization(&mailbox.address, &self.account.settings.address)
    }

    /// Removes duplicates, invalid addresses and the tenant's own, and applies the limit on recipients.
    fn tidy(&self, mut draft: Draft) -> Draft {
        let mut seen = AddressSet::default();
        for list in [&mut draft.to, &mut draft.cc, &mut draft.suggested] {
            list.retain(|Mailbox { address, .. }| {
                seen.insert(address) && smtp_address(address).is_some() && !self.accounts.is_own(address)
            });
        }
        let room = RECIPIENTS_MAX.saturating_sub(draft.to.len()).min(draft.cc.len());
        draft.suggested.extend(draft.cc.drain(room..));
        let (cc, expired) = (AddressSet::of(&draft.cc), AddressSet::of(&draft.expired));
        draft.unverified.retain(|mailbox| cc.contains(&mailbox.address));
        let was_expired = |mailbox: &&Mailbox| expired.contains(&mailbox.address);
        draft.expired = draft.suggested.iter().filter(was_expired).cloned().collect();
        draft
    }
}

fn visible_recipients(email: &Email) -> impl Iterator<Item = Mailbox> {
    email.to.iter().chain(&email.cc).cloned()
}

/// Returns whether an email identifies its conversation, as opposed to having been added to it by its sender's address.
fn knows_thread(past: PastEmail<'_>, thread: &[PastEmail<'_>]) -> bool {
    let references = &past.email.references;
    let addresses = visible_recipients(past.email).filter_map(|mailbox| split_plus_address(&mailbox.address).1);
    let mut tags = references.iter().filter_map(|id| parse_message_id(id)).chain(addresses);
    let first_id = thread.first().and_then(|first| first.email.message_id.as_ref());
    tags.any(|tag| tag.conversation == past.entry.conversation) || first_id.is_some_and(|id| references.contains(id))
}
