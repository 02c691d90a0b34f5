//! Reads what a location knows about the time after a restore's point, so that the restore can repeat erasures.
//!
//! For each shard, it loads every later backup in memory, and replays the log that follows it. Keys only ever shrink, so
//! the last ones show every erasure and redaction, even across a gap in the log. The earlier files are still needed,
//! because a state forgets its deleted files, a replacement leaves the rows for the archive, and a deleted tenant
//! loses its keys.

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufReader;
use std::ops::RangeInclusive;
use std::sync::Arc;

use anyhow::Result;
use cluster::backup::{BackupInfo, replay_in_memory};
use cluster::log_archive::Timeline;
use cluster::state_machine::ShardId;
use engine::metadata::{ClusterMetadata, METADATA_SHARD};
use engine::repeated_erasures::LaterTenant;
use engine::store::tenant_rows::tenant_of;
use parking_lot::Mutex;
use routing::command::FORMAT;
use routing::ids::TenantId;
use routing::platform::keys::Keys;
use runtime::next_format::supported_versions;

use crate::encryption;
use crate::inventory::Inventory;
use crate::log::{ArchivedLog, LogFile};
use crate::replay::Replayer;
use crate::store::{BackupFile, Store};
use crate::window::ShardHistory;

/// What a restore restores.
pub struct RestorePoint<'a> {
    /// The timeline of the backups.
    pub timeline: Timeline,
    /// The time of the restored state, in Unix milliseconds.
    pub until_ms: u64,
    /// The header of the last backup that is restored, for each shard that has one.
    pub backups: &'a BTreeMap<ShardId, BackupInfo>,
    /// The restored cluster metadata.
    pub metadata: &'a ClusterMetadata,
    /// The only tenant that is restored, or `None` for all.
    pub tenant: Option<TenantId>,
}

/// What happened to the restored tenants afterward, as far as the location knows.
#[derive(Default)]
pub struct Later {
    /// What the tenants have removed.
    pub tenants: BTreeMap<TenantId, LaterTenant>,
    /// The tenants that were deleted.
    pub deleted: BTreeSet<TenantId>,
    /// The time up to which all erasures are known, in Unix milliseconds.
    pub known_until_ms: u64,
    /// The errors of the files that could not be read, and whose erasures may therefore be missing.
    pub errors: Vec<anyhow::Error>,
    /// For each shard whose archived log breaks off after its last backup, the first range of missing entries. No entry
    /// after it can be replayed, so their erasures are unknown.
    pub gaps: BTreeMap<ShardId, RangeInclusive<u64>>,
}

struct Reader<'a> {
    store: &'a Store,
    secret: Option<&'a str>,
    log: Option<ArchivedLog>,
    point: &'a RestorePoint<'a>,
    /// The restored tenants, each with its shard.
    tenants: BTreeMap<TenantId, ShardId>,
    later: Later,
}

impl Later {
    /// Reads the backups and the archived log that follow `point`. Call it on a multi-threaded Tokio runtime.
    pub async fn read(store: &Store, secret: Option<&str>, point: &RestorePoint<'_>) -> Self {
        let inventory = match Inventory::read(store, secret).await {
            Ok(inventory) => inventory,
            Err(error) => {
                return Self {
                    known_until_ms: point.until_ms,
                    errors: vec![error],
                    ..Self::default()
                };
            }
        };
        let records = point.metadata.tenants.iter();
        let records = records.filter(|(id, _)| point.tenant.is_none_or(|only| only == **id));
        let mut reader = Reader {
            store,
            secret,
            log: inventory.log.filter(|log| log.timeline == point.timeline),
            point,
            tenants: records.map(|(id, record)| (*id, ShardId(record.shard))).collect(),
            later: Self::default(),
        };
        for (file, error) in inventory.unreadable {
            if file.index > point.backups.get(&file.shard).map_or(0, |info| info.index) {
                reader.later.errors.push(error);
            }
        }
        let mut known = Vec::new();
        // Shard 0 comes first, and says which tenants were deleted.
        for (&shard, history) in &inventory.shards {
            let until_ms = reader.shard(shard, history).await;
            // A backup writes no file for an unchanged shard, so an unused one would always seem outdated.
            if shard != METADATA_SHARD && reader.has_tenant(shard) {
                known.push(until_ms);
            }
        }
        reader.later.known_until_ms = known.into_iter().min().unwrap_or(point.until_ms);
        reader.later
    }
}

