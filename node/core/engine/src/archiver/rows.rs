//! Removes the rows that a replica no longer needs: those that a segment covers, and those of erased and expired
//! conversations. The remaining rows are the only record of progress, so an interrupted removal simply runs again.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Instant;

use cluster::storage::Eviction;
use routing::ids::{ConversationId, TenantId};
use routing::platform::archive::Catalog;
use routing::platform::keys::Keys;
use runtime::error::EngineError;
use runtime::{Pacer, metrics};

use super::survey::{PAGE_ROWS, covering, each_page, end_of, internal, is_in_memory, number_at};
use super::{RETRY_DELAY, Settings, TICK, report_failure};
use crate::archive::Archive;
use crate::engine::Engine;
use crate::engine::local_tenants::LocalTenant;
use crate::query::Replica;
use crate::store::tables::{
    APPEARANCES, CLOSED, CONTACT_VISIBILITY, CUSTOMERS, DERIVED, ENTRIES, FEEDBACK, MARKS, REPLACEMENTS,
    conversation_key, customer_key, customer_number, detail_key, mark_id, visit_key,
};

/// The tables that a segment replaces. [`CLOSED`] is last, because its rows lead the next run to the others.
const SEALED_TABLES: [u8; 3] = [ENTRIES, FEEDBACK, CLOSED];

/// The state of a tenant at the last complete removals.
struct Progress {
    /// The catalog and the keys when the closed conversations were last checked.
    checked: (Weak<Catalog>, Weak<Keys>),
    /// The log index when all tables of conversations were last checked, and the earliest time for the next check.
    swept: (u64, Instant),
    /// The keys when the contact rows were last checked.
    swept_contacts: Weak<Keys>,
    retry_at: Instant,
}

/// Runs until the future is dropped.
pub(super) async fn run(engine: Engine, settings: Settings) {
    let mut all: BTreeMap<TenantId, Progress> = BTreeMap::new();
    loop {
        runtime::ticks::sleep_to_tick(TICK).await;
        let mut previous = std::mem::take(&mut all);
        for tenant in engine.local_tenants() {
            let now = Instant::now();
            let mut progress = previous.remove(&tenant.id).unwrap_or_else(|| Progress {
                checked: (Weak::new(), Weak::new()),
                swept: (0, now + settings.first_pass()),
                swept_contacts: Weak::new(),
                retry_at: now,
            });
            if now >= progress.retry_at {
                let result = progress.advance(&engine, &tenant, settings).await;
                if let Err(error) = &result {
                    report_failure("remove_rows", tenant.id, error);
                }
                if result != Ok(true) {
                    progress.retry_at = Instant::now() + RETRY_DELAY;
                }
            }
            all.insert(tenant.id, progress);
        }
    }
}

impl Progress {
    /// Does the removals that are due. Returns `false` if some had to be postponed.
    async fn advance(
        &mut self,
        engine: &Engine,
        tenant: &LocalTenant,
        settings: Settings,
    ) -> Result<bool, EngineError> {
        let catalog = Arc::downgrade(&tenant.catalog);
        let has_changed = !self.checked.0.ptr_eq(&catalog) || !self.checked.1.ptr_eq(&tenant.keys);
        // A sweep also finds rows that came back with a snapshot or a replay, and those that no closed row leads to.
        let sweeps = self.swept.0 != tenant.index && Instant::now() >= self.swept.1;
        if !has_changed && !sweeps {
            return Ok(true);
        }
        let sweeps_contacts = sweeps && !self.swept_contacts.ptr_eq(&tenant.keys);
        let (archive, id) = (engine.archive().clone(), tenant.id);
        let remove = move |replica: &Replica<'_>| {
            let removal = RowRemoval {
                replica,
                archive: &archive,
                tenant: id,
            };
            let mut is_complete = removal.conversations(CLOSED)? & removal.conversations(FEEDBACK)?;
            let is_swept = sweeps && !archive.is_held() && {
                is_complete &= removal.conversations(ENTRIES)? & removal.conversations(REPLACEMENTS)?;
                !sweeps_contacts || removal.references()?
            };
            Ok((is_complete, is_swept))
        };
        let (is_complete, is_swept) = engine.read_local(id, remove).await?;
        if is_complete {
            self.checked = (catalog, tenant.keys.clone());
        }
        if is_swept {
            self.swept = (tenant.index, Instant::now() + settings.erasure_interval);
            self.swept_contacts = tenant.keys.clone();
        }
        Ok(is_complete && is_swept == sweeps)
    }
}

