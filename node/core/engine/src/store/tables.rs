//! The tables, key layouts and encryption of tenants' rows.
//!
//! Messages and personal data are encrypted with a key per conversation or customer ([`routing::platform::keys`]), so that
//! destroying the key erases them. Deleting is not enough, because the row store does not overwrite removed data and
//! run tables cannot delete single rows. Row keys contain no plaintext customer IDs or addresses.
//!
//! Every key starts with the tenant's ID, and every table's number must be one of [`super::tenant_rows::tables`]. A log
//! index in a key is the tenant's [position](routing::platform::residence::Residence).
//!
//! ```text
//!   plain      schema 2, 0 (4 bytes), value
//!   encrypted  schema 3, key path (16 bytes), value encrypted with AES-128-GCM-SIV (RFC 8452), tag
//!   split      schema 4, key path (16 bytes), length of the content (4 bytes), head, content
//! ```
//!
//! A split row stores a value whose encoding ends with a message's text or a file's part. That content is copied from
//! the log as its proposer encrypted it. The head holds the content's key and the rest of the value, and is encrypted
//! like any other row.
//!
//! The nonce is fixed, so all replicas write the same bytes. With this cipher, nonce reuse reveals only whether two
//! rows are equal.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cluster::codec;
use cluster::limits::ROW_VALUE_MAX_BYTES;
use cluster::state_machine::RUN_TABLES_FROM;
use foldhash::HashMap;
use routing::event::ConversationView;
use routing::event::feed::FeedItem;
use routing::ids::{AgentId, Channel, ConversationId, FileId, Millis, QueueId, Seq, TenantId};
use routing::platform::keys::{CustomerNumber, KeyPath, Keys, PathSeeds, Seed, Slot};
use routing::platform::repeats::MarkId;
use routing::settings::resources::ResourceId;
use runtime::limits::CIPHER_CACHE_MAX;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The append-only table of transcripts. It maps `(tenant, conversation, seq)` to an entry.
pub const ENTRIES: u8 = RUN_TABLES_FROM;
/// The table of closed conversations. It maps `(tenant, conversation)` to a
/// [`routing::event::ClosedConversation`].
pub const CLOSED: u8 = 2;
/// The table of agents' presence changes, used for replays. It maps `(tenant, time, agent, agent_seq)` to the new
/// presence.
pub const PRESENCES: u8 = 3;
/// The table of KPIs that are not archived yet. It maps `(tenant, family, UTC day, log index, position in the entry)` to
/// a batch of report rows. Rows with the same [`routing::report::RowKey`] are summed.
pub const REPORTS: u8 = 4;
/// The append-only table of event feeds. It maps `(tenant, number)` to a [`FeedRow`].
pub const FEED: u8 = RUN_TABLES_FROM + 1;
/// The table of configuration resources. It maps `(tenant, kind, name, version)` to the content of that version of the
/// resource.
pub const RESOURCES: u8 = 5;
// A version is one row, together with its name, author and note. A row that is too large stops every replica.
const _: () = assert!(routing::limits::RESOURCE_BODY_MAX_BYTES + (8 << 10) <= ROW_VALUE_MAX_BYTES);
/// The table of contacts. For each `(tenant, customer number)`, it stores the contact updates, the conversations that
/// the customer started and the details that they provided.
pub const CUSTOMERS: u8 = 6;
/// The index of contacts by address. It maps `(tenant, address hash, log index, position)` to the update that added or
/// removed the address.
pub const ADDRESSES: u8 = 7;
/// The table of files. It maps `(tenant, file)` to the file's metadata.
pub const FILES: u8 = 8;
/// The table of file contents, which are stored in chunks. It maps `(tenant, file, offset)` to the chunk at that
/// offset.
pub const FILE_PARTS: u8 = 9;
/// The table of feedback. It maps `(tenant, conversation, number)` to a rating, survey response or order.
pub const FEEDBACK: u8 = 10;
/// The replacements of redacted transcript entries. It maps `(tenant, conversation, slot)` to an entry. The edits of
/// entries follow, under their [`edit_key`].
pub const REPLACEMENTS: u8 = 20;
/// The unencrypted list of finished files, used to delete them after an erasure. It maps `(tenant, conversation, file)`
/// to a [`routing::conversation::files::StoredFile`].
pub const STORED_FILES: u8 = 21;
/// The index of conversations that copy or quote another one. It maps `(tenant, source, conversation)` to the
/// conversation's ID.
pub const DERIVED: u8 = 22;
/// The unencrypted table from which repeat contacts are found. It maps `(tenant, customer, time, log index, position)`
/// to a [`routing::platform::repeats::Mark`].
pub const MARKS: u8 = 25;
/// The unencrypted table that maps `(tenant, conversation)` to the [`ContactVisibility`] of a closed conversation. It is
/// not archived, so contacts can be indexed and authorized without the archive.
pub const CONTACT_VISIBILITY: u8 = 26;
/// The values of [records](routing::platform::records). It maps `(tenant, value, offset)` to the part at that offset.
pub const RECORD_PARTS: u8 = 27;
/// The index of the conversations in which an address appears. It maps `(tenant, address hash, conversation)` to the
/// conversation's ID.
pub const APPEARANCES: u8 = 28;

