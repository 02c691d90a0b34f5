//! Encryption of a node's files with its storage key.
//!
//! Each data directory has its own [`StorageKey`], which the application stores wrapped ([`key_files`]). Data is
//! encrypted as it is written to a file, so peers, backups and state machines never see this format:
//!
//! ```text
//!   magic number (8), salt (16), blocks
//!   block    ciphertext (8 KiB, but less in the last one), tag (16)
//! ```
//!
//! The cipher is AES-256-GCM. Its key is the HMAC-SHA-256 of the random salt and a *context* under the storage key, so no
//! amount of data wears the storage key out. The nonce is the block's number. Blocks can therefore be read in any order,
//! but cannot be moved or cut off unnoticed.
//!
//! The stores' checksums cover the ciphertext. Data that passes them and cannot be decrypted is not damaged, and its
//! error never has a kind that leads to a repair.

pub mod key_files;
#[cfg(test)]
mod tests;

use std::fmt;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::sync::Arc;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;

/// The size of a key.
pub const KEY_BYTES: usize = 32;
/// The number of leading bytes that [`is_encrypted`] needs.
pub const MAGIC_BYTES: usize = 8;
const MAGIC: &[u8; MAGIC_BYTES] = b"kaiwa-e1";
const HEADER_BYTES: usize = MAGIC_BYTES + 16;
const BLOCK_BYTES: usize = 8 << 10;
const TAG_BYTES: usize = 16;
const STORED_BLOCK_BYTES: usize = BLOCK_BYTES + TAG_BYTES;

/// Returns whether the data that begins with `start` is in this format.
pub fn is_encrypted(start: &[u8]) -> bool {
    start.starts_with(MAGIC)
}

fn undecryptable() -> io::Error {
    io::Error::other("the data was encrypted with another key, or was modified")
}

/// A key that encrypts data at rest. Its `Debug` output has only its ID.
#[derive(Clone)]
pub struct StorageKey {
    key: Arc<hmac::Key>,
    id: u64,
}

impl StorageKey {
    /// Creates a key from random bytes.
    pub fn new(bytes: &[u8; KEY_BYTES]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let mut id = [0; 8];
        // No header starts like this, so the ID is no part of a cipher's key.
        id.copy_from_slice(&hmac::sign(&key, b"identifier").as_ref()[..8]);
        Self {
            key: Arc::new(key),
            id: u64::from_be_bytes(id),
        }
    }

    /// Returns 16 hexadecimal digits that identify the key and are no secret.
    pub fn id(&self) -> String {
        format!("{:016x}", self.id)
    }

    /// Encrypts `content`. Only the same `context` decrypts the result.
    pub fn encrypt(&self, context: &[u8], content: &[u8]) -> Vec<u8> {
        let (header, cipher) = self.begin(context);
        let blocks = content.len() / BLOCK_BYTES + 1;
        let mut stored = Vec::with_capacity(HEADER_BYTES + content.len() + blocks * TAG_BYTES);
        stored.extend_from_slice(&header);
        for number in 0..blocks {
            let (rest, start) = (&content[number * BLOCK_BYTES..], stored.len());
            stored.extend_from_slice(&rest[..rest.len().min(BLOCK_BYTES)]);
            cipher.seal(number, &mut stored, start);
        }
        stored
    }

    /// Decrypts the result of [`Self::encrypt`] or the output of a [`Writer`].
    ///
    /// # Errors
    ///
    /// Returns an error if `stored` has another key or context, or was modified.
    pub fn decrypt(&self, context: &[u8], stored: &[u8]) -> io::Result<Vec<u8>> {
        let blocks = Blocks::new(self, context, stored)?;
        blocks.read(stored, 0..blocks.content_bytes())
    }

    /// Returns a new header and its cipher.
    fn begin(&self, context: &[u8]) -> ([u8; HEADER_BYTES], Cipher) {
        let mut header: [u8; HEADER_BYTES] = rand::random();
        header[..MAGIC_BYTES].copy_from_slice(MAGIC);
        (header, self.cipher(&header, context))
    }

