//! Erases and exports what a person wrote in other customers' conversations, in a Cc reply or after a merge.

use std::collections::BTreeSet;

use engine::AppState;
use engine::message_text::full_text;
use engine::query::{self, is_full};
use engine::service::privacy::{SharedConversation, Subject};
use engine::service::request_key::RequestKey;
use engine::service::subjects::{ErasureReceipt, ExportedRecord};
use futures::future::BoxFuture;
use protocol::access::Identity;
use protocol::frames::Text;
use routing::command::{Author, Command, RedactedKind, Redaction};
use routing::conversation::email::{Email, Mailbox};
use routing::conversation::files::ORIGINAL_EMAIL;
use routing::event::{Entry, EntryKind};
use routing::ids::{ConversationId, Seq, TenantId};
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;
use serde_json::json;

use super::{PLACEHOLDER, attributes_without, delete_file, redact};

/// The name of these messages and files in the inventory and in a receipt.
pub(crate) const MESSAGES: &str = "third_party_messages";
/// The name in a receipt of the emails from whose headers an address was removed.
const HEADERS: &str = "email_headers";

/// Redacts the subject's messages and files, and removes their addresses from the headers of emails.
pub(crate) fn erase<'a>(
    state: &'a AppState,
    by: &'a Identity,
    subject: &'a Subject,
    receipt: &'a mut ErasureReceipt,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        let (mut messages, mut headers) = (0, 0);
        for shared in &subject.shared {
            let conversation = shared.view.conversation;
            let entries = stored_entries(state, by.tenant, conversation).await?;
            for entry in written_by(&entries, &shared.addresses) {
                // Each redaction can change the attributes.
                let view = state.view(by.tenant, conversation).await?;
                Box::pin(redact(state, by, &view, entry.seq, None, true))
                    .await
                    .map(drop)?;
                messages += 1;
            }
            // The headers come last, because a retry finds some messages only through them.
            for entry in &entries {
                if let EntryKind::Email { email, .. } = &entry.kind
                    && email.mailboxes().any(|mailbox| is_among(mailbox, &shared.addresses))
                {
                    clean_headers(state, by, shared, entry.seq).await?;
                    headers += 1;
                }
            }
        }
        receipt.remove(MESSAGES, messages);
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
        let mut exported = Vec::new();
        for shared in &subject.shared {
            let entries = stored_entries(state, caller.tenant, shared.view.conversation).await?;
            for entry in written_by(&entries, &shared.addresses) {
                let text = match &entry.kind {
                    EntryKind::Message { body, .. } => full_text(&Text::from(body)),
                    EntryKind::File { name, .. } if name != ORIGINAL_EMAIL => name.clone(),
                    _ => continue,
                };
                exported.push(ExportedRecord {
                    kind: "third_party_message".to_owned(),
                    data: json!({"conversation": entry.conversation, "at_ms": entry.at_ms, "text": text}),
                });
            }
        }
        Ok(exported)
    })
}

async fn stored_entries(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<Vec<Entry>, Problem> {
    let (mut entries, mut next, limit) = (Vec::new(), Some(0), ENTRIES_PAGE_MAX);
    while let Some(after) = next {
        let page = state
            .query(
                tenant,
                query::Entries {
                    conversation,
                    after,
                    limit,
                },
            )
            .await?;
        next = page.last().filter(|_| is_full(&page, limit)).map(|last| last.seq);
        entries.extend(page);
    }
    Ok(entries)
}

fn is_among(mailbox: &Mailbox, addresses: &BTreeSet<String>) -> bool {
    addresses.contains(&mailbox.address.to_lowercase())
}

/// Returns the messages and files that came from one of `addresses`. The customer's own are never among them.
fn written_by<'a>(entries: &'a [Entry], addresses: &BTreeSet<String>) -> Vec<&'a Entry> {
    // An external participant's entries have only a name, so their emails identify them.
    let (mut texts, mut files) = (Vec::new(), Vec::new());
    for entry in entries {
        if let EntryKind::Email { of, email } = &entry.kind
            && is_among(&email.from, addresses)
        {
            texts.push(*of);
            files.extend(email.attachments.iter().map(|attachment| attachment.file));
        }
    }
    let mut found = Vec::new();
    for entry in entries {
        let (author, is_emailed) = match &entry.kind {
            EntryKind::Message { author, .. } => (author, texts.contains(&entry.seq)),
            EntryKind::File { author, file, .. } => (author, files.contains(file)),
            _ => continue,
        };
        let is_theirs = match author {
            Author::ThirdParty { address } => addresses.contains(&address.to_lowercase()),
            Author::External { .. } => is_emailed,
            _ => false,
        };
        if is_theirs {
            found.push(entry);
        }
    }
    found
}

/// Removes the subject's addresses from the email entry `seq` and from the attributes, and deletes the original.
async fn clean_headers(state: &AppState, by: &Identity, shared: &SharedConversation, seq: Seq) -> Result<(), Problem> {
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
    if let Some(original) = email.original.take() {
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
        email.from = Mailbox {
            name: None,
            address: PLACEHOLDER.to_owned(),
        };
        // Mail programs build it from the sender's address or host.
        email.message_id = None;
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