/// The append-only table of audit logs. It maps `(tenant, number)` to an audit record.
pub const AUDIT: u8 = RUN_TABLES_FROM + 2;

/// A row of [`FEED`]: the event's time, its item without personal data, and where to find that data.
pub type FeedRow = (Millis, FeedItem, Option<FeedData>);

/// The personal data of a feed item, in a form that an erasure makes unreadable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedData {
    /// A contact update in [`CUSTOMERS`], given by the arguments of [`fact_key`].
    Contact(CustomerNumber, u64, u32),
    /// A conversation's changes or feedback, encrypted like a row with the conversation's key.
    Encrypted(Vec<u8>),
    /// The item's conversation added marks to the customer's [`MARKS`] between these two times.
    Contacted(CustomerNumber, Millis, Millis),
}

/// The queues and agents to which a conversation makes its contact visible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContactVisibility {
    /// The conversation's first queue and its latest one.
    pub queues: BTreeSet<QueueId>,
    /// The agents who were mentioned in it.
    pub mentioned: BTreeSet<AgentId>,
}

impl From<&ConversationView> for ContactVisibility {
    fn from(view: &ConversationView) -> Self {
        Self {
            queues: view.entered.into_iter().chain(view.queue).collect(),
            mentioned: view.features.mentioned.clone(),
        }
    }
}

/// Returns a conversation's key in [`CLOSED`]. It is also the prefix of the keys of its transcript entries.
pub fn conversation_key(tenant: TenantId, conversation: ConversationId) -> Vec<u8> {
    let mut key = Vec::with_capacity(40);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&conversation.0.to_be_bytes());
    key
}

/// Returns the key of a presence change in [`PRESENCES`]. A tenant's keys sort by time.
pub fn presence_key(tenant: TenantId, at_ms: Millis, agent: AgentId, agent_seq: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(48);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&at_ms.to_be_bytes());
    key.extend_from_slice(&agent.0.to_be_bytes());
    key.extend_from_slice(&agent_seq.to_be_bytes());
    key
}

/// Returns the prefix of the keys in [`REPORTS`] of one family of rows on the UTC day that starts at `day_ms`.
pub fn report_prefix(tenant: TenantId, family: u8, day_ms: Millis) -> Vec<u8> {
    let mut key = Vec::with_capacity(37);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.push(family);
    key.extend_from_slice(&day_ms.to_be_bytes());
    key
}

