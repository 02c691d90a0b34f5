//! Where mail comes in, whoever brings it: [`crate::email::lmtp`] or [`crate::email::imap`].

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use engine::AppState;
use engine::executor::list_resources;
use policy::resources::{ChannelAccount, EmailService, Resource};
use routing::channels::{DeliveryStatus, SentMessage};
use routing::ids::TenantId;
use runtime::cache::TtlCache;
use runtime::metrics;
use runtime::problem::Problem;

use super::{ParsedEmail, read, split_plus_address};
use crate::{is_permanent_error, receive, record_delivery_status};

/// A mailbox with the tenant and the channel account that it belongs to.
#[derive(Clone, Debug)]
pub(crate) struct TenantMailbox {
    pub tenant: TenantId,
    /// The name of its resource.
    pub account: String,
    pub channel: String,
    pub settings: EmailService,
}

pub(crate) type MailboxesByAddress = Arc<HashMap<String, TenantMailbox>>;

/// A cache of all tenants' mailboxes.
#[derive(Default)]
pub struct MailboxCache(TtlCache<(), MailboxesByAddress>);

impl MailboxCache {
    /// Returns the mailboxes by address, at most [`runtime::limits::CACHE_TTL`] out of date, or `None` if the cluster is unavailable.
    pub(crate) async fn all(&self, state: &AppState) -> Option<MailboxesByAddress> {
        self.0.get_or_load((), Self::load(state)).await.ok()
    }

    /// Like [`Self::all`], but never omits `address` because of the cache. An unknown address bounces the email for good.
    pub(crate) async fn including(&self, state: &AppState, address: &str) -> Option<MailboxesByAddress> {
        let cached = self.all(state).await?;
        if cached.contains_key(address) {
            return Some(cached);
        }
        // A load that is already in flight may have started before the mailbox was saved, so this one is not shared.
        let boxes = Self::load(state).await.ok()?;
        self.0.insert((), Arc::clone(&boxes)).await;
        Some(boxes)
    }

    async fn load(state: &AppState) -> Result<MailboxesByAddress, Problem> {
        let mut boxes = HashMap::new();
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
                    // Whoever had it first keeps it: mail must not go to another tenant because a file was copied.
                    match boxes.entry(address) {
                        Entry::Vacant(free) => _ = free.insert(one),
                        Entry::Occupied(taken) => tracing::warn!(
                            address = taken.key(), tenant = %taken.get().tenant, other = %tenant,
                            "two resources have this address of a mailbox: the first one gets its mail"
                        ),
                    }
                }
            }
        }
        Ok(Arc::new(boxes))
    }
}

/// The result of ingesting an email.
pub(crate) enum IngestResult {
    /// The email is committed.
    Accepted,
    /// The email can never be accepted, for this reason.
    Rejected(String),
    /// The email must be redelivered, for this reason.
    Retry(String),
}

/// A mail to an address of a mailbox, from the envelope's `sender`.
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
        Some(ParsedEmail::Message(came)) => {
            let taken = receive(state, *tenant, (account, channel), *came).await;
            taken.map(drop)
        }
        Some(ParsedEmail::Bounce(conversation, seq, why)) => {
            let sent = SentMessage::Entry { conversation, seq };
            record_delivery_status(state, (*tenant, "mail"), sent, DeliveryStatus::Failed(why)).await
        }
        Some(ParsedEmail::Ignored) => {
            tracing::info!(%tenant, account, "a mail of our own, or a report that says nothing new, is not taken as a customer's");
            Ok(())
        }
        None => {
            tracing::info!(%tenant, account, "a mail cannot be read, and nobody would see it");
            return IngestResult::Rejected("this is no mail".to_owned());
        }
    };
    metrics::channel_received(said.is_ok());
    match said {
        Ok(()) => IngestResult::Accepted,
        Err(problem) => {
            let why = problem.detail.to_string();
            // The same would be said of it for ever.
            if is_permanent_error(&problem) {
                tracing::warn!(%tenant, account, why, "a mail is refused");
                return IngestResult::Rejected(why);
            }
            tracing::warn!(%tenant, account, why, "a mail was not taken, and comes again");
            IngestResult::Retry(why)
        }
    }
}
