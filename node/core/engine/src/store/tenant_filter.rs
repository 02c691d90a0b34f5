//! Filters that select what is restored from a backup.

use std::io::{self, Read, Write};

use cluster::backup::Part;
use cluster::state_machine::ShardId;
use routing::ids::TenantId;
use routing::state::State;

use crate::metadata;
use crate::metadata::METADATA_SHARD;

/// A backup filter that retains only the given tenant's data.
pub struct TenantFilter(pub TenantId);

impl Part for TenantFilter {
    fn id(&self) -> u128 {
        self.0.0
    }

    fn has_row(&self, _: ShardId, _: u8, key: &[u8]) -> bool {
        // Every row key starts with the tenant's ID. See `tables.rs`.
        key.starts_with(&self.0.0.to_be_bytes())
    }

    fn state(&self, shard: ShardId, whole: &mut dyn Read, part: &mut dyn Write) -> io::Result<()> {
        if shard == METADATA_SHARD {
            return metadata::write_single_tenant(self.0, whole, part);
        }
        let mut state = State::read(whole)?;
        state.retain_only_tenant(self.0);
        state.capture().write(part)
    }
}

/// A backup filter that retains all tenants. It drops their sessions, which may have been revoked since the backup.
pub struct AllTenants;

impl Part for AllTenants {
    fn id(&self) -> u128 {
        0
    }

    fn has_row(&self, _: ShardId, _: u8, _: &[u8]) -> bool {
        true
    }

    fn has_all_rows(&self) -> bool {
        true
    }

    fn state(&self, shard: ShardId, whole: &mut dyn Read, part: &mut dyn Write) -> io::Result<()> {
        if shard == METADATA_SHARD {
            return metadata::write_without_sessions(whole, part);
        }
        io::copy(whole, part).map(drop)
    }
}