/// Returns the key of a batch in [`REPORTS`]. `place` is its position among those written by log entry `index`.
pub fn report_key(tenant: TenantId, family: u8, day_ms: Millis, index: u64, place: u32) -> Vec<u8> {
    let mut key = report_prefix(tenant, family, day_ms);
    key.extend_from_slice(&index.to_be_bytes());
    key.extend_from_slice(&place.to_be_bytes());
    key
}

/// Returns the key of an event in [`FEED`] or of a record in [`AUDIT`].
pub fn feed_key(tenant: TenantId, number: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(24);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// Returns the key of a resource version in [`RESOURCES`].
pub fn resource_key(tenant: TenantId, resource: &ResourceId, version: u64) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    for part in [&resource.kind, &resource.name] {
        // Kinds and names contain no control characters, so a zero byte can terminate them.
        key.extend_from_slice(part.as_bytes());
        key.push(0);
    }
    key.extend_from_slice(&version.to_be_bytes());
    key
}

/// Returns the prefix of all of a customer's keys in [`CUSTOMERS`].
pub fn customer_key(tenant: TenantId, customer: CustomerNumber) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    key.extend(customer.0.to_be_bytes());
    key
}

/// Extracts the customer number from a key in [`CUSTOMERS`], or returns `None` if the key is too short.
pub fn customer_number(key: &[u8]) -> Option<CustomerNumber> {
    let number = key.get(16..32)?;
    number.try_into().ok().map(u128::from_be_bytes).map(CustomerNumber)
}

/// Returns the key of a contact update in [`CUSTOMERS`]. `place` is the event's position in log entry `index`.
pub fn fact_key(tenant: TenantId, customer: CustomerNumber, index: u64, place: u32) -> Vec<u8> {
    let mut key = customer_key(tenant, customer);
    key.push(0);
    key.extend(index.to_be_bytes());
    key.extend(place.to_be_bytes());
    key
}

/// Returns the key in [`CUSTOMERS`] that records that the customer started `conversation`. A customer's newest
/// conversation sorts first.
pub fn visit_key(tenant: TenantId, customer: CustomerNumber, conversation: ConversationId) -> Vec<u8> {
    let mut key = customer_key(tenant, customer);
    key.push(1);
    key.extend((!conversation.0).to_be_bytes());
    key
}

/// Returns the key of a [`super::provided_details::ProvidedDetail`] in [`CUSTOMERS`]. A verified value has its own key,
/// so an unverified one never replaces it.
pub fn detail_key(tenant: TenantId, customer: CustomerNumber, name: &str, is_verified: bool) -> Vec<u8> {
    let mut key = customer_key(tenant, customer);
    key.extend([2, u8::from(is_verified)]);
    key.extend(name.as_bytes());
    key
}

/// Returns the key of a mark in [`MARKS`]. A customer's newest mark sorts first.
pub fn mark_key(tenant: TenantId, id: MarkId) -> Vec<u8> {
    let mut key = Vec::with_capacity(44);
    key.extend(tenant.0.to_be_bytes());
    // Half of the hash is as unlikely to collide as the path of the customer's encryption key.
    key.extend(&id.customer.0.to_be_bytes()[..8]);
    key.extend((!id.at_ms).to_be_bytes());
    key.extend((!id.index).to_be_bytes());
    key.extend((!id.place).to_be_bytes());
    key
}

/// Extracts the ID from a key of `customer` in [`MARKS`], or returns `None` if the key is too short.
pub fn mark_id(customer: CustomerNumber, key: &[u8]) -> Option<MarkId> {
    let (at_ms, rest) = key.get(24..)?.split_first_chunk()?;
    let (index, place) = rest.split_first_chunk()?;
    Some(MarkId {
        at_ms: !u64::from_be_bytes(*at_ms),
        index: !u64::from_be_bytes(*index),
        place: !u32::from_be_bytes(*place.first_chunk()?),
        customer,
    })
}

