//! DKIM signing (RFC 6376 and RFC 8463).

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lettre::message::dkim::{
    DkimCanonicalization, DkimCanonicalizationType, DkimConfig, DkimSigningAlgorithm, DkimSigningKey,
};
use lettre::message::header::HeaderName;
use policy::resources::Dkim;
use rsa::RsaPrivateKey;
use rsa::pkcs1::{EncodeRsaPrivateKey, LineEnding};
use rsa::pkcs8::{ObjectIdentifier, PrivateKeyInfo, SecretDocument};

/// The signed headers. Listing one that is absent prevents it from being added (RFC 6376, section 5.4).
const SIGNED_HEADERS: [&str; 13] = [
    "From",
    "Reply-To",
    "To",
    "Cc",
    "Subject",
    "Date",
    "Message-ID",
    "In-Reply-To",
    "References",
    "MIME-Version",
    "Content-Type",
    "Auto-Submitted",
    "List-Unsubscribe",
];
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");

/// Returns the signing settings for a private `key`: PKCS #8 or PKCS #1 in PEM, or an Ed25519 seed in Base64.
///
/// A signed message must set `Content-Type` on its builder. lettre does not see the headers of a MIME part.
pub(super) fn config(dkim: &Dkim, key: &str) -> anyhow::Result<DkimConfig> {
    let key = signing_key(key.trim()).context("the DKIM key is not an unencrypted RSA or Ed25519 private key")?;
    // lettre refolds the signature header after signing, which only relaxed canonicalization tolerates.
    let relaxed = DkimCanonicalization {
        header: DkimCanonicalizationType::Relaxed,
        body: DkimCanonicalizationType::Relaxed,
    };
    let headers = SIGNED_HEADERS.map(HeaderName::new_from_ascii_str).into();
    Ok(DkimConfig::new(
        dkim.selector.clone(),
        dkim.domain.clone(),
        key,
        headers,
        relaxed,
    ))
}

fn signing_key(key: &str) -> Option<DkimSigningKey> {
    use DkimSigningAlgorithm::{Ed25519, Rsa};
    let document = match SecretDocument::from_pem(key) {
        Ok(("PRIVATE KEY", document)) => document,
        Ok(_) => return DkimSigningKey::new(key, Rsa).ok(),
        Err(_) => return DkimSigningKey::new(key, Ed25519).ok(),
    };
    let info = PrivateKeyInfo::try_from(document.as_bytes()).ok()?;
    if info.algorithm.oid == ED25519 {
        // The seed is wrapped in an octet string (RFC 8410, section 7).
        let seed = info.private_key.strip_prefix(&[0x04, 32])?;
        return DkimSigningKey::new(&STANDARD.encode(seed), Ed25519).ok();
    }
    let pem = RsaPrivateKey::try_from(info).ok()?.to_pkcs1_pem(LineEnding::LF).ok()?;
    DkimSigningKey::new(&pem, Rsa).ok()
}
