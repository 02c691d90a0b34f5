//! The places that a wrapping key can come from. Each is asked again for every operation.

use std::fmt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::storage::encryption::StorageKey;
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client};
use serde_json::{Value, json};
use tokio::fs;
use tokio::process::Command;

use super::{Key, version};

/// The time limit for a command, and for a request to a key service.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Where a wrapping key is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// A file with 32 bytes as base64.
    File(PathBuf),
    /// A program that prints 32 bytes as base64, and its arguments.
    Command(String, Vec<String>),
    /// A key that never leaves OpenBao or Vault.
    Transit(Transit),
}

/// A key in a Transit secrets engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transit {
    /// The engine's URL without a trailing slash, such as `https://vault.example:8200/v1/transit`.
    pub url: String,
    /// The key's name.
    pub key: String,
    /// The file that holds the token.
    pub token_file: PathBuf,
    /// A PEM file with certificate authorities that are trusted beside the system's.
    pub ca_file: Option<PathBuf>,
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "the file {}", path.display()),
            // The arguments may hold a credential.
            Self::Command(program, _) => write!(f, "the command {program}"),
            Self::Transit(transit) => write!(f, "the key {} at {}", transit.key, transit.url),
        }
    }
}

/// What wraps and unwraps.
enum Wrapper<'a> {
    Local(StorageKey),
    Remote(&'a Transit),
}

impl KeySource {
    async fn wrapper(&self) -> Result<Wrapper<'_>> {
        let text = match self {
            Self::File(path) => fs::read(path).await?,
            Self::Command(program, arguments) => output_of(program, arguments).await?,
            Self::Transit(transit) => return Ok(Wrapper::Remote(transit)),
        };
        let bytes = STANDARD.decode(text.trim_ascii()).ok();
        let key = bytes.and_then(|bytes| Key::try_from(bytes).ok());
        let key = key.context("expected 32 bytes as base64, such as the output of `openssl rand -base64 32`")?;
        Ok(Wrapper::Local(StorageKey::new(&key)))
    }

    pub(super) async fn wrap(&self, purpose: &[u8], key: &Key) -> Result<String> {
        match self.wrapper().await? {
            Wrapper::Local(local) => {
                let ciphertext = STANDARD.encode(local.encrypt(purpose, key));
                Ok(format!("key:{} {ciphertext}", local.id()))
            }
            Wrapper::Remote(transit) => {
                let body = json!({ "plaintext": STANDARD.encode([purpose, key.as_slice()].concat()) });
                let ciphertext = transit.call("encrypt", body, "ciphertext").await?;
                // It has the form `vault:v2:…`.
                let number = ciphertext.split(':').nth(1).context("the ciphertext has no version")?;
                Ok(format!("transit:{}:{number} {ciphertext}", transit.key))
            }
        }
    }

    pub(super) async fn unwrap_key(&self, purpose: &[u8], wrapped: &str) -> Result<Key> {
        let (_, ciphertext) = wrapped.split_once(' ').context("the wrapped key is malformed")?;
        let bytes = match self.wrapper().await? {
            Wrapper::Local(local) => {
                let own = format!("key:{}", local.id());
                ensure!(own == version(wrapped), "it has the key `{own}`");
                local.decrypt(purpose, &STANDARD.decode(ciphertext)?)?
            }
            Wrapper::Remote(transit) => {
                let body = json!({ "ciphertext": ciphertext });
                let plaintext = STANDARD.decode(transit.call("decrypt", body, "plaintext").await?)?;
                let key = plaintext.strip_prefix(purpose);
                key.context("the key has another purpose")?.to_vec()
            }
        };
        Key::try_from(bytes).ok().context("the key has the wrong size")
    }
}

async fn output_of(program: &str, arguments: &[String]) -> Result<Vec<u8>> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(TIMEOUT, command.output()).await;
    let output = output.context("it did not end in time")??;
    let complaint = String::from_utf8_lossy(&output.stderr);
    let reason = complaint.trim().lines().last().unwrap_or_default();
    ensure!(output.status.success(), "it failed with {}: {reason}", output.status);
    Ok(output.stdout)
}

impl Transit {
    /// Returns a field of the response's `data`.
    async fn call(&self, operation: &str, body: Value, field: &str) -> Result<String> {
        let token = fs::read_to_string(&self.token_file).await;
        let token = token.with_context(|| format!("cannot read {}", self.token_file.display()))?;
        // A redirect would take the token to another server.
        let mut client = Client::builder().timeout(TIMEOUT).redirect(Policy::none());
        if let Some(file) = &self.ca_file {
            let pem = fs::read(file).await;
            let pem = pem.with_context(|| format!("cannot read {}", file.display()))?;
            for certificate in Certificate::from_pem_bundle(&pem)? {
                client = client.add_root_certificate(certificate);
            }
        }
        let request = client.build()?.post(format!("{}/{operation}/{}", self.url, self.key));
        let request = request.header("X-Vault-Token", token.trim()).json(&body);
        let response = request.send().await.context("the key service is unreachable")?;
        let status = response.status();
        let reply: Value = response.json().await.unwrap_or_default();
        let errors = &reply["errors"];
        ensure!(status.is_success(), "the key service answered {status}: {errors}");
        let text = reply["data"][field].as_str().map(str::to_owned);
        text.with_context(|| format!("the key service's response has no `{field}`"))
    }
}
