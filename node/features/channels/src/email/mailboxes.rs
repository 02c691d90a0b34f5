//! Finds the mailbox for an address at which the cluster receives email over LMTP.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use engine::AppState;
use engine::executor::list_resources;
use policy::resources::{ChannelAccount, EmailService, Resource};
use routing::ids::TenantId;
use runtime::cache::TtlCache;
use runtime::problem::Problem;

/// An email mailbox, together with the tenant and channel account that own it.
#[derive(Clone, Debug)]
pub(crate) struct TenantMailbox {
    pub tenant: TenantId,
    /// The name of the channel account resource.
    pub account: String,
    pub channel: String,
    pub settings: EmailService,
}

impl TenantMailbox {
    /// Returns the tenant's mailboxes, sorted by account name.
    pub(crate) async fn list(state: &AppState, tenant: TenantId) -> Result<Vec<Self>, Problem> {
        let resources = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
        let mailboxes = resources.into_iter().filter_map(|version| {
            let account: ChannelAccount = serde_json::from_str(version.body.as_deref()?).ok()?;
            Some(Self {
                tenant,
                account: version.resource.name,
                channel: account.channel,
                settings: account.email?,
            })
        });
        Ok(mailboxes.collect())
    }
}

type MailboxesByAddress = Arc<HashMap<String, TenantMailbox>>;

/// A cache of all tenants' LMTP mailboxes.
#[derive(Default)]
pub struct MailboxCache(TtlCache<(), MailboxesByAddress>);

impl MailboxCache {
    /// Returns the mailbox with this lowercase address. Its settings can be as old as [`runtime::limits::CACHE_TTL`].
    pub(crate) async fn find(&self, state: &AppState, address: &str) -> Result<Option<TenantMailbox>, Problem> {
        if let Some(mailbox) = self.0.get_or_load((), Self::load(state)).await?.get(address) {
            return Ok(Some(mailbox.clone()));
        }
        // Email to a new mailbox must not bounce. A load that is already in flight may have started before the mailbox
        // was saved, so this one is not shared.
        // A node that is fenced or catching up may not even know the tenant.
        state.backend.refresh_metadata().await?;
        let mailboxes = Self::load(state).await?;
        self.0.insert((), Arc::clone(&mailboxes)).await;
        Ok(mailboxes.get(address).cloned())
    }

    async fn load(state: &AppState) -> Result<MailboxesByAddress, Problem> {
        let mut mailboxes = HashMap::<String, TenantMailbox>::new();
        let mut tenants: Vec<TenantId> = state.backend.metadata().tenants.keys().copied().collect();
        tenants.sort_unstable();
        for tenant in tenants {
            for mailbox in TenantMailbox::list(state, tenant).await? {
                let Some(address) = mailbox.settings.lmtp_address() else {
                    continue;
                };
                // The API refuses another tenant's address, so tenants conflict only if they saved it concurrently.
                match mailboxes.entry(address) {
                    Entry::Vacant(free) => _ = free.insert(mailbox),
                    Entry::Occupied(taken) => tracing::warn!(
                        address = taken.key(), tenant = %taken.get().tenant, other = %tenant,
                        "two channel accounts have the same email address; only the first one receives its email"
                    ),
                }
            }
        }
        Ok(Arc::new(mailboxes))
    }
}
