//! Asynchronous channels (email, SMS, messaging apps and push), and the chat widget's API.
//!
//! Each channel driver implements the traits in [`channel`] and is listed in the [`registry`]. Any node can commit
//! [`inbound`] events. The leader of the tenant's shard sends [`outbound`] messages. [`ChannelsFeature`]
//! installs all of this on a node.
//!
//! # Example
//!
//! Find the conversation that a reply address stands for:
//!
//! ```
//! use channels::email::ids::split_plus_address;
//! use routing::ids::ConversationId;
//!
//! let (mailbox, tag) = split_plus_address("support+0000000000000000000000000000002a@shop.example");
//! assert_eq!(mailbox, "support@shop.example");
//! assert_eq!(tag.map(|tag| tag.conversation), Some(ConversationId(42)));
//! ```
//!
//! # An inbound email
//!
//! 1. Any node accepts the email over LMTP, or the shard's leader fetches it over IMAP. `ingest` (`email/inbound.rs`)
//!    processes it for the mailbox's channel account.
//! 2. `commit` (`email/inbound/commit.rs`) finds the contact, applies the routing rules and submits
//!    `Command::ReceiveMessage`. Only a verified address leads to an existing contact
//!    (`routing/src/conversation/verification.rs`).
//! 3. The state recognizes redeliveries, finds threads by `Message-ID` and limits automatic replies, with bounded
//!    tables of hashes that outlive eviction (`routing/src/state/rows/email_tables.rs`). It also decides whether the
//!    sender of a reply is the customer or a third party. Email that must not be queued starts a resolved conversation
//!    in quarantine (`routing/src/conversation/quarantine.rs`).
//! 4. Only after the commit does LMTP answer 250, or IMAP mark the email as read.
//!
//! An email is stored as a message with its text, and a staff-only `Email` entry with its headers
//! (`routing/src/conversation/email.rs`). The HTML, the attachments and the original are files that this entry names,
//! so a redelivery stores exactly the missing ones (`node/features/files/src/inbound.rs`).
//!
//! A mailbox's IMAP cursor, health and sealed OAuth tokens are in a second checkpoint of its channel account
//! (`email/state.rs`), which any node updates by compare-and-set. A second sink for the account holds the IMAP
//! connection (`email/monitor.rs`). A lease in the checkpoint lets one node at a time use the refresh token.
//!
//! # An event from a messaging service
//!
//! 1. Any node receives the webhook (`routes.rs`). The account's adapter authenticates it and returns typed events. An
//!    event for another business number or page goes to the account that has that ID and authenticates the same
//!    request.
//! 2. `store_event` (`inbound.rs`) finds the contact by the chat's address and aliases, and saves the new ones
//!    (`inbound/contact.rs`).
//! 3. A customer's message is one `Command::ReceiveMessage`. It appends a plain-text message, and a staff-only
//!    `ChannelEvent` entry with the typed content as JSON (`node/core/protocol/src/messaging/details.rs`). Plain text
//!    that arrives promptly needs no second entry. A conversation continues only on the account that it is answered
//!    from.
//! 4. Any other event is a `Command::RecordChatEvent`, which appends only that entry and never queues or reopens
//!    anything (`routing/src/state/platform/chat.rs`). The node finds its conversation, which may be archived
//!    (`node/core/engine/src/query/chats.rs`). A deletion is followed by ordinary redactions (`inbound/redaction.rs`).
//! 5. The webhook is answered once every event is committed. A missing display name is fetched afterward.
//! 6. The command of step 3 or 4 also queues the event's media in the conversation's row
//!    (`routing/src/state/platform/downloads.rs`). A sink on the leader downloads them (`media.rs`).
//!
//! Each conversation remembers the hashes of its latest provider IDs, by which the state drops redeliveries and our own
//! echoes, and resolves targets. The ID of each part of a reply is recorded as soon as the service accepts it
//! (`DeliveryStatus::PartAccepted`). Receipts for such a part take effect once the last part is accepted.
//!
//! # A reply
//!
//! 1. The agent's reply is an ordinary message, or a `Command::SendEmail` with its recipients and files. In a side
//!    conversation, its text is a note. Applying it also appends an item to the tenant's feed, and the event consumer
//!    wakes the channel account's subscription.
//! 2. The subscription (`delivery.rs`) reads the feed from its checkpoint. For a channel that is not idempotent, it
//!    first commits a `Command::Checkpoint` that lists the message as in flight.
//! 3. The conversation's actor runs the attempt as an effect. `outbound.rs` finds the recipient and calls
//!    `Channel::send`.
//! 4. `Command::UpdateDelivery` records the result, and the checkpoint advances. Temporary failures are retried with
//!    backoff. If the outcome is unknown, for example after a failover, the message is sent again only on an idempotent
//!    channel. Otherwise it is marked as failed and the assignee is notified. A planned transfer of leadership first
//!    waits for the attempts in flight (`cluster/src/handover.rs`).
//!
//! An email is rendered from its `Email` entry and sent over SMTP. For an ordinary message, `email/outgoing.rs` first
//! derives that entry from the transcript and commits it.
//!
//! A reply in a live chat has no outbox. The push account and one mailbox hold its event until the customer reads it or
//! their step is due (`outbound/follow_up.rs`). One email then carries all unread replies (`email/unread.rs`).
//!
//! One `Channel` wraps the adapter of every messaging service (`service_driver.rs`). A reply is first split into parts
//! (`node/libs/messaging/src/outbound/split.rs`). If an attempt ends with a retry after some parts were accepted, their
//! number and a hash of the split are stored before the message stops being in flight (`outbound/parts.rs`), so any
//! leader resumes there. This progress, the account's health and the revision of its cached templates are in the
//! account's second checkpoint (`messaging/state.rs`). The same subscription holds the connection of a service that has
//! no webhooks (`connection.rs`).
//!
//! # Out of scope
//!
//! This crate is not a mail server or an SMS gateway, and relies on external ones. Live chat connections are in the
//! `gateway` crate, calls are in `voice`, and assignment to agents is in `routing`.

