//! Queries that support erasure, redaction and legal holds.

use protocol::limits::PAGE_MAX;
use routing::conversation::files::StoredFile;
use routing::event::Entry;
use routing::ids::{ConversationId, CustomerId, Millis, Seq};
use routing::limits::RELEASE_BATCH_MAX;
use routing::platform::appearances::{APPEARANCES_SINCE, Appearance};
use routing::platform::holds::HoldTarget;
use routing::platform::keys::{Seed, Slot};
use routing::platform::records::RecordId;
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};
use crate::store::appearances;
use crate::store::tables::{APPEARANCES, DERIVED, STORED_FILES, child_key, read_plain};

/// The maximum number of files that one [`ErasedFiles`] query examines.
const FILES_SCAN_MAX: usize = 4_096;
/// The maximum number of derived conversations that one [`OutlivingCopies`] query examines.
const DERIVED_SCAN_MAX: usize = 4_096;
/// The collection in which the backfill of the address index keeps its progress.
pub const INDEX_PROGRESS_COLLECTION: &str = "privacy.index_progress";
/// The key of the record in that collection that exists once the legal holds cover what the backfill has found.
pub const HOLDS_EXTENDED_KEY: &str = "holds_extended";

/// Returns whether the tenant has data from before log version 2 that legal holds may not cover yet.
pub fn are_holds_pending(tenant: &Tenant) -> bool {
    let id = RecordId {
        collection: INDEX_PROGRESS_COLLECTION.to_owned(),
        key: HOLDS_EXTENDED_KEY.to_owned(),
    };
    tenant.responses_since_ms() != Some(0) && tenant.record(&id).is_none()
}

/// Returns whether retention must wait, because it could remove data of a held contact that is not indexed yet. Before
/// log version 2, there is no backfill to wait for.
pub fn delays_retention(version: u16, tenant: &Tenant) -> bool {
    let is_on_contact = |target: &HoldTarget| matches!(target, HoldTarget::Contact(_));
    version >= APPEARANCES_SINCE && tenant.holds().keys().any(is_on_contact) && are_holds_pending(tenant)
}

/// Returns all customer IDs of a contact, given its primary ID. The primary ID comes first, and every other ID comes
/// after the one that it was merged into.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactIds(pub CustomerId);

impl ContactIds {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<CustomerId>, EngineError> {
        replica.contacts().all_ids(self.0).map_err(internal)
    }
}

/// Returns the next conversations of a contact that are not erased, newest first. It never reads the archive. Only the
/// page after the last conversation is empty.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ContactConversationIds {
    /// The contact's customer IDs, including merged ones.
    pub customers: Vec<CustomerId>,
    /// The last ID of the previous page, or `None` for the first page.
    pub before: Option<ConversationId>,
}

impl ContactConversationIds {
    pub(super) fn execute(mut self, replica: &Replica<'_>) -> Result<Vec<ConversationId>, EngineError> {
        loop {
            let page = replica.contacts().history(&self.customers, self.before, PAGE_MAX);
            let mut ids = page.map_err(internal)?;
            self.before = ids.last().copied();
            ids.retain(|id| !replica.keys().is_erased(*id));
            if !ids.is_empty() || self.before.is_none() {
                return Ok(ids);
            }
        }
    }
}

/// Returns the conversations that started with a copy or quotation of a conversation. They may be erased.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DerivedConversations(pub ConversationId);

impl DerivedConversations {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ConversationId>, EngineError> {
        let [from, until] = [0, u128::MAX].map(|child| child_key(replica.tenant, self.0, child));
        conversations_between(replica, DERIVED, from, &until)
    }
}

/// Returns the next conversations that remain although the one that they derive from is erased or has expired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OutlivingCopies {
    /// The `next` value of the previous page, or `None` for the first page.
    pub after: Option<(ConversationId, ConversationId)>,
}

/// The output of [`OutlivingCopies`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutlivingCopiesPage {
    /// The derived conversations. The list can be empty even if more follow.
    pub conversations: Vec<ConversationId>,
    /// The last source and derived conversation that were examined, or `None` at the end.
    pub next: Option<(ConversationId, ConversationId)>,
}

impl OutlivingCopies {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<OutlivingCopiesPage, EngineError> {
        let (source, derived) = self.after.unwrap_or((ConversationId(0), ConversationId(0)));
        let mut from = child_key(replica.tenant, source, derived.0);
        from.push(0);
        let until = child_key(replica.tenant, ConversationId(u128::MAX), u128::MAX);
        let mut page = OutlivingCopiesPage::default();
        for (key, row) in replica.scan(DERIVED, &from, &until, DERIVED_SCAN_MAX)? {
            // The source follows the tenant's ID.
            let Some(source) = key.get(16..).and_then(|rest| rest.first_chunk::<16>()) else {
                continue;
            };
            let source = ConversationId(u128::from_be_bytes(*source));
            let derived: ConversationId = read_plain(&row).map_err(internal)?;
            page.next = Some((source, derived));
            if replica.keys().is_erased(source) && !replica.keys().is_erased(derived) {
                page.conversations.push(derived);
            }
        }
        Ok(page)
    }
}

