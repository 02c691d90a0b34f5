//! AES-128-GCM-SIV (RFC 8452) behind functions that are not generic.
//!
//! Generic code is compiled with the settings of the crate that uses it, where a debug build encrypts only about 2 MB/s.
//! The workspace optimizes this crate in every profile.
//!
//! # Example
//!
//! ```
//! let (key, mut data) = (gcm_siv::Key::new(&[7; 16]), *b"hello");
//! let tag = key.encrypt([0; 12], b"", &mut data).unwrap();
//! key.decrypt([0; 12], b"", &mut data, tag).unwrap();
//! assert_eq!(&data, b"hello");
//! ```
//!
//! # Out of scope
//!
//! The `engine` crate chooses keys and nonces.

use aes::Aes128Enc;
use aes_gcm_siv::AesGcmSiv;
use aes_gcm_siv::aead::{AeadInPlace, Error, KeyInit};

/// An expanded key. The mode never decrypts a block, so the key schedule for decryption is left out.
#[derive(Clone)]
pub struct Key(AesGcmSiv<Aes128Enc>);

impl Key {
    /// Expands a 128-bit key.
    #[inline(never)]
    pub fn new(key: &[u8; 16]) -> Self {
        Self(Aes128Enc::new(key.into()).into())
    }

    /// Encrypts `data` in place, and returns the tag that authenticates it and `aad`.
    ///
    /// # Errors
    ///
    /// Fails if an input exceeds 64 GiB.
    #[inline(never)]
    pub fn encrypt(&self, nonce: [u8; 12], aad: &[u8], data: &mut [u8]) -> Result<[u8; 16], Error> {
        Ok(self.0.encrypt_in_place_detached(&nonce.into(), aad, data)?.into())
    }

    /// Decrypts `data` in place.
    ///
    /// # Errors
    ///
    /// Fails if `tag` does not authenticate `data` and `aad`.
    #[inline(never)]
    pub fn decrypt(&self, nonce: [u8; 12], aad: &[u8], data: &mut [u8], tag: [u8; 16]) -> Result<(), Error> {
        self.0.decrypt_in_place_detached(&nonce.into(), aad, data, &tag.into())
    }
}
