//! A connection to one IMAP folder.
//!
//! Commands do not use async-imap's `uid_search` and `uid_fetch`. Those return an empty result if the server refuses
//! the command or disconnects, and the cursor would then skip email.

use std::collections::BTreeSet;
use std::time::Duration;

use async_imap::error::Error as ImapError;
use async_imap::imap_proto::{AttributeValue, MailboxDatum, RequestId, Response, Status};
use async_imap::{Authenticator, Client, Session};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use jiff::Timestamp;
use policy::resources::EmailService;
use protocol::mailbox::{MailboxError, MailboxErrorCode as Code};
use runtime::egress::Egress;
use runtime::limits::MAIL_MAX_BYTES;
use tokio::time::{Instant, sleep, timeout_at};

use crate::Account;
use crate::email::connection::{Encryption, MailConnection, MailServer, tls_failed};
use crate::email::credentials::{Credential, CredentialSource};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);
/// The interval between searches on a server without IDLE.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum size of the responses to a command other than `FETCH`. It fits a million UIDs.
const RESPONSES_MAX_BYTES: usize = 8 << 20;

/// The attributes that the server returned for one email.
#[derive(Default)]
pub(super) struct Fetched {
    pub size: usize,
    /// The time at which the server received the email, in Unix seconds.
    pub arrived_s: Option<i64>,
    pub is_read: bool,
    pub content: Option<Vec<u8>>,
}

/// An authenticated connection with a selected folder.
pub(super) struct ImapSession {
    session: Session<MailConnection>,
    supports_idle: bool,
    /// Whether the server has announced an email since the last wait.
    has_new_email: bool,
    /// The user and the folder.
    pub folder: String,
    /// The host and the folder's `UIDVALIDITY`.
    pub numbering: String,
    /// The folder's `UIDNEXT` when it was selected.
    pub next_uid: Option<u32>,
}

/// A SASL mechanism with one message. A second challenge describes an error, and needs an empty response.
struct SingleResponse(String);

impl Authenticator for SingleResponse {
    type Response = String;

    fn process(&mut self, _: &[u8]) -> String {
        std::mem::take(&mut self.0)
    }
}

impl ImapSession {
    pub(super) async fn connect(settings: &EmailService, account: &Account) -> Result<Self, MailboxError> {
        let url = settings.imap.as_deref().unwrap_or_default();
        let server = MailServer::parse(url, true)?;
        let credentials = CredentialSource::new(settings, account, url)?;
        Box::pin(credentials.connect(|credential| Self::open(&account.egress, &server, settings, credential))).await
    }

    async fn open(
        egress: &Egress,
        server: &MailServer,
        settings: &EmailService,
        credential: Credential,
    ) -> Result<Self, MailboxError> {
        let mut client = Client::new(MailConnection::open(egress, server, RESPONSES_MAX_BYTES).await?);
        client
            .read_response()
            .await
            .ok()
            .flatten()
            .ok_or_else(connection_lost)?;
        if matches!(server.encryption, Encryption::Required | Encryption::Opportunistic) {
            match client.run_command_and_check_ok("STARTTLS", None).await {
                // A new client discards any plaintext that was received after the response.
                Ok(()) => client = Client::new(client.into_inner().start_tls(&server.host).await?),
                Err(ImapError::No(_) | ImapError::Bad(_)) if server.encryption == Encryption::Opportunistic => {}
                Err(error) => return Err(classify(&error, tls_failed("the IMAP server does not offer STARTTLS"))),
            }
        }
        let user = settings.user.as_deref().unwrap_or(&settings.address);
        let session = match credential {
            Credential::None => client.login(user, "").await,
            Credential::Password(password) if password.is_ascii() && user.is_ascii() => {
                client.login(user, password).await
            }
            Credential::Password(password) => {
                client
                    .authenticate("PLAIN", SingleResponse(format!("\0{user}\0{password}")))
                    .await
            }
            Credential::Bearer(token) => {
                let response = SingleResponse(format!("user={user}\x01auth=Bearer {token}\x01\x01"));
                client.authenticate("XOAUTH2", response).await
            }
        };
        let refused = Code::AuthenticationFailed.because("the IMAP server refused the credentials");
        let mut session = session.map_err(|(error, _)| classify(&error, refused))?;
        let supports_idle = session
            .capabilities()
            .await
            .map_err(|_| connection_lost())?
            .has_str("IDLE");
        let folder = settings.folder.as_deref().unwrap_or("INBOX");
        let missing = Code::FolderNotFound.because(format!("the IMAP server cannot open the folder `{folder}`"));
        let selected = session.select(encode_folder(folder)).await;
        let selected = selected.map_err(|error| classify(&error, missing))?;
        Ok(Self {
            session,
            supports_idle,
            has_new_email: false,
            folder: format!("{user}/{folder}"),
            numbering: format!("{}/{}", server.host, selected.uid_validity.ok_or_else(connection_lost)?),
            next_uid: selected.uid_next,
        })
    }