    fn cipher(&self, header: &[u8; HEADER_BYTES], context: &[u8]) -> Cipher {
        let mut derivation = hmac::Context::with_key(&self.key);
        derivation.update(header);
        derivation.update(context);
        let key = UnboundKey::new(&AES_256_GCM, derivation.sign().as_ref());
        Cipher(LessSafeKey::new(key.expect("SHA-256 has the size of an AES-256 key")))
    }
}

impl PartialEq for StorageKey {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for StorageKey {}

impl fmt::Debug for StorageKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StorageKey({})", self.id())
    }
}

/// The cipher of the blocks that follow one header.
#[derive(Debug)]
struct Cipher(LessSafeKey);

impl Cipher {
    fn nonce(number: usize) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&(number as u64).to_be_bytes());
        Nonce::assume_unique_for_key(nonce)
    }

    /// Encrypts what `buffer` has from `start`, and appends the tag.
    fn seal(&self, number: usize, buffer: &mut Vec<u8>, start: usize) {
        let tag = self
            .0
            .seal_in_place_separate_tag(Self::nonce(number), Aad::empty(), &mut buffer[start..]);
        buffer.extend_from_slice(tag.expect("AES-GCM fails only for inputs over 64 GiB").as_ref());
    }

    /// Reverses [`Self::seal`].
    fn open(&self, number: usize, buffer: &mut Vec<u8>, start: usize) -> io::Result<()> {
        let opened = self
            .0
            .open_in_place(Self::nonce(number), Aad::empty(), &mut buffer[start..]);
        let length = opened.map_err(|_| undecryptable())?.len();
        buffer.truncate(start + length);
        Ok(())
    }
}

/// Decrypts any part of encrypted data that is in memory or mapped.
#[derive(Debug)]
pub struct Blocks {
    cipher: Cipher,
    content_bytes: usize,
}

impl Blocks {
    /// Reads the header of `stored`.
    ///
    /// # Errors
    ///
    /// Returns an error if `stored` is not encrypted, or has an impossible size.
    pub fn new(key: &StorageKey, context: &[u8], stored: &[u8]) -> io::Result<Self> {
        let parts = stored.split_first_chunk::<HEADER_BYTES>();
        let (header, body) = parts.filter(|_| is_encrypted(stored)).ok_or_else(undecryptable)?;
        let in_last = (body.len() % STORED_BLOCK_BYTES).checked_sub(TAG_BYTES);
        Ok(Self {
            cipher: key.cipher(header, context),
            content_bytes: body.len() / STORED_BLOCK_BYTES * BLOCK_BYTES + in_last.ok_or_else(undecryptable)?,
        })
    }

    /// Returns the size of the decrypted content.
    pub fn content_bytes(&self) -> usize {
        self.content_bytes
    }

    /// Returns a range of the content. `stored` is what [`Self::new`] was given.
    ///
    /// # Errors
    ///
    /// Returns an error if the range exceeds the content, or if one of its blocks cannot be authenticated.
    pub fn read(&self, stored: &[u8], range: Range<usize>) -> io::Result<Vec<u8>> {
        if range.start > range.end || range.end > self.content_bytes {
            return Err(io::Error::other("the range exceeds the encrypted data"));
        }
        // A read up to the end includes the last block even if that is empty, because it proves the size.
        let (first, last) = (range.start / BLOCK_BYTES, range.end / BLOCK_BYTES);
        let (mut content, mut block) = (Vec::with_capacity(range.len()), Vec::new());
        for number in first..=last {
            let (start, position) = (HEADER_BYTES + number * STORED_BLOCK_BYTES, number * BLOCK_BYTES);
            block.clear();
            block.extend_from_slice(&stored[start..stored.len().min(start + STORED_BLOCK_BYTES)]);
            self.cipher.open(number, &mut block, 0)?;
            let end = block.len().min(range.end - position);
            content.extend_from_slice(&block[range.start.saturating_sub(position)..end]);
        }
        Ok(content)
    }
}

