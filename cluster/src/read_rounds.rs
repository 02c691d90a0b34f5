//! Batches the concurrent reads of a shard into rounds that share one answer.

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::raft::frames::ReadResponse;
use crate::scheduling::yield_now;

/// Reads of one shard that wait for the next round.
#[derive(Default)]
pub(crate) struct Rounds(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    reads: Vec<oneshot::Sender<ReadResponse>>,
    /// A round runs, and another begins after it if anybody waits.
    runs: bool,
}

impl Rounds {
    /// Waits for the next round; the answer comes by the receiver. `true`: nobody runs rounds, so the caller must.
    pub(crate) fn join(&self) -> (oneshot::Receiver<ReadResponse>, bool) {
        let (read, answer) = oneshot::channel();
        let waiting = &mut *self.0.lock();
        waiting.reads.push(read);
        (answer, !std::mem::replace(&mut waiting.runs, true))
    }

    /// Those whom the round that begins now answers; `None` when nobody waits, and the rounds end.
    pub(crate) fn next(&self) -> Option<Vec<oneshot::Sender<ReadResponse>>> {
        let waiting = &mut *self.0.lock();
        waiting.reads.retain(|read| !read.is_closed());
        waiting.runs = !waiting.reads.is_empty();
        waiting.runs.then(|| std::mem::take(&mut waiting.reads))
    }

    /// One round after the other, as long as somebody waits.
    pub(crate) async fn run<Round: Future<Output = ReadResponse>>(&self, mut round: impl FnMut() -> Round) {
        yield_now().await;
        while let Some(reads) = self.next() {
            let answer = round().await;
            for read in reads {
                // Whose deadline has passed hears nothing more.
                let _ = read.send(answer.clone());
            }
        }
    }
}
