//! Rows of tenants: their tables, their keys, and how they are sealed.
//!
//! What people said, and what is known of them, is sealed with a key of its conversation or customer ([`routing::keys`]), so that it can be
//! forgotten: sled never overwrites what was removed, and rows of a run cannot be removed one by one. Keys of rows name nobody.
//!
//! ```text
//!   plain    schema 2, 0 (4 bytes), the value
//!   sealed   schema 3, the place of its key (16 bytes), the value by AES-128-GCM-SIV (RFC 8452), and its tag
//! ```
//!
//! That cipher stands the same nonce again: equal rows look equal, and nothing else is told. All replicas write the same bytes.

use std::cell::RefCell;
use std::collections::hash_map::Entry;
use std::io;
use std::sync::Arc;

use aes_gcm_siv::aead::{AeadInPlace, KeyInit};
use aes_gcm_siv::{Aes128GcmSiv, Nonce, Tag};
use bytes::Bytes;
use cluster::codec;
use cluster::limits::ROW_VALUE_MAX_BYTES;
use cluster::state_machine::RUN_TABLES_FROM;
use foldhash::HashMap;
use routing::ids::{AgentId, Channel, ConversationId, FileId, Millis, Seq, TenantId};
use routing::keys::{CustomerNumber, KeyPath, Keys, Seed};
use routing::resources::ResourceId;
use runtime::limits::CIPHER_CACHE_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The table of transcripts: (tenant, conversation, seq) → entry. A table of runs: an entry never changes.
pub const ENTRIES: u8 = RUN_TABLES_FROM;
/// The table of closed conversations: (tenant, conversation) → view.
pub const CLOSED: u8 = 2;
/// The table of presences: (tenant, when, agent, position in their stream) → presence. Who was there when, for replays.
pub const PRESENCES: u8 = 3;
/// The table of KPIs: (tenant, quarter hour, index at which the row left the state, place among those of that index) → row. Rows of
/// equal [`RowKey`] add up.
pub const REPORTS: u8 = 4;
/// The table of feeds: (tenant, number) → when, and what it refers to. A table of runs.
pub const FEED: u8 = RUN_TABLES_FROM + 1;
/// The table of resources: (tenant, resource, version) → what it said from then on.
pub const RESOURCES: u8 = 5;
/// The table of customers: (tenant, their number, fact or visit, …) → what was told of them, or who began that conversation.
pub const CUSTOMERS: u8 = 6;
/// The table of addresses: (tenant, number of channel and address, index, place) → whose it is from then on, or is no longer.
pub const ADDRESSES: u8 = 7;
/// The table of files: (tenant, file) → what it is.
pub const FILES: u8 = 8;
/// The table of parts of files: (tenant, file, offset) → bytes.
pub const FILE_PARTS: u8 = 9;
/// The table of feedback: (tenant, conversation, a number of the rating, survey or order) → what came of the conversation.
pub const FEEDBACK: u8 = 10;

/// The table of audit logs: (tenant, number) → a record. A table of runs.
pub const AUDIT: u8 = RUN_TABLES_FROM + 2;

/// Key of a closed conversation; a prefix of the keys of its entries.
pub fn conversation_key(tenant: TenantId, conversation: ConversationId) -> Vec<u8> {
    let mut key = Vec::with_capacity(40);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&conversation.0.to_be_bytes());
    key
}

/// Key of a presence.
pub fn presence_key(tenant: TenantId, at_ms: Millis, agent: AgentId, agent_seq: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(48);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&at_ms.to_be_bytes());
    key.extend_from_slice(&agent.0.to_be_bytes());
    key.extend_from_slice(&agent_seq.to_be_bytes());
    key
}

/// Key of a row of KPIs.
pub fn report_key(tenant: TenantId, quarter_ms: Millis, index: u64, place: u32) -> Vec<u8> {
    let mut key = Vec::with_capacity(36);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&quarter_ms.to_be_bytes());
    key.extend_from_slice(&index.to_be_bytes());
    key.extend_from_slice(&place.to_be_bytes());
    key
}

/// Key of an item of the feed, or of a record of the audit log.
pub fn feed_key(tenant: TenantId, number: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(24);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// Key of a version of a resource.
pub fn resource_key(tenant: TenantId, resource: &ResourceId, version: u64) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    for part in [&resource.kind, &resource.name] {
        // No control character is in them.
        key.extend_from_slice(part.as_bytes());
        key.push(0);
    }
    key.extend_from_slice(&version.to_be_bytes());
    key
}

/// What all keys of a customer begin with.
pub fn customer_key(tenant: TenantId, customer: CustomerNumber) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    key.extend(customer.0.to_be_bytes());
    key
}

