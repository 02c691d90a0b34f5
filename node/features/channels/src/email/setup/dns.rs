//! The SPF, DKIM and DMARC records of a mailbox.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::service::cpu_slots::CpuSlots;
use policy::resources::EmailService;
use ring::signature::{Ed25519KeyPair, KeyPair};
use routing::ids::TenantId;
use rsa::RsaPrivateKey;
use rsa::pkcs1::{DecodeRsaPrivateKey, EncodeRsaPrivateKey, LineEnding};
use rsa::pkcs8::{DecodePrivateKey, EncodePublicKey, SecretDocument};
use runtime::problem::Problem;
use text::email::with_ascii_domain;

use super::model::{MailboxDnsPurpose, MailboxDnsRecord};
use super::providers;
use crate::email::connection::MailServer;

static KEY_GENERATION: CpuSlots = CpuSlots::new(1);

/// Generates a private key in PKCS #1 PEM format. It is an RSA key, because many receivers do not verify Ed25519.
pub(super) async fn generate_key(tenant: TenantId) -> Result<String, Problem> {
    let generate = || {
        let key = RsaPrivateKey::new(&mut rsa::rand_core::OsRng, 2_048).ok()?;
        Some(key.to_pkcs1_pem(LineEnding::LF).ok()?.as_str().to_owned())
    };
    KEY_GENERATION
        .run(tenant, generate)
        .await?
        .ok_or_else(Problem::internal)
}

/// Returns the domain of an address, in lowercase ASCII.
pub(super) fn domain_of(address: &str) -> String {
    with_ascii_domain(address)
        .rsplit('@')
        .next()
        .unwrap_or_default()
        .to_lowercase()
}

/// Returns the records to publish. `dkim_key` is the mailbox's private key.
pub(super) fn records(settings: &EmailService, dkim_key: Option<&str>) -> Vec<MailboxDnsRecord> {
    let domain = domain_of(&settings.address);
    if providers::by_domain(&domain).is_some() {
        return Vec::new();
    }
    let record = |purpose, name, value| MailboxDnsRecord { purpose, name, value };
    let spf = format!("v=spf1 {} ~all", spf_mechanisms(&settings.smtp));
    let mut records = vec![record(MailboxDnsPurpose::Spf, domain.clone(), spf)];
    if let Some((dkim, (algorithm, key))) = settings.dkim.as_ref().zip(dkim_key.and_then(public_key)) {
        let name = format!("{}._domainkey.{}", dkim.selector, dkim.domain);
        records.push(record(
            MailboxDnsPurpose::Dkim,
            name,
            format!("v=DKIM1; k={algorithm}; p={key}"),
        ));
    }
    // A stricter policy could block the domain's other senders, which are not known here.
    records.push(record(
        MailboxDnsPurpose::Dmarc,
        format!("_dmarc.{domain}"),
        "v=DMARC1; p=none".to_owned(),
    ));
    records
}

fn spf_mechanisms(smtp: &str) -> String {
    let host = MailServer::parse(smtp, false)
        .map(|server| server.host)
        .unwrap_or_default();
    match providers::by_smtp_host(&host) {
        Some(provider) => format!("include:{}", provider.spf),
        None if host.contains('.') && host.parse::<IpAddr>().is_err() => format!("mx a:{host}"),
        // The address of an internal relay is not the one that receivers see.
        None => "mx".to_owned(),
    }
}

/// Returns the `k` and `p` tags for a private key (RFC 6376, section 3.6.1, and RFC 8463).
fn public_key(private: &str) -> Option<(&'static str, String)> {
    let private = private.trim();
    if let Ok(key) = RsaPrivateKey::from_pkcs1_pem(private).or_else(|_| RsaPrivateKey::from_pkcs8_pem(private)) {
        return Some(("rsa", STANDARD.encode(key.to_public_key().to_public_key_der().ok()?)));
    }
    let pair = match SecretDocument::from_pem(private) {
        Ok((_, document)) => Ed25519KeyPair::from_pkcs8_maybe_unchecked(document.as_bytes()),
        Err(_) => Ed25519KeyPair::from_seed_unchecked(&STANDARD.decode(private).ok()?),
    };
    Some(("ed25519", STANDARD.encode(pair.ok()?.public_key())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn records_follow_the_provider_and_the_key() {
        let values = |address: &str| {
            let dkim = json!({"domain": "shop.example", "selector": "one", "secret": "key"});
            let settings = json!({"address": address, "smtp": "smtps://smtp.gmail.com", "dkim": dkim});
            let found = records(
                &serde_json::from_value(settings).unwrap(),
                Some(&STANDARD.encode([0; 32])),
            );
            found
                .iter()
                .map(|record| format!("{} {}", record.name, record.value))
                .collect::<Vec<_>>()
        };
        let expected = [
            "shop.example v=spf1 include:_spf.google.com ~all",
            "one._domainkey.shop.example v=DKIM1; k=ed25519; p=O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik=",
            "_dmarc.shop.example v=DMARC1; p=none",
        ];
        assert_eq!(values("support@Shop.example"), expected);
        assert!(values("shop@gmail.com").is_empty());
    }
}
