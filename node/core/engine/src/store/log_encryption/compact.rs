//! The compact schema, in which log version 2 stores the messages and read receipts of customers and assignees.
//!
//! ```text
//!   command    schema 6, tenant (16 bytes), salt (16), counter (4), plaintext encrypted with AES-128-GCM, tag (16)
//!   plaintext  text, media type, customer ID, fields
//!   fields     conversation (16), agent (16), epoch or seq (8), the key's instance (8) and number (8),
//!              length of the media type (1), length of the customer ID (1), flags (1)
//! ```
//!
//! Numbers are big-endian, and what a command lacks is empty or zero. The text comes first, so that the decrypted buffer
//! becomes the message's text without a copy.
//!
//! # Keys
//!
//! AES-GCM needs no key schedule per command, but its nonces must never repeat. Each proposer therefore draws a random
//! salt, derives a *subkey* from it and the tenant's log key, and counts the commands that it encrypts with that subkey.
//! The counter exists only in memory, together with the salt, so a restart leads to a new subkey.
//!
//! The text has no key of its own. Every replica delivers and indexes it, and decrypting it separately would cost more
//! than encrypting it together with its row.
//!
//! # Validation
//!
//! Every replica rejects a command that it cannot decrypt or parse, so the leader checks only its length. The layout must
//! therefore never change. An extension needs another schema.

use std::collections::hash_map::Entry;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cluster::codec::CodecError;
use foldhash::HashMap;
use parking_lot::RwLock;
use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use routing::command::{Author, Body, COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal, Reader};
use routing::ids::{AgentId, ConversationId, CustomerId, Epoch, TenantId};
use routing::platform::keys::Seed;
use routing::rejection::Rejection;
use routing::state::MessageEnvelope;
use sha2::{Digest, Sha256};

use super::{Decoded, Logged, undecryptable, wrong_length};
use crate::store::tables::{NONCE_BYTES, TAG_BYTES};

pub(super) const SCHEMA: u8 = 6;
const HEADER_BYTES: usize = 1 + 16 + 16 + 4;
const FIELDS_BYTES: usize = 16 + 16 + 8 + 8 + 8 + 3;

/// The flag of a read receipt.
const IS_RECEIPT: u8 = 1;
/// The flag of a command whose author or reader is an agent instead of the customer.
const BY_AGENT: u8 = 2;
/// The flag of a command with an idempotency key, which belongs to the author or reader.
const HAS_KEY: u8 = 4;

/// The number of commands after which a proposer changes its subkey. It keeps the data under one key far below the
/// limits of AES-GCM.
const COMMANDS_PER_SUBKEY: u64 = 1 << 20;
/// The number of subkeys that a replica caches.
const SUBKEYS_MAX: usize = 4_096;

fn derive_subkey(log_key: &Seed, tenant: TenantId, salt: u128) -> Box<LessSafeKey> {
    let hash = Sha256::new()
        .chain_update(log_key)
        .chain_update(b"subkey")
        .chain_update(tenant.0.to_be_bytes())
        .chain_update(salt.to_be_bytes());
    let hash: [u8; 32] = hash.finalize().into();
    let key = UnboundKey::new(&AES_128_GCM, &hash[..16]).expect("an AES-128 key has 16 bytes");
    Box::new(LessSafeKey::new(key))
}

fn nonce(counter: [u8; 4]) -> Nonce {
    let mut nonce = [0; NONCE_BYTES];
    nonce[..4].copy_from_slice(&counter);
    Nonce::assume_unique_for_key(nonce)
}

/// A proposer's subkey.
struct Subkey {
    salt: u128,
    key: Box<LessSafeKey>,
    /// The next unused counter.
    used: AtomicU64,
}

impl Subkey {
    fn new(log_key: &Seed, tenant: TenantId, salt: u128) -> Self {
        let (key, used) = (derive_subkey(log_key, tenant, salt), AtomicU64::new(0));
        Self { salt, key, used }
    }

    /// Returns a counter that no other call returns, or `None` if the subkey is used up.
    fn next_counter(&self) -> Option<[u8; 4]> {
        let counter = self.used.fetch_add(1, Ordering::Relaxed);
        (counter < COMMANDS_PER_SUBKEY).then_some((counter as u32).to_be_bytes())
    }
}

/// Encodes one tenant's commands on any thread.
pub(super) struct Encoder {
    tenant: TenantId,
    subkey: RwLock<Subkey>,
    log_key: Seed,
}

