//! The password or access token with which a mailbox signs in to a mail server.

use std::time::Duration;

use policy::resources::{EmailService, OAuthProvider};
use protocol::mailbox::{MailboxError, MailboxErrorCode as Code};
use tokio::time::timeout;

use super::connection::{MailServer, secret_for};
use super::oauth::OAuthClient;
use crate::Account;

/// The time limit for connecting, negotiating TLS and authenticating.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// The proof of identity for one connection.
pub(super) enum Credential {
    None,
    Password(String),
    /// An access token for the SASL mechanism XOAUTH2.
    Bearer(String),
}

/// The source of a mailbox's credentials for one server.
pub(super) enum CredentialSource {
    None,
    Password(String),
    OAuth(Box<OAuthClient>),
}

impl CredentialSource {
    /// Fails if the credentials may not be sent to the server at `url`.
    pub(super) fn new(settings: &EmailService, account: &Account, url: &str) -> Result<Self, MailboxError> {
        match (&settings.oauth, &settings.password) {
            (Some(oauth), _) => {
                if !is_provider_host(oauth.provider, &MailServer::parse(url, true)?.host) {
                    return Err(Code::InvalidSettings
                        .because("this OAuth provider's tokens are sent only to its own mail servers"));
                }
                Ok(Self::OAuth(Box::new(OAuthClient::new(settings, account)?)))
            }
            (None, Some(name)) => Ok(Self::Password(secret_for(account, name, url)?)),
            (None, None) => Ok(Self::None),
        }
    }

    /// Calls `open` with a credential. If the server refuses an access token, tries once more with a new one, which
    /// also reveals a revoked grant.
    pub(super) async fn connect<T, F>(&self, open: impl Fn(Credential) -> F) -> Result<T, MailboxError>
    where
        F: Future<Output = Result<T, MailboxError>>,
    {
        let credential = match self {
            Self::None => Credential::None,
            Self::Password(password) => Credential::Password(password.clone()),
            Self::OAuth(client) => {
                let token = client.access_token(None).await?;
                match with_timeout(open(Credential::Bearer(token.clone()))).await {
                    Err(error) if error.code == Code::AuthenticationFailed => {}
                    result => return result,
                }
                Credential::Bearer(client.access_token(Some(&token)).await?)
            }
        };
        with_timeout(open(credential)).await
    }
}

async fn with_timeout<T>(attempt: impl Future<Output = Result<T, MailboxError>>) -> Result<T, MailboxError> {
    // A server that expects implicit TLS never greets a plaintext client.
    let reason = "the mail server is not responding; check that the port matches the kind of TLS";
    let result = timeout(OPEN_TIMEOUT, attempt).await;
    result.map_err(|_| Code::ConnectionFailed.because(reason))?
}

fn is_provider_host(provider: OAuthProvider, host: &str) -> bool {
    let suffixes: &[&str] = match provider {
        OAuthProvider::Google => &[".gmail.com", ".googlemail.com"],
        OAuthProvider::Microsoft => &[".office365.com", ".office.com", ".outlook.com"],
        OAuthProvider::Custom => return true,
    };
    suffixes.iter().any(|suffix| host.ends_with(suffix))
}