    /// Returns the UIDs of the emails that match `criteria`.
    pub(super) async fn search(&mut self, criteria: &str) -> Result<BTreeSet<u32>, MailboxError> {
        let tag = self
            .send(&format!("UID SEARCH {criteria}"), RESPONSES_MAX_BYTES)
            .await?;
        let mut uids = BTreeSet::<u32>::new();
        self.finish(&tag, COMMAND_TIMEOUT, |response| {
            if let Response::MailboxData(MailboxDatum::Search(found)) = response {
                uids.extend(found);
            }
        })
        .await?;
        Ok(uids)
    }

    /// Returns the attributes `items` of an email, or `None` if it no longer exists.
    pub(super) async fn fetch(&mut self, uid: u32, items: &str) -> Result<Option<Fetched>, MailboxError> {
        // Exchange only estimates sizes, so an email can be larger than announced.
        let tag = self
            .send(&format!("UID FETCH {uid} ({items})"), 2 * MAIL_MAX_BYTES)
            .await?;
        let mut result = None::<Fetched>;
        self.finish(&tag, FETCH_TIMEOUT, |response| {
            // The server also reports flags that other clients change.
            if let Response::Fetch(_, attributes) = response
                && attributes.contains(&AttributeValue::Uid(uid))
            {
                result.get_or_insert_default().add(attributes);
            }
        })
        .await?;
        Ok(result)
    }

    /// Adds flags to an email. A refusal is ignored, because the folder may be read-only.
    pub(super) async fn add_flags(&mut self, uid: u32, flags: &str) -> Result<(), MailboxError> {
        match self.run(&format!("UID STORE {uid} +FLAGS.SILENT ({flags})")).await {
            Err(error) if error.code == Code::ServerError => Ok(()),
            result => result,
        }
    }

    /// Waits until the folder may have new email. With IDLE (RFC 2177), this takes at most `limit`.
    pub(super) async fn wait(&mut self, limit: Duration) -> Result<(), MailboxError> {
        if self.supports_idle {
            self.idle(limit).await?;
        } else {
            sleep(POLL_INTERVAL).await;
            self.run("NOOP").await?;
        }
        self.has_new_email = false;
        Ok(())
    }

    async fn idle(&mut self, limit: Duration) -> Result<(), MailboxError> {
        let tag = self.send("IDLE", RESPONSES_MAX_BYTES).await?;
        let (deadline, mut is_idling) = (Instant::now() + limit, false);
        while !(is_idling && self.has_new_email) {
            let Ok(response) = timeout_at(deadline, self.session.read_response()).await else {
                break;
            };
            match response.ok().flatten().ok_or_else(connection_lost)?.parsed() {
                Response::Continue(_) => is_idling = true,
                Response::MailboxData(MailboxDatum::Exists(_)) => self.has_new_email = true,
                Response::Done { .. } => {
                    self.supports_idle = false;
                    return Ok(());
                }
                _ => {}
            }
        }
        self.session
            .run_command_untagged("DONE")
            .await
            .map_err(|_| connection_lost())?;
        self.finish(&tag, COMMAND_TIMEOUT, |_| {}).await
    }