/// The customer of a key of the table.
pub fn customer_number(key: &[u8]) -> Option<CustomerNumber> {
    let number = key.get(16..32)?;
    number.try_into().ok().map(u128::from_be_bytes).map(CustomerNumber)
}

/// Key of something that was told of a customer.
pub fn fact_key(tenant: TenantId, customer: CustomerNumber, index: u64, place: u32) -> Vec<u8> {
    let mut key = customer_key(tenant, customer);
    key.push(0);
    key.extend(index.to_be_bytes());
    key.extend(place.to_be_bytes());
    key
}

/// Key of a conversation that a customer began; the newest is the first.
pub fn visit_key(tenant: TenantId, customer: CustomerNumber, conversation: ConversationId) -> Vec<u8> {
    let mut key = customer_key(tenant, customer);
    key.push(1);
    key.extend((!conversation.0).to_be_bytes());
    key
}

/// Key of whose an address is.
pub fn address_key(tenant: TenantId, channel: &Channel, address: &str, index: u64, place: u32) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    key.extend(Keys::address(&channel.0, address).to_be_bytes());
    key.extend(index.to_be_bytes());
    key.extend(place.to_be_bytes());
    key
}

/// Key of a file.
pub fn file_key(tenant: TenantId, file: FileId) -> Vec<u8> {
    let mut key = tenant.0.to_be_bytes().to_vec();
    key.extend(file.0.to_be_bytes());
    key
}

/// Key of a part of a file.
pub fn part_key(tenant: TenantId, file: FileId, offset: u64) -> Vec<u8> {
    let mut key = file_key(tenant, file);
    key.extend(offset.to_be_bytes());
    key
}

/// The index in a key of [`report_key`].
pub fn report_index(key: &[u8]) -> Option<u64> {
    let index = key.get(24..32)?;
    index.try_into().ok().map(u64::from_be_bytes)
}

/// Key of something that came of a conversation.
pub fn feedback_key(tenant: TenantId, (conversation, number): (ConversationId, u64)) -> Vec<u8> {
    entry_key(tenant, conversation, number)
}

/// Key of an entry.
pub fn entry_key(tenant: TenantId, conversation: ConversationId, seq: Seq) -> Vec<u8> {
    let mut key = conversation_key(tenant, conversation);
    key.extend_from_slice(&seq.to_be_bytes());
    key
}

/// What a plain row begins with.
const PLAIN: [u8; 6] = [0, 2, 0, 0, 0, 0];
/// What a sealed one begins with.
const ENCRYPTED: [u8; 2] = [0, 3];
const ENCRYPTED_HEADER_BYTES: usize = 18;
/// Most sealed rows are shorter.
const ENCRYPTED_TYPICAL_BYTES: usize = 512;
/// So much longer is what is sealed.
pub const TAG_BYTES: usize = 16;

/// A key, made ready.
#[derive(Clone)]
pub struct Cipher(Aes128GcmSiv);

impl Cipher {
    /// Of a conversation or customer.
    pub fn new(key: &Seed) -> Self {
        Self(Aes128GcmSiv::new(key.into()))
    }

    /// Seals what is behind `head`; `about` has to be the same to open it.
    pub fn encrypt(&self, about: &[u8], mut bytes: Vec<u8>, head: usize) -> Bytes {
        let sealed = self
            .0
            .encrypt_in_place_detached(&Nonce::default(), about, &mut bytes[head..]);
        let tag = sealed.expect("it fails beyond 64 GiB");
        bytes.extend_from_slice(&tag);
        bytes.into()
    }

    /// Opens what [`Self::encrypt`] has made.
    ///
    /// # Errors
    /// `InvalidData`: it is not that.
    pub fn open(&self, about: &[u8], sealed: &[u8]) -> io::Result<Vec<u8>> {
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "it does not open with its key");
        let (text, tag) = sealed.split_last_chunk::<TAG_BYTES>().ok_or_else(damaged)?;
        let mut text = text.to_vec();
        let opened = self
            .0
            .decrypt_in_place_detached(&Nonce::default(), about, &mut text, &Tag::from(*tag));
        opened.map(|()| text).map_err(|_| damaged())
    }
}

/// Seals rows, with the keys that were used lately at hand. They are boxed: each has 700 bytes, and half of a table's places are empty.
#[derive(Default)]
pub struct Encryptor(HashMap<(TenantId, KeyPath), Box<Cipher>>);

impl Encryptor {
    /// Some are forgotten, or there are the first.
    pub fn keys_changed(&mut self) {
        self.0.clear();
    }

