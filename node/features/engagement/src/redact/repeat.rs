//! Repeats the redactions that a restore has undone.
//!
//! The restore lists every entry that was replaced, including the copies of a text, and deletes the files itself. Each
//! entry therefore only needs its replacement again. The removed text is the difference between the two.

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::message_text::full_text;
use engine::query;
use engine::repeated_erasures::pending::{self, PendingRedaction, REDACTIONS};
use engine::service::request_key::RequestKey;
use futures::future::BoxFuture;
use protocol::access::Identity;
use protocol::frames::Text;
use routing::command::{Command, RedactedKind, Redaction};
use routing::conversation::email::Email;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::platform::keys::Slot;
use runtime::problem::Problem;

use super::subject::Subject;
use super::{COPY_MIN_BYTES, PLACEHOLDER, attributes_without, content, redaction};

/// Redacts the entries that a restore has brought back.
pub(crate) struct RepeatedRedaction(pub AppState);

impl Sink for RepeatedRedaction {
    fn kind(&self) -> &'static str {
        "repeated_redaction"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(REDACTIONS.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        let subscription: &'a Subscription = subscription;
        pending::run(&self.0, subscription, REDACTIONS, move |wanted| {
            Box::pin(self.repeat(subscription, wanted))
        })
    }
}

impl RepeatedRedaction {
    async fn repeat(&self, subscription: &Subscription, wanted: PendingRedaction) -> Result<(), Problem> {
        let (state, identity) = (&self.0, pending::identity(subscription));
        let (tenant, conversation, seq) = (identity.tenant, wanted.conversation, wanted.seq);
        let Some(view) = state.query(tenant, query::Conversation(conversation)).await? else {
            return Ok(());
        };
        let found = state.query(tenant, query::EntryVersion { conversation, seq }).await?;
        let Some((entry, slot)) = found else {
            return Ok(());
        };
        if !wanted.applies_to(subscription, &entry)? {
            return Ok(());
        }
        let mut command = match wanted.replacement(subscription)? {
            Some(replacement) => replacing(&identity, &view, (&entry, slot), &replacement)?,
            None => redaction(&identity, &view, (&entry, slot), None)?.0,
        };
        if let Command::Redact(request) = &mut command {
            let Redaction { kind, attributes, .. } = &mut **request;
            if let RedactedKind::Email { of, email } = kind {
                if email.subject == PLACEHOLDER {
                    let emails = crate::export::all_emails(state, tenant, conversation).await?;
                    attributes
                        .extend(Subject::introduced_by(&emails, *of).and_then(|subject| subject.attribute(&view)));
                }
                // The body was deleted, or the old cluster stored it after the restored time.
                if let Some(file) = email.content
                    && state.query(tenant, query::File(file)).await?.is_none()
                {
                    (email.content, email.truncated) = (None, false);
                }
            }
        }
        state.submit(&identity, RequestKey::own(), command).await.map(drop)
    }
}

/// Builds the command that turns `entry` into `replacement`, and removes the difference from the attributes.
fn replacing(
    identity: &Identity,
    view: &ConversationView,
    (entry, expected): (&Entry, Option<Slot>),
    replacement: &Entry,
) -> Result<Command, Problem> {
    let nothing: &[String] = &[];
    let (_, before) = content(identity, entry, None)?;
    let (kind, after) = content(identity, replacement, Some(nothing))?;
    let mut removed = removed_parts(&full_text(&before), &full_text(&after));
    if let (EntryKind::Email { email: old, .. }, RedactedKind::Email { email: new, .. }) = (&entry.kind, &kind) {
        removed.extend(removed_addresses(old, new));
    }
    let body = replacement.kind.replacement_body();
    let body = body.unwrap_or_else(|| Text::plain(PLACEHOLDER).into());
    Ok(Command::Redact(Box::new(Redaction {
        attributes: attributes_without(view, &removed),
        ..Redaction::new(entry, expected, kind, body, identity.principal())
    })))
}

/// Returns the addresses that an erasure took out of an email's headers, as written and in lowercase.
fn removed_addresses(before: &Email, after: &Email) -> Vec<String> {
    let mut removed = Vec::new();
    for mailbox in before.mailboxes() {
        let address = &mailbox.address;
        // A messaging service's short user ID could match by chance.
        if address.contains('@') && after.mailboxes().all(|kept| kept.address != *address) {
            removed.extend([address.clone(), address.to_lowercase()]);
        }
    }
    removed
}

/// Returns the parts of `before` that the placeholders in `after` stand for, if they are long enough to look for elsewhere.
fn removed_parts(before: &str, after: &str) -> Vec<String> {
    let kept: Vec<&str> = after.split(PLACEHOLDER).collect();
    let [first, middle @ .., last] = kept.as_slice() else {
        return Vec::new();
    };
    let rest = before.strip_prefix(*first).unwrap_or(before);
    let mut rest = rest.strip_suffix(*last).unwrap_or(rest);
    let mut removed = Vec::new();
    for text in middle {
        if let Some((part, following)) = rest.split_once(*text) {
            removed.push(part);
            rest = following;
        }
    }
    removed.push(rest);
    let parts = removed.into_iter().map(str::trim);
    parts
        .filter(|part| part.len() >= COPY_MIN_BYTES)
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use routing::conversation::email::Mailbox;

    use super::*;

    #[test]
    fn addresses_that_left_the_headers_count_as_removed() {
        let email = |cc: &[&str]| Email {
            cc: Vec::from_iter(cc.iter().map(|address| Mailbox {
                name: None,
                address: (*address).to_owned(),
            })),
            ..Email::default()
        };
        let (before, after) = (
            email(&["Okapi@example.org", "hana@example.org"]),
            email(&["hana@example.org"]),
        );
        assert_eq!(
            removed_addresses(&before, &after),
            ["Okapi@example.org", "okapi@example.org"]
        );
        assert!(removed_addresses(&before, &before).is_empty());
    }

    #[test]
    fn removed_parts_are_found_between_the_kept_ones() {
        let before = "Card 4111 1111, PIN 暗証番号, and 12.";
        let after = "Card [redacted], PIN [redacted], and [redacted].";
        assert_eq!(removed_parts(before, after), ["4111 1111", "暗証番号"]);
        assert_eq!(removed_parts(before, PLACEHOLDER), [before]);
        assert!(removed_parts(before, before).is_empty());
    }
}
