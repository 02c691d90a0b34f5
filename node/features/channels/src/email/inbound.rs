//! Inbound email processing, shared by LMTP and IMAP.
//!
//! Every email is stored, put in [quarantine](routing::conversation::quarantine), applied as a delivery report, or refused.

mod commit;
mod read;
mod reports;
mod sender;
mod storage;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use engine::service::blocklist::Sender;
use engine::{AppState, query};
use routing::conversation::quarantine::QuarantineReason;
use runtime::low_priority::{Lane, Pool};
use runtime::metrics;
use runtime::problem::Problem;

use self::read::{Delivery, Incoming};
use super::mailboxes::TenantMailbox;
use super::test_email;
use crate::inbound::intake::is_permanent_error;

/// The result of ingesting an email.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum IngestResult {
    /// The email was committed with all its files, now or by an earlier delivery.
    Accepted,
    /// The email was permanently rejected for the given reason.
    Rejected(String),
    /// Processing failed temporarily for the given reason, and the email must be redelivered.
    Retry(String),
    /// The files cannot be stored at the moment, and the email must be redelivered.
    NoStorage,
    /// The sender is on the tenant's block list.
    Blocked,
}

/// Parses a raw email and commits it. `recipient` and `sender` are the envelope's addresses.
pub(crate) async fn ingest(
    state: &AppState,
    mailbox: &TenantMailbox,
    (recipient, sender): (&str, &str),
    raw: &[u8],
) -> IngestResult {
    let attempt = async {
        if test_email::intercept(state, mailbox, raw).await? {
            return Ok(());
        }
        let delivery = Delivery {
            recipient: recipient.to_lowercase(),
            sender: Some(sender.to_lowercase()),
            ..Delivery::new(state, mailbox).await?
        };
        let incoming = parse(state, delivery, raw, None).await?;
        if let Some(report) = &incoming.report
            && reports::apply(state, mailbox, report, &incoming).await?
        {
            return Ok(());
        }
        // `commit` checks only the `From` address.
        for channel_address in [Some(sender), incoming.message.requester()] {
            let sender = Sender {
                channel_address,
                ..Sender::default()
            };
            state.check_sender(mailbox.tenant, sender).await?;
        }
        store(state, mailbox, incoming).await
    };
    let result = Box::pin(attempt).await;
    metrics::channel_received(result.is_ok());
    outcome(mailbox, result)
}

/// Lists an email in the quarantine that cannot be imported and remains in the IMAP mailbox. `headers` is its header
/// section, and `detail` completes the sentence "This email was not imported:".
pub(crate) async fn quarantine_unimported(
    state: &AppState,
    mailbox: &TenantMailbox,
    headers: &[u8],
    reason: QuarantineReason,
    detail: &str,
) -> IngestResult {
    let attempt = async {
        let delivery = Delivery::new(state, mailbox).await?;
        let mut incoming = parse(state, delivery, headers, Some(reason)).await?;
        let address = &mailbox.settings.address;
        incoming.message.text =
            format!("This email was not imported: {detail}. It is flagged in the mailbox {address}.");
        store(state, mailbox, incoming).await
    };
    outcome(mailbox, Box::pin(attempt).await)
}

/// The size from which an email is parsed in [`LARGE_EMAILS`].
const LARGE_BYTES: usize = 128 << 10;
/// The low-priority threads that bound the CPU time and memory of parsing large emails.
static LARGE_EMAILS: LazyLock<Arc<Pool>> = LazyLock::new(|| Pool::new("large-emails", 2));

/// Reads an email on a blocking thread. If it is `unimported`, reads only its headers.
async fn parse(
    state: &AppState,
    delivery: Delivery,
    raw: &[u8],
    unimported: Option<QuarantineReason>,
) -> Result<Incoming, Problem> {
    let rules = engine::redaction::load_rules(&*state.backend, delivery.mailbox.tenant).await?;
    let raw = Bytes::copy_from_slice(raw);
    let is_large = raw.len() > LARGE_BYTES;
    let read = move || {
        let whole = match unimported {
            None => catch_unwind(AssertUnwindSafe(|| delivery.read(&raw, &rules))).ok(),
            Some(_) => None,
        };
        let reason = unimported.unwrap_or(QuarantineReason::Unparseable);
        whole
            .and_then(Result::ok)
            .unwrap_or_else(|| delivery.read_headers(&raw, &rules, reason))
    };
    match is_large {
        true => LARGE_EMAILS
            .run(Lane::Background, read)
            .await
            .map_err(|_| Problem::internal()),
        false => runtime::task::spawn_blocking(read)
            .await
            .map_err(|_| Problem::internal()),
    }
}

async fn store(state: &AppState, mailbox: &TenantMailbox, mut incoming: Incoming) -> Result<(), Problem> {
    let (tenant, message) = (mailbox.tenant, &mut incoming.message);
    let committed = loop {
        match commit::commit(state, tenant, &mailbox.account, &mailbox.channel, message).await {
            // The email names a side conversation that does not exist.
            Err(problem) if problem.code == "unknown_conversation" && message.thread.is_some() => message.thread = None,
            result => break result?,
        }
    };
    let receipt = &committed.receipt;
    // Without a sequence number, this is a copy of an email that another mailbox stores.
    let Some((conversation, seq)) = receipt.conversation.zip(receipt.seq) else {
        return Ok(());
    };
    if seq == 1 && !receipt.repeated {
        let view = state.query(tenant, query::Conversation(conversation)).await?;
        if let Some(reason) = view.and_then(|view| view.quarantine).map(QuarantineReason::as_str) {
            metrics::email_quarantined(reason);
            tracing::info!(%tenant, account = mailbox.account, %conversation, reason, "quarantined an inbound email");
        }
    }
    storage::store_files(state, &committed.identity, conversation, seq, incoming.files).await
}

fn outcome(mailbox: &TenantMailbox, result: Result<(), Problem>) -> IngestResult {
    let Err(problem) = result else {
        return IngestResult::Accepted;
    };
    let (tenant, account, reason) = (mailbox.tenant, &mailbox.account, problem.detail.to_string());
    match problem.code {
        "blocked" => IngestResult::Blocked,
        "file_store_unavailable" | "disk_full" => {
            tracing::warn!(%tenant, account, reason, "no storage for an inbound email; it will be redelivered");
            IngestResult::NoStorage
        }
        _ if is_permanent_error(&problem) => {
            tracing::warn!(%tenant, account, reason, "rejected an inbound email");
            IngestResult::Rejected(reason)
        }
        _ => {
            tracing::warn!(%tenant, account, reason, "failed to store an inbound email; it will be redelivered");
            IngestResult::Retry(reason)
        }
    }
}
