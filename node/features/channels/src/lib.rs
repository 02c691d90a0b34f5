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
//! # Out of scope
//!
//! This crate is not a mail server or an SMS gateway, and relies on external ones. Live chat connections are in the
//! `gateway` crate, calls are in `voice`, and assignment to agents is in `routing`.

mod challenge;
pub mod channel;
mod connection;
mod continuation;
pub mod delivery;
pub mod email;
mod feature;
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
mod service_driver;
#[cfg(test)]
mod tests;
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
