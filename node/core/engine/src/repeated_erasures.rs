//! Repeats the erasures, redactions and deletions of files that came after a restore's point in time.
//!
//! A later key tree shows what was erased or redacted, whether it comes from the archived log or from a backup. The
//! restore itself removes what the state machine can remove alone. It closes and erases the conversations in memory and
//! deletes files with ordinary commands, and destroys the keys of the other conversations.
//!
//! An erasure covers all IDs of a contact. If it spared one that is merged here, the merge was undone before. The restore
//! undoes it too, so that neither person's data is erased or exported with the other's.
//!
//! Erasing a contact involves features, and a redaction can need the archive. The restore leaves both [`pending`] for
//! the new cluster, which runs the code of the API for them.

pub mod pending;

use std::collections::{BTreeMap, BTreeSet, VecDeque, btree_map};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cluster::codec;
use cluster::log_archive::{Epilogue, NextCommands};
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use parking_lot::Mutex;
use routing::command::{Command, Principal};
use routing::conversation::files::StoredFile;
use routing::ids::{ConversationId, CustomerId, FileId, Millis, TenantId};
use routing::limits::DELETED_FILES_MAX;
use routing::platform::contacts::ContactUpdate;
use routing::platform::holds::HoldTarget;
use routing::platform::keys::{CustomerNumber, Erasures, Keys, Slot};
use routing::settings::resources::BLOCKLIST_KIND;
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_128;

use self::pending::{ACTOR, CONTACTS, PendingContact, PendingRedaction, REDACTIONS};
use crate::query::{self, FileState, Replica, internal};
use crate::store::log_codec;
use crate::store::state_machine::SharedState;
use crate::store::tables::{REPLACEMENTS, STORED_FILES};
use crate::store::tenant_rows::table_of;

/// What a location knows about a tenant after the restore's point in time.
#[derive(Default)]
pub struct LaterTenant {
    /// The keys and the recently deleted files of each later state.
    states: Vec<(Arc<Keys>, Arc<VecDeque<FileId>>)>,
    /// The files that the log deletes. The value is `false` if a file only followed its erased or expired conversation.
    logged_files: BTreeMap<FileId, bool>,
    /// The encrypted rows of [`REPLACEMENTS`].
    replacements: BTreeMap<(ConversationId, Slot), Vec<u8>>,
}

impl LaterTenant {
    /// Returns whether [`Self::add_row`] needs the rows of a stored table.
    pub fn reads(table: u8) -> bool {
        matches!(table_of(table), REPLACEMENTS | STORED_FILES)
    }

    /// Adds a later state of the tenant, given its keys and [deleted files](Tenant::recently_deleted_files).
    pub fn add_state(&mut self, keys: Arc<Keys>, deleted_files: Arc<VecDeque<FileId>>) {
        self.states.push((keys, deleted_files));
    }