/// A writer that encrypts if it has a key, and otherwise passes its input on. Its output is incomplete until
/// [`Self::finish`], and a flush does not write an incomplete block.
pub struct Writer<W> {
    to: W,
    pending: Option<Pending>,
}

struct Pending {
    cipher: Cipher,
    number: usize,
    block: Vec<u8>,
    /// Whether the last block was written, or a write has failed.
    is_closed: bool,
}

impl Pending {
    fn write_block(&mut self, to: &mut dyn Write) -> io::Result<()> {
        let is_last = self.block.len() < BLOCK_BYTES;
        self.is_closed = true;
        self.cipher.seal(self.number, &mut self.block, 0);
        to.write_all(&self.block)?;
        self.block.clear();
        (self.number, self.is_closed) = (self.number + 1, is_last);
        Ok(())
    }
}

impl<W: Write> Writer<W> {
    /// Writes the header to `to`, if there is a key.
    ///
    /// # Errors
    ///
    /// Returns an error if the write fails.
    pub fn new(key: Option<&StorageKey>, context: &[u8], mut to: W) -> io::Result<Self> {
        let Some(key) = key else {
            return Ok(Self { to, pending: None });
        };
        let (header, cipher) = key.begin(context);
        to.write_all(&header)?;
        let pending = Some(Pending {
            cipher,
            number: 0,
            block: Vec::new(),
            is_closed: false,
        });
        Ok(Self { to, pending })
    }

    /// Returns the underlying writer.
    pub fn get_mut(&mut self) -> &mut W {
        &mut self.to
    }

    /// Writes the last block, unless an earlier call has. It neither flushes nor syncs.
    ///
    /// # Errors
    ///
    /// Returns an error if this or an earlier write has failed.
    pub fn finish(&mut self) -> io::Result<()> {
        match &mut self.pending {
            Some(pending) if !pending.is_closed => pending.write_block(&mut self.to),
            Some(pending) if !pending.block.is_empty() => Err(io::Error::other("an earlier write has failed")),
            _ => Ok(()),
        }
    }
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(pending) = &mut self.pending else {
            return self.to.write(bytes);
        };
        if pending.is_closed {
            return Err(io::Error::other("the encrypted file is closed"));
        }
        let count = bytes.len().min(BLOCK_BYTES - pending.block.len());
        pending.block.extend_from_slice(&bytes[..count]);
        if pending.block.len() == BLOCK_BYTES {
            pending.write_block(&mut self.to)?;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Decrypts a stream in order.
pub(crate) struct Reader<R> {
    from: R,
    cipher: Cipher,
    number: usize,
    block: io::Cursor<Vec<u8>>,
    is_last: bool,
}

impl<R: Read> Reader<R> {
    pub(crate) fn new(key: &StorageKey, context: &[u8], mut from: R) -> io::Result<Self> {
        let mut header = [0; HEADER_BYTES];
        from.read_exact(&mut header)?;
        Ok(Self {
            from,
            cipher: key.cipher(&header, context),
            number: 0,
            block: io::Cursor::default(),
            is_last: false,
        })
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let count = self.block.read(to)?;
        if count > 0 || to.is_empty() || self.is_last {
            return Ok(count);
        }
        let mut block = Vec::with_capacity(STORED_BLOCK_BYTES);
        Read::take(&mut self.from, STORED_BLOCK_BYTES as u64).read_to_end(&mut block)?;
        if let Err(error) = self.cipher.open(self.number, &mut block, 0) {
            // A source that ends with a checksum can tell damage from another key.
            io::copy(&mut self.from, &mut io::sink())?;
            return Err(error);
        }
        (self.number, self.is_last) = (self.number + 1, block.len() < BLOCK_BYTES);
        self.block = io::Cursor::new(block);
        self.block.read(to)
    }
}
