//! Sends email to a tenant's SMTP server. lettre's transport is not used, because it resolves the host itself.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail};
use lettre::Message;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use reqwest::Url;
use runtime::egress::{Egress, EgressError};
use tokio::time::timeout;

use super::connection::MailConnection;
use crate::channel::SendResult;

/// The time limit for connecting, negotiating TLS and authenticating.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for transferring one email (RFC 5321, section 4.5.3.2.6).
const SEND_TIMEOUT: Duration = Duration::from_secs(600);
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of all replies in one session, in bytes.
const REPLIES_MAX_BYTES: usize = 1 << 20;

enum Encryption {
    None,
    /// STARTTLS if the server offers it.
    Opportunistic(TlsParameters),
    /// STARTTLS, or no email.
    Required(TlsParameters),
    /// TLS from the first byte.
    Implicit,
}

/// The SMTP server of one mailbox.
pub(super) struct SmtpClient {
    egress: Egress,
    host: String,
    port: u16,
    encryption: Encryption,
    hello_name: ClientId,
    credentials: Option<Credentials>,
}

impl SmtpClient {
    /// Parses a URL of the form `smtp[s]://HOST[:PORT][/EHLO-NAME][?tls=required|opportunistic]`.
    pub(super) fn new(egress: &Egress, url: &str, credentials: Option<Credentials>) -> anyhow::Result<Self> {
        let url = Url::parse(url).context("the `smtp` URL is invalid")?;
        let host = url.host_str().context("the `smtp` URL has no host")?;
        let host = host.trim_matches(['[', ']']).to_owned();
        let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        let requested = url.query_pairs().find(|(name, _)| name == "tls");
        let mode = match &requested {
            Some((_, mode)) => Some(&**mode),
            None if is_loopback || url.query().is_some() => None,
            // Otherwise an attacker could strip STARTTLS and read the password.
            None if credentials.is_some() => Some("required"),
            None => Some("opportunistic"),
        };
        let tls = || TlsParameters::new(host.clone());
        let (encryption, port) = match (url.scheme(), mode) {
            ("smtps", _) => (Encryption::Implicit, SUBMISSIONS_PORT),
            ("smtp", None) => (Encryption::None, SMTP_PORT),
            ("smtp", Some("required")) => (Encryption::Required(tls()?), SUBMISSION_PORT),
            ("smtp", Some("opportunistic")) => (Encryption::Opportunistic(tls()?), SUBMISSION_PORT),
            _ => bail!("the `smtp` URL has an unknown scheme or `tls` parameter"),
        };
        Ok(Self {
            egress: egress.clone(),
            host,
            port: url.port().unwrap_or(port),
            encryption,
            hello_name: match url.path().trim_matches('/') {
                "" => ClientId::default(),
                name => ClientId::Domain(name.to_owned()),
            },
            credentials,
        })
    }

    async fn open(&self) -> Result<AsyncSmtpConnection, EgressError> {
        let failed = |error: lettre::transport::smtp::Error| EgressError::Unreachable(error.to_string());
        let implicit_tls = matches!(self.encryption, Encryption::Implicit);
        let server = (self.host.as_str(), self.port);
        let stream = MailConnection::open(&self.egress, server, implicit_tls, REPLIES_MAX_BYTES).await?;
        let session = AsyncSmtpConnection::connect_with_transport(Box::new(stream), &self.hello_name).await;
        let mut session = session.map_err(failed)?;
        let starttls = match &self.encryption {
            Encryption::Required(tls) => Some(tls),
            Encryption::Opportunistic(tls) => session.can_starttls().then_some(tls),
            Encryption::None | Encryption::Implicit => None,
        };
        if let Some(tls) = starttls {
            session.starttls(tls.clone(), &self.hello_name).await.map_err(failed)?;
        }
        if let Some(credentials) = &self.credentials {
            let result = session.auth(DEFAULT_MECHANISMS, credentials).await;
            result.map_err(|error| EgressError::Unreachable(without_reply("SMTP authentication failed", &error)))?;
        }
        Ok(session)
    }

    /// Sends one email over a new connection.
    pub(super) async fn send(&self, mail: &Message) -> SendResult {
        // A failure here is safe to retry, whereas a later one may follow a successful transfer.
        let mut session = match timeout(OPEN_TIMEOUT, self.open()).await {
            Ok(Ok(session)) => session,
            Ok(Err(error)) if error.is_permanent() => return SendResult::Rejected(error.to_string()),
            Ok(Err(error)) => return SendResult::Retry(error.to_string(), 0),
            Err(_) => return SendResult::Retry("the SMTP server is not responding".to_owned(), 0),
        };
        let content = mail.formatted();
        let sent = timeout(SEND_TIMEOUT, session.send(mail.envelope(), &content)).await;
        let _ = timeout(QUIT_TIMEOUT, session.abort()).await;
        match sent {
            Ok(Ok(_)) => SendResult::Accepted(None),
            Ok(Err(error)) if error.is_permanent() => SendResult::Rejected(error.to_string()),
            Ok(Err(error)) if error.is_transient() => {
                SendResult::Retry(without_reply("the SMTP server deferred the email", &error), 0)
            }
            Ok(Err(error)) => SendResult::Unknown(error.to_string()),
            Err(_) => SendResult::Unknown("the SMTP server stopped responding".to_owned()),
        }
    }
}

/// Describes a failure by its reply code alone. The reply's text can repeat the password or the recipient, and the reason
/// for a retry is logged and stored where erasure does not reach.
fn without_reply(what: &str, error: &lettre::transport::smtp::Error) -> String {
    match error.status() {
        Some(code) => format!("{what} ({code})"),
        None => what.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    fn mail() -> Message {
        Message::builder()
            .from("support@shop.example".parse().unwrap())
            .to("hana@mail.example".parse().unwrap())
            .body("Hello".to_owned())
            .unwrap()
    }

    #[tokio::test]
    async fn the_reason_for_a_retry_has_neither_the_password_nor_the_recipient() {
        let credentials = Credentials::new("shop".to_owned(), "sesame".to_owned());
        for (credentials, expected) in [
            (Some(credentials), "SMTP authentication failed (450)"),
            (None, "the SMTP server deferred the email (450)"),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("smtp://{}", listener.local_addr().unwrap());
            tokio::spawn(async move {
                let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
                writer.write_all(b"220 ready\r\n").await.unwrap();
                let mut lines = BufReader::new(reader).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    let reply = match line.get(..4) {
                        Some("EHLO") => "250-ready\r\n250 AUTH PLAIN\r\n".to_owned(),
                        Some("AUTH" | "RCPT") => format!("450 {line}\r\n"),
                        _ => "250 ok\r\n".to_owned(),
                    };
                    let _ = writer.write_all(reply.as_bytes()).await;
                }
            });
            let client = SmtpClient::new(&Egress::allowing_loopback(), &url, credentials).unwrap();
            let result = client.send(&mail()).await;
            assert!(
                matches!(result, SendResult::Retry(reason, _) if reason == expected),
                "{expected}"
            );
        }
    }

    #[tokio::test]
    async fn a_private_server_is_a_permanent_failure() {
        let mail = mail();
        for url in ["smtp://localhost:25", "smtp://127.0.0.1:25", "smtps://[::1]"] {
            let client = SmtpClient::new(&Egress::default(), url, None).unwrap();
            let result = client.send(&mail).await;
            assert!(
                matches!(result, SendResult::Rejected(reason) if reason.contains("egress.allow")),
                "{url}"
            );
        }
    }
}
