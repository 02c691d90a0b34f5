//! Sends email to a tenant's SMTP server. lettre's transport is not used, because it resolves the host itself, gives up
//! at the first refused recipient, and does not tell at which step it failed.

#[cfg(test)]
mod tests;

use std::iter;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lettre::Message;
use lettre::transport::smtp::Error as SmtpError;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::commands::{Data, Ehlo};
use lettre::transport::smtp::extension::{ClientId, Extension};
use policy::resources::EmailService;
use protocol::mailbox::{MailboxError, MailboxErrorCode as Code};
use runtime::egress::Egress;
use text::email::with_ascii_domain;
use tokio::time::timeout;

use super::connection::{Encryption, MailConnection, MailServer, tls_failed};
use super::credentials::{Credential, CredentialSource};
use super::health::{self, Direction, Observation};
use super::state::MailboxStore;
use crate::Account;
use crate::channel::SendResult;

/// The time limit for transferring one email (RFC 5321, section 4.5.3.2.6).
const SEND_TIMEOUT: Duration = Duration::from_secs(600);
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of all replies in one session, in bytes.
const REPLIES_MAX_BYTES: usize = 1 << 20;

/// The result of sending one email.
pub(super) struct SmtpOutcome {
    pub result: SendResult,
    /// The recipients who do not get an email that the server accepted for the others.
    pub refused: Vec<RefusedRecipient>,
}

/// A recipient that the server did not accept.
pub(super) struct RefusedRecipient {
    pub address: String,
    /// The server's reply.
    pub reason: String,
}

/// Why an email was not accepted.
pub(super) enum SendError {
    /// Nothing was sent, and the cause is not this email.
    Mailbox(MailboxError),
    /// Nothing was sent, and the server asked to try again.
    Deferred(String),
    /// Nothing was sent, because the server cannot accept the main recipient now.
    RecipientDeferred(String),
    /// The server will never accept this email.
    Rejected(String),
    /// The connection failed after the whole email was written, so the server may have accepted it.
    Unconfirmed,
}

impl From<SmtpError> for SendError {
    fn from(error: SmtpError) -> Self {
        match error.status().map(u16::from) {
            Some(530) => Self::Mailbox(
                Code::AuthenticationFailed.because("the SMTP server requires authentication or TLS (530)"),
            ),
            Some(500..) => Self::Rejected(error.to_string()),
            Some(_) => Self::Deferred(without_reply("the SMTP server deferred the email", &error)),
            None => Self::Mailbox(connection_failed(error)),
        }
    }
}

/// The SMTP server of one mailbox.
pub(super) struct SmtpClient {
    egress: Egress,
    server: MailServer,
    user: String,
    credentials: CredentialSource,
    store: Option<MailboxStore>,
}

impl SmtpClient {
    /// Fails if the URL is malformed, or the mailbox's credentials may not be sent to it.
    pub(super) fn for_mailbox(settings: &EmailService, account: &Account) -> Result<Self, MailboxError> {
        // A password without a user is for IMAP alone.
        let authenticates = settings.oauth.is_some() || (settings.user.is_some() && settings.password.is_some());
        Ok(Self {
            egress: account.egress.clone(),
            server: MailServer::parse(&settings.smtp, authenticates)?,
            user: settings.user.as_ref().unwrap_or(&settings.address).clone(),
            credentials: match authenticates {
                true => CredentialSource::new(settings, account, &settings.smtp)?,
                false => CredentialSource::None,
            },
            store: account.store.clone(),
        })
    }

    /// Connects and authenticates without sending anything.
    pub(super) async fn check(settings: &EmailService, account: &Account) -> Result<(), MailboxError> {
        Self::for_mailbox(settings, account)?.connect().await?.close();
        Ok(())
    }

