//! Enforces the tenants' block lists. A change takes effect on every node within [`PROPAGATION_MAX`].

mod index;

use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use foldhash::HashMap;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::RwLock;
use policy::resources::{Blocklist, BlocklistEntry, Resource};
use protocol::frames::ClientFrame;
use routing::ids::{CustomerId, TenantId};
use runtime::cache::TtlCache;
use runtime::limits::CACHE_TTL;
use runtime::problem::Problem;
use runtime::{clock, metrics};

pub use self::index::BlocklistIndex;
use self::index::Indexes;
use crate::executor::{CommandExecutor, StaleReads, list_resources};
use crate::query;

/// The time after which every node applies a change to a block list. It allows a second for a load that began before it.
pub const PROPAGATION_MAX: Duration = CACHE_TTL.saturating_add(Duration::from_secs(1));

/// What is known about the origin of a request, message or call.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sender<'a> {
    /// The customer ID.
    pub customer: Option<&'a CustomerId>,
    /// The address on a channel, such as an email address or a phone number in E.164 format.
    pub channel_address: Option<&'a str>,
    /// The client's IP address.
    pub ip: Option<IpAddr>,
}

/// A node's cache of block lists. Clones share it.
#[derive(Clone, Default)]
pub struct Blocklists {
    current: Caches,
    /// Filled without read barriers, so it must not decide whether a request is admitted.
    stale: Caches,
    indexes: Indexes,
}

#[derive(Clone, Default)]
struct Caches {
    lists: TtlCache<TenantId, Arc<Blocklist>>,
    /// The entries of `lists` again, because reading that cache takes a future and every message is checked.
    latest: Arc<RwLock<HashMap<TenantId, Loaded>>>,
    /// All customer IDs of a contact. They are loaded only for tenants that block contacts.
    merged: TtlCache<(TenantId, CustomerId), Arc<Vec<CustomerId>>>,
}

struct Loaded {
    list: Weak<Blocklist>,
    at: Instant,
}

impl Blocklists {
    /// Returns whether the cache shows that [`Self::check`] would admit `sender`.
    pub fn is_known_unblocked(&self, tenant: TenantId, sender: Sender<'_>) -> bool {
        self.current.find_cached(tenant, sender) == Some(None)
    }

    /// Checks that `sender` is not on the tenant's block list.
    ///
    /// # Errors
    /// Returns `blocked` (403) if an entry matches. Also fails if the list cannot be loaded.
    pub async fn check(&self, core: &dyn CommandExecutor, tenant: TenantId, sender: Sender<'_>) -> Result<(), Problem> {
        let entry = self.current.find(core, tenant, sender).await?;
        entry.map_or(Ok(()), |by| Err(blocked(by)))
    }

    /// Returns whether an entry names one of a customer's IDs. The answer can be a few seconds old.
    ///
    /// # Errors
    /// Fails if the list cannot be loaded.
    pub fn blocks_contact<'a>(
        &'a self,
        core: &'a dyn CommandExecutor,
        tenant: TenantId,
        customer: &'a CustomerId,
    ) -> BoxFuture<'a, Result<bool, Problem>> {
        let sender = Sender {
            customer: Some(customer),
            ..Sender::default()
        };
        Box::pin(async move { Ok(self.current.find(core, tenant, sender).await?.is_some()) })
    }

    /// Returns the tenant's block list with every change that was acknowledged before the call.
    ///
    /// # Errors
    /// Fails if the list cannot be loaded.
    pub fn index<'a>(
        &'a self,
        core: &'a dyn CommandExecutor,
        tenant: TenantId,
    ) -> BoxFuture<'a, Result<Arc<BlocklistIndex>, Problem>> {
        Box::pin(self.indexes.current(core, tenant))
    }

    /// Returns whether a sender who was admitted earlier has been blocked since, or `false` if that cannot be determined
    /// now. It causes a read barrier only to confirm a match, so it can be repeated for every open connection.
    pub fn is_now_blocked<'a>(
        &'a self,
        core: Arc<dyn CommandExecutor>,
        tenant: TenantId,
        sender: Sender<'a>,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let stale = StaleReads(core);
            if !matches!(self.stale.find(&stale, tenant, sender).await, Ok(Some(_))) {
                return false;
            }
            let confirmed = self.check(&*stale.0, tenant, sender).await;
            confirmed.is_err_and(|problem| problem.code == "blocked")
        })
    }
}

