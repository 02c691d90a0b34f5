//! Polls mailboxes over IMAP, for deployments without a mail server that can deliver over [LMTP](crate::email::lmtp).
//!
//! An email is marked as read after it has been committed.

use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use async_imap::Client;
use engine::{AppState, Engine};
use futures::{FutureExt, TryStreamExt};
use mail_parser::DateTime;
use policy::resources::{ChannelAccount, Resource, Secret};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::limits::MAIL_MAX_BYTES;
use tokio::time::{sleep, timeout};

use super::connection::MailConnection;
use super::inbound::{IngestResult, MailboxCache, TenantMailbox, ingest};
use super::{header_of, split_plus_address};

const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The time limit for one poll of a mailbox. The next poll fetches any remaining email.
const POLL_TIMEOUT: Duration = Duration::from_secs(120);
const FETCH_BATCH_SIZE: usize = 50;
/// The maximum number of bytes read in one poll. A poll fetches no further email once it has [`MAIL_MAX_BYTES`].
const POLL_MAX_BYTES: usize = 3 * MAIL_MAX_BYTES;
/// The approximate maximum age of unread email to import, in seconds.
const AGE_MAX_S: u64 = 7 * 24 * 3_600;
/// The headers that may contain the recipient's address.
const RECIPIENT_HEADERS: [&str; 4] = ["delivered-to", "x-original-to", "to", "cc"];

/// Polls IMAP mailboxes for new email forever, pausing 10 seconds between rounds. A tenant's mailboxes are polled only
/// by the leader of its shard.
pub async fn run(engine: Engine, state: AppState, boxes: Arc<MailboxCache>) {
    let mut troubles: HashMap<(TenantId, String), String> = HashMap::new();
    loop {
        sleep(POLL_INTERVAL).await;
        // Most clusters have no channel accounts, so avoid querying every tenant.
        if !engine.has_resources(ChannelAccount::KIND) {
            continue;
        }
        let status = state.backend.status();
        let directory = state.backend.metadata();
        let leads = |one: &TenantMailbox| {
            let shard = directory.shard_of(one.tenant);
            let mut shards = status.shards.iter();
            shards.any(|known| Some(known.shard) == shard && known.leader == Some(status.node))
        };
        let all = boxes.polled(&state).await;
        let ours = all.iter().filter(|(_, one)| leads(one));
        let visits = ours.map(async |(address, one)| {
            // A panic caused by one email must not stop the polling of other mailboxes.
            let visit = AssertUnwindSafe(timeout(POLL_TIMEOUT, poll_mailbox(&state, address, one))).catch_unwind();
            let done = match visit.await {
                Ok(Ok(done)) => done,
                Ok(Err(_)) => Err(anyhow::anyhow!(
                    "the IMAP poll timed out after {} s",
                    POLL_TIMEOUT.as_secs()
                )),
                Err(_) => Err(anyhow::anyhow!("processing an email panicked; see the log for details")),
            };
            (one, done)
        });
        for (one, done) in futures::future::join_all(visits).await {
            let key = (one.tenant, one.account.clone());
            let why = done.err().map(|error| describe(&error));
            // Log an error only when it changes, not on every poll.
            match why {
                Some(why) if troubles.get(&key) != Some(&why) => {
                    tracing::warn!(tenant = %one.tenant, account = one.account, why, "failed to poll an IMAP mailbox; retrying");
                    troubles.insert(key, why);
                }
                Some(_) => {}
                None => {
                    if troubles.remove(&key).is_some() {
                        tracing::info!(tenant = %one.tenant, account = one.account, "polling of the IMAP mailbox has recovered");
                    }
                }
            }
        }
    }
}

/// Describes a failure for the log. It omits the server's response, which can repeat the password or quote an email.
fn describe(error: &anyhow::Error) -> String {
    use async_imap::error::Error;

    let mut parts = Vec::new();
    for cause in error.chain() {
        let Some(imap) = cause.downcast_ref::<Error>() else {
            parts.push(cause.to_string());
            continue;
        };
        parts.push(match imap {
            Error::Io(error) => format!("cannot read the server's response ({})", error.kind()),
            Error::No(_) => "the server responded with NO".to_owned(),
            Error::Bad(_) => "the server responded with BAD".to_owned(),
            Error::ConnectionLost => "the connection was lost".to_owned(),
            _ => "the command or the response is invalid".to_owned(),
        });
        break;
    }
    parts.join(": ")
}