    /// Sends one email over a new connection.
    pub(super) async fn send(&self, mail: &Message) -> SmtpOutcome {
        let mut refused = Vec::new();
        let result = match self.try_send(mail).await {
            Ok(recipients) => {
                refused = recipients;
                SendResult::Accepted(None)
            }
            Err(SendError::Mailbox(error)) if error.code == Code::DestinationNotAllowed => {
                SendResult::Rejected(error.reason)
            }
            Err(SendError::Mailbox(MailboxError { reason, .. }) | SendError::Deferred(reason)) => {
                SendResult::Retry(reason, 0)
            }
            Err(SendError::RecipientDeferred(reason)) => SendResult::RecipientDeferred(reason),
            Err(SendError::Rejected(reason)) => SendResult::Rejected(reason),
            Err(SendError::Unconfirmed) => SendResult::Unknown("the SMTP server did not confirm the email".to_owned()),
        };
        SmtpOutcome { result, refused }
    }

    /// Sends one email, records the mailbox's health, and returns the recipients who were left out.
    pub(super) async fn try_send(&self, mail: &Message) -> Result<Vec<RefusedRecipient>, SendError> {
        let result = match self.connect().await {
            Ok(session) => session.send(mail).await,
            Err(error) => Err(SendError::Mailbox(error)),
        };
        let observation = match &result {
            Ok(_) => Observation::Transferred,
            Err(SendError::Mailbox(error)) => Observation::Failed(error.clone()),
            Err(SendError::Deferred(reason)) => Observation::Failed(Code::ServerError.because(reason)),
            Err(SendError::RecipientDeferred(_) | SendError::Rejected(_) | SendError::Unconfirmed) => {
                Observation::Connected
            }
        };
        if let Some(store) = &self.store {
            health::record(store, Direction::Sending, observation).await;
        }
        result
    }

    async fn connect(&self) -> Result<SmtpSession, MailboxError> {
        Box::pin(self.credentials.connect(|credential| self.open(credential))).await
    }

    async fn open(&self, credential: Credential) -> Result<SmtpSession, MailboxError> {
        let name = match self.server.path.as_str() {
            "" => ClientId::default(),
            name => ClientId::Domain(name.to_owned()),
        };
        let stream = MailConnection::open(&self.egress, &self.server, REPLIES_MAX_BYTES).await?;
        let connection = AsyncSmtpConnection::connect_with_transport(Box::new(stream), &name).await;
        let mut connection = connection.map_err(connection_failed)?;
        match (self.server.encryption, connection.can_starttls()) {
            (Encryption::Required | Encryption::Opportunistic, true) => {
                let tls = TlsParameters::new(self.server.host.clone()).map_err(tls_failed)?;
                connection.starttls(tls, &name).await.map_err(tls_failed)?;
            }
            (Encryption::Required, false) => return Err(tls_failed("the SMTP server does not offer STARTTLS")),
            _ => {}
        }
        // lettre discards the SIZE extension of the reply to its own EHLO.
        let extensions = connection.command(Ehlo::new(name)).await.map_err(connection_failed)?;
        let supports_size = extensions.message().any(|line| line.split(' ').next() == Some("SIZE"));
        let authentication = match credential {
            Credential::None => None,
            Credential::Password(password) => Some((DEFAULT_MECHANISMS, password)),
            Credential::Bearer(token) => Some((&[Mechanism::Xoauth2][..], token)),
        };
        if let Some((mechanisms, secret)) = authentication {
            if connection.server_info().get_auth_mechanism(mechanisms).is_none() {
                return Err(
                    Code::AuthenticationFailed.because("the SMTP server does not offer this kind of authentication")
                );
            }
            let credentials = Credentials::new(self.user.clone(), secret);
            connection.auth(mechanisms, &credentials).await.map_err(|error| {
                // A server refuses an access token with a challenge, which lettre reports as a client error.
                let is_refusal = error.is_permanent() || error.is_client();
                let code = if is_refusal {
                    Code::AuthenticationFailed
                } else {
                    Code::ServerError
                };
                code.because(without_reply("SMTP authentication failed", &error))
            })?;
        }
        Ok(SmtpSession {
            connection,
            supports_size,
        })
    }
}

/// An authenticated connection.
struct SmtpSession {
    connection: AsyncSmtpConnection,
    /// Whether the server can refuse a large email before it is transferred (RFC 1870).
    supports_size: bool,
}

