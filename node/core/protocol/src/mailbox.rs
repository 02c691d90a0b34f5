//! The health of an email account's connections.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether a mailbox can receive and send email.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MailboxHealth {
    /// Why email is not being received, or `null` if no failure is known.
    pub receiving: Option<MailboxFailure>,
    /// Why email is not being sent, or `null` if no failure is known.
    pub sending: Option<MailboxFailure>,
    /// The time at which an email was last received, in Unix milliseconds. It can lag by a minute.
    pub last_received_ms: Option<u64>,
    /// The time at which an email was last sent, in Unix milliseconds. It can lag by a minute.
    pub last_sent_ms: Option<u64>,
}

/// An ongoing failure of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MailboxFailure {
    /// The kind of the latest error.
    pub code: MailboxErrorCode,
    /// An English description of the latest error.
    pub reason: String,
    /// The time of the first error since the last success, in Unix milliseconds.
    pub since_ms: u64,
}

/// An error from a mail server or an OAuth provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MailboxError {
    /// The kind of error.
    pub code: MailboxErrorCode,
    /// An English description. It omits the text of the server's response, which can repeat a password.
    pub reason: String,
}

impl fmt::Display for MailboxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl std::error::Error for MailboxError {}

/// The stable code of a mailbox error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MailboxErrorCode {
    /// A server's URL is malformed, or a secret may not be sent to its host.
    InvalidSettings,
    /// The server has a private address that the node setting `egress.allow` does not permit.
    DestinationNotAllowed,
    /// The server cannot be found or reached, or it stopped responding.
    ConnectionFailed,
    /// The server does not offer TLS on this port, or its certificate is not trusted.
    TlsFailed,
    /// The server refused the user name, the password or the access token.
    AuthenticationFailed,
    /// The OAuth grant is missing, expired or revoked. An administrator must sign in again.
    SignInRequired,
    /// The OAuth provider is unavailable, or refused the client ID or secret.
    OauthFailed,
    /// The IMAP folder cannot be opened.
    FolderNotFound,
    /// The server refused a command or sent an invalid response.
    ServerError,
    /// An email could not be imported. It stays on the mail server and is retried.
    ImportFailed,
    /// The mailbox has no IMAP server, and the node does not accept LMTP.
    LmtpDisabled,
    /// The cluster is unavailable.
    Unavailable,
}

impl MailboxErrorCode {
    /// Returns an error with this code.
    pub fn because(self, reason: impl Into<String>) -> MailboxError {
        MailboxError {
            code: self,
            reason: reason.into(),
        }
    }
}