    /// Adds a row from a backup or the log. If a log entry after the restore's point in time has written the row, `tenant`
    /// is the state after that entry.
    pub fn add_row(&mut self, tenant: Option<&Tenant>, table: u8, key: &[u8], value: Option<&[u8]>) {
        // A move changes the start of a key, but not its end.
        match (table_of(table), value, tenant) {
            (REPLACEMENTS, Some(row), _) => {
                if let Some((id, slot)) = split_key(key)
                    && let Ok(slot) = Slot::try_from(u64::from_be_bytes(slot))
                {
                    self.replacements.insert((id, slot), row.to_vec());
                }
            }
            (STORED_FILES, None, Some(tenant)) => {
                if let Some((id, file)) = split_key(key) {
                    let file = FileId(u128::from_be_bytes(file));
                    if tenant
                        .recently_deleted_files()
                        .iter()
                        .rev()
                        .any(|deleted| *deleted == file)
                    {
                        *self.logged_files.entry(file).or_default() |= !tenant.keys().is_erased(id);
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns what was erased after the restored `keys`.
    fn erasures(&self, keys: &Keys) -> Erasures {
        let mut erasures = Erasures::default();
        for (later_keys, _) in &self.states {
            erasures.add(keys, later_keys);
        }
        erasures
    }

    /// Returns the restored files that were deleted later, other than with their conversations.
    fn files(&self, replica: &Replica<'_>) -> Result<Vec<StoredFile>, EngineError> {
        let logged = self.logged_files.iter().filter(|(_, on_request)| **on_request);
        let mut files = BTreeMap::new();
        for (file, _) in logged {
            files.extend(stored_file(replica, *file)?.map(|stored| (*file, stored)));
        }
        for (keys, deleted) in &self.states {
            for file in deleted.iter() {
                let stored = stored_file(replica, *file)?.filter(|stored| !keys.is_erased(stored.conversation));
                files.extend(stored.map(|stored| (*file, stored)));
            }
        }
        Ok(files.into_values().collect())
    }

    /// Returns whether a state has forgotten deleted files that neither `restored` nor the log knows.
    fn may_lack_files(&self, restored: &Tenant) -> bool {
        let is_known =
            |file: &FileId| self.logged_files.contains_key(file) || restored.recently_deleted_files().contains(file);
        let mut lists = self.states.iter().map(|(_, deleted)| deleted);
        lists.any(|deleted| deleted.len() >= DELETED_FILES_MAX && !deleted.front().is_some_and(is_known))
    }
}

/// Splits a key that ends with a conversation's ID and `N` more bytes.
fn split_key<const N: usize>(key: &[u8]) -> Option<(ConversationId, [u8; N])> {
    let (rest, last) = key.split_last_chunk::<N>()?;
    Some((ConversationId(u128::from_be_bytes(*rest.last_chunk::<16>()?)), *last))
}

fn stored_file(replica: &Replica<'_>, file: FileId) -> Result<Option<StoredFile>, EngineError> {
    Ok(match replica.query(query::File(file))? {
        Some(FileState::Whole(head)) => Some(StoredFile::from(&head)),
        _ => None,
    })
}

/// Returns the restored customer IDs that `erasures` covers, without companies.
fn erased_customers(replica: &Replica<'_>, erasures: &Erasures) -> Result<Vec<CustomerId>, EngineError> {
    let (rows, mut all) = (replica.contacts(), Vec::new());
    for (first, last) in erasures.customer_ranges() {
        let found = rows.first_between(first, last).map_err(internal)?;
        all.extend(found.filter(|id| !id.is_company()));
    }
    Ok(all)
}

/// Returns the commands that undo each merge of an erased customer ID with one that was not erased.
fn unmerge_commands(replica: &Replica<'_>, erasures: &Erasures) -> Result<Vec<Command>, EngineError> {
    let (mut merges, is_erased) = (BTreeSet::new(), |id: &_| erasures.has_customer(replica.keys(), id));
    for id in erased_customers(replica, erasures)? {
        merges.extend(replica.contacts().merges(&id).map_err(internal)?);
    }
    merges.retain(|(customer, other)| is_erased(customer) != is_erased(other));
    let unmerge = |(customer, other)| Command::UpdateContacts {
        updates: vec![(customer, ContactUpdate::Merge { other, merged: false })],
        by: Principal::Admin(ACTOR.to_owned()),
    };
    Ok(merges.into_iter().map(unmerge).collect())
}

/// What a restore removes from one tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Removals {
    /// The later erasures.
    pub erasures: Erasures,
    /// The files to delete.
    pub files: Vec<StoredFile>,
    /// Whether files may have been deleted that the location does not know.
    #[serde(skip)]
    pub may_lack_files: bool,
    /// The entries to redact.
    pub redactions: Vec<PendingRedaction>,
    /// The contacts and conversations that remain, but whose legal holds had to be released.
    #[serde(skip)]
    pub released_holds: Vec<HoldTarget>,
    /// The contacts that the new cluster erases, by the hash of their primary ID.
    contacts: BTreeMap<CustomerNumber, PendingContact>,
    /// The erasures without those of `contacts`.
    keys: Erasures,
}

impl Removals {
    /// Compares the restored tenant with `later`, whose `erasures` are given. All restored entries precede `at_ms`.
    fn find(
        replica: &Replica<'_>,
        later: &LaterTenant,
        mut erasures: Erasures,
        at_ms: Millis,
        is_rollback: bool,
    ) -> Result<Self, EngineError> {
        let keys = replica.keys();
        // A restored block stays readable, because the repeated erasure of its contact derives other blocks from it.
        replica.with_tenant(|tenant| {
            let blocks = tenant.resources(BLOCKLIST_KIND, "");
            for owner in blocks.filter_map(|(id, _)| id.key_owner()) {
                erasures.leave_out(keys, &owner);
            }
        })?;
        let mut files = later.files(replica)?;
        files.retain(|file| !erasures.has_conversation(file.conversation));
        let mut redactions = Vec::new();
        for (&(conversation, seq), &slot) in &erasures.redacted {
            let view = replica.with_tenant(|tenant| tenant.conversation(conversation))?;
            if !erasures.has_conversation(conversation) && view.is_none_or(|view| seq <= view.last_seq) {
                redactions.push(PendingRedaction {
                    conversation,
                    seq,
                    expected: keys.replacement(conversation, seq),
                    before_ms: at_ms,
                    replacement: later.replacements.get(&(conversation, slot)).cloned(),
                });
            }
        }
        let (rows, mut remaining) = (replica.contacts(), erasures.clone());
        let mut contacts = BTreeMap::<CustomerNumber, PendingContact>::new();
        let erased = erased_customers(replica, &erasures)?;
        for id in erased.into_iter().filter(|_| !is_rollback) {
            let (own, profile) = (keys.customer(&id), rows.profile(&id).map_err(internal)?);
            let primary = profile.map_or(own, |profile| keys.customer(&profile.customer));
            contacts.entry(primary).or_default().add(own, own == primary);
            remaining.leave_out(keys, &id);
        }
        Ok(Self {
            erasures,
            files,
            may_lack_files: replica.with_tenant(|tenant| later.may_lack_files(tenant))?,
            redactions,
            released_holds: Vec::new(),
            contacts,
            keys: remaining,
        })
    }

    /// Returns the next commands, or none if only keys are left to destroy.
    fn commands(
        &mut self,
        replica: &Replica<'_>,
        at_ms: Millis,
        is_rollback: bool,
    ) -> Result<Vec<Command>, EngineError> {
        let redactions: &[PendingRedaction] = if is_rollback { &[] } else { &self.redactions };
        let mut edited: BTreeSet<ConversationId> = self.files.iter().map(|file| file.conversation).collect();
        edited.extend(redactions.iter().map(|redaction| redaction.conversation));
        let mut commands = replica.with_tenant(|tenant| tenant.commands_to_repeat(&self.erasures, &edited))?;
        for command in &commands {
            if let Command::ReleaseHold { target, .. } = command
                && !match target {
                    HoldTarget::Contact(id) => self.erasures.has_customer(replica.keys(), id),
                    HoldTarget::Conversation(id) => self.erasures.has_conversation(*id),
                }
            {
                self.released_holds.push(target.clone());
            }
        }
        if !commands.is_empty() {
            return Ok(commands);
        }
        for listed in &self.files {
            if let Some(file) = stored_file(replica, listed.file)? {
                let by = Principal::Admin(ACTOR.to_owned());
                commands.push(Command::DeleteFile { file, by });
            }
        }
        let writes = replica.with_tenant(|tenant| -> io::Result<Vec<Command>> {
            let mut writes = Vec::new();
            for (primary, contact) in &self.contacts {
                let name = format!("{at_ms}/{:032x}", primary.0);
                writes.extend(pending::write(tenant, CONTACTS, &name, contact)?);
            }
            for redaction in redactions {
                let name = format!("{at_ms}/{}/{:020}", redaction.conversation, redaction.seq);
                writes.extend(pending::write(tenant, REDACTIONS, &name, redaction)?);
            }
            Ok(writes)
        })?;
        commands.extend(writes.map_err(internal)?);
        Ok(commands)
    }
}

/// The removals that a restore repeats. Clones share them.
#[derive(Clone, Default)]
pub struct RepeatedErasures {
    later: Arc<BTreeMap<TenantId, LaterTenant>>,
    is_rollback: bool,
    found: Arc<Mutex<BTreeMap<TenantId, Removals>>>,
}

impl RepeatedErasures {
    /// Prepares to repeat what `later` has removed. A rollback leaves nothing [`pending`], because release 1.0 would
    /// ignore it. Contacts then only lose their keys, and redactions are not repeated.
    pub fn new(later: BTreeMap<TenantId, LaterTenant>, is_rollback: bool) -> Self {
        Self {
            later: Arc::new(later),
            is_rollback,
            found: Arc::default(),
        }
    }

    /// Returns each tenant's removals, for the shards that have been restored so far.
    pub fn found(&self) -> BTreeMap<TenantId, Removals> {
        self.found.lock().clone()
    }

    /// Returns a hash of what [`Self::found`] returns, without the tenants that have nothing to remove.
    pub fn digest(&self) -> u128 {
        let mut found = self.found();
        found.retain(|_, removals| removals.erasures != Erasures::default() || !removals.files.is_empty());
        xxh3_128(&codec::encode(&found))
    }

    /// Returns the epilogue of the replay of `shard`, whose state machine uses `state`. Its entries are dated `at_ms`.
    pub fn epilogue(&self, shard: ShardId, state: SharedState, at_ms: Millis) -> Epilogue {
        let (this, mut previous) = (self.clone(), Vec::<Bytes>::new());
        let next: NextCommands = Box::new(move |rows: &dyn RowStore| {
            let failed = |why: String| {
                let advice = "pass --undo-erasures, and erase the data again afterward";
                io::Error::other(format!("cannot repeat an erasure, because {why}; {advice}"))
            };
            let commands = this.next(shard, &state, rows, at_ms);
            let commands = commands.map_err(|error| failed(format!("of this error: {error}")))?;
            if !commands.is_empty() && commands == previous {
                return Err(failed("the restored state rejects it".to_owned()));
            }
            previous.clone_from(&commands);
            Ok(commands)
        });
        Epilogue { at_ms, next }
    }

    /// Returns the next commands. If none are left, destroys the remaining keys.
    fn next(
        &self,
        shard: ShardId,
        state: &SharedState,
        rows: &dyn RowStore,
        at_ms: Millis,
    ) -> Result<Vec<Bytes>, EngineError> {
        let (mut found, mut commands) = (self.found.lock(), Vec::new());
        let tenants: Vec<TenantId> = state.read().tenants().map(|(id, _)| id).collect();
        for id in tenants {
            let Some(later) = self.later.get(&id) else { continue };
            let replica = Replica::new(state, rows, shard, id)?;
            let mut next = Vec::new();
            if let btree_map::Entry::Vacant(slot) = found.entry(id) {
                // The removals group IDs by contact, so the merges must be right first.
                let erasures = later.erasures(replica.keys());
                next = unmerge_commands(&replica, &erasures)?;
                if next.is_empty() {
                    slot.insert(Removals::find(&replica, later, erasures, at_ms, self.is_rollback)?);
                }
            }
            if let Some(removals) = found.get_mut(&id) {
                next = removals.commands(&replica, at_ms, self.is_rollback)?;
            }
            for command in next {
                let encoded = log_codec::encode(id, None, command);
                commands.push(encoded.map_err(|_| EngineError::Internal("a command is too large".to_owned()))?);
            }
        }
        if commands.is_empty() {
            let mut state = state.write();
            for (id, removals) in found.iter() {
                state.repeat_erasures(*id, &removals.keys);
            }
        }
        Ok(commands)
    }
}
