//! The signature and encryption of WeChat's webhooks.
//!
//! Only safe mode is accepted. In plaintext mode the signature does not cover the body, so anyone who sees one
//! request's URL, for example in a proxy's log, can write as any customer.

use aes::Aes256;
use base64::Engine;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use cbc::cipher::{BlockDecryptMut, KeyIvInit};
use sha1::{Digest, Sha1};

use super::xml;
use crate::inbound::{WebhookError, WebhookRequest};
use crate::json::Lenient;
use crate::{Settings, SettingsError, signature};

const TIMESTAMP_TOLERANCE_SECONDS: u64 = 300;
const BLOCK_BYTES: usize = 16;
/// WeChat pads to the size of the key, not to that of a block.
const PADDING_MAX_BYTES: usize = 32;
/// An EncodingAESKey is 43 random characters, so its last two bits are usually not zero.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

pub(super) struct Envelope {
    token: String,
    key: [u8; 32],
}

impl Envelope {
    pub(super) fn new(settings: &Settings) -> Result<Self, SettingsError> {
        let key = BASE64.decode(settings.required("encoding_aes_key")? + "=").ok();
        let key = key.and_then(|key| key.try_into().ok());
        Ok(Self {
            token: settings.required("token")?,
            key: key.ok_or_else(|| SettingsError::new("encoding_aes_key", "it must be 43 letters and digits"))?,
        })
    }

    /// Checks the signature that covers only the timestamp and the nonce.
    pub(super) fn verify_url(&self, request: &WebhookRequest<'_>) -> Result<(), WebhookError> {
        self.verify(request, "signature", "")
    }

    /// Authenticates and decrypts a message. Returns its XML and the AppID that it is for.
    pub(super) fn open(&self, request: &WebhookRequest<'_>) -> Result<(Vec<u8>, String), WebhookError> {
        let Some(ciphertext) = xml::parse(request.body).and_then(|body| body["Encrypt"].text()) else {
            self.verify_url(request)?;
            return Err(WebhookError::malformed(
                "the message is not encrypted; select safe mode and XML in WeChat's console",
            ));
        };
        self.verify(request, "msg_signature", &ciphertext)?;
        (self.decrypt(&ciphertext))
            .ok_or_else(|| WebhookError::malformed("the message cannot be decrypted; check the EncodingAESKey"))
    }

    fn verify(&self, request: &WebhookRequest<'_>, parameter: &str, ciphertext: &str) -> Result<(), WebhookError> {
        let [timestamp, nonce] = ["timestamp", "nonce"].map(|name| request.parameter(name).unwrap_or_default());
        let is_recent = |seconds: u64| seconds.abs_diff(request.now_ms / 1_000) <= TIMESTAMP_TOLERANCE_SECONDS;
        if !timestamp.parse().is_ok_and(is_recent) {
            return Err(WebhookError::BadSignature);
        }
        let mut parts = [self.token.as_str(), &timestamp, &nonce, ciphertext];
        parts.sort_unstable();
        let expected = hex::encode(Sha1::digest(parts.concat()));
        signature::verify(request.parameter(parameter).as_deref(), &expected)
    }

    /// The plaintext is 16 random bytes, the message's length, the message, the AppID and padding.
    fn decrypt(&self, ciphertext: &str) -> Option<(Vec<u8>, String)> {
        let mut bytes = BASE64.decode(ciphertext.trim()).ok()?;
        let (blocks, []) = bytes.as_chunks_mut::<BLOCK_BYTES>() else {
            return None;
        };
        let mut cipher = cbc::Decryptor::<Aes256>::new_from_slices(&self.key, &self.key[..BLOCK_BYTES]).ok()?;
        blocks
            .iter_mut()
            .for_each(|block| cipher.decrypt_block_mut(block.into()));
        let padding = Some(usize::from(*bytes.last()?)).filter(|length| (1..=PADDING_MAX_BYTES).contains(length))?;
        let (length, rest) = bytes
            .get(BLOCK_BYTES..bytes.len().checked_sub(padding)?)?
            .split_first_chunk()?;
        let (message, app_id) = rest.split_at_checked(u32::from_be_bytes(*length).try_into().ok()?)?;
        Some((message.to_vec(), str::from_utf8(app_id).ok()?.to_owned()))
    }
}