impl SmtpSession {
    async fn send(mut self, mail: &Message) -> Result<Vec<RefusedRecipient>, SendError> {
        let is_written = AtomicBool::new(false);
        let result = timeout(SEND_TIMEOUT, self.transfer(mail, &is_written)).await;
        self.close();
        let timed_out = Code::ConnectionFailed.because("the SMTP server stopped responding");
        match result.unwrap_or(Err(SendError::Mailbox(timed_out))) {
            Err(SendError::Mailbox(error))
                if error.code == Code::ConnectionFailed && is_written.load(Ordering::Relaxed) =>
            {
                Err(SendError::Unconfirmed)
            }
            result => result,
        }
    }

    /// Runs one mail transaction. Sets `is_written` just before the dot that lets the server accept the email.
    async fn transfer(&mut self, mail: &Message, is_written: &AtomicBool) -> Result<Vec<RefusedRecipient>, SendError> {
        let (envelope, content) = (mail.envelope(), mail.formatted());
        let sender = with_ascii_domain(envelope.from().map_or("", AsRef::as_ref));
        let server = self.connection.server_info();
        let supports_utf8 = server.supports_feature(Extension::SmtpUtfEight);
        let has_utf8_recipient = envelope.to().iter().any(|address| !address.user().is_ascii());
        let mut parameters = String::new();
        if supports_utf8 && (has_utf8_recipient || !sender.is_ascii() || !mail.headers().to_string().is_ascii()) {
            parameters += " SMTPUTF8";
        }
        if !content.is_ascii() && server.supports_feature(Extension::EightBitMime) {
            parameters += " BODY=8BITMIME";
        }
        if self.supports_size {
            parameters += &format!(" SIZE={}", content.len());
        }
        self.connection
            .command(format!("MAIL FROM:<{sender}>{parameters}\r\n"))
            .await?;

        let (mut refused, mut has_recipient) = (Vec::new(), false);
        for recipient in envelope.to() {
            let address = with_ascii_domain(recipient.as_ref());
            let reason = if address.is_ascii() || supports_utf8 {
                let Err(error) = self.connection.command(format!("RCPT TO:<{address}>\r\n")).await else {
                    has_recipient = true;
                    continue;
                };
                let reply = error.to_string();
                let is_shutting_down = error.status().map(u16::from) == Some(421);
                match SendError::from(error) {
                    SendError::Rejected(_) => reply,
                    // Postfix defers a mistyped domain forever, and a copy must not hold up the main recipient's email.
                    SendError::Deferred(_) if has_recipient => reply,
                    SendError::Deferred(reason) if !is_shutting_down => {
                        return Err(SendError::RecipientDeferred(reason));
                    }
                    error => return Err(error),
                }
            } else {
                "the address is not ASCII, and the SMTP server does not support SMTPUTF8".to_owned()
            };
            let address = recipient.to_string();
            refused.push(RefusedRecipient { address, reason });
        }
        if !has_recipient {
            let first = refused.into_iter().next();
            return Err(SendError::Rejected(first.map(|first| first.reason).unwrap_or_default()));
        }

        self.connection.command(Data).await?;
        let end = iter::from_fn(|| {
            is_written.store(true, Ordering::Relaxed);
            None
        });
        self.connection.message_iter(iter::once(content).chain(end)).await?;
        Ok(refused)
    }

    /// Quits in the background, so that a slow server does not delay recording the result.
    fn close(mut self) {
        runtime::task::spawn(async move {
            let _ = timeout(QUIT_TIMEOUT, self.connection.abort()).await;
        });
    }
}

fn connection_failed(error: SmtpError) -> MailboxError {
    Code::ConnectionFailed.because(without_reply("the connection to the SMTP server failed", &error))
}

/// Describes a failure by its reply code alone. The reply's text can repeat the password or the recipient, and the reason
/// for a retry is logged and stored where erasure does not reach.
fn without_reply(summary: &str, error: &SmtpError) -> String {
    match error.status() {
        Some(code) => format!("{summary} ({code})"),
        None => summary.to_owned(),
    }
}
