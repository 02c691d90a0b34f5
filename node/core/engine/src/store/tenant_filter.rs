//! What a restore selects from a backup, and what it changes in the restored states.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};

use cluster::backup::Part;
use cluster::codec;
use cluster::log_archive::Timeline;
use cluster::state_machine::ShardId;
use routing::ids::{Millis, TenantId};
use routing::state::{State, TIMELINES_SINCE};
use xxhash_rust::xxh3::xxh3_128;

use crate::metadata;
use crate::metadata::METADATA_SHARD;

/// The application's part in a restore. It must be the same on all nodes.
pub struct Restoration {
    /// The only tenant to restore, or `None` for all.
    pub tenant: Option<TenantId>,
    /// The [timeline](crate::sites) that the restore ends, and a time in Unix milliseconds that is later than all restored
    /// entries. With `None`, no new timeline begins, and release 1.0 can read a restored state that it has written.
    pub ended: Option<(Timeline, Millis)>,
    /// Returns a hash of the erasures that the shards' replays have repeated.
    pub erasures: Box<dyn Fn() -> u128 + Send + Sync>,
    /// The tenants whose later deletion is repeated. They are deleted in the metadata, and the new cluster's workers
    /// remove the rest, as after any deletion.
    pub deleted: BTreeSet<TenantId>,
    /// Distinguishes this restore from others that are otherwise equal.
    pub label: String,
}

impl Part for Restoration {
    fn id(&self) -> u128 {
        // The location can grow between the restores of two nodes. If they then differ, they must not form a cluster.
        xxh3_128(&codec::encode(&(
            self.tenant,
            self.ended,
            (self.erasures)(),
            &self.deleted,
            &self.label,
        )))
    }

    fn has_row(&self, _: ShardId, _: u8, key: &[u8]) -> bool {
        // Every row key starts with the tenant's ID. See `tables.rs`.
        self.tenant
            .is_none_or(|tenant| key.starts_with(&tenant.0.to_be_bytes()))
    }

    fn has_all_rows(&self) -> bool {
        self.tenant.is_none()
    }

    fn log_version(&self) -> u16 {
        self.ended.map_or(cluster::version::FIRST, |_| TIMELINES_SINCE)
    }

    fn refusal(&self, version: u16) -> Option<String> {
        (self.ended.is_none() && version >= TIMELINES_SINCE).then(|| {
            format!(
                "cannot restore with --rollback, because release 1.0 cannot read log version {version}: empty the data \
                 directory, and choose a --backup or --time from before the upgrade was finalized (rollback_not_possible)"
            )
        })
    }

    fn state(&self, shard: ShardId, whole: &mut dyn Read, part: &mut dyn Write) -> io::Result<()> {
        if shard == METADATA_SHARD {
            return metadata::write_restored(self.tenant, &self.deleted, self.ended, whole, part);
        }
        let mut state = State::read(whole)?;
        if let Some(tenant) = self.tenant {
            state.retain_only_tenant(tenant);
        }
        if let Some((_, from_ms)) = self.ended {
            state.begin_timeline(from_ms);
        }
        state.capture().write(part)
    }
}
