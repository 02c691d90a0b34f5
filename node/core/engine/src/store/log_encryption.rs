//! The encryption of commands in the Raft log.
//!
//! ```text
//!   schema 4, tenant (16 bytes), nonce (12 bytes), length of the head (4 bytes), head, contents
//! ```
//!
//! A *content* is the text of a message, note or whisper, or a part of a file. The proposer encrypts each one with a
//! fresh random key. The *head* holds those keys and the rest of the command, and is encrypted with the tenant's
//! [log key](routing::platform::keys::Keys::log_key). A replica decrypts both to apply the command. It then copies the content's
//! ciphertext into the row, and stores the content's key under the row's key. Once the log is compacted, destroying the
//! row's key therefore destroys the content.
//!
//! The log key is independent of conversations, so an erasure between the proposal and its application cannot make a
//! command unreadable. The state decides its outcome, and recognizes a retry, from the decrypted command.
//!
//! From log version 2, most messages and read receipts have a cheaper schema (`log_encryption/compact.rs`). Both schemas
//! decode to the same command, so a retry may use either.

mod compact;

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cluster::codec::{self, CodecError};
use cluster::limits::COMMAND_MAX_BYTES;
use foldhash::HashMap;
use parking_lot::RwLock;
use routing::command::{Body, COMMAND_SCHEMA, Command, Envelope, IdempotencyKey};
use routing::conversation::files::Blob;
use routing::event::{EntryKind, Event, TenantEvent};
use routing::ids::TenantId;
use routing::platform::keys::Seed;
use routing::rejection::Rejection;
use routing::state::{MessageEnvelope, State};
use smallvec::SmallVec;

pub use self::compact::Subkeys;
use self::compact::{Encoder, Sealed};
use super::log_codec;
use super::tables::{Cipher, EncryptedContent, NONCE_BYTES, TAG_BYTES};

/// The log version that introduced the compact schema.
pub const COMPACT_SINCE: u16 = 2;

const ENCRYPTED_SCHEMA: u8 = 4;
/// The offset of the head's length.
const LENGTH_AT: usize = 1 + size_of::<u128>() + NONCE_BYTES;
const HEADER_BYTES: usize = LENGTH_AT + size_of::<u32>();

/// The idempotency key, the command without its contents, and the key and encrypted length of each content.
type Head = (Option<IdempotencyKey>, Command, Vec<(Seed, usize)>);

/// Returns whether a command must be encrypted in the log. A new command is, unless it is listed here.
pub fn is_confidential(command: &Command) -> bool {
    // These hold no customer's data. Some of them must work before the tenant has keys, and the others are frequent.
    let is_plain = matches!(
        command,
        Command::PutTenant { .. }
            | Command::InitializeKeys { .. }
            | Command::SetQuotas { .. }
            | Command::DeleteTenant
            | Command::PurgeBefore { .. }
            | Command::ExtendCalendar { .. }
            | Command::ExtendDays { .. }
            | Command::Offer { .. }
            | Command::OfferToMany { .. }
            | Command::ShareRing { .. }
            | Command::Fire { .. }
    );
    !is_plain && !command.is_settings()
}

/// The cipher of a tenant's log key.
pub struct LogCipher {
    tenant: TenantId,
    key: Seed,
    cipher: Cipher,
    compact: OnceLock<Encoder>,
}

impl LogCipher {
    /// Creates the cipher of the tenant's log key.
    pub fn new(tenant: TenantId, key: &Seed) -> Self {
        Self {
            tenant,
            key: *key,
            cipher: Cipher::new(key),
            compact: OnceLock::new(),
        }
    }

    /// Lets [`Self::encode`] use the compact schema. The tenant's shard must have enabled [`COMPACT_SINCE`]. A move
    /// that ends during an upgrade can take the tenant to a shard that has not, which refuses such commands. The cipher
    /// must then be replaced.
    pub fn enable_compact(&self) {
        self.compact.get_or_init(|| Encoder::new(self.tenant, self.key));
    }

    /// Returns whether [`Self::enable_compact`] has been called.
    pub fn is_compact(&self) -> bool {
        self.compact.get().is_some()
    }

