//! Searches for the highest message rate that meets a latency limit.

use anyhow::Result;

use super::MessagesArgs;
use super::drive::{self, Run};
use super::fixture::MessageFixture;
use crate::search::Search;

/// Runs trials to find the highest message rate that meets the `--p99-ms` latency limit, and calls `show` after each
/// trial.
///
/// Returns `(success, rate)`. `success` is true if a rate was found and every trial delivered its messages without
/// loss, duplication, reordering or sequence gaps.
pub(super) async fn find_max(
    args: &MessagesArgs,
    stage: &MessageFixture,
    show: &mut impl FnMut(&Run) -> Result<()>,
) -> Result<(bool, Option<f64>)> {
    let mut search = Search::from(args.rate);
    let mut correct = true;
    let mut number = 0;
    loop {
        if let Some(found) = search.ended() {
            return Ok((correct && found.is_some(), found));
        }
        number += 1;
        let run = drive::run(stage, args.plan(number, search.next)).await?;
        show(&run)?;
        // An overloaded cluster may reject messages, but must not lose, duplicate or reorder them.
        let faults = run.outcome.faults;
        correct &= faults.lost + faults.duplicated + faults.misordered + run.noted.gaps == 0;
        let p99_ms = run.outcome.ack_us.value_at_quantile(0.99) as f64 / 1e3;
        let kept_up = run.outcome.throughput >= 0.95 * run.plan.rate;
        search.learn(run.correct() && !run.broken_off && kept_up && p99_ms <= args.p99_ms);
    }
}
