//! Erases and exports what a person wrote in other customers' conversations, in a Cc reply or after a merge.

use std::collections::BTreeSet;

use engine::AppState;
use engine::message_text::full_text;
use engine::query;
use engine::service::privacy::{self, OwnMailboxes, SharedConversation, Subject};
use engine::service::request_key::RequestKey;
use engine::service::subjects::{ErasureReceipt, ExportBudget, ExportedRecord, KeptReason};
use futures::future::BoxFuture;
use protocol::access::Identity;
use protocol::frames::Text;
use routing::command::{Author, Command, RedactedKind, Redaction};
use routing::conversation::email::{Email, Mailbox};
use routing::conversation::files::ORIGINAL_EMAIL;
use routing::event::{Entry, EntryKind};
use routing::ids::{ConversationId, Seq, TenantId};
use routing::platform::appearances::{Appearance, addresses_in};
use runtime::problem::Problem;
use serde_json::json;

use super::{PLACEHOLDER, SUBSTRINGS_MAX, attributes_without, delete_file, redact, redaction};

/// The name of these messages and files in the inventory and in a receipt.
pub(crate) const MESSAGES: &str = "third_party_messages";
/// The name in a receipt of the emails from whose headers an address was removed.
const HEADERS: &str = "email_headers";
/// The name in a receipt of the delivery failures and announcements from which an address or a name was removed.
const NOTICES: &str = "third_party_notices";
const CONVERSATIONS: &str = "conversations";

/// Redacts the subject's messages and files, and removes their addresses from the headers of emails, from delivery
/// failures and from the external participants.
pub(crate) fn erase<'a>(
    state: &'a AppState,
    by: &'a Identity,
    subject: &'a Subject,
    receipt: &'a mut ErasureReceipt,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        if subject.shared.is_empty() {
            return Ok(());
        }
        let own = OwnMailboxes::load(state, by.tenant).await?;
        let authored = authored_by(state, by.tenant, subject).await?;
        let (mut messages, mut notices, mut headers) = (0, 0, 0);
        for shared in &subject.shared {
            let conversation = shared.view.conversation;
            let entries = privacy::entries(state, by.tenant, conversation).await?;
            let names = participant_names(&entries, shared, &authored);
            for entry in written_by(&entries, shared, &names) {
                // Each redaction can change the attributes.
                let view = state.view(by.tenant, conversation).await?;
                Box::pin(redact(state, by, &view, entry.seq, None, true))
                    .await
                    .map(drop)?;
                messages += 1;
            }
            // The newest come first, because a retry finds the others through the announcement of a participant's joining.
            for entry in entries.iter().rev() {
                let removed = match &entry.kind {
                    EntryKind::Undelivered { why, .. } => named_in(why, &shared.addresses, &names),
                    EntryKind::ExternalParticipant { name, .. } if names.contains(name) => vec![name.clone()],
                    _ => continue,
                };
                if !removed.is_empty() && clean_notice(state, by, shared, entry.seq, &removed).await? {
                    notices += 1;
                }
            }
            // The headers come last, because a retry finds some messages only through them.
            for entry in &entries {
                if let EntryKind::Email { email, .. } = &entry.kind
                    && email.mailboxes().any(|mailbox| is_among(mailbox, &shared.addresses))
                {
                    let keeps_original = is_relayed(email, &shared.addresses, |address| own.contains(address));
                    clean_headers(state, by, shared, entry.seq, keeps_original).await?;
                    headers += 1;
                    if keeps_original {
                        receipt.keep(CONVERSATIONS, KeptReason::Relayed, Some(conversation.to_string()));
                    }
                }
            }
            if names.is_empty() && has_former_participant(&entries, shared) {
                receipt.keep(CONVERSATIONS, KeptReason::Unproven, Some(conversation.to_string()));
            }
        }
        receipt.remove(MESSAGES, messages);
        receipt.remove(NOTICES, notices);
        receipt.remove(HEADERS, headers);
        Ok(())
    })
}

/// Returns the subject's messages, and the names of their files.
pub(crate) fn export<'a>(
    state: &'a AppState,
    caller: &'a Identity,
    subject: &'a Subject,
) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>> {
    Box::pin(async move {
        // The caller charges the records only once they are all in memory.
        let (mut exported, mut budget) = (Vec::new(), ExportBudget::default());
        let authored = authored_by(state, caller.tenant, subject).await?;
        for shared in &subject.shared {
            let entries = privacy::entries(state, caller.tenant, shared.view.conversation).await?;
            let names = participant_names(&entries, shared, &authored);
            for entry in written_by(&entries, shared, &names) {
                let text = match &entry.kind {
                    EntryKind::Message { body, .. } => full_text(&Text::from(body)),
                    EntryKind::File { name, .. } if name != ORIGINAL_EMAIL => name.clone(),
                    _ => continue,
                };
                budget.charge(&text)?;
                exported.push(ExportedRecord {
                    kind: "third_party_message".to_owned(),
                    data: json!({"conversation": entry.conversation, "at_ms": entry.at_ms, "text": text}),
                });
            }
        }
        Ok(exported)
    })
}