impl Encoder {
    pub(super) fn new(tenant: TenantId, log_key: Seed) -> Self {
        let subkey = RwLock::new(Subkey::new(&log_key, tenant, rand::random()));
        Self {
            tenant,
            subkey,
            log_key,
        }
    }

    /// Encodes and encrypts a command, or returns `None` if this schema cannot represent it.
    pub(super) fn encode(&self, key: Option<&IdempotencyKey>, command: &Command) -> Option<Bytes> {
        let mut bytes = lay_out(key, command)?;
        let (header, plaintext) = bytes.split_at_mut(HEADER_BYTES);
        let tag = loop {
            let subkey = self.subkey.read();
            if let Some(counter) = subkey.next_counter() {
                header[0] = SCHEMA;
                header[1..17].copy_from_slice(&self.tenant.0.to_be_bytes());
                header[17..33].copy_from_slice(&subkey.salt.to_be_bytes());
                header[33..].copy_from_slice(&counter);
                let sealed = subkey
                    .key
                    .seal_in_place_separate_tag(nonce(counter), Aad::empty(), plaintext);
                break sealed.expect("AES-GCM fails only for inputs over 64 GiB");
            }
            drop(subkey);
            *self.subkey.write() = Subkey::new(&self.log_key, self.tenant, rand::random());
        };
        bytes.extend_from_slice(tag.as_ref());
        Some(bytes.into())
    }
}

/// Returns a command's plaintext, with room for the header before it and capacity for the tag.
fn lay_out(key: Option<&IdempotencyKey>, command: &Command) -> Option<Vec<u8>> {
    let (mut flags, conversation, agent, epoch_or_seq, media_type, text) = match command {
        Command::PostMessage {
            conversation,
            author,
            body,
        } => {
            let (agent, epoch) = match author {
                Author::Customer => (None, 0),
                Author::Agent { agent, epoch } => (Some(*agent), epoch.0),
                _ => return None,
            };
            (
                0,
                *conversation,
                agent,
                epoch,
                body.media_type.as_str(),
                body.text.as_str(),
            )
        }
        Command::MarkRead {
            conversation,
            reader,
            seq,
        } => {
            let agent = match reader {
                Reader::Customer => None,
                Reader::Agent(agent) => Some(*agent),
                Reader::Provider | Reader::Device | Reader::Inbox(_) => return None,
            };
            (IS_RECEIPT, *conversation, agent, *seq, "", "")
        }
        _ => return None,
    };
    let customer = match key.map(|key| &key.principal) {
        None => "",
        Some(Principal::Customer(customer)) if agent.is_none() => customer.0.as_str(),
        Some(Principal::Agent(caller)) if agent == Some(*caller) => "",
        Some(_) => return None,
    };
    flags |= agent.map_or(0, |_| BY_AGENT) | key.map_or(0, |_| HAS_KEY);
    let (instance, number) = key.map_or((0, 0), |key| (key.instance, key.number));
    let lengths = [u8::try_from(media_type.len()).ok()?, u8::try_from(customer.len()).ok()?];

    let strings_bytes = text.len() + media_type.len() + customer.len();
    let mut bytes: Vec<u8> = Vec::with_capacity(HEADER_BYTES + strings_bytes + FIELDS_BYTES + TAG_BYTES);
    bytes.resize(HEADER_BYTES, 0);
    for string in [text, media_type, customer] {
        bytes.extend_from_slice(string.as_bytes());
    }
    for id in [conversation.0, agent.map_or(0, |agent| agent.0)] {
        bytes.extend_from_slice(&id.to_be_bytes());
    }
    for field in [epoch_or_seq, instance, number] {
        bytes.extend_from_slice(&field.to_be_bytes());
    }
    bytes.extend_from_slice(&lengths);
    bytes.push(flags);
    Some(bytes)
}

/// The unencrypted fields of a command, and its ciphertext with the tag.
pub(super) struct Sealed<'a> {
    tenant: TenantId,
    salt: u128,
    counter: [u8; 4],
    ciphertext: &'a [u8],
}

impl<'a> Sealed<'a> {
    /// Splits a command. Returns `None` if it has another schema.
    pub(super) fn of(bytes: &'a [u8]) -> Result<Option<Self>, CodecError> {
        let Some(rest) = bytes.strip_prefix(&[SCHEMA]) else {
            return Ok(None);
        };
        let (tenant, rest) = rest.split_first_chunk::<16>().ok_or_else(wrong_length)?;
        let (salt, rest) = rest.split_first_chunk::<16>().ok_or_else(wrong_length)?;
        let (counter, ciphertext) = rest.split_first_chunk::<4>().ok_or_else(wrong_length)?;
        if ciphertext.len() < FIELDS_BYTES + TAG_BYTES {
            return Err(wrong_length());
        }
        Ok(Some(Self {
            tenant: TenantId(u128::from_be_bytes(*tenant)),
            salt: u128::from_be_bytes(*salt),
            counter: *counter,
            ciphertext,
        }))
    }