/// The removal of one tenant's rows from the local replica. Its methods block.
struct RowRemoval<'a> {
    replica: &'a Replica<'a>,
    archive: &'a Archive,
    tenant: TenantId,
}

impl RowRemoval<'_> {
    /// Removes the rows of the sealed and erased conversations that have rows in `table`. Returns `false` if some must
    /// wait for a backup to end or for their segment to arrive.
    fn conversations(&self, table: u8) -> Result<bool, EngineError> {
        let (keys, catalog) = self
            .replica
            .with_tenant(|of| (of.keys().clone(), of.archive().clone()))?;
        let (mut is_complete, mut unreadable) = (true, None);
        each_page(self.replica, table, |page| {
            let mut evictions = Vec::new();
            for (id, index) in page {
                let eviction = |table, up_to_index| Eviction {
                    table,
                    prefix: conversation_key(self.tenant, id),
                    up_to_index,
                };
                if keys.is_erased(id) {
                    evictions.push(eviction(REPLACEMENTS, u64::MAX));
                    evictions.extend(SEALED_TABLES.map(|table| eviction(table, u64::MAX)));
                    continue;
                }
                // The replacements of a living conversation stay, because a later overlay may refer to them.
                if table == REPLACEMENTS {
                    continue;
                }
                let mut candidates = catalog.containing(id).take_while(|object| object.index >= index);
                if candidates.any(|object| !self.archive.is_stored(self.tenant, object.id)) {
                    is_complete = false;
                    continue;
                }
                match covering(self.replica, &catalog, id, index) {
                    Ok(Some(object)) if !is_in_memory(self.replica, id)? => {
                        evictions.extend(SEALED_TABLES.map(|table| eviction(table, object.index)));
                    }
                    Ok(_) => {}
                    Err(error @ EngineError::ArchiveUnavailable(_)) => return Err(error),
                    // The rows of a damaged segment stay, and the others go on.
                    Err(error) => unreadable = Some(error),
                }
            }
            let is_removed = self.evict(&evictions)?;
            is_complete &= is_removed;
            Ok(is_removed)
        })?;
        unreadable.map_or(Ok(is_complete), Err)
    }

    /// Removes the rows of erased contacts, and the references to erased conversations. This reads all of the tenant's
    /// contact rows. Returns `false` if a backup interrupted it, or if it must wait.
    fn references(&self) -> Result<bool, EngineError> {
        let (keys, window_ms) = self.replica.with_tenant(|of| (of.keys().clone(), of.fcr_window_ms()))?;
        if !keys.has_erasures() {
            return Ok(true);
        }
        // A reference to an erased conversation can be the last row that names a contact who is about to be erased.
        if self.replica.with_tenant(|of| of.has_due_removals())? {
            return Ok(false);
        }
        let is_erased = |key: &[u8], at| Ok(number_at(key, at).is_some_and(|id| keys.is_erased(ConversationId(id))));
        Ok(self.sweep(DERIVED, |key| is_erased(key, 32))?
            && self.sweep(APPEARANCES, |key| is_erased(key, 32))?
            && self.sweep(CONTACT_VISIBILITY, |key| is_erased(key, 16))?
            && self.sweep(MARKS, |key| Ok(is_mark_unused(&keys, key, window_ms)))?
            && self.sweep(CUSTOMERS, |key| self.is_contact_row_erased(&keys, key))?)
    }

    fn is_contact_row_erased(&self, keys: &Keys, key: &[u8]) -> Result<bool, EngineError> {
        let Some(customer) = customer_number(key) else {
            return Ok(false);
        };
        if keys.is_customer_erased(customer) {
            return Ok(true);
        }
        let visited = number_at(key, 33).map(|inverted| ConversationId(!inverted));
        let Some(id) = visited.filter(|id| keys.is_erased(*id) && key == visit_key(self.tenant, customer, *id)) else {
            return Ok(false);
        };
        let has_rows = |table: u8, from: &[u8], until: &[u8]| -> Result<bool, EngineError> {
            Ok(!self
                .replica
                .rows
                .scan(table, from, until, 1)
                .map_err(internal)?
                .is_empty())
        };
        // A contact that outlasts its conversations keeps the newest, from which its own retention period counts.
        let first = customer_key(self.tenant, customer);
        let visits = visit_key(self.tenant, customer, ConversationId(u128::MAX));
        let details = detail_key(self.tenant, customer, "", false);
        if !has_rows(CUSTOMERS, &visits, key)?
            && (has_rows(CUSTOMERS, &first, &visits)? || has_rows(CUSTOMERS, &details, &end_of(&first))?)
        {
            return Ok(false);
        }
        // Erasing the contact must still find the conversations that quote this one.
        let prefix = conversation_key(self.tenant, id);
        Ok(!has_rows(DERIVED, &prefix, &end_of(&prefix))?)
    }

    /// Removes the tenant's rows in `table` whose keys `is_unused` accepts.
    fn sweep(&self, table: u8, is_unused: impl Fn(&[u8]) -> Result<bool, EngineError>) -> Result<bool, EngineError> {
        let mut from = self.tenant.0.to_be_bytes().to_vec();
        let (until, mut pacer) = (end_of(&from), Pacer::default());
        loop {
            pacer.pace();
            let found = self.replica.rows.versions(table, &from, &until, PAGE_ROWS);
            let (found, mut evictions) = (found.map_err(internal)?, Vec::new());
            for row in &found {
                if is_unused(&row.key)? {
                    evictions.push(Eviction {
                        table,
                        prefix: row.key.clone(),
                        up_to_index: row.index,
                    });
                }
            }
            if !self.evict(&evictions)? {
                return Ok(false);
            }
            match found.get(PAGE_ROWS - 1) {
                Some(last) => from = [last.key.as_slice(), &[0]].concat(),
                None => return Ok(true),
            }
        }
    }

    /// Returns `false` without removing anything while a backup runs. A backup that begins after this check has a newer
    /// state than the one that `evictions` came from, so it needs none of these rows.
    fn evict(&self, evictions: &[Eviction]) -> Result<bool, EngineError> {
        if self.archive.is_held() {
            return Ok(false);
        }
        if !evictions.is_empty() {
            cluster::fail_point!("archive::evicting", |_| Err(internal("failpoint archive::evicting")));
            metrics::archive::rows_removed(self.replica.rows.evict_all(evictions).map_err(internal)?);
        }
        Ok(true)
    }
}

/// Returns whether a mark's contact is erased, or the default retention rule has purged the time until which a repeat
/// contact could follow it.
fn is_mark_unused(keys: &Keys, key: &[u8], window_ms: u64) -> bool {
    // The key has only the first half of the customer's number, which is all that the path of their key depends on.
    let customer = number_at(key, 16).map(routing::platform::keys::CustomerNumber);
    customer.and_then(|customer| mark_id(customer, key)).is_some_and(|id| {
        let last_repeat = ConversationId(u128::from(id.at_ms.saturating_add(window_ms)) << 80);
        keys.is_erased(last_repeat) || keys.is_customer_erased(id.customer)
    })
}