impl Caches {
    /// Returns the kind of the entry that blocks `sender`, if there is one.
    async fn find(
        &self,
        core: &dyn CommandExecutor,
        tenant: TenantId,
        sender: Sender<'_>,
    ) -> Result<Option<&'static str>, Problem> {
        if let Some(found) = self.find_cached(tenant, sender) {
            return Ok(found);
        }
        let list = self.lists.get_or_load(tenant, self.load(core, tenant)).await?;
        let mut ids = None;
        loop {
            let customer = match search(&list, sender, ids.take()) {
                Ok(found) => return Ok(found),
                Err(customer) => customer,
            };
            let loading = customer_ids(core, tenant, customer);
            ids = Some(self.merged.get_or_load((tenant, customer.clone()), loading).await?);
        }
    }

    /// Returns the result of [`Self::find`], or `None` if it might have to wait.
    fn find_cached(&self, tenant: TenantId, sender: Sender<'_>) -> Option<Option<&'static str>> {
        let list = match self.latest.read().get(&tenant) {
            Some(loaded) if loaded.at.elapsed() < CACHE_TTL => loaded.list.upgrade()?,
            _ => return None,
        };
        match search(&list, sender, None) {
            Ok(found) => Some(found),
            Err(customer) => {
                let key = (tenant, customer.clone());
                let ids = self.merged.get(&key).now_or_never()??;
                search(&list, sender, Some(ids)).ok()
            }
        }
    }

    async fn load(&self, core: &dyn CommandExecutor, tenant: TenantId) -> Result<Arc<Blocklist>, Problem> {
        let resources = list_resources(core, tenant, BlocklistEntry::KIND).await?;
        let bodies = resources.iter().filter_map(|resource| resource.body.as_deref());
        let list: Result<Blocklist, _> = bodies.map(serde_json::from_str::<BlocklistEntry>).collect();
        let list = Arc::new(list.map_err(|_| Problem::internal())?);
        let loaded = Loaded {
            list: Arc::downgrade(&list),
            at: Instant::now(),
        };
        self.latest.write().insert(tenant, loaded);
        Ok(list)
    }
}

/// Returns the kind of the entry that blocks `sender`, if there is one. `ids` are all customer IDs of their contact. If
/// they are needed but not given, the error is the customer whose IDs must be loaded.
fn search<'a>(
    list: &Blocklist,
    sender: Sender<'a>,
    ids: Option<Arc<Vec<CustomerId>>>,
) -> Result<Option<&'static str>, &'a CustomerId> {
    let now_ms = clock::now_ms();
    let address = sender.channel_address;
    if sender.ip.is_some_and(|ip| list.blocks_address(ip, now_ms)) {
        return Ok(Some("network"));
    }
    if address.is_some_and(|address| list.blocks_email(address, now_ms)) {
        return Ok(Some("email"));
    }
    if address.is_some_and(|address| list.blocks_phone(address, now_ms)) {
        return Ok(Some("phone"));
    }
    if let Some(customer) = sender.customer.filter(|_| list.has_contacts())
        && ids.ok_or(customer)?.iter().any(|id| list.blocks_contact(&id.0, now_ms))
    {
        return Ok(Some("contact"));
    }
    Ok(None)
}

/// Returns the address at which a frame asks for a callback, if it does.
pub fn callback_of(frame: &ClientFrame) -> Option<&str> {
    match frame {
        ClientFrame::Start { callback, .. } => callback.as_deref(),
        ClientFrame::Callback { contact, .. } => Some(contact.as_str()),
        _ => None,
    }
}

fn blocked(by: &'static str) -> Problem {
    metrics::blocked(by);
    Problem::new(StatusCode::FORBIDDEN, "blocked", "the sender is blocked")
}

async fn customer_ids(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    customer: &CustomerId,
) -> Result<Arc<Vec<CustomerId>>, Problem> {
    let mut ids = vec![customer.clone()];
    if let Some(contact) = core.query(tenant, query::Contact(customer.clone())).await? {
        ids.push(contact.customer);
        ids.extend(contact.others);
    }
    Ok(Arc::new(ids))
}