/// Returns the key of an address update in [`ADDRESSES`]. `place` is the event's position in log entry `index`.
pub fn address_key(tenant: TenantId, keys: &Keys, channel: &Channel, address: &str, index: u64, place: u32) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    key.extend(keys.address(&channel.0, address).to_be_bytes());
    key.extend(index.to_be_bytes());
    key.extend(place.to_be_bytes());
    key
}

/// Returns the key of a file's metadata in [`FILES`].
pub fn file_key(tenant: TenantId, file: FileId) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    key.extend(file.0.to_be_bytes());
    key
}

/// Returns the key in [`FILE_PARTS`] of the file chunk that starts at byte `offset`.
pub fn part_key(tenant: TenantId, file: FileId, offset: u64) -> Vec<u8> {
    let mut key = file_key(tenant, file);
    key.extend(offset.to_be_bytes());
    key
}

/// Returns the key in [`RECORD_PARTS`] of the part of a value that starts at byte `offset`.
pub fn record_part_key(tenant: TenantId, value: u128, offset: u64) -> Vec<u8> {
    [&tenant.0.to_be_bytes()[..], &value.to_be_bytes(), &offset.to_be_bytes()].concat()
}

/// Extracts the day and the log index from a key built by [`report_key`], or returns `None` if the key is too short.
pub fn report_position(key: &[u8]) -> Option<(Millis, u64)> {
    let number = |at: usize| key.get(at..at + 8)?.try_into().ok().map(u64::from_be_bytes);
    Some((number(17)?, number(25)?))
}

/// Returns the key of a rating, survey response or order in [`FEEDBACK`].
pub fn feedback_key(tenant: TenantId, (conversation, number): (ConversationId, u64)) -> Vec<u8> {
    entry_key(tenant, conversation, number)
}

/// Returns the key of a transcript entry in [`ENTRIES`]. A conversation's keys sort by `seq`.
pub fn entry_key(tenant: TenantId, conversation: ConversationId, seq: Seq) -> Vec<u8> {
    let mut key = conversation_key(tenant, conversation);
    key.extend_from_slice(&seq.to_be_bytes());
    key
}

/// Returns the key of a redacted entry's replacement in [`REPLACEMENTS`].
pub fn replacement_key(tenant: TenantId, conversation: ConversationId, slot: Slot) -> Vec<u8> {
    entry_key(tenant, conversation, slot.into())
}

/// Returns the key of an entry's last edit in [`REPLACEMENTS`]. It includes the `slot` of the entry's last redaction, so
/// the next redaction supersedes the edit.
pub fn edit_key(tenant: TenantId, conversation: ConversationId, seq: Seq, slot: Option<Slot>) -> Vec<u8> {
    let number = (seq << Slot::BITS) | slot.map_or(0, u64::from);
    entry_key(tenant, conversation, number)
}

/// Returns the key of a conversation's file in [`STORED_FILES`], or of a conversation derived from it in [`DERIVED`].
pub fn child_key(tenant: TenantId, conversation: ConversationId, child: u128) -> Vec<u8> {
    let mut key = conversation_key(tenant, conversation);
    key.extend_from_slice(&child.to_be_bytes());
    key
}

/// The prefix of an unencrypted row.
const PLAIN: [u8; 6] = [0, 2, 0, 0, 0, 0];
/// The prefix of an encrypted row.
const ENCRYPTED: [u8; 2] = [0, 3];
const ENCRYPTED_HEADER_BYTES: usize = 18;
/// The prefix of a row that ends with an [`EncryptedContent`].
const SPLIT: [u8; 2] = [0, 4];
const SPLIT_HEADER_BYTES: usize = ENCRYPTED_HEADER_BYTES + size_of::<u32>();
/// The size of the authentication tag that encryption appends, in bytes.
pub const TAG_BYTES: usize = 16;
/// The size of a nonce, in bytes.
pub(super) const NONCE_BYTES: usize = 12;

