//! What the clients for both brokers share: their interface, credentials and TLS settings.

use std::sync::{Arc, LazyLock};

use anyhow::{Context, ensure};
use futures::future::BoxFuture;
use policy::resources::{Secret, Stream};
use routing::ids::TenantId;
use runtime::egress::Egress;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use webhooks::{DeliveryOutcome, OutboundEvent};

/// The media type of a message, in the structured mode of CloudEvents.
pub(crate) const MEDIA_TYPE: &str = "application/cloudevents+json";

static SYSTEM_ROOTS: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

/// A connection to a broker.
pub(crate) trait Publisher: Send + Sync {
    /// Publishes `events` in order, and waits until the broker has stored them.
    fn publish<'a>(&'a self, events: &'a [Arc<OutboundEvent>]) -> BoxFuture<'a, DeliveryOutcome>;
}

/// A stream's settings, with everything else that connecting to its broker needs.
pub(crate) struct Target {
    pub tenant: TenantId,
    pub stream: Stream,
    pub secret: Option<Secret>,
    pub client_key: Option<Secret>,
    pub egress: Egress,
}

impl Target {
    /// Returns the user name and the secret's value. Each is empty if it is not set.
    pub(crate) fn credentials(&self) -> (String, String) {
        let secret = self.secret.as_ref().map(|secret| secret.value.clone());
        (
            self.stream.username.clone().unwrap_or_default(),
            secret.unwrap_or_default(),
        )
    }

    /// Fails unless the stream's secrets may be used with `host`.
    pub(crate) fn check_secrets(&self, host: &str) -> anyhow::Result<()> {
        let mut secrets = self.secret.iter().chain(&self.client_key);
        ensure!(
            secrets.all(|secret| secret.permits(host)),
            "the secret's `hosts` do not include `{host}`"
        );
        Ok(())
    }

    /// Returns the TLS configuration, or `None` for a plaintext stream.
    pub(crate) fn tls(&self) -> anyhow::Result<Option<ClientConfig>> {
        if self.stream.plaintext {
            return Ok(None);
        }
        let roots = match &self.stream.ca_certificate {
            Some(pem) => {
                let mut roots = RootCertStore::empty();
                for certificate in certificates(pem).context("invalid `ca_certificate`")? {
                    roots.add(certificate).context("invalid `ca_certificate`")?;
                }
                roots
            }
            None => SYSTEM_ROOTS.clone(),
        };
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let (Some(chain), Some(key)) = (&self.stream.client_certificate, &self.client_key) else {
            return Ok(Some(builder.with_no_client_auth()));
        };
        let chain = certificates(chain).context("invalid `client_certificate`")?;
        // The parser's error could quote the key.
        let key = PrivateKeyDer::from_pem_slice(key.value.as_bytes()).ok();
        Ok(Some(
            builder.with_client_auth_cert(chain, key.context("invalid `client_key`")?)?,
        ))
    }
}

fn certificates(pem: &str) -> Option<Vec<CertificateDer<'static>>> {
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    parsed.ok().filter(|certificates| !certificates.is_empty())
}
