//! The parts of an identity provider's SAML metadata that a sign-in needs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol::login::{LOGIN_TEXT_MAX_BYTES, is_secure_url};
use routing::ids::Millis;
use runtime::clock;
use saml_rs::constants::Binding;
use saml_rs::metadata::{Endpoint, IdpMetadataConfig, generate_idp_metadata};
use saml_rs::{IdpDescriptor, MetadataTrustPolicy, SamlError, SsoEndpoint};
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::public_key::PublicKey;

use super::xml;

/// Each certificate may cost one verification of a response.
const CERTIFICATES_MAX: usize = 10;
const CERTIFICATE_MAX_BYTES: usize = 8 << 10;
const RSA_MIN_BITS: usize = 2_048;
const EXPIRY_WARNING_MS: Millis = 30 * 86_400_000;

/// An identity provider's name, address and signing certificates.
#[derive(Clone, Debug)]
pub(in crate::sso) struct Metadata {
    pub(in crate::sso) entity_id: String,
    /// When the last certificate expires. The metadata is what vouches for a key, so an expired one still verifies.
    pub(in crate::sso) expires_at_ms: Millis,
    sign_in_url: String,
    /// Each is DER in Base64.
    certificates: Vec<String>,
}

impl Metadata {
    /// Reads metadata, or says what is wrong with it. The library's own reader would miss certificates without a `use`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let root = xml::parse(text)?;
        let entities = xml::find_all(&root, "EntityDescriptor");
        let roles = xml::find_all(&root, "IDPSSODescriptor");
        let (&[entity], &[role]) = (entities.as_slice(), roles.as_slice()) else {
            return Err("it must describe exactly one identity provider".to_owned());
        };
        let fits = |text: &&str| !text.trim().is_empty() && text.len() <= LOGIN_TEXT_MAX_BYTES;
        let entity_id = entity.attr("entityID").filter(fits).ok_or("it has no entity ID")?;
        let sign_in_url = xml::find_all(role, "SingleSignOnService")
            .into_iter()
            .find(|service| service.attr("Binding") == Some(Binding::Redirect.urn()))
            .and_then(|service| service.attr("Location"))
            .filter(|url| is_secure_url(url) && SsoEndpoint::redirect(*url).is_ok())
            .ok_or("it has no HTTPS sign-in URL with the HTTP-Redirect binding")?;

        let (mut certificates, mut expires_at_ms) = (Vec::new(), 0);
        let keys = xml::find_all(role, "KeyDescriptor").into_iter();
        for key in keys.filter(|key| key.attr("use") != Some("encryption")) {
            // Any further certificates are those of the issuers.
            let Some(element) = xml::find_all(key, "X509Certificate").into_iter().next() else {
                continue;
            };
            let certificate: String = element.text.split_whitespace().collect();
            if let Some(expiry_ms) = expiry_if_usable(&certificate) {
                expires_at_ms = expiry_ms.max(expires_at_ms);
                certificates.push(certificate);
            }
        }
        if !(1..=CERTIFICATES_MAX).contains(&certificates.len()) {
            return Err(format!(
                "it must have 1 to {CERTIFICATES_MAX} signing certificates with RSA keys of at least {RSA_MIN_BITS} bits"
            ));
        }
        Ok(Self {
            entity_id: entity_id.to_owned(),
            expires_at_ms,
            sign_in_url: sign_in_url.to_owned(),
            certificates,
        })
    }

    /// Returns metadata with only these parts. It drops `WantAuthnRequestsSigned`, which Keycloak always sets.
    pub(super) fn to_xml(&self) -> String {
        generate_idp_metadata(&IdpMetadataConfig {
            entity_id: self.entity_id.clone(),
            signing_certs: self.certificates.clone(),
            single_sign_on_service: vec![Endpoint::new(Binding::Redirect, self.sign_in_url.as_str())],
            ..IdpMetadataConfig::default()
        })
    }

    pub(super) fn descriptor(&self) -> Result<IdpDescriptor, SamlError> {
        // The metadata needs no signature, because it came from an administrator or over HTTPS.
        IdpDescriptor::from_metadata_xml(&self.to_xml(), MetadataTrustPolicy::UnsignedForCompatibility)
    }

    pub(super) fn has_certificates_of(&self, other: &Self) -> bool {
        other.certificates.iter().all(|one| self.certificates.contains(one))
    }

    /// Returns whether no certificate is valid for another 30 days.
    pub(in crate::sso) fn expires_soon(&self) -> bool {
        self.expires_at_ms < clock::now_ms() + EXPIRY_WARNING_MS
    }
}

/// Returns when a certificate expires, or `None` if it is malformed or its key cannot sign a response.
fn expiry_if_usable(encoded: &str) -> Option<Millis> {
    let der = STANDARD.decode(encoded).ok()?;
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    let is_strong = matches!(
        certificate.public_key().parsed(),
        Ok(PublicKey::RSA(key)) if key.modulus.len() * 8 >= RSA_MIN_BITS
    );
    let expiry_s = Millis::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
    (is_strong && der.len() <= CERTIFICATE_MAX_BYTES).then_some(expiry_s.saturating_mul(1_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_metadata_says_what_is_missing() {
        let with_url = |url: &str| {
            let metadata = Metadata {
                entity_id: "urn:idp".to_owned(),
                expires_at_ms: 0,
                sign_in_url: url.to_owned(),
                certificates: vec!["AAAA".to_owned()],
            };
            metadata.to_xml()
        };
        for (text, missing) in [
            ("<html/>".to_owned(), "exactly one identity provider"),
            ("<!DOCTYPE html><html/>".to_owned(), "DOCTYPE"),
            (with_url("http://login.example/sso"), "sign-in URL"),
            (with_url("https://login.example/sso"), "signing certificates"),
        ] {
            let error = Metadata::parse(&text).unwrap_err();
            assert!(error.contains(missing), "{error}");
        }
    }
}
