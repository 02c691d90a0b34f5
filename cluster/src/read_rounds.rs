//! Batches the concurrent reads of a shard, so that one leadership check (a round) serves all of them.

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::raft::frames::ReadResponse;
use crate::scheduling::yield_now;

/// The reads of one shard that are waiting to share the next leadership check (a round).
#[derive(Default)]
pub(crate) struct Rounds(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    reads: Vec<oneshot::Sender<ReadResponse>>,
    /// Whether a task is already confirming leadership on behalf of waiting reads. The task repeats the check until no
    /// reads are waiting.
    runs: bool,
}

impl Rounds {
    /// Queues a read until the next time that the leader confirms its leadership. Returns a receiver for the response
    /// and a flag. If the flag is `true`, no check is running and the caller must start [`Self::run`].
    pub(crate) fn join(&self) -> (oneshot::Receiver<ReadResponse>, bool) {
        let (read, answer) = oneshot::channel();
        let waiting = &mut *self.0.lock();
        waiting.reads.push(read);
        (answer, !std::mem::replace(&mut waiting.runs, true))
    }

    /// Removes and returns the reads that the next leadership check will serve. Returns `None` if no reads are waiting,
    /// in which case the caller must stop running checks.
    pub(crate) fn next(&self) -> Option<Vec<oneshot::Sender<ReadResponse>>> {
        let waiting = &mut *self.0.lock();
        waiting.reads.retain(|read| !read.is_closed());
        waiting.runs = !waiting.reads.is_empty();
        waiting.runs.then(|| std::mem::take(&mut waiting.reads))
    }

    /// Calls `round` once per batch of waiting reads and sends its response to all of them, until no reads are waiting.
    pub(crate) async fn run<Round: Future<Output = ReadResponse>>(&self, mut round: impl FnMut() -> Round) {
        yield_now().await;
        while let Some(reads) = self.next() {
            let answer = round().await;
            for read in reads {
                // The reader may have timed out.
                let _ = read.send(answer.clone());
            }
        }
    }
}
