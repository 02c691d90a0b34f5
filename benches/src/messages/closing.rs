//! Closes the conversations after a run, and measures the work that the nodes had deferred until then.

use std::time::Instant;

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt};
use protocol::frames::ClientFrame;
use serde::Serialize;

use super::fixture::{MessageFixture, Pair, TENANT};
use crate::indexing;
use crate::machine::CpuTimes;

/// The maximum number of conversations that are being closed at a time.
const AT_ONCE: usize = 256;

/// The cost of closing and indexing the conversations.
#[derive(Debug, Serialize)]
pub(super) struct Closing {
    /// The time from the first `close` command until every node had indexed all conversations, in seconds.
    pub seconds: f64,
    /// The nodes' CPU time in that period, in seconds.
    pub cpu_s: f64,
    /// Acknowledged messages per second, from the start of the warm-up to the end of that period.
    pub throughput: f64,
}

/// Closes the conversations and waits for the index. The load began at `began`, and had `acknowledged` messages.
///
/// # Errors
///
/// Fails if a conversation cannot be closed, or a node does not index it.
pub(super) async fn measure(stage: &MessageFixture, began: Instant, acknowledged: u64) -> Result<Closing> {
    let pids = stage.pids();
    let (before, since) = (CpuTimes::now(&pids)?, Instant::now());
    let closes = futures::stream::iter(stage.pairs.iter().map(close)).buffer_unordered(AT_ONCE);
    closes.try_collect::<()>().await?;
    indexing::wait_for_closed(&stage.cluster, TENANT, stage.pairs.len() as u64).await?;
    Ok(Closing {
        seconds: since.elapsed().as_secs_f64(),
        cpu_s: CpuTimes::now(&pids)?.since(&before).processes.iter().sum(),
        throughput: acknowledged as f64 / began.elapsed().as_secs_f64(),
    })
}

async fn close(pair: &Pair) -> Result<()> {
    let frame = ClientFrame::Close {
        number: 0,
        conversation: pair.conversation.parse()?,
        epoch: None,
        disposition: None,
        resolved: None,
    };
    let closed = pair.customer.command(frame).await;
    closed.context("a conversation could not be closed")?;
    Ok(())
}