/// An AES-128-GCM-SIV cipher with an expanded key. Its public methods use a fixed nonce.
#[derive(Clone)]
pub struct Cipher(gcm_siv::Key);

impl Cipher {
    /// Creates a cipher from the key of a conversation or customer.
    pub fn new(key: &Seed) -> Self {
        Self(gcm_siv::Key::new(key))
    }

    /// Encrypts `bytes[head..]` in place and appends the tag. `about` is associated data, which must be the same for
    /// decryption.
    pub fn encrypt(&self, about: &[u8], mut bytes: Vec<u8>, head: usize) -> Bytes {
        self.encrypt_tail([0; NONCE_BYTES], about, &mut bytes, head);
        bytes.into()
    }

    /// Encrypts `bytes[start..]` in place with `nonce` and appends the tag.
    pub(super) fn encrypt_tail(&self, nonce: [u8; NONCE_BYTES], about: &[u8], bytes: &mut Vec<u8>, start: usize) {
        let sealed = self.0.encrypt(nonce, about, &mut bytes[start..]);
        let tag = sealed.expect("AES-GCM-SIV fails only for inputs over 64 GiB");
        bytes.extend_from_slice(&tag);
    }

    /// Decrypts and authenticates data from [`Self::encrypt`]. `sealed` holds the ciphertext and tag, without any
    /// unencrypted prefix, and `about` is the associated data.
    ///
    /// # Errors
    /// Returns `InvalidData` if the data is corrupt, or the key or associated data is wrong.
    pub fn open(&self, about: &[u8], sealed: &[u8]) -> io::Result<Vec<u8>> {
        let mut text = Vec::new();
        self.decrypt([0; NONCE_BYTES], about, sealed, &mut text).map(|()| text)
    }

    /// Decrypts and authenticates data from [`Self::encrypt_tail`] into the empty buffer `text`.
    pub(super) fn decrypt(
        &self,
        nonce: [u8; NONCE_BYTES],
        about: &[u8],
        sealed: &[u8],
        text: &mut Vec<u8>,
    ) -> io::Result<()> {
        let damaged = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                "decryption failed: the data is corrupt or the key is wrong",
            )
        };
        let (ciphertext, tag) = sealed.split_last_chunk::<TAG_BYTES>().ok_or_else(damaged)?;
        text.extend_from_slice(ciphertext);
        self.0.decrypt(nonce, about, text, *tag).map_err(|_| damaged())
    }
}

/// A message's text or a file's part as its proposer encrypted it, with a key that encrypts nothing else.
#[derive(Clone, Copy)]
pub struct EncryptedContent<'a> {
    pub(super) key: Seed,
    /// The ciphertext, followed by its tag.
    pub(super) ciphertext: &'a [u8],
}

impl EncryptedContent<'_> {
    pub(super) fn decrypt(&self) -> io::Result<Vec<u8>> {
        Cipher::new(&self.key).open(&[], self.ciphertext)
    }
}

/// Encrypts rows and caches the seeds of recently used conversations and customers.
#[derive(Default)]
pub struct Encryptor(HashMap<(TenantId, KeyPath), PathSeeds>);

impl Encryptor {
    /// Clears the cache of seeds. Call this after keys are initialized or erased.
    pub fn keys_changed(&mut self) {
        self.0.clear();
    }

    /// Encodes a row with personal data and encrypts it with the key at `place`. Returns `None` if that key was erased.
    /// The row is left unencrypted if the tenant has no keys yet.
    pub fn encrypt<T: Serialize>(&mut self, tenant: TenantId, keys: &Keys, place: KeyPath, value: &T) -> Option<Bytes> {
        if !keys.any() {
            return Some(plain(value));
        }
        let cipher = self.cipher(tenant, keys, place)?;
        codec::with_buffer(|row| {
            row.extend_from_slice(&ENCRYPTED);
            row.extend_from_slice(&place.0.to_be_bytes());
            codec::encode_into(row, value);
            cipher.encrypt_tail([0; NONCE_BYTES], &[], row, ENCRYPTED_HEADER_BYTES);
            Some(codec::take_bytes(row))
        })
    }

