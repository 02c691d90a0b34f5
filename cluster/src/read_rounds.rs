//! Batches the concurrent reads of a shard into rounds that share one answer.

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::raft::frames::ReadResponse;
use crate::scheduling::yield_now;

/// The reads of one shard that are waiting for the next round.
#[derive(Default)]
pub(crate) struct Rounds(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    reads: Vec<oneshot::Sender<ReadResponse>>,
    /// Whether a task is running rounds. It starts another one if any reads are waiting.
    runs: bool,
}

impl Rounds {
    /// Registers a read for the next round. Returns the receiver of its response, and whether the caller must start
    /// [`Self::run`].
    pub(crate) fn join(&self) -> (oneshot::Receiver<ReadResponse>, bool) {
        let (read, answer) = oneshot::channel();
        let waiting = &mut *self.0.lock();
        waiting.reads.push(read);
        (answer, !std::mem::replace(&mut waiting.runs, true))
    }

    /// Takes the reads for the round that starts now. Returns `None` if there are none, which ends the rounds.
    pub(crate) fn next(&self) -> Option<Vec<oneshot::Sender<ReadResponse>>> {
        let waiting = &mut *self.0.lock();
        waiting.reads.retain(|read| !read.is_closed());
        waiting.runs = !waiting.reads.is_empty();
        waiting.runs.then(|| std::mem::take(&mut waiting.reads))
    }

    /// Runs one round after another until no reads are waiting.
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