    /// Decrypts and parses the command. `log_key_of` is called only if `subkeys` lacks the command's subkey.
    pub(super) fn open(
        &self,
        subkeys: &mut Subkeys,
        log_key_of: impl FnOnce(TenantId) -> Option<Seed>,
    ) -> Result<Logged<'a>, Rejection> {
        if subkeys.0.len() >= SUBKEYS_MAX {
            subkeys.clear();
        }
        let key = match subkeys.0.entry((self.tenant, self.salt)) {
            Entry::Occupied(cached) => cached.into_mut(),
            Entry::Vacant(missing) => {
                let log_key = log_key_of(self.tenant).ok_or(Rejection::UnknownTenant)?;
                missing.insert(derive_subkey(&log_key, self.tenant, self.salt))
            }
        };
        cluster::fail_point!("log::undecryptable", |_| Err(undecryptable()));
        let mut plaintext = self.ciphertext.to_vec();
        let opened = key.open_in_place(nonce(self.counter), Aad::empty(), &mut plaintext);
        let length = opened.map_err(|_| undecryptable())?.len();
        plaintext.truncate(length);
        parse(self.tenant, plaintext).ok_or_else(undecryptable)
    }
}

/// A replica's cache of proposers' subkeys, by tenant and salt.
#[derive(Default)]
pub struct Subkeys(HashMap<(TenantId, u128), Box<LessSafeKey>>);

impl Subkeys {
    /// Empties the cache. Call this when a tenant leaves the state, so that all replicas reject its commands alike.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}

fn parse<'a>(tenant: TenantId, mut plaintext: Vec<u8>) -> Option<Logged<'a>> {
    let [media_type_bytes, customer_bytes, flags] = pop::<3>(&mut plaintext)?;
    let number = u64::from_be_bytes(pop(&mut plaintext)?);
    let instance = u64::from_be_bytes(pop(&mut plaintext)?);
    let epoch_or_seq = u64::from_be_bytes(pop(&mut plaintext)?);
    let agent = AgentId(u128::from_be_bytes(pop(&mut plaintext)?));
    let conversation = ConversationId(u128::from_be_bytes(pop(&mut plaintext)?));
    let customer = CustomerId(pop_string(&mut plaintext, customer_bytes)?);
    let media_type = pop_string(&mut plaintext, media_type_bytes)?;
    if flags > (IS_RECEIPT | BY_AGENT | HAS_KEY) {
        return None;
    }
    let agent = (flags & BY_AGENT != 0).then_some(agent);
    let key = (flags & HAS_KEY != 0).then(|| IdempotencyKey {
        principal: agent.map_or(Principal::Customer(customer), Principal::Agent),
        instance,
        number,
    });
    if flags & IS_RECEIPT != 0 {
        let command = Command::MarkRead {
            conversation,
            reader: agent.map_or(Reader::Customer, Reader::Agent),
            seq: epoch_or_seq,
        };
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant,
            key,
            command,
        };
        let contents = Default::default();
        return Some(Logged::Other(Box::new(Decoded { envelope, contents })));
    }
    let (epoch, text) = (Epoch(epoch_or_seq), String::from_utf8(plaintext).ok()?);
    Some(Logged::Message(MessageEnvelope {
        tenant,
        key,
        conversation,
        author: agent.map_or(Author::Customer, |agent| Author::Agent { agent, epoch }),
        body: Body { media_type, text },
    }))
}

/// Removes and returns the last `N` bytes.
fn pop<const N: usize>(bytes: &mut Vec<u8>) -> Option<[u8; N]> {
    let last = *bytes.last_chunk::<N>()?;
    bytes.truncate(bytes.len() - N);
    Some(last)
}

/// Removes and returns the last `length` bytes, which must be UTF-8.
fn pop_string(bytes: &mut Vec<u8>, length: u8) -> Option<String> {
    let start = bytes.len().checked_sub(usize::from(length))?;
    let string = str::from_utf8(&bytes[start..]).ok()?.to_owned();
    bytes.truncate(start);
    Some(string)
}

#[cfg(test)]
mod tests;