    /// Encodes one of the tenant's commands for the log, and encrypts it.
    pub fn encode(&self, key: Option<IdempotencyKey>, command: Command) -> Bytes {
        match self
            .compact
            .get()
            .and_then(|encoder| encoder.encode(key.as_ref(), &command))
        {
            Some(bytes) => bytes,
            None => encode(&self.cipher, self.tenant, key, command),
        }
    }
}

/// A cache of the ciphers of tenants' log keys. A log key never changes, and a tenant's ID is never reused.
#[derive(Default)]
pub struct LogCiphers(RwLock<HashMap<TenantId, Arc<LogCipher>>>);

impl LogCiphers {
    /// Returns the tenant's cipher if it is cached.
    pub fn get(&self, tenant: TenantId) -> Option<Arc<LogCipher>> {
        self.0.read().get(&tenant).cloned()
    }

    /// Caches and returns the cipher of the tenant's log key.
    pub fn insert(&self, tenant: TenantId, key: &Seed) -> Arc<LogCipher> {
        let cipher = Arc::new(LogCipher::new(tenant, key));
        self.0.write().insert(tenant, cipher.clone());
        cipher
    }

    /// Returns the tenant's cipher from the cache or from `state`. Returns `None` if the tenant is unknown or has no
    /// keys.
    pub fn get_or_load(&self, tenant: TenantId, state: &RwLock<State>) -> Option<Arc<LogCipher>> {
        self.get(tenant).or_else(|| {
            let key = cluster::scheduling::read_lock(state).tenant(tenant)?.keys().log_key()?;
            Some(self.insert(tenant, &key))
        })
    }

    /// Removes the tenant's cipher from the cache.
    pub fn remove(&self, tenant: TenantId) {
        self.0.write().remove(&tenant);
    }

    /// Empties the cache.
    pub fn clear(&self) {
        self.0.write().clear();
    }
}

/// A field of a command that is encrypted with a key of its own.
enum Content<'a> {
    Text(&'a mut String),
    File(&'a mut Blob),
}

impl Content<'_> {
    fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::File(part) => &part.0,
        }
    }

    fn take(self) -> Vec<u8> {
        match self {
            Self::Text(text) => std::mem::take(text).into_bytes(),
            Self::File(part) => std::mem::take(&mut part.0).to_vec(),
        }
    }

    /// Returns `None` if a text is not UTF-8.
    fn set(self, bytes: Vec<u8>) -> Option<()> {
        match self {
            Self::Text(text) => *text = String::from_utf8(bytes).ok()?,
            Self::File(part) => part.0 = bytes.into(),
        }
        Some(())
    }
}

