//! Inbound email processing, shared by [`crate::email::lmtp`] and [`crate::email::imap`].

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use engine::AppState;
use engine::executor::list_resources;
use engine::service::blocklist::Sender;
use policy::resources::{ChannelAccount, EmailService, Resource};
use routing::channels::{DeliveryStatus, SentMessage};
use routing::ids::TenantId;
use routing::verification::VerificationSource;
use runtime::cache::TtlCache;
use runtime::metrics;
use runtime::problem::Problem;

use super::authentication::is_authenticated;
use super::{ParsedEmail, copied, read, redact_files, references, split_plus_address};
use crate::message::InboundMessage;
use crate::{is_permanent_error, receive, record_delivery_status};

/// An email mailbox, together with the tenant and channel account that own it.
#[derive(Clone, Debug)]
pub(crate) struct TenantMailbox {
    pub tenant: TenantId,
    /// The name of the channel account resource.
    pub account: String,
    pub channel: String,
    pub settings: EmailService,
}

pub(crate) type MailboxesByAddress = Arc<HashMap<String, TenantMailbox>>;

#[derive(Clone)]
struct Mailboxes {
    /// The mailboxes that receive email over LMTP.
    delivered: MailboxesByAddress,
    /// The IMAP mailboxes with their addresses. These need not be unique, because each has its own credentials.
    polled: Arc<Vec<(String, TenantMailbox)>>,
}

/// A cache of all tenants' mailboxes.
#[derive(Default)]
pub struct MailboxCache(TtlCache<(), Mailboxes>);

impl MailboxCache {
    /// Returns all LMTP mailboxes by address, or `None` if the cluster is unavailable. The result is cached for up
    /// to [`runtime::limits::CACHE_TTL`].
    pub(crate) async fn all(&self, state: &AppState) -> Option<MailboxesByAddress> {
        Some(self.0.get_or_load((), Self::load(state)).await.ok()?.delivered)
    }

    /// Returns all IMAP mailboxes with their addresses, or none if the cluster is unavailable.
    pub(crate) async fn polled(&self, state: &AppState) -> Arc<Vec<(String, TenantMailbox)>> {
        let boxes = self.0.get_or_load((), Self::load(state)).await;
        boxes.map(|boxes| boxes.polled).unwrap_or_default()
    }

    /// Like [`Self::all`], but reloads the cache if it does not contain `address`. Otherwise, email to a newly created
    /// mailbox would bounce.
    pub(crate) async fn including(&self, state: &AppState, address: &str) -> Option<MailboxesByAddress> {
        let cached = self.all(state).await?;
        if cached.contains_key(address) {
            return Some(cached);
        }
        // A load that is already in flight may have started before the mailbox was saved, so this one is not shared.
        let boxes = Self::load(state).await.ok()?;
        self.0.insert((), boxes.clone()).await;
        Some(boxes.delivered)
    }

    async fn load(state: &AppState) -> Result<Mailboxes, Problem> {
        let (mut boxes, mut polled) = (HashMap::new(), Vec::new());
        let mut tenants: Vec<TenantId> = state.backend.metadata().tenants.keys().copied().collect();
        tenants.sort_unstable();
        for tenant in tenants {
            for resource in list_resources(&*state.backend, tenant, ChannelAccount::KIND).await? {
                let said = resource
                    .body
                    .as_deref()
                    .and_then(|said| serde_json::from_str::<ChannelAccount>(said).ok());
                if let Some((said, mail)) = said.and_then(|said| Some((said.channel, said.email?))) {
                    let address = mail.address.to_lowercase();
                    let one = TenantMailbox {
                        tenant,
                        account: resource.resource.name,
                        channel: said,
                        settings: mail,
                    };
                    if one.settings.imap.is_some() {
                        polled.push((address, one));
                        continue;
                    }
                    // The API refuses another tenant's address, so tenants conflict only if they saved it concurrently.
                    match boxes.entry(address) {
                        Entry::Vacant(free) => _ = free.insert(one),
                        Entry::Occupied(taken) => tracing::warn!(
                            address = taken.key(), tenant = %taken.get().tenant, other = %tenant,
                            "two channel accounts have the same email address; only the first one receives its email"
                        ),
                    }
                }
            }
        }
        Ok(Mailboxes {
            delivered: Arc::new(boxes),
            polled: Arc::new(polled),
        })
    }
}

