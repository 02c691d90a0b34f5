//! Imports a mailbox's folder over IMAP (RFC 9051). [`super::cursor`] describes which emails are imported.

mod session;
#[cfg(test)]
mod tests;

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use engine::service::cpu_slots::CpuSlots;
use futures::FutureExt;
use jiff::Timestamp;
use policy::resources::EmailService;
use protocol::mailbox::{MailboxError, MailboxErrorCode as Code};
use routing::conversation::quarantine::QuarantineReason;
use runtime::clock::now_ms;
use runtime::limits::MAIL_MAX_BYTES;
use tokio::time::{Instant, sleep};

use self::session::ImapSession;
use super::cursor::{ImapCursor, fingerprint};
use super::health::{self, Direction, Observation};
use super::ids::split_plus_address;
use super::inbound::{IngestResult, ingest, quarantine_unimported};
use super::mailboxes::TenantMailbox;
use super::state::{MailboxStore, unavailable};
use crate::Account;

/// The longest wait for a notification. It also bounds the delay if a firewall drops the idle connection.
const IDLE_LIMIT: Duration = Duration::from_secs(60);
/// Servers check credentials only when a session begins, so a session must end for a revocation to take effect.
const SESSION_LIFETIME: Duration = Duration::from_secs(1_800);
/// The number of emails after which the cursor is saved. After a failover, `ingest` drops the repeated ones.
const SAVE_INTERVAL: usize = 20;
/// The number of failing emails at which the cause is assumed to affect all email, so that importing pauses.
const DEFERRED_MAX: usize = 100;
/// The longest delay between retries of failing emails, each of which downloads them again.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);
/// The size from which an email needs one of the [`LARGE_EMAILS`] slots.
const LARGE_EMAIL_BYTES: usize = 2 << 20;
static LARGE_EMAILS: CpuSlots = CpuSlots::new(4);
/// The headers that may contain the recipient's address.
const RECIPIENT_HEADERS: [&str; 5] = ["delivered-to", "x-original-to", "envelope-to", "to", "cc"];

/// Connects, authenticates and opens the folder without importing anything.
pub(super) async fn check(settings: &EmailService, account: &Account) -> Result<(), MailboxError> {
    ImapSession::connect(settings, account).await?.close().await;
    Ok(())
}

/// Imports the mailbox's email forever, and reconnects with backoff. It can be canceled at any point.
pub(super) async fn run(mailbox: &TenantMailbox, account: &Account, store: &MailboxStore) {
    let mut failures = 0_u32;
    loop {
        let mut has_synchronized = false;
        let session = async {
            let mut importer = Importer::open(mailbox, account, store).await?;
            let end = Instant::now() + SESSION_LIFETIME;
            while Instant::now() < end {
                importer.synchronize().await?;
                has_synchronized = true;
                let limit = importer.wait_limit();
                importer.session.wait(limit).await?;
            }
            importer.session.close().await;
            Ok::<_, MailboxError>(())
        };
        let delay_s = match session.await {
            // Servers routinely end working sessions, so only a failure to resume counts.
            Err(error) if !has_synchronized => {
                failures = (failures + 1).min(6);
                // Providers lock an account after many failed sign-ins.
                let unit_s: u64 = if error.code == Code::AuthenticationFailed { 5 } else { 1 };
                health::record(store, Direction::Receiving, Observation::Failed(error)).await;
                unit_s << failures
            }
            _ => {
                failures = 0;
                1
            }
        };
        sleep(Duration::from_secs(delay_s)).await;
    }
}

/// The import of one folder over one connection.
struct Importer<'a> {
    mailbox: &'a TenantMailbox,
    store: &'a MailboxStore,
    session: ImapSession,
    cursor: ImapCursor,
    /// When the deferred emails are next retried, and the delay after that.
    retry_at: Instant,
    retry_delay: Duration,
    /// Why an email was last deferred.
    last_failure: Option<MailboxError>,
    has_received: bool,
}

impl<'a> Importer<'a> {
    async fn open(
        mailbox: &'a TenantMailbox,
        account: &Account,
        store: &'a MailboxStore,
    ) -> Result<Self, MailboxError> {
        let mut session = ImapSession::connect(&mailbox.settings, account).await?;
        let stored = store.read().await.map_err(unavailable)?.cursor;
        let stored = stored.filter(|cursor| cursor.folder == session.folder);
        let mut cursor = stored.unwrap_or_else(|| ImapCursor::new(session.folder.clone(), now_s()));
        // A server that was restored from a backup keeps its UIDVALIDITY, but reuses UIDs.
        if cursor.numbering != session.numbering || session.next_uid.is_some_and(|next| next <= cursor.last_uid) {
            cursor.numbering.clone_from(&session.numbering);
            cursor.restart(session.search("ALL").await?.pop_last().unwrap_or_default());
        }
        Ok(Self {
            mailbox,
            store,
            session,
            cursor,
            retry_at: Instant::now(),
            retry_delay: Duration::ZERO,
            last_failure: None,
            has_received: false,
        })
    }