impl Reader<'_> {
    fn has_tenant(&self, shard: ShardId) -> bool {
        self.tenants.values().any(|home| *home == shard)
    }

    /// Reads a shard's history backward. Returns the time up to which it is known.
    async fn shard(&mut self, shard: ShardId, history: &ShardHistory) -> u64 {
        let point = self.point;
        let restored = point.backups.get(&shard).map_or(0, |info| info.index);
        let backups = history.backups.iter().rev();
        let backups = backups.filter(|(_, info)| info.timeline == point.timeline && info.index >= restored);
        let bases: Vec<_> = backups.map(Some).chain((restored == 0).then_some(None)).collect();
        let newest = bases.iter().flatten().next().map_or(0, |(_, info)| info.index);
        if let Some(gap) = history.gaps().into_iter().find(|gap| *gap.end() > newest) {
            self.later
                .gaps
                .insert(shard, (newest + 1).max(*gap.start())..=*gap.end());
        }
        let (mut known_ms, mut limit_ms) = (None, u64::MAX);
        for base in bases {
            let (index, at_ms) = base.map_or((0, 0), |(_, info)| (info.index, info.at_ms));
            let (files, covered_ms) = history.follow(index, limit_ms);
            let source = match base {
                Some((file, _)) if files.is_empty() => file.to_string(),
                Some((file, _)) => format!("{file} or the log after it"),
                None => format!("the log of shard {shard}"),
            };
            let result = match index == restored && files.is_empty() {
                true => Ok(()),
                false => self.replay(shard, base.map(|(file, _)| file), files).await,
            };
            match result {
                Ok(()) => known_ms = known_ms.max(covered_ms).max(Some(at_ms)),
                Err(error) => self.later.errors.push(error.context(source)),
            }
            // The metadata forgets no deletion.
            if known_ms.is_some() && shard == METADATA_SHARD {
                break;
            }
            limit_ms = at_ms;
        }
        known_ms.unwrap_or(point.until_ms)
    }

    /// Replays `files` on top of `base`. Keeps what it has learned even if it fails.
    async fn replay(&mut self, shard: ShardId, base: Option<&BackupFile>, files: Vec<LogFile>) -> Result<()> {
        let base = match base {
            Some(file) => {
                let file = BufReader::with_capacity(256 << 10, self.store.open(file).await?);
                Some(encryption::decrypt(file, self.secret)?)
            }
            None => None,
        };
        let replayer = Replayer::new(self.log.clone(), self.point.timeline, u64::MAX);
        let mut replay = replayer.shard(shard, files);
        let last_keys: Arc<Mutex<BTreeMap<TenantId, Arc<Keys>>>> = Arc::default();
        if let Some(state) = replayer.state(shard) {
            let (deleted, last_keys) = (self.later.deleted.clone(), last_keys.clone());
            replay.entries = Box::new(replay.entries.inspect(move |_| {
                let state = state.read();
                let present = deleted
                    .iter()
                    .filter_map(|id| Some((*id, state.tenant(*id)?.keys().clone())));
                last_keys.lock().extend(present);
            }));
        }
        let (shared, until_ms) = (replayer.state(shard), self.point.until_ms);
        let (restored, later) = (&self.tenants, &mut self.later.tenants);
        let visit = |table: u8, key: &[u8], value: Option<&[u8]>| {
            if let Some(state) = &shared
                && LaterTenant::reads(table)
                && let Some(id) = tenant_of(key).filter(|id| restored.contains_key(id))
            {
                let state = state.read();
                let tenant = state.tenant(id).filter(|_| state.at_ms() > until_ms);
                later.entry(id).or_default().add_row(tenant, table, key, value);
            }
        };
        let result =
            tokio::task::block_in_place(|| replay_in_memory(base, replay, FORMAT, supported_versions(), visit));
        let mut found: Vec<_> = std::mem::take(&mut *last_keys.lock())
            .into_iter()
            .map(|(id, keys)| (id, keys, Arc::default()))
            .collect();
        if let Some(state) = &shared {
            for (id, tenant) in state.read().tenants() {
                found.push((id, tenant.keys().clone(), tenant.recently_deleted_files().clone()));
            }
        }
        for (id, keys, deleted_files) in found {
            if restored.contains_key(&id) {
                later.entry(id).or_default().add_state(keys, deleted_files);
            }
        }
        let metadata = replayer.metadata();
        let deleted = self.tenants.keys().filter(|id| metadata.deleted.contains_key(*id));
        self.later.deleted.extend(deleted);
        Ok(result?)
    }
}
