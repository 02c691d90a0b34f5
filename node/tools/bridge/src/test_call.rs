//! Test calls, which check signaling, audio in both directions and key presses on a trunk.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Result;
use call_control::{LegState, TestCall, TestCallState, TestDial};

use super::leg::Leg;
use super::rtp::{FRAME, FRAME_TIME};
use super::{Bridge, sip};

const MUSIC_FRAMES: usize = 100;
const ECHO_FRAMES: usize = 400;
/// The delay that makes the echo distinguishable from a phone's sidetone.
const ECHO_DELAY_FRAMES: usize = 15;
const KEYS_MAX: usize = 16;

/// Starts a test call, or returns `None` if one is in progress. Its progress is part of the bridge's status.
pub(super) fn start(bridge: &Arc<Bridge>, dial: &TestDial) -> Result<Option<TestCall>> {
    let call = TestCall {
        started_ms: dial.started_ms,
        ..TestCall::default()
    };
    let is_free = bridge.membership.status.send_if_modified(|status| {
        let state = status.test_call.as_ref().map(|call| call.state);
        let is_free = !matches!(state, Some(TestCallState::Ringing | TestCallState::Answered));
        if is_free {
            status.test_call = Some(call.clone());
        }
        is_free
    });
    if !is_free {
        return Ok(None);
    }
    let leg = sip::dial(
        bridge,
        sip::Dial {
            from: &dial.from,
            to: &dial.to,
            ..sip::Dial::default()
        },
    );
    let leg = leg.inspect_err(|_| bridge.membership.update(|status| status.test_call = None))?;
    bridge.tasks.spawn(run(bridge.clone(), leg, call.clone()));
    Ok(Some(call))
}

async fn run(bridge: Arc<Bridge>, mut leg: Leg, mut call: TestCall) {
    let mut music = bridge.sounds.get("music").iter().copied().cycle();
    let mut echo = VecDeque::from([[0; FRAME]; ECHO_DELAY_FRAMES]);
    let (mut frames, mut played) = (tokio::time::interval(FRAME_TIME), 0);
    let mut answered = None;
    while played < MUSIC_FRAMES + ECHO_FRAMES && !leg.is_over() && !bridge.stopping.is_cancelled() {
        frames.tick().await;
        leg.listen();
        if leg.state != LegState::Up {
            continue;
        }
        call.state = TestCallState::Answered;
        call.audio_received = leg.stream.heard > Some(*answered.get_or_insert_with(Instant::now));
        call.keys.extend(leg.key);
        call.keys.truncate(KEYS_MAX);
        echo.push_back(leg.audio);
        let frame = echo.pop_front().filter(|_| played >= MUSIC_FRAMES);
        leg.stream
            .send(&frame.unwrap_or_else(|| std::array::from_fn(|_| music.next().unwrap_or(0))));
        played += 1;
        bridge.membership.update(|status| status.test_call = Some(call.clone()));
    }
    call.state = if played > 0 {
        TestCallState::Completed
    } else {
        TestCallState::Failed
    };
    call.sip_status = leg.status;
    bridge.membership.update(|status| status.test_call = Some(call));
}