    /// Works like [`Self::encrypt`] for a value that contains `plaintext`, but reuses `content`, which must be the
    /// encryption of `plaintext`.
    pub(super) fn encrypt_reusing<T: Serialize>(
        &mut self,
        tenant: TenantId,
        keys: &Keys,
        place: KeyPath,
        value: &T,
        (plaintext, content): (&[u8], EncryptedContent<'_>),
    ) -> Option<Bytes> {
        codec::with_buffer(|row| {
            row.extend_from_slice(&SPLIT);
            row.extend_from_slice(&place.0.to_be_bytes());
            // The content was part of a command, whose size is limited.
            row.extend_from_slice(&(content.ciphertext.len() as u32).to_be_bytes());
            row.extend_from_slice(&content.key);
            let start = row.len();
            codec::encode_into(row, value);
            if !row[start..].ends_with(plaintext) {
                return self.encrypt(tenant, keys, place, value);
            }
            row.truncate(row.len() - plaintext.len());
            let cipher = self.cipher(tenant, keys, place)?;
            cipher.encrypt_tail([0; NONCE_BYTES], &SPLIT, row, SPLIT_HEADER_BYTES);
            row.extend_from_slice(content.ciphertext);
            Some(codec::take_bytes(row))
        })
    }

    fn cipher(&mut self, tenant: TenantId, keys: &Keys, place: KeyPath) -> Option<Cipher> {
        let group = place.group();
        let key = match self.0.get_mut(&(tenant, group)) {
            Some(path) => path.key(keys, place),
            None => self.add(tenant, keys, group).key(keys, place),
        };
        key.as_ref().map(Cipher::new)
    }

    /// Adds a group to the cache. Conversations that start together share the derivation of their period's seed.
    fn add(&mut self, tenant: TenantId, keys: &Keys, group: KeyPath) -> &mut PathSeeds {
        if self.0.len() + 2 > CIPHER_CACHE_MAX {
            self.0.clear();
        }
        // A period has no seed once a key below it is erased.
        let seed = group.period().and_then(|period| {
            let above = self.0.entry((tenant, period)).or_default().key(keys, period)?;
            Some((group, period.derive(above, group)))
        });
        self.0.entry((tenant, group)).or_insert(PathSeeds::new(seed))
    }
}

/// Encodes an unencrypted row. Use it only for values without personal data.
pub fn plain<T: Serialize>(value: &T) -> Bytes {
    codec::encode_after(&PLAIN, value)
}

/// Decrypts one tenant's rows with a snapshot of the tenant's encryption keys.
pub struct Decryptor {
    keys: Arc<Keys>,
    /// The path to the last key used. Consecutive rows usually belong to the same conversation.
    last: Cell<PathSeeds>,
}

impl Decryptor {
    /// Creates a decryptor for the tenant that owns `keys`.
    pub fn new(keys: Arc<Keys>) -> Self {
        let last = Cell::default();
        Self { keys, last }
    }

    /// Returns the snapshot of the tenant's keys that this decryptor uses.
    pub fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Decodes a row of `conversation`, or returns `None` if the conversation was erased.
    ///
    /// Unlike [`Self::open`], this honors the erasure even for unencrypted rows, which were written before the tenant
    /// had encryption keys.
    ///
    /// # Errors
    /// Returns an error if the row is corrupt or has an unknown format.
    pub fn decrypt_for<T: DeserializeOwned>(&self, conversation: ConversationId, row: &[u8]) -> io::Result<Option<T>> {
        match self.keys.is_erased(conversation) {
            true => Ok(None),
            false => self.open(row),
        }
    }

