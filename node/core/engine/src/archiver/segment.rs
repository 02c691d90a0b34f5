//! Builds a segment and enters it into the catalog.

use std::collections::BTreeMap;

use ::archive::ContainerWriter;
use bytes::Bytes;
use routing::command::Command;
use routing::ids::ConversationId;
use routing::platform::archive::{ObjectId, ObjectKind, partition_of};
use routing::platform::keys::Slot;
use runtime::Pacer;
use runtime::error::EngineError;

use crate::engine::Engine;
use crate::engine::local_tenants::LocalTenant;
use crate::query::Replica;
use crate::store::block::{ArchivedConversation, SegmentSummary};

/// The size at which a segment is complete. A segment is built and copied in memory.
pub(super) const SEGMENT_MAX_BYTES: u64 = 32 << 20;
/// The number of redacted conversations that fit in one command.
const REKEYED_MAX: usize = 4096;

/// The blocks of a future segment, all of one retention rule and day.
#[derive(Default)]
pub(super) struct SegmentBuilder {
    blocks: BTreeMap<ConversationId, Bytes>,
    bytes: u64,
    rekeyed: Vec<(ConversationId, Slot)>,
    pacer: Pacer,
}

/// A segment that is ready to be published.
pub(super) struct Segment {
    kind: ObjectKind,
    items: u32,
    bytes: Bytes,
    rekeyed: Vec<(ConversationId, Slot)>,
}

impl SegmentBuilder {
    pub(super) fn is_full(&self) -> bool {
        self.bytes >= SEGMENT_MAX_BYTES || self.rekeyed.len() >= REKEYED_MAX
    }

    pub(super) fn contains(&self, id: ConversationId) -> bool {
        self.blocks.contains_key(&id)
    }

    /// Adds a block that is still current.
    pub(super) fn copy(&mut self, id: ConversationId, block: Bytes) {
        self.bytes += block.len() as u64;
        self.blocks.insert(id, block);
        self.pacer.pace();
    }

    /// Adds everything that is stored about a conversation, unless it is erased.
    pub(super) fn encode(&mut self, replica: &Replica<'_>, id: ConversationId) -> Result<(), EngineError> {
        if let Some(block) = replica.complete(id)?.and_then(|whole| whole.encode(replica.keys())) {
            // Only a rewrite can exceed the limit. It deletes the old blocks, so their keys then open nothing.
            if self.rekeyed.len() < REKEYED_MAX {
                self.rekeyed.extend(ArchivedConversation::rekeyed(id, &block));
            }
            self.copy(id, block.into());
        }
        Ok(())
    }

    /// Returns the segment, or `None` if it has no blocks.
    pub(super) fn finish(self) -> Option<Segment> {
        let (first, last) = (*self.blocks.first_key_value()?.0, *self.blocks.last_key_value()?.0);
        let (rule, day) = partition_of(first);
        let summary = SegmentSummary::encode(self.blocks.values());
        let items = self.blocks.len() as u32;
        let mut writer = ContainerWriter::new();
        for (id, block) in self.blocks {
            writer.push(id.0, &block);
        }
        Some(Segment {
            kind: ObjectKind::Conversations { rule, day, first, last },
            items,
            bytes: writer.finish(&summary),
            rekeyed: self.rekeyed,
        })
    }
}

/// Returns a position whose rows are all in the row store. Take it before reading the rows of a segment.
///
/// The state's own index would not do, because an entry reaches the state before its rows reach the store.
pub(super) async fn covered_index(engine: &Engine, tenant: &LocalTenant) -> Result<u64, EngineError> {
    let applied = engine.shards().wait_until_applied(tenant.shard, 0).await;
    Ok(tenant.residence.position(applied.ok_or(EngineError::NoLeader)?))
}

/// Publishes a segment that covers the rows up to `index`, and puts it in the place of the objects in `remove`.
pub(super) async fn commit(
    engine: &Engine,
    tenant: &LocalTenant,
    (segment, index): (Option<Segment>, u64),
    remove: Vec<ObjectId>,
) -> Result<(), EngineError> {
    engine.ensure_still_leads(tenant)?;
    let (mut add, mut rekeyed) = (Vec::new(), Vec::new());
    if let Some(segment) = segment {
        cluster::fail_point!("archive::built", |_| Err(EngineError::ArchiveBusy));
        let published = engine
            .archive()
            .publish(tenant.id, segment.kind, index, segment.items, segment.bytes);
        add.push(published.await?);
        engine.ensure_still_leads(tenant)?;
        rekeyed = segment.rekeyed;
    } else if remove.is_empty() {
        return Ok(());
    }
    engine
        .command(tenant.id, None, Command::UpdateArchive { add, remove, rekeyed })
        .await?;
    cluster::fail_point!("archive::proposed", |_| Err(EngineError::OutcomeUnknown));
    Ok(())
}
