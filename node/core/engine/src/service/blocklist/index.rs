//! A copy of a block list that is never stale, for staff who view or change a contact's block.
//!
//! Entries have arbitrary names, so the state cannot look up those of a contact. While no resource changes, using the
//! copy costs one comparison of versions. After a change, the next use lists the names and reads the changed entries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use policy::resources::{Blocklist, BlocklistEntry, Resource, id_of};
use routing::ids::{CustomerId, TenantId};
use routing::settings::resources::ResourceId;
use runtime::cache::{Cache, TtlCache};
use runtime::error::EngineError;
use runtime::limits::CACHE_ENTRIES_MAX;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;

use crate::executor::{CommandExecutor, list_resources};
use crate::query;

/// The time after which an unused index is dropped, along with any entries that have since been deleted.
const IDLE_MAX: Duration = Duration::from_secs(600);
/// The most changed entries that are read with a query each. With more, the whole list is read in pages.
const SINGLE_READS_MAX: usize = 16;

/// The version and content of each entry, by name.
type Entries = BTreeMap<String, (u64, Arc<BlocklistEntry>)>;

/// A tenant's block list, with the entries of each contact.
#[derive(Default)]
pub struct BlocklistIndex {
    entries: Entries,
    list: Blocklist,
    by_contact: BTreeMap<String, Vec<ResourceId>>,
}

impl BlocklistIndex {
    fn new(entries: Entries) -> Self {
        let mut by_contact: BTreeMap<String, Vec<ResourceId>> = BTreeMap::new();
        for (name, (_, entry)) in &entries {
            if let Some(contact) = entry.contact.clone() {
                let id = id_of::<BlocklistEntry>(name);
                by_contact.entry(contact).or_default().push(id);
            }
        }
        let all = entries.values().map(|(_, entry)| BlocklistEntry::clone(entry));
        let list: Blocklist = all.collect();
        Self {
            entries,
            list,
            by_contact,
        }
    }

    /// Returns the list, for looking up an ID or an address.
    pub fn list(&self) -> &Blocklist {
        &self.list
    }

    /// Returns the entries that name `customer`, including expired ones.
    pub fn entries_of(&self, customer: &CustomerId) -> Vec<ResourceId> {
        self.by_contact.get(&customer.0).cloned().unwrap_or_default()
    }
}

/// An index, and the version of the tenant's resources that it reflects, if that is known.
type Versioned = (Option<u64>, Arc<BlocklistIndex>);

/// A node's indexes, by tenant. Clones share them.
#[derive(Clone)]
pub(super) struct Indexes(TtlCache<TenantId, Versioned>);

impl Default for Indexes {
    fn default() -> Self {
        let builder = Cache::<TenantId, Versioned>::builder().max_capacity(CACHE_ENTRIES_MAX);
        Self(builder.time_to_idle(IDLE_MAX).build_async())
    }
}

impl Indexes {
    pub(super) async fn current(
        &self,
        core: &dyn CommandExecutor,
        tenant: TenantId,
    ) -> Result<Arc<BlocklistIndex>, Problem> {
        // The version is read first, so the entries are at least as new.
        let version = match core.query(tenant, query::Versions).await {
            Ok(versions) => Some(versions.resources),
            // Before log version 2, only a node with a replica can ask.
            Err(EngineError::NotSwitchedOn { .. }) => None,
            Err(error) => return Err(error.into()),
        };
        let (known, mut index) = self.0.get(&tenant).await.unwrap_or_default();
        if version.is_some() && version == known {
            return Ok(index);
        }
        if let Some(entries) = read_changes(core, tenant, &index.entries).await? {
            let built = spawn_blocking(move || BlocklistIndex::new(entries)).await;
            index = Arc::new(built.map_err(|_| Problem::internal())?);
        }
        self.0.insert(tenant, (version, Arc::clone(&index))).await;
        Ok(index)
    }
}

/// Returns the current entries, or `None` if they are the same as `old`.
async fn read_changes(core: &dyn CommandExecutor, tenant: TenantId, old: &Entries) -> Result<Option<Entries>, Problem> {
    let kind = BlocklistEntry::KIND.to_owned();
    let heads = core.query(tenant, query::ResourceHeads { kind }).await?;
    let (mut entries, mut changed) = (Entries::new(), Vec::new());
    for (name, version) in heads {
        match old.get(&name) {
            Some(known) if known.0 == version => _ = entries.insert(name, known.clone()),
            _ => changed.push(name),
        }
    }
    if changed.is_empty() && entries.len() == old.len() {
        return Ok(None);
    }
    let mut read = Vec::new();
    if changed.len() > SINGLE_READS_MAX {
        read = list_resources(core, tenant, BlocklistEntry::KIND).await?;
    } else {
        for name in changed {
            let id = id_of::<BlocklistEntry>(&name);
            let found = core.query(tenant, query::Resource { id, version: None }).await?;
            read.extend(found);
        }
    }
    for stored in read {
        let Some(body) = stored.body else { continue };
        let entry: BlocklistEntry = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
        entries.insert(stored.resource.name, (stored.version, Arc::new(entry)));
    }
    Ok(Some(entries))
}
