//! Sends live updates (pushes) from a shard's leader to the nodes whose clients subscribe to a conversation or an
//! agent. A node that delivers from its own replica receives only typing indicators, viewers' activity and signals.
//!
//! Updates for a node are batched into numbered frames. A frame can be lost, but the node detects the loss from a gap
//! in the numbers or from the count in a heartbeat reply. If it depends on the frames for durable updates, its client
//! connections then catch up from their last read position.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use cluster::codec;
use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use parking_lot::Mutex;

use crate::rpc::{PUSHES, PushHead, WirePush, WirePushRef};
use crate::subscriptions::Subscriptions;

/// The size in bytes at which a frame of live updates is sent without waiting for the rest of the batch.
const FRAME_FULL_BYTES: usize = 256 << 10;
/// The maximum number of live updates to batch for the local node. A full batch is delivered immediately.
const OWN_FULL: usize = 1_024;

/// Sends one shard's live updates to subscribed nodes during one leadership term. The frames to each node are numbered
/// so that the node can detect a loss.
pub struct FanOut {
    shards: Shards,
    subscriptions: Subscriptions,
    shard: ShardId,
    term: u64,
    rows: Mutex<BTreeMap<NodeId, Row>>,
}

#[derive(Default)]
struct Row {
    sent: u64,
    lost: bool,
}

/// A batch of live updates, grouped by destination node. The batch is sent when it is dropped.
pub struct PushBatch<'a> {
    fan_out: &'a FanOut,
    frames: BTreeMap<NodeId, BytesMut>,
    /// Live updates for the local node, which are delivered without being serialized.
    own: Vec<WirePush>,
    /// A reusable buffer for serializing one live update.
    encoded: Vec<u8>,
}

impl FanOut {
    /// Creates the sender for `shard` in `term`. Frame numbers start at 1.
    pub fn new(shards: Shards, subscriptions: Subscriptions, shard: ShardId, term: u64) -> Self {
        Self {
            shards,
            subscriptions,
            shard,
            term,
            rows: Mutex::default(),
        }
    }

    /// Starts a batch of live updates. The batch is sent when it is dropped.
    pub fn gather(&self) -> PushBatch<'_> {
        PushBatch {
            fan_out: self,
            frames: BTreeMap::new(),
            own: Vec::new(),
            encoded: Vec::new(),
        }
    }

    fn send(&self, node: NodeId, pushes: &[u8]) {
        self.numbered(node, |head| self.shards.send(node, PUSHES, frame(head, pushes)).is_ok());
    }

    fn deliver_locally(&self, pushes: &mut Vec<WirePush>) {
        self.numbered(self.shards.node(), |head| {
            self.subscriptions.take(head, pushes.drain(..).map(Some));
            true
        });
    }

    /// Numbers the next frame for `node` and passes its header to the callback `leaves`, which sends the frame and
    /// returns whether it succeeded. A lock is held throughout, so that frames are sent in order.
    fn numbered(&self, node: NodeId, leaves: impl FnOnce(PushHead) -> bool) {
        let mut rows = self.rows.lock();
        let row = rows.entry(node).or_default();
        row.sent += 1;
        row.lost |= !leaves(PushHead {
            shard: self.shard.0,
            term: self.term,
            number: row.sent,
        });
    }

    /// Returns the number of the last frame sent to `node`, and whether a send has failed since the previous call.
    pub fn sent_to(&self, node: NodeId) -> (u64, bool) {
        let mut rows = self.rows.lock();
        let row = rows.entry(node).or_default();
        (row.sent, std::mem::take(&mut row.lost))
    }
}

impl PushBatch<'_> {
    /// Adds `push` to the batch for each of `nodes`. A frame that becomes full is sent immediately.
    pub fn push(&mut self, nodes: impl Iterator<Item = NodeId>, push: &WirePushRef<'_>) {
        self.encoded.clear();
        for node in nodes {
            if node == self.fan_out.shards.node() {
                self.own.push(push.owned());
                if self.own.len() >= OWN_FULL {
                    self.fan_out.deliver_locally(&mut self.own);
                }
                continue;
            }
            if self.encoded.is_empty() {
                codec::encode_into(&mut self.encoded, push);
            }
            let frame = self.frames.entry(node).or_default();
            put(frame, &self.encoded);
            if frame.len() >= FRAME_FULL_BYTES {
                let full = std::mem::take(frame);
                self.fan_out.send(node, &full);
            }
        }
    }
}

impl Drop for PushBatch<'_> {
    fn drop(&mut self) {
        for (node, frame) in std::mem::take(&mut self.frames) {
            if !frame.is_empty() {
                self.fan_out.send(node, &frame);
            }
        }
        if !self.own.is_empty() {
            self.fan_out.deliver_locally(&mut self.own);
        }
    }
}

fn put(frame: &mut BytesMut, push: &[u8]) {
    frame.put_u32_le(push.len() as u32);
    frame.put_slice(push);
}

fn frame(head: PushHead, pushes: &[u8]) -> Bytes {
    let head = codec::encode(&head);
    let mut frame = BytesMut::with_capacity(1 + head.len() + pushes.len());
    frame.put_u8(head.len() as u8);
    frame.put_slice(&head);
    frame.put_slice(pushes);
    frame.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::WirePushKind;
    use crate::rpc::open_pushes;
    use routing::command::Reader;
    use routing::event::{AgentItem, AgentItemKind, Entry, EntryKind};
    use routing::ids::{AgentId, ConversationId, TenantId};
    use routing::view::Presence;

    #[test]
    fn push_frames_round_trip() {
        let entry = Entry {
            conversation: ConversationId(7),
            seq: 3,
            prev_for_customer: 2,
            at_ms: 11,
            kind: EntryKind::Paused,
            by: None,
        };
        let item = AgentItem {
            agent: AgentId(9),
            agent_seq: 4,
            at_ms: 12,
            kind: AgentItemKind::Presence {
                presence: Presence::Available,
            },
        };
        let sent = [
            WirePushKind::Entry(&entry),
            WirePushKind::Read(ConversationId(1), Reader::Customer, 5),
            WirePushKind::Typing(ConversationId(2), Reader::Customer, true),
            WirePushKind::AgentItem(&item),
        ];
        let mut pushes = BytesMut::new();
        for what in sent {
            let tenant = TenantId(1);
            put(&mut pushes, &codec::encode(&WirePushRef { tenant, what }));
        }
        let head = PushHead {
            shard: 1,
            term: 2,
            number: 3,
        };
        let whole = frame(head, &pushes);
        let (found, pushes) = open_pushes(&whole).unwrap();
        assert_eq!(found, head);
        let kinds: Vec<_> = pushes.map(|push| push.unwrap().what).collect();
        let [
            WirePushKind::Entry(first),
            WirePushKind::Read(..),
            WirePushKind::Typing(..),
            WirePushKind::AgentItem(last),
        ] = &kinds[..]
        else {
            panic!("{kinds:?}");
        };
        assert_eq!((&**first, &**last), (&entry, &item));
        // Decoding a truncated frame terminates, and only its last item can be `None`.
        for cut in 1..whole.len() {
            if let Some((_, pushes)) = open_pushes(&whole[..cut]) {
                let read: Vec<_> = pushes.collect();
                assert!(read.len() <= 4 && read.iter().rev().skip(1).all(Option::is_some));
            }
        }
        assert!(open_pushes(&[]).is_none());
    }
}