/// The result of ingesting an email.
pub(crate) enum IngestResult {
    /// The email was committed, or needed no action.
    Accepted,
    /// The email was permanently rejected for the given reason.
    Rejected(String),
    /// Processing failed temporarily for the given reason, and the email must be redelivered.
    Retry(String),
    /// The attachments cannot be stored at the moment, and the email must be redelivered.
    NoStorage,
    /// The sender is on the tenant's block list.
    Blocked,
}

/// Applies the tenant's redaction rules to the files of an email.
async fn redacted(
    state: &AppState,
    tenant: TenantId,
    raw: &[u8],
    mut message: InboundMessage,
) -> Result<InboundMessage, Problem> {
    let rules = engine::redaction::load_rules(&*state.backend, tenant).await?;
    if rules.is_empty() {
        return Ok(message);
    }
    let raw = raw.to_vec();
    // An email can hold megabytes of text.
    let task = tokio::task::spawn_blocking(move || {
        redact_files(&rules, &raw, &mut message);
        message
    });
    task.await.map_err(|_| Problem::internal())
}

/// Parses a raw email and commits it as a message or a bounce. `address` and `sender` are the envelope's recipient and
/// sender.
pub(crate) async fn ingest(
    state: &AppState,
    to: &TenantMailbox,
    (address, sender): (&str, &str),
    mail: &[u8],
) -> IngestResult {
    let TenantMailbox {
        tenant,
        account,
        channel,
        ..
    } = to;
    let (mailbox, thread) = split_plus_address(address);
    let said = match read(mail, sender, (&mailbox, thread)) {
        Some(ParsedEmail::Message(mut came)) => {
            let server = to.settings.authserv_id.as_deref();
            if server.is_some_and(|server| is_authenticated(mail, server, &came.from)) {
                came.source = VerificationSource::EmailAuthentication;
            }
            // `receive` checks only the `From` address.
            let taken = async {
                for address in [Some(sender), came.reply_to.as_deref()] {
                    let sender = Sender {
                        channel_address: address,
                        ..Sender::default()
                    };
                    state.check_sender(*tenant, sender).await?;
                }
                let mut message = redacted(state, *tenant, mail, *came).await?;
                if message.thread.is_none() {
                    let references = references(mail);
                    let found = copied::thread(state, (*tenant, channel), (mail, &message.from), &references).await?;
                    message.thread = found;
                }
                receive(state, *tenant, (account, channel), message).await
            };
            taken.await.map(drop)
        }
        Some(ParsedEmail::Bounce(conversation, seq, why)) => {
            let sent = SentMessage::Entry { conversation, seq };
            record_delivery_status(state, (*tenant, "mail"), sent, DeliveryStatus::Failed(why)).await
        }
        Some(ParsedEmail::Ignored) => {
            tracing::info!(%tenant, account, "ignored an email that is from the mailbox itself or is a status report without a failure");
            Ok(())
        }
        None => {
            tracing::info!(%tenant, account, "rejected an email that cannot be parsed or is a bounce of an unknown message");
            return IngestResult::Rejected(
                "the email cannot be parsed, or is a bounce notification for an unknown message".to_owned(),
            );
        }
    };
    metrics::channel_received(said.is_ok());
    match said {
        Ok(()) => IngestResult::Accepted,
        Err(problem) if problem.code == "blocked" => IngestResult::Blocked,
        Err(problem) if matches!(problem.code, "file_store_unavailable" | "disk_full") => {
            tracing::warn!(%tenant, account, why = problem.detail, "no storage for an inbound email; it will be redelivered");
            IngestResult::NoStorage
        }
        Err(problem) => {
            let why = problem.detail.to_string();
            // Redelivery would fail in the same way.
            if is_permanent_error(&problem) {
                tracing::warn!(%tenant, account, why, "rejected an inbound email");
                return IngestResult::Rejected(why);
            }
            tracing::warn!(%tenant, account, why, "failed to store an inbound email; it will be redelivered");
            IngestResult::Retry(why)
        }
    }
}
