//! The leg to an outside number that an agent added to a call, and the relay that remains after a transfer to it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use call_control::{ExternalLegReport, ExternalParty, LegState, SeatRole};
use routing::ids::AgentId;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{interval, timeout};

use super::leg::Leg;
use super::rtp::{FRAME_TIME, Frame};
use super::{Bridge, sip};

/// Stands for the external party among the agents' voices. No agent has this ID.
pub(super) const VOICE: AgentId = AgentId(0);
/// The longest time that a transferred call stays connected. No agent is left to notice a call that never ends.
const RELAY_MAX: Duration = Duration::from_secs(2 * 3_600);

pub(super) struct External {
    pub turn: u64,
    pub leg: Leg,
    /// Counts toward `--calls-max`, because transferred calls no longer use an agent's capacity.
    _slot: Option<OwnedSemaphorePermit>,
}

impl External {
    pub(super) fn dial(bridge: &Arc<Bridge>, from: &str, party: &ExternalParty) -> Result<Self> {
        let slot = bridge.caller_slots.clone().try_acquire_owned().ok();
        let dial = sip::Dial {
            from,
            to: &party.number,
            ..sip::Dial::default()
        };
        let leg = match slot {
            Some(_) => sip::dial(bridge, dial)?,
            None => Leg::rejected(503, Duration::ZERO)?,
        };
        Ok(Self {
            turn: party.turn,
            leg,
            _slot: slot,
        })
    }

    pub(super) fn report(&self) -> ExternalLegReport {
        ExternalLegReport {
            turn: self.turn,
            state: self.leg.state,
            status: self.leg.status,
        }
    }

    /// Receives one frame and returns it as a voice for the mixer. Only agents hear the ringback tone.
    pub(super) fn listen(&mut self) -> Option<(AgentId, SeatRole, Frame)> {
        self.leg.listen();
        match self.leg.state {
            LegState::Ringing => Some((VOICE, SeatRole::Whisper, self.leg.progress())),
            LegState::Up => Some((VOICE, SeatRole::Conference, self.leg.audio)),
            _ => None,
        }
    }

    /// Relays audio and keys between the external party and the caller until one of them hangs up.
    pub(super) async fn relay(mut self, bridge: Arc<Bridge>, mut caller: Leg) {
        let forward = |from: &mut Leg, to: &mut Leg| {
            from.listen();
            if let Some(key) = from.key {
                to.stream.send_key(key);
            }
            to.stream.send(&from.audio);
        };
        let mut frames = interval(FRAME_TIME);
        let talk = async {
            while !caller.is_over() && !self.leg.is_over() {
                frames.tick().await;
                forward(&mut caller, &mut self.leg);
                forward(&mut self.leg, &mut caller);
            }
        };
        if timeout(RELAY_MAX, bridge.stopping.run_until_cancelled(talk))
            .await
            .is_err()
        {
            tracing::warn!("hanging up a transferred call that reached the time limit");
        }
    }
}