/// Visits a command's contents in the order of their events. This list is part of the data format. Text that it omits
/// is encrypted with the head, and again for its row.
fn for_each_content(command: &mut Command, mut visit: impl FnMut(Content<'_>)) {
    let command = match command {
        Command::Transaction(transaction) => match &mut transaction.command {
            Some(command) => command,
            None => return,
        },
        command => command,
    };
    match command {
        Command::AppendFile { content, .. } => return visit(Content::File(content)),
        Command::StoreFile(file) => return visit(Content::File(&mut file.content)),
        _ => {}
    }
    let mut visit_body = |body: &mut Body| visit(Content::Text(&mut body.text));
    match command {
        Command::PostMessage { body, .. }
        | Command::PostNote { body, .. }
        | Command::PostWhisper { body, .. }
        | Command::Mention { body, .. }
        | Command::ReceiveMessage { body, .. }
        | Command::BeginOutbound { body, .. } => visit_body(body),
        Command::StartConversation { message, .. } => message.iter_mut().for_each(visit_body),
        Command::SendEmail(request) => visit_body(&mut request.body),
        Command::StartOutbound(start) => start.message.iter_mut().for_each(visit_body),
        Command::ApplyTurn(turn) => {
            if let Some((_, _, actions)) = &mut turn.owner {
                actions
                    .messages
                    .iter_mut()
                    .chain(&mut actions.note)
                    .for_each(visit_body);
            }
        }
        _ => {}
    }
}

/// Returns the content that an event's row stores, if any.
pub(super) fn content_of(event: &Event) -> Option<&[u8]> {
    match event {
        Event::Entry(entry) => match &entry.kind {
            EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => {
                Some(body.text.as_bytes())
            }
            _ => None,
        },
        Event::FilePart { content, .. } => Some(&content.0),
        _ => None,
    }
}

/// Encodes a command in the schema that can hold any command, and encrypts it. `cipher` is that of the tenant's log key.
pub fn encode(cipher: &Cipher, tenant: TenantId, key: Option<IdempotencyKey>, mut command: Command) -> Bytes {
    let (mut keys, mut contents) = (Vec::new(), SmallVec::<[_; 1]>::new());
    for_each_content(&mut command, |content| {
        let key: Seed = rand::random::<u128>().to_le_bytes();
        let content = content.take();
        keys.push((key, content.len() + TAG_BYTES));
        contents.push(content);
    });
    let head: Head = (key, command, keys);
    let nonce: [u8; NONCE_BYTES] = rand::random();
    codec::with_buffer(|bytes| {
        bytes.push(ENCRYPTED_SCHEMA);
        bytes.extend_from_slice(&tenant.0.to_be_bytes());
        bytes.extend_from_slice(&nonce);
        bytes.resize(HEADER_BYTES, 0);
        codec::encode_into(bytes, &head);
        cipher.encrypt_tail(nonce, &tenant.0.to_be_bytes(), bytes, HEADER_BYTES);
        // A command whose length does not fit is far above the size limit, so it is never proposed.
        let length = u32::try_from(bytes.len() - HEADER_BYTES).unwrap_or(u32::MAX);
        bytes[LENGTH_AT..HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
        for ((key, _), content) in head.2.iter().zip(&contents) {
            let start = bytes.len();
            bytes.extend_from_slice(content);
            Cipher::new(key).encrypt_tail([0; NONCE_BYTES], &[], bytes, start);
        }
        codec::take_bytes(bytes)
    })
}

/// A command from the log.
pub enum Logged<'a> {
    /// A message in the compact schema.
    Message(MessageEnvelope),
    /// Any other command.
    Other(Box<Decoded<'a>>),
}

impl Logged<'_> {
    /// Returns the command's tenant.
    pub fn tenant(&self) -> TenantId {
        match self {
            Self::Message(message) => message.tenant,
            Self::Other(decoded) => decoded.envelope.tenant,
        }
    }

    /// Returns the command, unless it is a [`Self::Message`].
    pub fn other(&self) -> Option<&Command> {
        match self {
            Self::Message(_) => None,
            Self::Other(decoded) => Some(&decoded.envelope.command),
        }
    }

    /// Returns the command with its tenant and idempotency key.
    pub fn into_envelope(self) -> Envelope {
        match self {
            Self::Message(mut message) => message.take_envelope(),
            Self::Other(decoded) => decoded.envelope,
        }
    }
}

/// A command from the log, and the ciphertexts that its rows can reuse.
pub struct Decoded<'a> {
    /// The decrypted command.
    pub envelope: Envelope,
    contents: SmallVec<[EncryptedContent<'a>; 1]>,
}

impl<'a> Decoded<'a> {
    /// Finds the event that stores each of the command's contents among those from position `first` on, and appends
    /// its position and the ciphertext to `found`. No two events get the same ciphertext, even if their texts are
    /// equal, because they must be redactable separately.
    pub fn match_contents(
        &mut self,
        events: &[TenantEvent],
        first: usize,
        found: &mut SmallVec<[(usize, EncryptedContent<'a>); 1]>,
    ) {
        let (mut contents, mut next) = (self.contents.iter(), first);
        for_each_content(&mut self.envelope.command, |content| {
            let stores_it = |position: &usize| content_of(&events[*position].event) == Some(content.as_bytes());
            if let Some((encrypted, position)) = contents.next().zip((next..events.len()).find(stores_it)) {
                found.push((position, *encrypted));
                next = position + 1;
            }
        });
    }

    fn decrypt_contents(mut self: Box<Self>) -> Result<Box<Self>, Rejection> {
        let (mut contents, mut is_intact) = (self.contents.iter(), true);
        for_each_content(&mut self.envelope.command, |content| {
            // A command that is not encrypted still has its contents.
            if let Some(encrypted) = contents.next() {
                is_intact &= encrypted.decrypt().ok().and_then(|bytes| content.set(bytes)).is_some();
            }
        });
        if is_intact { Ok(self) } else { Err(undecryptable()) }
    }
}

/// Decodes a command in any of the log's encodings. `cipher_of` returns the cipher of a tenant's log key.
///
/// The inner result is a rejection if the command cannot be decrypted, for example because its tenant was deleted.
/// Every replica and every build finds the same, so this must not stop a replica.
///
/// # Errors
/// Returns an error if the bytes are malformed, or have a schema, variant or field that this build does not know.
pub fn decode<'a>(
    bytes: &'a [u8],
    subkeys: &mut Subkeys,
    cipher_of: impl FnOnce(TenantId) -> Option<Arc<LogCipher>>,
) -> Result<Result<Logged<'a>, Rejection>, CodecError> {
    if let Some(sealed) = Sealed::of(bytes)? {
        return Ok(sealed.open(subkeys, |tenant| Some(cipher_of(tenant)?.key)));
    }
    let decoded = decode_head(bytes, cipher_of)?.map(Box::new);
    Ok(decoded.and_then(Decoded::decrypt_contents).map(Logged::Other))
}

/// Checks that [`decode`] would succeed, without decrypting any content. Returns the log version that the command needs.
///
/// # Errors
/// Returns the error that [`decode`] would return.
pub fn validate(bytes: &[u8], cipher_of: impl FnOnce(TenantId) -> Option<Arc<LogCipher>>) -> Result<u16, CodecError> {
    if Sealed::of(bytes)?.is_some() {
        return Ok(COMPACT_SINCE);
    }
    // A follower can apply the tenant's keys, and use them, just before the leader does. So a command that cannot be
    // decrypted here is left for the replicas to accept or reject.
    Ok(decode_head(bytes, cipher_of)?.map_or(1, |decoded| decoded.envelope.command.since()))
}

fn decode_head(
    bytes: &[u8],
    cipher_of: impl FnOnce(TenantId) -> Option<Arc<LogCipher>>,
) -> Result<Result<Decoded<'_>, Rejection>, CodecError> {
    let Some(rest) = bytes.strip_prefix(&[ENCRYPTED_SCHEMA]) else {
        let (envelope, contents) = (log_codec::decode(bytes)?, SmallVec::new());
        return Ok(Ok(Decoded { envelope, contents }));
    };
    let (id, rest) = rest.split_first_chunk::<16>().ok_or_else(wrong_length)?;
    let (nonce, rest) = rest.split_first_chunk::<NONCE_BYTES>().ok_or_else(wrong_length)?;
    let (length, rest) = rest.split_first_chunk::<4>().ok_or_else(wrong_length)?;
    let length = u32::from_be_bytes(*length) as usize;
    let (head, mut rest) = rest.split_at_checked(length).ok_or_else(wrong_length)?;
    let tenant = TenantId(u128::from_be_bytes(*id));
    let Some(log) = cipher_of(tenant) else {
        return Ok(Err(Rejection::UnknownTenant));
    };
    cluster::fail_point!("log::undecryptable", |_| Ok(Err(undecryptable())));
    let head = codec::with_buffer(|text| {
        log.cipher.decrypt(*nonce, id, head, text).ok()?;
        Some(codec::decode::<Head>(text, COMMAND_MAX_BYTES))
    });
    let Some((key, mut command, keys)) = head.transpose()? else {
        return Ok(Err(undecryptable()));
    };
    let mut contents = SmallVec::with_capacity(keys.len());
    for (key, length) in keys {
        let (ciphertext, after) = rest.split_at_checked(length).ok_or_else(wrong_length)?;
        contents.push(EncryptedContent { key, ciphertext });
        rest = after;
    }
    let mut expected = 0;
    for_each_content(&mut command, |_| expected += 1);
    if expected != contents.len() || !rest.is_empty() {
        return Err(wrong_length());
    }
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant,
        key,
        command,
    };
    Ok(Ok(Decoded { envelope, contents }))
}

fn wrong_length() -> CodecError {
    CodecError::Malformed("an encrypted command in the Raft log has a wrong length".to_owned())
}

fn undecryptable() -> Rejection {
    Rejection::Invalid {
        what: "command".to_owned(),
        why: "cannot be decrypted with the tenant's log key".to_owned(),
    }
}