    /// A row of people; `None`: its key is forgotten, and it has to go.
    pub fn encrypt<T: Serialize>(&mut self, tenant: TenantId, keys: &Keys, place: KeyPath, value: &T) -> Option<Bytes> {
        if !keys.any() {
            return Some(plain(value));
        }
        if self.0.len() >= CIPHER_CACHE_MAX && !self.0.contains_key(&(tenant, place)) {
            self.0.clear();
        }
        let cipher = match self.0.entry((tenant, place)) {
            Entry::Occupied(ready) => ready.into_mut(),
            Entry::Vacant(room) => room.insert(Box::new(Cipher::new(&keys.key(place)?))),
        };
        let mut row = Vec::with_capacity(ENCRYPTED_TYPICAL_BYTES);
        row.extend_from_slice(&ENCRYPTED);
        row.extend_from_slice(&place.0.to_be_bytes());
        codec::encode_into(&mut row, value);
        Some(cipher.encrypt(&[], row, ENCRYPTED_HEADER_BYTES))
    }
}

/// A row of nobody.
pub fn plain<T: Serialize>(value: &T) -> Bytes {
    codec::encode_after(&PLAIN, value)
}

/// Opens a tenant's rows, as its keys are at one moment.
pub struct Decryptor {
    keys: Arc<Keys>,
    /// Rows of one conversation come one after another.
    last: RefCell<Option<(KeyPath, Cipher)>>,
}

impl Decryptor {
    /// With these keys.
    pub fn new(keys: Arc<Keys>) -> Self {
        let last = RefCell::default();
        Self { keys, last }
    }

    /// The keys.
    pub fn keys(&self) -> &Keys {
        &self.keys
    }

    /// What a row of a conversation says; `None`: it is forgotten. Those from before the tenant's keys would open for ever.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn decrypt_for<T: DeserializeOwned>(&self, conversation: ConversationId, row: &[u8]) -> io::Result<Option<T>> {
        match self.keys.is_erased(conversation) {
            true => Ok(None),
            false => self.open(row),
        }
    }

    /// What a row says; `None`: it is forgotten.
    ///
    /// # Errors
    /// It is of an unknown format, or damaged.
    pub fn open<T: DeserializeOwned>(&self, row: &[u8]) -> io::Result<Option<T>> {
        let Some(sealed) = row.strip_prefix(&ENCRYPTED) else {
            return read_plain(row).map(Some);
        };
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, "a sealed row without a key");
        let (place, sealed) = sealed.split_first_chunk().ok_or_else(unknown)?;
        let place = KeyPath(u128::from_be_bytes(*place));
        let mut last = self.last.borrow_mut();
        if last.as_ref().is_none_or(|(known, _)| *known != place) {
            *last = self.keys.key(place).map(|key| (place, Cipher::new(&key)));
        }
        let Some((_, cipher)) = &*last else {
            return Ok(None);
        };
        let value = codec::decode(&cipher.open(&[], sealed)?, ROW_VALUE_MAX_BYTES);
        value.map(Some).map_err(io::Error::other)
    }
}

/// What a row of nobody says.
///
/// # Errors
/// It is of an unknown format, or damaged.
pub fn read_plain<T: DeserializeOwned>(row: &[u8]) -> io::Result<T> {
    let value = row
        .strip_prefix(&PLAIN)
        .ok_or_else(|| io::Error::other("a row of an unknown format"))?;
    codec::decode(value, ROW_VALUE_MAX_BYTES).map_err(io::Error::other)
}

/// A file, with all that a key may hang on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileRef {
    /// Its tenant.
    pub tenant: TenantId,
    /// The conversation that it is for.
    pub conversation: ConversationId,
    /// Itself.
    pub file: FileId,
}

#[cfg(test)]
mod tests {
    use routing::command::{COMMAND_SCHEMA, Command, Envelope, Principal};
    use routing::report::{Metrics, RowKey, Subject};
    use routing::state::State;

    use super::*;

    #[test]
    fn rows_open_again_and_refuse_what_they_are_not() {
        let decryptor = Decryptor::new(Arc::default());
        let said = "good day".to_owned();
        assert_eq!(decryptor.open::<String>(&plain(&said)).unwrap(), Some(said));
        for row in [&[9, 9, 9][..], &[0, 9, 0, 0, 0, 0, 1], &[0, 3, 1]] {
            assert!(decryptor.open::<String>(row).is_err());
        }
    }

    #[test]
    fn what_is_older_than_the_keys_is_forgotten_too() {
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
        let decryptor = Decryptor::new(state.tenant(tenant).expect("it is there").keys().clone());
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
    fn rows_of_a_report_keep_their_index() {
        let key = report_key(TenantId(u128::MAX), 900_000, 77, 3);
        assert_eq!(report_index(&key), Some(77));
        assert_eq!(report_index(&key[..20]), None);
        assert!(key < report_key(TenantId(u128::MAX), 1_800_000, 1, 0));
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
