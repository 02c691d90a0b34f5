//! Declares which commands may use the **disk reserve**, the free space below the low-space threshold.
//!
//! A leader with a nearly full disk refuses every command outside the lane of routing decisions. The engine proposes a
//! refused command again in that lane if it is listed here, so a healthy cluster treats it like any other. The list has
//! what people need to sign in, read, delete data and repair the cluster, and nothing that brings new content.
//!
//! Checkpoints are left out on purpose. Deliveries propose theirs as decisions. Model calls and scheduled reports write
//! one before their side effect, so the refusal pauses them.

use policy::resources::{Resource as _, RetentionPolicy, RetentionRule};
use routing::command::{Command, PrivacyCommand, Reader};
use routing::helpdesk::{StatusChange, Update};
use routing::platform::contacts::ContactUpdate;
use routing::platform::records::{RecordId, RecordWrite};

use crate::metadata::MetadataCommand;

/// The collection in which a request with an `Idempotency-Key` keeps its lease and response. It may use the reserve,
/// because the request could not start otherwise.
pub const REQUESTS_COLLECTION: &str = "api.requests";
/// The collection of the receipts of erasures. It may use the reserve, as the erasures do.
pub const RECEIPTS_COLLECTION: &str = "privacy.receipts";

/// Returns whether a tenant's command is accepted on a nearly full disk.
pub(super) fn admits(command: &Command) -> bool {
    match command {
        // Reading. An audited read fails unless its record is committed.
        Command::RecordView { .. } | Command::RecordChange { .. } | Command::MarkMentionsSeen { .. } => true,
        Command::MarkRead { reader, .. } => matches!(reader, Reader::Agent(_) | Reader::Inbox(_)),
        // Access. Single sign-on may create an agent or change their role.
        Command::SignIn { .. }
        | Command::ChangeGrant { .. }
        | Command::SignOut { .. }
        | Command::SetPresence { .. }
        | Command::PutAgent { .. }
        | Command::SetAgentDisabled { .. } => true,
        // Erasure, and what must precede or prevent it.
        Command::Erase { .. }
        | Command::Redact(_)
        | Command::Close { .. }
        | Command::FinishWrapUp { .. }
        | Command::Privacy(PrivacyCommand::ExtendHold { .. } | PrivacyCommand::EraseContacts { .. })
        | Command::PlaceHold { .. }
        | Command::ReleaseHold { .. } => true,
        Command::UpdateConversation { update, .. } => only_resolves(update),
        // Deletion, retention and sealing.
        Command::DeleteTenant
        | Command::DeleteFile { .. }
        | Command::RemoveFile { .. }
        | Command::ReleaseFiles { .. }
        | Command::RemoveAgent { .. }
        | Command::RemoveQueue { .. }
        | Command::RemoveSkill { .. }
        | Command::RemoveCalendar { .. }
        | Command::PutView { saved: None, .. }
        | Command::PurgeBefore { .. }
        | Command::UpdateArchive { .. }
        | Command::SetQuotas { .. } => true,
        // A bot has already called other systems when it proposes a turn, and would repeat that after each refusal. A
        // turn needs an offer or a message that was accepted earlier.
        Command::ApplyTurn(_) => true,
        // These follow only a command that was accepted, and found its conversation evicted.
        Command::Restore { .. } | Command::SkipRestore { .. } => true,
        Command::ChangeResources { changes, .. } => changes.iter().all(|change| {
            change.content.is_none() || [RetentionRule::KIND, RetentionPolicy::KIND].contains(&&*change.resource.kind)
        }),
        Command::UpdateContacts { updates, .. } => updates.iter().all(|(_, update)| only_removes(update)),
        // A write without changes stages a large value.
        Command::WriteRecords(write) => !write.changes.is_empty() && admits_records(write),
        Command::Transaction(transaction) => {
            transaction.command.as_ref().is_none_or(admits)
                && admits_records(&transaction.records)
                && transaction.entries.is_empty()
                && transaction.events.is_empty()
        }
        _ => false,
    }
}

fn only_resolves(update: &Update) -> bool {
    let resolve = Update {
        status: Some(StatusChange::Resolved),
        disposition: update.disposition.clone(),
        ..Update::default()
    };
    *update == resolve
}

fn only_removes(update: &ContactUpdate) -> bool {
    match update {
        ContactUpdate::Fields(fields) => fields.values().all(Option::is_none),
        ContactUpdate::Address { theirs, .. } => !theirs,
        _ => false,
    }
}

fn admits_records(write: &RecordWrite) -> bool {
    let is_admitted = |id: &RecordId| {
        id.is_essential() || matches!(id.collection.as_str(), REQUESTS_COLLECTION | RECEIPTS_COLLECTION)
    };
    let mut changes = write.changes.iter();
    write.feedback.is_empty() && changes.all(|(id, value)| value.is_none() || is_admitted(id))
}

/// Returns whether a change to the cluster metadata is accepted on a nearly full disk. The metadata is small, and holds
/// the sessions and nodes, so only what makes room for more data is refused.
pub(super) fn admits_metadata(command: &MetadataCommand) -> bool {
    !matches!(
        command,
        MetadataCommand::PutTenant { .. } | MetadataCommand::AddShards { .. }
    )
}

#[cfg(test)]
mod tests {
    use routing::command::Transaction;

    use super::*;

    fn write(changes: &[(&str, Option<u128>)]) -> RecordWrite {
        let id = |collection: &str| RecordId {
            collection: collection.to_owned(),
            key: "key".to_owned(),
        };
        RecordWrite {
            changes: changes.iter().map(|(name, value)| (id(name), *value)).collect(),
            ..RecordWrite::default()
        }
    }

    #[test]
    fn records_may_be_deleted_but_not_stored() {
        for (changes, is_admitted) in [
            (&[("articles", None)][..], true),
            (&[("articles", None), (REQUESTS_COLLECTION, Some(1))], true),
            (&[("articles", None), ("articles", Some(1))], false),
            (&[], false),
        ] {
            let command = Command::WriteRecords(Box::new(write(changes)));
            assert_eq!(admits(&command), is_admitted, "{changes:?}");
        }
    }

    #[test]
    fn a_transaction_is_admitted_only_if_all_of_its_parts_are() {
        let is_admitted = |command: Command, value: Option<u128>| {
            admits(&Command::Transaction(Box::new(Transaction {
                command: Some(command),
                records: write(&[("articles", value)]),
                ..Transaction::default()
            })))
        };
        let release = || Command::ReleaseFiles { files: Vec::new() };
        assert!(is_admitted(release(), None));
        assert!(!is_admitted(release(), Some(1)));
        assert!(!is_admitted(Command::ExtendDays { starts_ms: Vec::new() }, None));
    }
}