fn is_among(mailbox: &Mailbox, addresses: &BTreeSet<String>) -> bool {
    addresses.contains(&mailbox.address.to_lowercase())
}

/// Returns whether an email is the work of one of `addresses`, and not merely passed on by it.
fn is_authored(email: &Email, addresses: &BTreeSet<String>) -> bool {
    let author = email
        .on_behalf_of
        .as_ref()
        .map_or(&email.from, |other| &other.requester);
    is_among(author, addresses)
}

/// Returns whether one of `addresses` only passed on another person's email. A web form or a mailing list is then its
/// sender. A forwarding address is the recipient of an email that names none of the tenant's own mailboxes.
fn is_relayed(email: &Email, addresses: &BTreeSet<String>, is_own: impl Fn(&str) -> bool) -> bool {
    if email.composition.is_some() || is_authored(email, addresses) {
        return false;
    }
    let mut recipients = email.to.iter().chain(&email.cc);
    let is_forwarded = !recipients.any(|mailbox| is_own(&mailbox.address));
    is_among(&email.from, addresses) || (is_forwarded && email.to.iter().any(|to| is_among(to, addresses)))
}

/// Returns the conversations in which the subject was a third party or an external participant.
async fn authored_by(
    state: &AppState,
    tenant: TenantId,
    subject: &Subject,
) -> Result<BTreeSet<ConversationId>, Problem> {
    let addresses = privacy::verified_addresses(&subject.contact);
    privacy::appearances(state, tenant, &addresses, &[Appearance::Author]).await
}

/// Returns the name of the external participant, if only one has ever joined and no third party has written.
fn only_participant(entries: &[Entry]) -> Option<&String> {
    let mut only = None;
    for entry in entries {
        match &entry.kind {
            EntryKind::ExternalParticipant { name, joined: true } if only.is_none() => only = Some(name),
            EntryKind::ExternalParticipant { joined: true, .. }
            | EntryKind::Message {
                author: Author::ThirdParty { .. },
                ..
            }
            | EntryKind::File {
                author: Author::ThirdParty { .. },
                ..
            } => return None,
            _ => {}
        }
    }
    only
}

/// Returns the names under which the subject is or was an external participant. `authored` is from [`authored_by`].
fn participant_names(
    entries: &[Entry],
    shared: &SharedConversation,
    authored: &BTreeSet<ConversationId>,
) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    // Every participant leaves when their grant ends, but the index still has their address.
    if authored.contains(&shared.view.conversation) {
        names.extend(only_participant(entries).cloned());
    }
    for participant in &shared.view.features.external_participants {
        if shared.addresses.contains(&participant.reach.address.to_lowercase()) {
            names.insert(participant.name.clone());
        }
    }
    // Otherwise only their emails identify a participant who has left.
    let emailed = emailed_texts(entries, &shared.addresses);
    for entry in entries.iter().filter(|entry| emailed.contains(&entry.seq)) {
        if let EntryKind::Message {
            author: Author::External { name },
            ..
        } = &entry.kind
        {
            names.insert(name.clone());
        }
    }
    names.remove(PLACEHOLDER);
    names
}

/// Returns whether an external participant has left, whose address is therefore unknown.
fn has_former_participant(entries: &[Entry], shared: &SharedConversation) -> bool {
    let current = &shared.view.features.external_participants;
    entries.iter().any(|entry| match &entry.kind {
        EntryKind::ExternalParticipant { name, .. } => {
            name != PLACEHOLDER && current.iter().all(|one| one.name != *name)
        }
        _ => false,
    })
}

/// Returns the spellings of `addresses`, and those of `names`, that the reason of a delivery failure contains.
fn named_in(why: &str, addresses: &BTreeSet<String>, names: &BTreeSet<String>) -> Vec<String> {
    let mut found = addresses_in(why);
    found.retain(|address| addresses.contains(&address.to_lowercase()));
    found.extend(names.iter().map(String::as_str).filter(|name| why.contains(*name)));
    found.into_iter().map(str::to_owned).collect()
}

/// Returns the entries that hold the text of an email by one of `addresses`.
fn emailed_texts(entries: &[Entry], addresses: &BTreeSet<String>) -> Vec<Seq> {
    let texts = entries.iter().filter_map(|entry| match &entry.kind {
        EntryKind::Email { of, email } if is_authored(email, addresses) => Some(*of),
        _ => None,
    });
    texts.collect()
}

/// Returns the messages and files that came from the subject. The customer's own are never among them.
fn written_by<'a>(entries: &'a [Entry], shared: &SharedConversation, names: &BTreeSet<String>) -> Vec<&'a Entry> {
    let addresses = &shared.addresses;
    let mut found = Vec::new();
    for entry in entries {
        let (EntryKind::Message { author, .. } | EntryKind::File { author, .. }) = &entry.kind else {
            continue;
        };
        let is_theirs = match author {
            Author::ThirdParty { address } => addresses.contains(&address.to_lowercase()),
            Author::External { name } => names.contains(name),
            _ => false,
        };
        if is_theirs {
            found.push(entry);
        }
    }
    found
}