    /// Decodes a row, decrypting it if necessary. Returns `None` if its key was erased.
    ///
    /// # Errors
    /// Returns an error if the row is corrupt or has an unknown format.
    pub fn open<T: DeserializeOwned>(&self, row: &[u8]) -> io::Result<Option<T>> {
        let Some(sealed) = row.strip_prefix(&ENCRYPTED).or_else(|| row.strip_prefix(&SPLIT)) else {
            return read_plain(row).map(Some);
        };
        let unknown = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                "failed to read an encrypted database row: its header is truncated",
            )
        };
        let (place, sealed) = sealed.split_first_chunk().ok_or_else(unknown)?;
        let place = KeyPath(u128::from_be_bytes(*place));
        let mut path = self.last.get();
        let key = path.key(&self.keys, place);
        self.last.set(path);
        let Some(key) = key else {
            return Ok(None);
        };
        let cipher = Cipher::new(&key);
        let value = if row.starts_with(&SPLIT) {
            let (length, rest) = sealed.split_first_chunk::<4>().ok_or_else(unknown)?;
            let head_length = rest.len().checked_sub(u32::from_be_bytes(*length) as usize);
            let (head, ciphertext) = rest.split_at(head_length.ok_or_else(unknown)?);
            let head = cipher.open(&SPLIT, head)?;
            let (&key, start) = head.split_first_chunk::<16>().ok_or_else(unknown)?;
            let content = EncryptedContent { key, ciphertext }.decrypt()?;
            [start, content.as_slice()].concat()
        } else {
            cipher.open(&[], sealed)?
        };
        let value = codec::decode(&value, ROW_VALUE_MAX_BYTES);
        value.map(Some).map_err(io::Error::other)
    }
}

/// Decodes an unencrypted row that [`plain`] wrote.
///
/// # Errors
/// Returns an error if the row is corrupt or has an unknown format.
pub fn read_plain<T: DeserializeOwned>(row: &[u8]) -> io::Result<T> {
    let value = row
        .strip_prefix(&PLAIN)
        .ok_or_else(|| io::Error::other("failed to read a database row: its format is unknown"))?;
    codec::decode(value, ROW_VALUE_MAX_BYTES).map_err(io::Error::other)
}

/// A reference to a file, with the IDs that determine its storage and encryption keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileRef {
    /// The tenant that owns the file.
    pub tenant: TenantId,
    /// The conversation that the file is attached to.
    pub conversation: ConversationId,
    /// The file's ID.
    pub file: FileId,
}

#[cfg(test)]
mod tests {
    use routing::command::{COMMAND_SCHEMA, Command, Envelope, Principal};
    use routing::report::{Metrics, RowKey, Subject};
    use routing::state::State;

    use super::*;

    #[test]
    fn plain_rows_round_trip_and_malformed_rows_are_rejected() {
        let decryptor = Decryptor::new(Arc::default());
        let text = "good day".to_owned();
        assert_eq!(decryptor.open::<String>(&plain(&text)).unwrap(), Some(text));
        for row in [&[9, 9, 9][..], &[0, 9, 0, 0, 0, 0, 1], &[0, 3, 1]] {
            assert!(decryptor.open::<String>(row).is_err());
        }
    }

    #[test]
    fn erasure_hides_unencrypted_rows() {
        let (tenant, conversation) = (TenantId(1), ConversationId(7));
        let forget = Command::Erase {
            conversations: vec![conversation],
            customers: Vec::new(),
            by: Principal::Admin("root".to_owned()),
        };
        let (name, seed) = ("shop".to_owned(), [7; 16]);
        let commands = [Command::PutTenant { name }, Command::InitializeKeys { seed }, forget];
        let mut state = State::new();
        for (index, command) in (1..).zip(commands) {
            let envelope = Envelope {
                schema: COMMAND_SCHEMA,
                tenant,
                key: None,
                command,
            };
            state.apply(index, index, &envelope, &mut Vec::new()).expect("allowed");
        }
        let decryptor = Decryptor::new(state.tenant(tenant).expect("the tenant exists").keys().clone());
        let row = plain(&"good day".to_owned());
        assert_eq!(decryptor.decrypt_for::<String>(conversation, &row).unwrap(), None);
        assert!(
            decryptor
                .decrypt_for::<String>(ConversationId(8), &row)
                .unwrap()
                .is_some()
        );
    }