    fn wait_limit(&self) -> Duration {
        match self.cursor.deferred.is_empty() {
            true => IDLE_LIMIT,
            false => self.retry_delay.min(IDLE_LIMIT),
        }
    }

    /// Imports new email, retries deferred email, and records the mailbox's health.
    async fn synchronize(&mut self) -> Result<(), MailboxError> {
        let result = match self.import_new().await {
            Ok(()) => self.retry_deferred().await,
            failed => failed,
        };
        self.save().await?;
        result?;
        let has_received = std::mem::take(&mut self.has_received);
        let observation = match self.last_failure.clone().filter(|_| !self.cursor.deferred.is_empty()) {
            Some(error) => Observation::Failed(error),
            None if has_received => Observation::Transferred,
            None => Observation::Connected,
        };
        health::record(self.store, Direction::Receiving, observation).await;
        Ok(())
    }

    async fn save(&mut self) -> Result<(), MailboxError> {
        let cursor = &self.cursor;
        let saved = self
            .store
            .update(|state| state.cursor.replace(cursor.clone()).as_ref() != Some(cursor));
        saved.await.map(drop).map_err(unavailable)
    }

    async fn import_new(&mut self) -> Result<(), MailboxError> {
        let last_uid = self.cursor.last_uid;
        let mut uids = self
            .session
            .search(&format!("UID {}:*", last_uid.saturating_add(1)))
            .await?;
        // An empty folder has nothing to renumber, so whatever it holds next is new, however old.
        if last_uid > 0 && uids.is_empty() && self.session.search("ALL").await?.is_empty() {
            self.cursor.restart(0);
        }
        // A range with `*` always includes the last email.
        uids.retain(|uid| *uid > last_uid);
        let Some(highest_uid) = uids.last().copied() else {
            return Ok(());
        };
        // Dovecot keeps its UIDVALIDITY when it renumbers a folder whose UID list was lost. Even the first email is
        // then above the cursor.
        if last_uid > 0
            && self
                .session
                .search("1")
                .await?
                .first()
                .is_none_or(|first| *first > last_uid)
        {
            self.cursor.backlog_end = highest_uid;
        }
        let backlog_end = self.cursor.backlog_end;
        if last_uid < backlog_end {
            let unread = self
                .session
                .search(&format!("UNSEEN {}", since(self.cursor.unread_after_s)))
                .await?;
            let recent = self.session.search(&since(self.cursor.read_after_s)).await?;
            uids.retain(|uid| *uid > backlog_end || unread.contains(uid) || recent.contains(uid));
        }
        for (index, uid) in uids.into_iter().enumerate() {
            if self.cursor.deferred.len() >= DEFERRED_MAX {
                return Ok(());
            }
            if index % SAVE_INTERVAL == 0 {
                self.save().await?;
            }
            self.cursor.last_uid = uid;
            self.import_or_defer(uid).await?;
        }
        self.cursor.last_uid = highest_uid;
        Ok(())
    }

    async fn retry_deferred(&mut self) -> Result<(), MailboxError> {
        if self.cursor.deferred.is_empty() {
            (self.retry_at, self.retry_delay) = (Instant::now(), Duration::ZERO);
        } else if self.retry_at <= Instant::now() {
            for uid in self.cursor.deferred.clone() {
                self.cursor.deferred.pop_front();
                self.import_or_defer(uid).await?;
            }
            self.retry_delay = (self.retry_delay * 2).clamp(Duration::from_secs(5), RETRY_DELAY_MAX);
            self.retry_at = Instant::now() + self.retry_delay;
        }
        Ok(())
    }

    /// Fails only if the connection is lost. The email is deferred then too, because it may be the cause.
    async fn import_or_defer(&mut self, uid: u32) -> Result<(), MailboxError> {
        let Err(error) = self.import(uid).await else {
            return Ok(());
        };
        self.cursor.deferred.push_back(uid);
        let failure = Code::ImportFailed.because(format!("the email with UID {uid} was not imported: {error}"));
        if error.code == Code::ConnectionFailed {
            return Err(failure);
        }
        self.last_failure = Some(failure);
        Ok(())
    }

