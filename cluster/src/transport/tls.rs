//! Mutual TLS 1.3 between nodes. Each side presents a certificate that is signed by the cluster's certificate authority
//! (CA) and issued for its node name.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::sockets::Socket;
use crate::transport::NodeId;

/// The paths of the files that a node needs for mutual TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The path of the cluster's CA certificate, in PEM format.
    pub authority: PathBuf,
    /// The path of this node's certificate, in PEM format. It must be issued for the name `node-<id>`.
    pub certificate: PathBuf,
    /// The path of this node's private key, in PEM format.
    pub key: PathBuf,
}

/// An error loading TLS certificates. After a failed reload, the previous certificates remain in use.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file could not be read or does not contain the expected PEM data.
    #[error("{path}: {reason}")]
    File {
        /// The path of the file that failed to load.
        path: String,
        /// A description of the I/O or parse error.
        reason: String,
    },
    /// The certificate was not issued for this node.
    #[error("the certificate is issued for {names:?}, but this node needs one for {wanted}")]
    Name {
        /// The DNS names in the certificate.
        names: Vec<String>,
        /// The name that the certificate must contain, `node-<id>`.
        wanted: String,
    },
    /// The TLS library rejected the files, for example because the key does not match the certificate.
    #[error("invalid TLS configuration: {0}")]
    Unusable(String),
}

impl From<rustls::Error> for TlsError {
    fn from(error: rustls::Error) -> Self {
        Self::Unusable(match error {
            rustls::Error::InconsistentKeys(_) => "the private key does not match the certificate".to_owned(),
            other => other.to_string(),
        })
    }
}

impl TlsError {
    fn file(path: &Path, reason: impl ToString) -> Self {
        Self::File {
            path: path.display().to_string(),
            reason: reason.to_string(),
        }
    }
}

/// A TLS certificate chain and its private key.
pub struct Identity {
    /// The certificate chain, starting with the leaf certificate.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the leaf certificate.
    pub key: PrivateKeyDer<'static>,
    /// The expiry time of the leaf certificate, in seconds since the Unix epoch.
    pub not_after_unix: i64,
}

impl Identity {
    /// Loads a certificate chain and its private key from PEM files.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::File`] if either file cannot be read or does not contain the expected PEM data.
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let chain = certificates(certificate)?;
        let (_, own) = X509Certificate::from_der(&chain[0]).map_err(|error| TlsError::file(certificate, error))?;
        let not_after_unix = own.validity().not_after.timestamp();
        Ok(Self {
            key: PrivateKeyDer::from_pem_file(key).map_err(|error| TlsError::file(key, error))?,
            not_after_unix,
            chain,
        })
    }
}

struct Loaded {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    not_after_unix: i64,
}

/// The reloadable TLS configuration for connections between nodes.
pub(super) struct TlsContext {
    node: NodeId,
    files: TlsFiles,
    loaded: RwLock<Arc<Loaded>>,
}

/// Returns the DNS name that the certificate of `node` must contain, such as `node-7`.
pub fn node_name(node: NodeId) -> String {
    format!("node-{node}")
}

impl TlsContext {
    /// Loads the TLS files and checks that the certificate was issued for `node`.
    pub(super) fn load(node: NodeId, files: &TlsFiles) -> Result<Self, TlsError> {
        let loaded = RwLock::new(Arc::new(read(node, files)?));
        Ok(Self {
            node,
            files: files.clone(),
            loaded,
        })
    }

    /// Reloads the TLS files for future handshakes. Existing connections are not affected.
    pub(super) fn reload(&self) -> Result<(), TlsError> {
        let fresh = Arc::new(read(self.node, &self.files)?);
        *self.loaded.write() = fresh;
        Ok(())
    }

    /// Returns when the certificate expires, in seconds since the Unix epoch.
    pub(super) fn not_after_unix(&self) -> i64 {
        self.loaded.read().not_after_unix
    }

    pub(super) async fn connect(
        &self,
        peer: NodeId,
        tcp: Box<dyn Socket>,
    ) -> std::io::Result<client::TlsStream<Box<dyn Socket>>> {
        let connector = self.loaded.read().connector.clone();
        let name = ServerName::try_from(node_name(peer)).map_err(std::io::Error::other)?;
        connector.connect(name, tcp).await
    }

    pub(super) async fn accept(&self, tcp: Box<dyn Socket>) -> std::io::Result<server::TlsStream<Box<dyn Socket>>> {
        let acceptor = self.loaded.read().acceptor.clone();
        acceptor.accept(tcp).await
    }
}

/// Returns the DNS subject alternative names of the leaf certificate in `chain`.
pub(super) fn names(chain: Option<&[CertificateDer<'_>]>) -> Result<Vec<String>, String> {
    let certificate = chain.and_then(<[_]>::first).ok_or("no certificate was presented")?;
    let (_, certificate) = X509Certificate::from_der(certificate).map_err(|error| error.to_string())?;
    let extension = certificate
        .subject_alternative_name()
        .map_err(|error| error.to_string())?;
    let names = extension
        .map(|extension| extension.value.general_names.as_slice())
        .unwrap_or_default();
    Ok(names
        .iter()
        .filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        })
        .collect())
}

/// Validates a node's TLS files as at startup, and returns when its certificate expires, in seconds since the Unix
/// epoch.
///
/// # Errors
///
/// Returns an error if a file is unreadable or invalid, the key does not match the certificate, or the certificate was
/// not issued for `node`.
pub fn certificate_expiry_unix(node: NodeId, files: &TlsFiles) -> Result<i64, TlsError> {
    Ok(read(node, files)?.not_after_unix)
}

/// Verifies a node's certificate against its own CA file, as a peer with the same file would now.
///
/// # Errors
///
/// Returns an error if a file is unreadable, or if the certificate is from another CA, is outside its validity period or
/// does not allow client authentication.
pub fn verify_chain(files: &TlsFiles) -> Result<(), TlsError> {
    let chain = certificates(&files.certificate)?;
    let mut roots = RootCertStore::empty();
    for authority in certificates(&files.authority)? {
        roots.add(authority)?;
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
        .build()
        .map_err(|error| TlsError::Unusable(error.to_string()))?;
    verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now())?;
    Ok(())
}

fn read(node: NodeId, files: &TlsFiles) -> Result<Loaded, TlsError> {
    let Identity {
        chain,
        key,
        not_after_unix,
    } = Identity::load(&files.certificate, &files.key)?;
    let authorities = certificates(&files.authority)?;
    let names = names(Some(&chain)).map_err(|reason| TlsError::file(&files.certificate, reason))?;
    let wanted = node_name(node);
    if !names.contains(&wanted) {
        return Err(TlsError::Name { names, wanted });
    }

    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority)?;
    }
    let roots = Arc::new(roots);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
        .build()
        .map_err(|error| TlsError::Unusable(error.to_string()))?;
    let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain.clone(), key.clone_key())?;
    // Disable session resumption, so that every handshake after a reload is verified against the new CA.
    server.send_tls13_tickets = 0;
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?;
    client.resumption = Resumption::disabled();
    let (acceptor, connector) = (
        TlsAcceptor::from(Arc::new(server)),
        TlsConnector::from(Arc::new(client)),
    );
    Ok(Loaded {
        acceptor,
        connector,
        not_after_unix,
    })
}

/// Reads all certificates in a PEM file. Fails if there are none.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let found = found.map_err(|error| TlsError::file(path, error))?;
    if found.is_empty() {
        return Err(TlsError::file(path, "the file contains no PEM certificate"));
    }
    Ok(found)
}
