//! Forwards concurrent commands to a leader in a single RPC (a bundle), because the overhead of an RPC is as high as
//! the cost of a command.
//!
//! There is no batching timer. After the first command arrives, the tasks that are already runnable get to add theirs,
//! and the bundle is then sent. The leader sends one response per bundle. If one slow command makes that response time
//! out, the outcome of every command in the bundle is unknown.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Inner;
use super::forward::not_answered;
use crate::limits::{BATCH_MAX_BYTES, BATCH_MAX_COMMANDS};
use crate::proposer::answer_within;
use crate::raft::frames::{Lane, ProposeFrame, ProposeResponse, kind, pack, unpack};
use crate::scheduling::yield_now;
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// The key that decides which forwarded commands can share an RPC: leader, shard, client group (typically a tenant) and
/// priority. Commands with different keys are sent separately so that they cannot delay each other.
type Way = (NodeId, ShardId, u64, Lane);

/// Bundles of forwarded commands that have not been sent yet.
#[derive(Default)]
pub(super) struct Bundles(Mutex<BTreeMap<Way, Vec<Bundle>>>);

#[derive(Default)]
struct Bundle {
    frames: Vec<ProposeFrame>,
    callers: Vec<(Instant, oneshot::Sender<ProposeResponse>)>,
    bytes: usize,
}

impl Bundles {
    /// Adds a command to the next bundle for the leader. Returns `true` if no other command with the key `way` was
    /// waiting, in which case the caller must schedule sending the bundle.
    fn add(&self, way: Way, frame: ProposeFrame, caller: (Instant, oneshot::Sender<ProposeResponse>)) -> bool {
        let mut ways = self.0.lock();
        let bundles = ways.entry(way).or_default();
        let is_first = bundles.is_empty();
        let bundle = match bundles.last_mut() {
            Some(last) if last.frames.len() < BATCH_MAX_COMMANDS && last.bytes < BATCH_MAX_BYTES => last,
            _ => bundles.push_mut(Bundle::default()),
        };
        bundle.bytes += frame.command.len();
        bundle.frames.push(frame);
        bundle.callers.push(caller);
        is_first
    }
}

impl Inner {
    /// Forwards a command to the leader `to`, bundled with concurrent commands, and waits for its response.
    pub(super) async fn propose_in_bundle(
        self: &Arc<Self>,
        to: NodeId,
        shard: ShardId,
        frame: ProposeFrame,
        deadline: Instant,
    ) -> ProposeResponse {
        let way = (to, shard, frame.group, frame.lane);
        let (answer, answered) = oneshot::channel();
        if self.bundles.add(way, frame, (deadline, answer)) {
            let inner = self.clone();
            self.spawn_maintenance(async move {
                yield_now().await;
                let bundles = inner.bundles.0.lock().remove(&way).unwrap_or_default();
                futures::future::join_all(bundles.into_iter().map(|bundle| inner.send_bundle(to, shard, bundle))).await;
            });
        }
        answer_within(deadline, answered).await
    }

    async fn send_bundle(&self, to: NodeId, shard: ShardId, mut bundle: Bundle) {
        let now = Instant::now();
        let mut last = now;
        for (frame, (deadline, _)) in bundle.frames.iter_mut().zip(&bundle.callers) {
            frame.deadline_ms = deadline.duration_since(now).as_millis() as u64;
            last = last.max(*deadline);
        }
        let body = pack(shard, &bundle.frames);
        let answers: Vec<ProposeResponse> =
            match self.call_leader(to, shard, kind::PROPOSE_MANY, body, last - now).await {
                Ok(body) => unpack(&body).map(|(_, answers)| answers).unwrap_or_default(),
                Err(error) => vec![not_answered(&error); bundle.callers.len()],
            };
        // A caller whose sender is dropped sees an unknown outcome. Callers that have stopped waiting are ignored.
        for ((_, caller), answer) in bundle.callers.into_iter().zip(answers) {
            let _ = caller.send(answer);
        }
    }
}