/// Returns the conversations in which an address appears in one way, oldest first. None of them is erased.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Appearances {
    /// How the address appears.
    pub how: Appearance,
    /// An email address or an international phone number. Other addresses are not indexed.
    pub address: String,
}

impl Appearances {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ConversationId>, EngineError> {
        let address = (self.how, self.address.as_str());
        let key = |id: u128| appearances::key(replica.tenant, replica.keys(), address, ConversationId(id));
        let (Some(from), Some(until)) = (key(0), key(u128::MAX)) else {
            return Ok(Vec::new());
        };
        let mut ids = conversations_between(replica, APPEARANCES, from, &until)?;
        ids.retain(|id| !replica.keys().is_erased(*id));
        Ok(ids)
    }
}

/// Reads a range of a table whose values are conversation IDs.
fn conversations_between(
    replica: &Replica<'_>,
    table: u8,
    mut from: Vec<u8>,
    until: &[u8],
) -> Result<Vec<ConversationId>, EngineError> {
    let mut all = Vec::new();
    loop {
        let found = replica.scan(table, &from, until, PAGE_MAX)?;
        for (_, row) in &found {
            all.push(read_plain(row).map_err(internal)?);
        }
        match found.last().filter(|_| found.len() == PAGE_MAX) {
            Some((last, _)) => from = [last.as_slice(), &[0]].concat(),
            None => return Ok(all),
        }
    }
}

/// Returns a transcript entry and the version that a command must expect in order to replace it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EntryVersion {
    /// The conversation that contains the entry.
    pub conversation: ConversationId,
    /// The entry's sequence number.
    pub seq: Seq,
}

impl EntryVersion {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<(Entry, Option<Slot>)>, EngineError> {
        let Self { conversation, seq } = self;
        let (slot, version) = replica.with_tenant(|tenant| {
            (
                tenant.keys().replacement(conversation, seq),
                tenant.entry_version(conversation, seq),
            )
        })?;
        // The entry is read with the keys from the start of the query, and its version must not be newer.
        let read = replica.keys().replacement(conversation, seq);
        let version = if read == slot { version } else { read };
        Ok(replica.entry(conversation, seq)?.map(|entry| (entry, version)))
    }
}

/// Returns the next files that are still stored although their conversations are erased.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ErasedFiles {
    /// The `next` value of the previous page, or `None` for the first page.
    pub after: Option<StoredFile>,
}

/// A page of files to delete, as returned by [`ErasedFiles`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasedFilesPage {
    /// At most [`RELEASE_BATCH_MAX`] files. The list can be empty even if more follow.
    pub files: Vec<StoredFile>,
    /// The last file that was examined, or `None` at the end.
    pub next: Option<StoredFile>,
}

impl ErasedFiles {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<ErasedFilesPage, EngineError> {
        let mut from = match self.after {
            Some(after) => child_key(replica.tenant, after.conversation, after.file.0),
            None => child_key(replica.tenant, ConversationId(0), 0),
        };
        from.push(0);
        let until = child_key(replica.tenant, ConversationId(u128::MAX), u128::MAX);
        let mut page = ErasedFilesPage::default();
        for (_, row) in replica.scan(STORED_FILES, &from, &until, FILES_SCAN_MAX)? {
            let file: StoredFile = read_plain(&row).map_err(internal)?;
            page.next = Some(file);
            if replica.decryptor.keys().is_erased(file.conversation) {
                page.files.push(file);
            }
            if page.files.len() == RELEASE_BATCH_MAX {
                break;
            }
        }
        Ok(page)
    }
}

/// Returns the key that encrypts the tenant's commands in the Raft log, or `None` if the tenant has no keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LogKey;

impl LogKey {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<Seed>, EngineError> {
        Ok(replica.keys().log_key())
    }
}

/// Returns the tenant's legal holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Holds;

/// A legal hold, as returned by [`Holds`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRecord {
    /// The contact or conversation on which the hold was placed.
    pub target: HoldTarget,
    /// Why the data must be kept.
    pub reason: String,
    /// The staff member or API key that placed the hold.
    pub by: routing::command::Principal,
    /// The time at which the hold was placed, in Unix milliseconds.
    pub at_ms: Millis,
}

impl Holds {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<HoldRecord>, EngineError> {
        replica.with_tenant(|tenant| {
            let records = tenant.holds().iter().map(|(target, hold)| HoldRecord {
                target: target.clone(),
                reason: hold.reason.clone(),
                by: hold.by.clone(),
                at_ms: hold.at_ms,
            });
            records.collect()
        })
    }
}

/// Returns whether a legal hold protects any of the given contacts and conversations.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IsHeld(pub Vec<HoldTarget>);

impl IsHeld {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<bool, EngineError> {
        replica.with_tenant(|tenant| {
            self.0.iter().any(|target| match target {
                HoldTarget::Contact(customer) => tenant.is_customer_held(customer),
                HoldTarget::Conversation(id) => tenant.is_conversation_held(*id),
            })
        })
    }
}
