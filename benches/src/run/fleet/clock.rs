//! Estimates the offset between a load generator's clock and the coordinator's by exchanging pings.
//!
//! As in NTP (Mills 1991), the estimate comes from the ping with the shortest round trip.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncRead, AsyncWrite};

use super::wire::{self, ClockOffset, Frames, FromGenerator, GREETING_WITHIN, ToGenerator};

const EXCHANGES: usize = 24;
const PAUSE: Duration = Duration::from_millis(4);

/// A monotonic clock that counts microseconds from its creation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock(Instant);

impl Clock {
    pub(super) fn new() -> Self {
        Self(Instant::now())
    }

    pub(super) fn now_us(&self) -> u64 {
        self.at_us(Instant::now())
    }

    pub(super) fn at_us(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.0).as_micros() as u64
    }

    /// Converts `at_us` on the coordinator's clock to a local instant, using the offset `found`.
    pub(super) fn moment(&self, at_us: u64, found: ClockOffset) -> Instant {
        let own_us = at_us as i64 - found.offset_us;
        match u64::try_from(own_us) {
            Ok(us) => self.0 + Duration::from_micros(us),
            Err(_) => self
                .0
                .checked_sub(Duration::from_micros(own_us.unsigned_abs()))
                .unwrap_or(self.0),
        }
    }
}

/// The timestamps of one ping and its reply. `sent_us` and `received_us` are on the local clock. `there_us` and
/// `back_us` are the coordinator's receive and send times.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exchange {
    pub sent_us: u64,
    pub there_us: u64,
    pub back_us: u64,
    pub received_us: u64,
}

/// Estimates the clock offset from the ping with the shortest round trip. Returns `None` if `exchanges` is empty.
pub(super) fn estimate_offset(exchanges: &[Exchange]) -> Option<ClockOffset> {
    let of = |e: &Exchange| {
        let (there, back) = (
            e.there_us as i64 - e.sent_us as i64,
            e.back_us as i64 - e.received_us as i64,
        );
        ClockOffset {
            offset_us: (there + back) / 2,
            round_trip_us: (e.received_us - e.sent_us).saturating_sub(e.back_us.saturating_sub(e.there_us)),
        }
    };
    exchanges.iter().map(of).min_by_key(|found| found.round_trip_us)
}

/// Estimates the clock offset by pinging the coordinator repeatedly. Other frames are discarded, because only
/// heartbeats are expected.
///
/// # Errors
///
/// Returns an error if the connection fails or the coordinator does not answer a ping in time.
pub(super) async fn compare(
    clock: &Clock,
    from: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<ClockOffset> {
    let mut exchanges = Vec::new();
    for _ in 0..EXCHANGES {
        let sent_us = clock.now_us();
        let exchange = async {
            wire::write(to, &FromGenerator::Ping).await?;
            loop {
                match from.next().await? {
                    Some(ToGenerator::Pong { received_us, sent_us }) => {
                        return Ok::<_, anyhow::Error>((received_us, sent_us));
                    }
                    Some(_) => {}
                    None => bail!("the coordinator closed the connection"),
                }
            }
        };
        let (there_us, back_us) = tokio::time::timeout(GREETING_WITHIN, exchange)
            .await
            .context("timed out waiting for the coordinator during clock synchronization")??;
        exchanges.push(Exchange {
            sent_us,
            there_us,
            back_us,
            received_us: clock.now_us(),
        });
        tokio::time::sleep(PAUSE).await;
    }
    estimate_offset(&exchanges).context("clock synchronization produced no samples")
}
