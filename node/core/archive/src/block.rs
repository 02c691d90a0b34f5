//! Compression and encryption of one block: zstd, then AES-128-GCM-SIV.
//!
//! The nonce is fixed, so none is stored. With GCM-SIV, that reveals only whether two blocks with the same key and
//! associated data are equal.
//!
//! Creating a zstd context costs more than compressing a small block. [`BlockEncoder`] and [`BlockDecoder`] each own
//! one, and the free functions use one per thread.

use std::cell::RefCell;
use std::io;

use aes_gcm_siv::aead::{AeadInPlace, KeyInit};
use aes_gcm_siv::{Aes128GcmSiv, Nonce, Tag};
use routing::platform::keys::Seed;
use zstd::bulk::{Compressor, Decompressor};

/// The first bytes of every zstd frame. They are not stored.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const ZSTD_LEVEL: i32 = 6;
const TAG_BYTES: usize = 16;
/// Bounds the allocation that a damaged frame header can cause.
const DECOMPRESSED_MAX_BYTES: usize = u32::MAX as usize;

thread_local! {
    static ENCODER: RefCell<BlockEncoder> = RefCell::default();
    static DECODER: RefCell<BlockDecoder> = RefCell::default();
}

/// Compresses and encrypts blocks with a reusable zstd context.
pub struct BlockEncoder(Compressor<'static>);

impl Default for BlockEncoder {
    fn default() -> Self {
        Self::new()
    }
}

impl BlockEncoder {
    /// Creates an encoder.
    pub fn new() -> Self {
        Self(Compressor::new(ZSTD_LEVEL).expect("zstd fails only if it runs out of memory"))
    }

    /// Compresses a block that holds no personal data, without encrypting it.
    pub fn compress(&mut self, plaintext: &[u8]) -> Vec<u8> {
        let frame = self.0.compress(plaintext);
        let mut frame = frame.expect("zstd fails only if it runs out of memory");
        frame.drain(..ZSTD_MAGIC.len());
        frame
    }

    /// Compresses and encrypts a block. `associated` is authenticated but not stored, and decoding needs the same bytes.
    pub fn encode(&mut self, key: &Seed, associated: &[u8], plaintext: &[u8]) -> Vec<u8> {
        let mut block = self.compress(plaintext);
        let tag = Aes128GcmSiv::new(key.into()).encrypt_in_place_detached(&Nonce::default(), associated, &mut block);
        block.extend_from_slice(&tag.expect("AES-GCM-SIV fails only for inputs over 64 GiB"));
        block
    }
}

/// Decrypts and decompresses blocks with a reusable zstd context.
#[derive(Default)]
pub struct BlockDecoder(Decompressor<'static>);

impl BlockDecoder {
    /// Creates a decoder.
    pub fn new() -> Self {
        Self::default()
    }

    /// Reverses [`BlockEncoder::compress`].
    ///
    /// # Errors
    /// Returns `InvalidData` if the block is not a zstd frame.
    pub fn decompress(&mut self, block: &[u8]) -> io::Result<Vec<u8>> {
        self.decompress_frame(&[&ZSTD_MAGIC[..], block].concat())
    }

    /// Reverses [`BlockEncoder::encode`].
    ///
    /// # Errors
    /// Returns `InvalidData` if the block is damaged, or if the key or the associated data is wrong.
    pub fn decode(&mut self, key: &Seed, associated: &[u8], block: &[u8]) -> io::Result<Vec<u8>> {
        let failed = || invalid("decryption failed: the block is corrupt or the key is wrong");
        let (ciphertext, tag) = block.split_last_chunk::<TAG_BYTES>().ok_or_else(failed)?;
        let mut frame = [&ZSTD_MAGIC[..], ciphertext].concat();
        let text = &mut frame[ZSTD_MAGIC.len()..];
        Aes128GcmSiv::new(key.into())
            .decrypt_in_place_detached(&Nonce::default(), associated, text, &Tag::from(*tag))
            .map_err(|_| failed())?;
        self.decompress_frame(&frame)
    }

    fn decompress_frame(&mut self, frame: &[u8]) -> io::Result<Vec<u8>> {
        let size = Decompressor::upper_bound(frame).filter(|size| *size < DECOMPRESSED_MAX_BYTES);
        let size = size.ok_or_else(|| invalid("the block is not a zstd frame"))?;
        let plaintext = self.0.decompress(frame, size);
        plaintext.map_err(|error| invalid(&error.to_string()))
    }
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// Calls [`BlockEncoder::encode`] with this thread's encoder.
pub fn encode(key: &Seed, associated: &[u8], plaintext: &[u8]) -> Vec<u8> {
    ENCODER.with_borrow_mut(|encoder| encoder.encode(key, associated, plaintext))
}

/// Calls [`BlockEncoder::compress`] with this thread's encoder.
pub fn compress(plaintext: &[u8]) -> Vec<u8> {
    ENCODER.with_borrow_mut(|encoder| encoder.compress(plaintext))
}

/// Calls [`BlockDecoder::decode`] with this thread's decoder.
///
/// # Errors
/// Returns `InvalidData` if the block is damaged, or if the key or the associated data is wrong.
pub fn decode(key: &Seed, associated: &[u8], block: &[u8]) -> io::Result<Vec<u8>> {
    DECODER.with_borrow_mut(|decoder| decoder.decode(key, associated, block))
}

/// Calls [`BlockDecoder::decompress`] with this thread's decoder.
///
/// # Errors
/// Returns `InvalidData` if the block is not a zstd frame.
pub fn decompress(block: &[u8]) -> io::Result<Vec<u8>> {
    DECODER.with_borrow_mut(|decoder| decoder.decompress(block))
}