mod challenge;
pub mod channel;
mod connection;
mod continuation;
mod customer_change;
pub mod delivery;
pub mod email;
mod feature;
mod grants;
pub mod http_provider;
pub mod inbound;
mod media;
pub mod message;
mod messaging;
pub mod outbound;
pub mod push;
pub mod recipient;
pub mod registry;
pub mod routes;
pub mod scheduled;
mod service_driver;
#[cfg(test)]
mod tests;
mod translations;
pub mod widget;

pub use self::feature::{ChannelsFeature, Lmtp};

use std::collections::BTreeMap;

use engine::AppState;
use engine::query::{self, is_full};
use policy::resources::{ChannelAccount, Resource, Secret, id_of};
use routing::event::Entry;
use routing::ids::{ConversationId, Seq, TenantId};
use routing::settings::resources::{ResourceChange, ResourceContent};
use runtime::cache::ResourceCache;
use runtime::egress::Egress;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;

use crate::registry::ActiveChannel;

/// Truncates `text` to at most `most` bytes, at a character boundary.
fn truncate(text: &str, most: usize) -> &str {
    &text[..text.floor_char_boundary(most)]
}

/// Returns a tenant's channel accounts with their names, sorted by name.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn accounts(state: &AppState, tenant: TenantId) -> Result<Vec<(String, ChannelAccount)>, Problem> {
    let resources = engine::executor::list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
    let accounts = resources.into_iter().filter_map(|version| {
        let account = serde_json::from_str(version.body.as_deref()?).ok()?;
        Some((version.resource.name, account))
    });
    Ok(accounts.collect())
}

/// Returns all transcript entries that follow the entry `after`.
async fn entries_after(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    mut after: Seq,
) -> Result<Vec<Entry>, Problem> {
    let mut found = Vec::new();
    loop {
        let limit = ENTRIES_PAGE_MAX;
        let question = query::Entries {
            conversation,
            after,
            limit,
        };
        let page = state.query(tenant, question).await?;
        let next = page.last().filter(|_| is_full(&page, limit)).map(|last| last.seq);
        found.extend(page);
        match next {
            Some(seq) => after = seq,
            None => return Ok(found),
        }
    }
}

/// Returns the change that saves a resource, or deletes it if it is `None`.
fn resource_change<T: Resource>(name: &str, resource: Option<&T>) -> ResourceChange {
    ResourceChange {
        resource: id_of::<T>(name),
        expected: None,
        content: resource.map(|resource| ResourceContent {
            body: serde_json::json!(resource).to_string().into(),
            needs: resource.needs(),
        }),
    }
}

