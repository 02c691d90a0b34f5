//! Sends messages in waves that do not overlap, so that the work for each message is about the same in every run.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::drive::{say, settle};
use super::fixture::{Current, MessageFixture};
use super::recorder::{Recorder, Window};

const BYTES: usize = 200;
/// The time after a wave's last delivery in which the nodes finish their work and go to sleep.
const PAUSE: Duration = Duration::from_millis(5);

/// Sends `waves` waves of one message per conversation, from the customers and the agents in turn. A wave starts when
/// the previous one is acknowledged and delivered to both sides, and at least `period` after that one started. Returns
/// the number of messages.
///
/// # Errors
///
/// Fails if a message is rejected, or not delivered exactly once.
pub(super) async fn send(fixture: &MessageFixture, run: u64, waves: usize, period: Duration) -> Result<u64> {
    const NOT_RECORDING: &str = "latency recording was not started for this run";
    let (board, pairs) = (&fixture.board, &fixture.pairs);
    let window = Window {
        from_us: 0,
        until_us: u64::MAX,
    };
    let (started, recorder) = (Instant::now(), Recorder::new(pairs.len(), window));
    board.begin(Current { run, started, recorder });
    for wave in 0..waves {
        let next = Instant::now() + period;
        for sender in (wave % 2..2 * pairs.len()).step_by(2) {
            let id = board.recorder(run, |recorder, now_us| recorder.sent(sender, now_us, now_us));
            say(pairs, run, id.context(NOT_RECORDING)?, BYTES);
        }
        settle(board, run).await;
        if board.recorder(run, |recorder, _| recorder.open()) != Some(0) {
            break;
        }
        tokio::time::sleep_until(next.max(Instant::now() + PAUSE).into()).await;
    }
    let outcome = board.end().context(NOT_RECORDING)?.recorder.close();
    let (faults, refused) = (outcome.faults, outcome.refused);
    ensure!(
        faults.count() == 0 && refused.is_empty(),
        "some messages were not delivered correctly: {faults:?}, rejected {refused:?}"
    );
    Ok(outcome.acknowledged)
}