    /// Ends the session without waiting for the response.
    pub(super) async fn close(mut self) {
        let _ = self.send("LOGOUT", 0).await;
    }

    async fn run(&mut self, command: &str) -> Result<(), MailboxError> {
        let tag = self.send(command, RESPONSES_MAX_BYTES).await?;
        self.finish(&tag, COMMAND_TIMEOUT, |_| {}).await
    }

    async fn send(&mut self, command: &str, responses_max_bytes: usize) -> Result<RequestId, MailboxError> {
        self.session.get_mut().set_read_limit(responses_max_bytes);
        self.session.run_command(command).await.map_err(|_| connection_lost())
    }

    /// Passes responses to `visit` until the command `expected` completes. The session remains usable after
    /// [`Code::ServerError`], and after no other error.
    async fn finish(
        &mut self,
        expected: &RequestId,
        limit: Duration,
        mut visit: impl FnMut(&Response<'_>),
    ) -> Result<(), MailboxError> {
        let deadline = Instant::now() + limit;
        while let Ok(Ok(Some(response))) = timeout_at(deadline, self.session.read_response()).await {
            match response.parsed() {
                Response::Done { tag, status, .. } if tag == expected => {
                    return match status {
                        Status::Ok => Ok(()),
                        _ => Err(Code::ServerError.because("the IMAP server refused a command")),
                    };
                }
                Response::MailboxData(MailboxDatum::Exists(_)) => self.has_new_email = true,
                other => visit(other),
            }
        }
        Err(connection_lost())
    }
}

impl Fetched {
    fn add(&mut self, attributes: &[AttributeValue<'_>]) {
        for attribute in attributes {
            match attribute {
                AttributeValue::Rfc822Size(size) => self.size = *size as usize,
                AttributeValue::InternalDate(date) => {
                    let arrived = Timestamp::strptime("%d-%b-%Y %H:%M:%S %z", date.trim());
                    self.arrived_s = arrived.ok().map(Timestamp::as_second);
                }
                AttributeValue::Flags(flags) => {
                    self.is_read = flags.iter().any(|flag| flag.eq_ignore_ascii_case("\\Seen"))
                }
                AttributeValue::BodySection { data: Some(data), .. } => self.content = Some(data.to_vec()),
                _ => {}
            }
        }
    }
}

fn connection_lost() -> MailboxError {
    Code::ConnectionFailed.because("the IMAP server disconnected, timed out or sent an invalid response")
}

/// Returns `refusal` if the server refused a command. Its response is omitted, because it can repeat the password.
fn classify(error: &ImapError, refusal: MailboxError) -> MailboxError {
    match error {
        ImapError::No(_) | ImapError::Bad(_) | ImapError::Validate(_) => refusal,
        _ => connection_lost(),
    }
}

/// Encodes a folder name in modified UTF-7 (RFC 3501, section 5.1.3).
fn encode_folder(name: &str) -> String {
    let is_printable = |unit: &u16| (0x20..0x7f).contains(unit);
    let units: Vec<u16> = name.encode_utf16().collect();
    let runs = units.chunk_by(|a, b| is_printable(a) == is_printable(b));
    runs.map(|run| {
        if is_printable(&run[0]) {
            return String::from_utf16_lossy(run).replace('&', "&-");
        }
        let bytes: Vec<u8> = run.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        format!("&{}-", STANDARD_NO_PAD.encode(bytes).replace('/', ","))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_names_use_modified_utf7() {
        assert_eq!(encode_folder("Q&A/台北/日本語"), "Q&-A/&U,BTFw-/&ZeVnLIqe-");
    }

    #[test]
    fn an_arrival_time_may_have_a_padded_day() {
        let mut fetched = Fetched::default();
        fetched.add(&[AttributeValue::InternalDate(" 3-Aug-2026 09:00:00 +0900".into())]);
        assert_eq!(fetched.arrived_s, Some(1_785_715_200));
    }
}