/// Returns the public URL to which a provider sends the webhooks of the channel account `name`.
fn webhook_url(state: &AppState, tenant: TenantId, name: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet = &percent_encoding::NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.');
    let name = percent_encoding::utf8_percent_encode(name, RESERVED);
    format!("{}/v1/channels/{tenant}/{name}", state.public_url)
}

/// A channel account with the values of its secrets.
#[derive(Clone, Debug)]
pub struct Account {
    /// The name of the `channel` resource.
    pub name: String,
    /// The account's settings, as stored in the resource.
    pub settings: ChannelAccount,
    /// The values of the secrets, by resource name.
    pub secrets: BTreeMap<String, String>,
    /// The only hosts to which each secret may be sent, by resource name. An empty or missing list permits any host.
    pub secret_hosts: BTreeMap<String, Vec<String>>,
    /// The client through which a driver must reach every address in the account's settings.
    pub egress: Egress,
    /// The replicated state of an email account, such as its OAuth tokens. See [`Self::on_node`].
    pub store: Option<email::MailboxStore>,
    /// The public URL of the account's webhook. It is empty after [`Self::read`] until [`Self::on_node`] is called.
    pub webhook_url: String,
}

impl Account {
    /// Creates an account, and looks up each of its secrets with `find`. Secrets that do not exist are omitted.
    ///
    /// # Errors
    /// Returns the first error that `find` returns.
    pub fn read<E>(
        egress: &Egress,
        name: &str,
        settings: ChannelAccount,
        mut find: impl FnMut(&str) -> Result<Option<Secret>, E>,
    ) -> Result<Self, E> {
        let (mut secrets, mut secret_hosts) = (BTreeMap::new(), BTreeMap::new());
        for secret in settings.secrets() {
            if let Some(found) = find(secret)? {
                secrets.insert(secret.to_owned(), found.value);
                secret_hosts.insert(secret.to_owned(), found.hosts);
            }
        }
        Ok(Self {
            name: name.to_owned(),
            settings,
            secrets,
            secret_hosts,
            egress: egress.clone(),
            store: None,
            webhook_url: String::new(),
        })
    }

    /// Creates an account with the tenant's current secrets.
    pub(crate) async fn load(
        state: &AppState,
        tenant: TenantId,
        name: &str,
        settings: ChannelAccount,
    ) -> Result<Self, Problem> {
        let mut secrets = engine::service::reads::load_secrets(state, tenant, settings.secrets()).await?;
        let account = Self::read(&state.egress, name, settings, |secret| {
            Ok::<_, Problem>(secrets.remove(secret))
        })?;
        Ok(Self {
            webhook_url: webhook_url(state, tenant, name),
            ..account
        })
    }

    /// Connects a saved account to its replicated state. Without it, a mailbox cannot use OAuth or record its health.
    #[must_use]
    pub fn on_node(mut self, state: &AppState, tenant: TenantId) -> Self {
        self.store = Some(email::MailboxStore::new(state, tenant, &self.name));
        self.webhook_url = webhook_url(state, tenant, &self.name);
        self
    }

    /// Returns the account's `secret` resource with this name, or `None` if it does not exist.
    pub fn secret_resource(&self, name: &str) -> Option<Secret> {
        Some(Secret {
            value: self.secrets.get(name)?.clone(),
            hosts: self.secret_hosts.get(name).cloned().unwrap_or_default(),
        })
    }

    /// Returns the value of the secret that `driver.secrets` lists under `key`.
    ///
    /// # Errors
    /// Returns an error if `key` is not listed or its secret does not exist.
    pub fn secret(&self, key: &str) -> Result<&str, String> {
        let resource = self.settings.driver.as_ref().and_then(|driver| driver.secrets.get(key));
        let value = resource.and_then(|resource| self.secrets.get(resource));
        value
            .map(String::as_str)
            .ok_or_else(|| format!("the channel account's secret `{key}` was not found"))
    }
}

/// A cache of channel instances, keyed by tenant and account name. It avoids rebuilding a channel for every inbound
/// webhook.
pub type ChannelCache = ResourceCache<ActiveChannel>;