async fn poll_mailbox(state: &AppState, address: &str, one: &TenantMailbox) -> anyhow::Result<()> {
    let url: reqwest::Url = one.settings.imap.as_deref().unwrap_or_default().parse()?;
    let host = url.host_str().context("the `imap` URL has no host")?.to_owned();
    let is_plain = url.scheme() == "imap";
    let port = url.port().unwrap_or(if is_plain { 143 } else { 993 });
    let socket = MailConnection::open(&state.egress, (host.as_str(), port), !is_plain, POLL_MAX_BYTES).await?;
    let mut client = Client::new(socket);
    client
        .read_response()
        .await?
        .context("the IMAP server sent no greeting")?;
    let password = match &one.settings.password {
        Some(name) => state.resource::<Secret>(one.tenant, name).await,
        None => Ok(None),
    };
    let password = password.map_err(|problem| anyhow::anyhow!("{}", problem.detail))?;
    if let Some(password) = &password {
        runtime::template_secrets::check_destination(password, url.as_str()).map_err(anyhow::Error::msg)?;
    }
    let password = password.map(|secret| secret.value).unwrap_or_default();
    let user = one.settings.user.as_deref().unwrap_or(address);
    let session = client.login(user, password).await;
    let mut session = session.map_err(|(error, _)| error).context("IMAP login failed")?;
    session.select("INBOX").await?;
    let since = imap_date(now_ms() / 1_000 - AGE_MAX_S);
    let mut new: Vec<u32> = session
        .uid_search(format!("UNSEEN SINCE {since} SMALLER {MAIL_MAX_BYTES}"))
        .await?
        .into_iter()
        .collect();
    new.sort_unstable();
    let mut fetched_bytes = 0;
    for number in new.into_iter().take(FETCH_BATCH_SIZE) {
        if fetched_bytes >= MAIL_MAX_BYTES {
            break;
        }
        // `PEEK` leaves the email unread.
        let found = session.uid_fetch(number.to_string(), "BODY.PEEK[]").await?;
        let found: Vec<_> = found.try_collect().await?;
        let Some(mail) = found.iter().find_map(|one| one.body()) else {
            continue;
        };
        fetched_bytes += mail.len();
        let (to, sender) = envelope(mail, address);
        let flags = match ingest(state, one, (&to, &sender), mail).await {
            IngestResult::Accepted => "+FLAGS.SILENT (\\Seen)",
            // Flag the email so that an administrator can find it in the mailbox.
            IngestResult::Rejected(_) | IngestResult::Blocked => "+FLAGS.SILENT (\\Seen \\Flagged)",
            IngestResult::NoStorage => bail!("failed to store the attachments of an inbound email"),
            IngestResult::Retry(why) => bail!("failed to store an inbound email: {why}"),
        };
        let marked = session.uid_store(number.to_string(), flags).await?;
        marked.try_collect::<Vec<_>>().await?;
    }
    session.logout().await?;
    Ok(())
}

/// Formats a Unix time in seconds as an IMAP date, such as `3-Aug-2026`.
fn imap_date(unix_s: u64) -> String {
    const MONTHS: [&str; 12] = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ];
    let date = DateTime::from_timestamp(i64::try_from(unix_s).unwrap_or_default());
    let month = MONTHS[usize::from(date.month.clamp(1, 12)) - 1];
    format!("{}-{month}-{}", date.day, date.year)
}

/// Reconstructs the SMTP envelope from an email's headers, and returns `(recipient, sender)`. If the headers list both
/// `support@host` and a tagged form such as `support+tag@host`, the tagged form is the recipient.
fn envelope(mail: &[u8], mailbox: &str) -> (String, String) {
    let words = RECIPIENT_HEADERS.iter().filter_map(|name| header_of(mail, name));
    let words = words.flat_map(|header| {
        let parts = header.split([' ', ',', '<', '>', '"', ';']);
        parts.map(str::to_owned).collect::<Vec<_>>()
    });
    let to = words
        .filter(|word| split_plus_address(word).0 == mailbox)
        .max_by_key(String::len);
    // `Return-Path: <>` is the null sender, and must not fall back to `From`.
    let sender = header_of(mail, "return-path").or_else(|| header_of(mail, "from"));
    let sender = sender.unwrap_or_default();
    let sender = sender
        .rsplit('<')
        .next()
        .unwrap_or_default()
        .trim_end_matches('>')
        .trim();
    (to.unwrap_or_else(|| mailbox.to_owned()), sender.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_uses_imap_format() {
        assert_eq!(imap_date(1_785_715_200), "3-Aug-2026");
    }

    #[test]
    fn envelope_is_derived_from_headers() {
        let tagged = format!("support+{:032x}@shop.example", 42);
        let mail = format!("Return-Path: <>\r\nTo: Shop <support@shop.example>, <{tagged}>\r\n\r\nhello");
        let found = envelope(mail.as_bytes(), "support@shop.example");
        assert_eq!(found, (tagged, String::new()));
        let mail = b"From: Hana <hana@mail.example>\r\nTo: undisclosed-recipients:;\r\n\r\nhello";
        let found = envelope(mail, "support@shop.example");
        assert_eq!(
            found,
            ("support@shop.example".to_owned(), "hana@mail.example".to_owned())
        );
    }

    #[test]
    fn a_logged_error_omits_the_response() {
        let error = anyhow::Error::new(async_imap::error::Error::No("sesame is wrong".to_owned()));
        assert_eq!(
            describe(&error.context("IMAP login failed")),
            "IMAP login failed: the server responded with NO"
        );
    }
}