/// Removes `texts` from a delivery failure or from the announcement of an external participant. Returns `false` if the
/// log version does not allow that yet, which the receipt then reports as `unindexed`.
async fn clean_notice(
    state: &AppState,
    by: &Identity,
    shared: &SharedConversation,
    seq: Seq,
    texts: &[String],
) -> Result<bool, Problem> {
    let conversation = shared.view.conversation;
    let version = query::EntryVersion { conversation, seq };
    let Some((entry, slot)) = state.query(by.tenant, version).await? else {
        return Ok(false);
    };
    let view = state.view(by.tenant, conversation).await?;
    let parts = Some(texts).filter(|texts| texts.len() <= SUBSTRINGS_MAX);
    let (command, _) = redaction(by, &view, (&entry, slot), parts)?;
    match state.submit(by, RequestKey::own(), command).await {
        Err(problem) if problem.code == "feature_not_enabled" => Ok(false),
        result => result.map(|_| true),
    }
}

/// Removes the subject's addresses from the email entry `seq` and from the attributes. It deletes the original, unless
/// `keeps_original` is set.
async fn clean_headers(
    state: &AppState,
    by: &Identity,
    shared: &SharedConversation,
    seq: Seq,
    keeps_original: bool,
) -> Result<(), Problem> {
    let conversation = shared.view.conversation;
    let Some((entry, expected)) = state
        .query(by.tenant, query::EntryVersion { conversation, seq })
        .await?
    else {
        return Ok(());
    };
    let EntryKind::Email { of, mut email } = entry.kind.clone() else {
        return Ok(());
    };
    if let Some(original) = email.original.take_if(|_| !keeps_original) {
        delete_file(state, by, original).await?;
    }
    let mut spellings: Vec<String> = shared.addresses.iter().cloned().collect();
    for mailbox in email.mailboxes() {
        if is_among(mailbox, &shared.addresses) {
            spellings.push(mailbox.address.clone());
        }
    }
    // A messaging service's short user ID could match by chance.
    spellings.retain(|address| address.contains('@'));
    remove_addresses(&mut email, &shared.addresses);
    let view = state.view(by.tenant, conversation).await?;
    let (kind, body) = (RedactedKind::Email { of, email }, Text::plain(PLACEHOLDER).into());
    let mut redaction = Redaction::new(&entry, expected, kind, body, by.principal());
    redaction.attributes = attributes_without(&view, &spellings);
    let command = Command::Redact(Box::new(redaction));
    state.submit(by, RequestKey::own(), command).await.map(drop)
}

fn remove_addresses(email: &mut Email, addresses: &BTreeSet<String>) {
    if is_among(&email.from, addresses) {
        // Mail programs build it from the sender's address or host. Replies to a relayed email still need it.
        if is_authored(email, addresses) {
            email.message_id = None;
        }
        email.from = Mailbox {
            name: None,
            address: PLACEHOLDER.to_owned(),
        };
    }
    email.on_behalf_of = email
        .on_behalf_of
        .take()
        .filter(|other| !is_among(&other.requester, addresses));
    for list in [&mut email.reply_to, &mut email.to, &mut email.cc, &mut email.bcc] {
        list.retain(|mailbox| !is_among(mailbox, addresses));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_for_another_person_and_a_forwarding_address_are_relays() {
        use routing::conversation::email::{OnBehalfOf, RequesterReason};

        let mailbox = |name: &str| Mailbox {
            name: None,
            address: format!("{name}@example.org"),
        };
        let addresses = BTreeSet::from(["relay@example.org".to_owned()]);
        for (from, requester, to, expected) in [
            ("relay", Some("hana"), vec!["help"], true),
            ("hana", None, vec!["relay"], true),
            ("hana", None, vec!["relay", "help"], false),
            ("relay", None, vec!["help"], false),
            ("form", Some("relay"), vec!["list"], false),
        ] {
            let email = Email {
                from: mailbox(from),
                on_behalf_of: requester.map(|name| OnBehalfOf {
                    requester: mailbox(name),
                    reason: RequesterReason::ReplyTo,
                }),
                to: to.into_iter().map(mailbox).collect(),
                ..Email::default()
            };
            let is_own = |address: &str| address == "help@example.org";
            assert_eq!(is_relayed(&email, &addresses, is_own), expected, "{email:?}");
        }
    }

    #[test]
    fn only_the_subjects_addresses_leave_the_headers() {
        let mailbox = |address: &str| Mailbox {
            name: Some("A name".to_owned()),
            address: address.to_owned(),
        };
        let mut email = Email {
            from: mailbox("Okapi@example.org"),
            cc: vec![mailbox("okapi@example.org"), mailbox("hana@example.org")],
            ..Email::default()
        };
        remove_addresses(&mut email, &BTreeSet::from(["okapi@example.org".to_owned()]));
        assert_eq!((email.from.name, email.from.address.as_str()), (None, PLACEHOLDER));
        assert_eq!(email.cc, [mailbox("hana@example.org")]);
    }
}