    #[test]
    fn cached_seeds_lead_to_the_same_keys_as_the_tree() {
        let (tenant, mut state) = (TenantId(1), State::new());
        let (name, seed) = ("shop".to_owned(), [7; 16]);
        for (index, command) in (1..).zip([Command::PutTenant { name }, Command::InitializeKeys { seed }]) {
            let envelope = Envelope {
                schema: COMMAND_SCHEMA,
                tenant,
                key: None,
                command,
            };
            state.apply(index, index, &envelope, &mut Vec::new()).expect("allowed");
        }
        let keys = state.tenant(tenant).expect("the tenant exists").keys();
        let message = |id: u128, seq| KeyPath::message(ConversationId(id << 80), seq);
        let others = [message(2, 139), KeyPath::customer(CustomerNumber(9)), message(1, 3)];
        let mut path = PathSeeds::default();
        for leaf in (0..140).map(|seq| message(1, seq)).chain(others) {
            assert_eq!(path.key(keys, leaf), keys.key(leaf), "{leaf:?}");
        }
    }

    #[test]
    fn conversations_that_start_together_keep_their_own_keys() {
        let (tenant, mut state, mut encryptor) = (TenantId(1), State::new(), Encryptor::default());
        let ids =
            [(1, 1), (1, 2), (255, 1), (256, 1)].map(|(ms, rest): (u128, u128)| ConversationId(ms << 80 | rest << 48));
        let (name, seed) = ("shop".to_owned(), [7; 16]);
        let erase = Command::Erase {
            conversations: vec![ids[1]],
            customers: Vec::new(),
            by: Principal::Admin("root".to_owned()),
        };
        for (index, command) in (1..).zip([Command::PutTenant { name }, Command::InitializeKeys { seed }, erase]) {
            let envelope = Envelope {
                schema: COMMAND_SCHEMA,
                tenant,
                key: None,
                command,
            };
            state.apply(index, index, &envelope, &mut Vec::new()).expect("allowed");
            encryptor.keys_changed();
            let keys = state.tenant(tenant).expect("the tenant exists").keys();
            let probe = |cipher: Cipher| cipher.encrypt(&[], Vec::new(), 0);
            for place in ids
                .into_iter()
                .flat_map(|id| [KeyPath::conversation(id), KeyPath::message(id, 70)])
            {
                let expected = keys.key(place).as_ref().map(Cipher::new).map(probe);
                assert_eq!(encryptor.cipher(tenant, keys, place).map(probe), expected, "{place:?}");
            }
        }
    }

    #[test]
    fn report_key_contains_the_log_index() {
        let key = report_key(TenantId(u128::MAX), 1, 86_400_000, 77, 3);
        assert_eq!(report_position(&key), Some((86_400_000, 77)));
        assert_eq!(report_position(&key[..20]), None);
        assert!(key < report_key(TenantId(u128::MAX), 1, 172_800_000, 1, 0));
        let row = (
            RowKey {
                quarter_ms: 900_000,
                subject: Subject::Time { agent: AgentId(1) },
            },
            Metrics::default(),
        );
        assert_eq!(read_plain::<(RowKey, Metrics)>(&plain(&row)).unwrap(), row);
    }

    #[test]
    fn keys_sort_by_seq() {
        let key = |seq| entry_key(TenantId(1), ConversationId(2), seq);
        assert!(key(255) < key(256));
        assert!(key(1).starts_with(&conversation_key(TenantId(1), ConversationId(2))));
    }
}