    async fn import(&mut self, uid: u32) -> Result<(), MailboxError> {
        let Some(summary) = self.session.fetch(uid, "RFC822.SIZE INTERNALDATE FLAGS").await? else {
            return Ok(());
        };
        let arrived_s = summary.arrived_s.unwrap_or(i64::MAX);
        if self.cursor.is_history(uid, arrived_s, summary.is_read) {
            return Ok(());
        }
        let _slot = match summary.size >= LARGE_EMAIL_BYTES {
            true => Some(LARGE_EMAILS.acquire(self.mailbox.tenant).await.map_err(unavailable)?),
            false => None,
        };
        // `PEEK` leaves the email unread until it is committed.
        let section = if summary.size > MAIL_MAX_BYTES {
            "BODY.PEEK[HEADER]"
        } else {
            "BODY.PEEK[]"
        };
        let raw = self
            .session
            .fetch(uid, section)
            .await?
            .and_then(|fetched| fetched.content);
        let raw = raw.ok_or_else(|| Code::ServerError.because("the IMAP server did not return it"))?;
        let fingerprint = fingerprint(&raw);
        let mut flags = "\\Seen";
        if !self.cursor.has_imported(fingerprint) {
            flags = commit(self.store, self.mailbox, &raw, summary.size.max(raw.len())).await?;
            self.cursor.remember(fingerprint, arrived_s.min(now_s()));
            self.has_received = true;
        }
        self.session.add_flags(uid, flags).await
    }
}

/// Commits an email of `size` bytes, and returns the flags to set on it. IMAP cannot refuse an email, so one that LMTP
/// would refuse is flagged in the folder and reported in the quarantine.
async fn commit(
    store: &MailboxStore,
    mailbox: &TenantMailbox,
    raw: &[u8],
    size: usize,
) -> Result<&'static str, MailboxError> {
    // The reason can name the sender, so it is only logged, by `ingest`.
    let not_stored = || Code::ImportFailed.because("it cannot be stored at the moment; the node's log has the reason");
    let headers = header_section(raw);
    let (reason, detail) = if size > MAIL_MAX_BYTES {
        (
            QuarantineReason::TooLarge,
            format!("the email is larger than {} MiB", MAIL_MAX_BYTES >> 20),
        )
    } else {
        let attempt = async {
            let (recipient, sender) = envelope(headers, &mailbox.settings.address);
            Box::pin(ingest(&store.app, mailbox, (&recipient, &sender), raw)).await
        };
        match AssertUnwindSafe(attempt).catch_unwind().await {
            Ok(IngestResult::Accepted) => return Ok("\\Seen"),
            Ok(IngestResult::NoStorage | IngestResult::Retry(_)) => return Err(not_stored()),
            Ok(IngestResult::Rejected(detail)) => (QuarantineReason::Rejected, detail),
            Ok(IngestResult::Blocked) => (QuarantineReason::Blocked, "the sender is blocked".to_owned()),
            Err(_) => (
                QuarantineReason::Unparseable,
                "the email caused an internal error".to_owned(),
            ),
        }
    };
    let report = Box::pin(quarantine_unimported(&store.app, mailbox, headers, reason, &detail));
    match AssertUnwindSafe(report).catch_unwind().await {
        Ok(IngestResult::Accepted | IngestResult::Blocked) => Ok("\\Seen \\Flagged"),
        _ => Err(not_stored()),
    }
}

fn now_s() -> i64 {
    (now_ms() / 1_000).cast_signed()
}

/// Returns a search criterion that includes all email since a Unix time. The server compares days in its own time zone.
fn since(unix_s: i64) -> String {
    let day_before = Timestamp::from_second(unix_s - 24 * 3_600).unwrap_or_default();
    day_before.strftime("SINCE %-d-%b-%Y").to_string()
}

/// Returns the headers of a raw email, up to 256 KiB.
fn header_section(raw: &[u8]) -> &[u8] {
    let start = &raw[..raw.len().min(256 << 10)];
    let end = start.windows(4).position(|window| window == b"\r\n\r\n");
    end.map_or(start, |end| &start[..end + 4])
}

/// Reconstructs the SMTP envelope from an email's headers, and returns `(recipient, sender)`. If the headers list both
/// `support@host` and a tagged form such as `support+tag@host`, the tagged form is the recipient.
fn envelope(headers: &[u8], mailbox: &str) -> (String, String) {
    let (message, mailbox) = (mail::parse_headers(headers), mailbox.to_lowercase());
    let listed = RECIPIENT_HEADERS.iter().flat_map(|name| message.mailboxes(name));
    let recipient = listed
        .map(|listed| listed.address)
        .filter(|address| split_plus_address(address).0 == mailbox)
        .max_by_key(String::len);
    let sender = match message.header("return-path") {
        // `<>` is the null sender, and must not fall back to `From`.
        Some(path) => Some(path.trim_matches(['<', '>', ' ']).to_owned()),
        None => message.mailboxes("from").into_iter().next().map(|from| from.address),
    };
    (recipient.unwrap_or(mailbox), sender.unwrap_or_default())
}
