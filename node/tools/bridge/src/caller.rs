//! What a caller hears while not talking to an agent: notices, IVR prompts, queue announcements and hold music.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use call_control::ivr::{IvrNext, IvrResult};
use call_control::{CallPlan, CallReport, CallStage};
use tokio::sync::oneshot;

use super::leg::Leg;
use super::rtp::{FRAME, Frame};
use super::{Bridge, ivr, sounds};

/// The phone keypad digit (DTMF) that a waiting caller presses to request a callback.
pub(super) const CALLBACK_KEY: char = '1';
/// The key that a waiting caller presses to leave a voicemail.
const VOICEMAIL_KEY: char = '2';
/// The delay before the first queue announcement. Callers who are connected sooner do not hear it.
const FIRST_ANNOUNCEMENT: Duration = Duration::from_secs(2);

pub(super) struct Caller {
    pub leg: Leg,
    /// The IVR's playback. It exists until the call has a conversation, so it also keeps keys that precede the first prompt.
    player: Option<ivr::Player>,
    /// The outcome of the IVR, once it has started.
    ivr: Option<oneshot::Receiver<ivr::Outcome>>,
    /// Audio that plays in full before the caller hears anything else.
    pub notice: VecDeque<i16>,
    /// The queue announcement that currently replaces the hold music.
    announcement: VecDeque<i16>,
    announce_at: Instant,
    music_at: usize,
    pub wants_voicemail: bool,
    pub wants_callback: bool,
    pub has_talked: bool,
    /// Whether the IVR has ended the call with its own last words.
    is_served: bool,
    /// Whether to hang up on the caller once the audio in `notice` has finished playing.
    pub leaves: bool,
}

impl Caller {
    pub(super) fn new(leg: Leg) -> Self {
        Self {
            leg,
            player: Some(ivr::Player::default()),
            ivr: None,
            notice: VecDeque::new(),
            announcement: VecDeque::new(),
            announce_at: Instant::now() + FIRST_ANNOUNCEMENT,
            music_at: 0,
            wants_voicemail: false,
            wants_callback: false,
            has_talked: false,
            is_served: false,
            leaves: false,
        }
    }

    /// Starts the IVR if it has not started. Returns its result once, when it ends.
    pub(super) fn run_ivr(&mut self, bridge: &Arc<Bridge>, call: &CallReport) -> Option<IvrResult> {
        if let (None, Some(player)) = (&self.ivr, &mut self.player) {
            self.ivr = Some(ivr::start(bridge, call.clone(), player));
        }
        if self.leg.is_over() {
            self.player = None;
        }
        let ivr::Outcome { result, next } = self.ivr.as_mut()?.try_recv().ok()?;
        self.wants_callback = matches!(next, IvrNext::Callback);
        self.is_served = matches!(next, IvrNext::End) && !result.prompt_failed;
        self.announce_at = Instant::now() + FIRST_ANNOUNCEMENT;
        Some(result)
    }

    /// Handles the caller's key presses, and queues the notices and announcements that `plan` requires.
    pub(super) fn update(&mut self, plan: &CallPlan, sounds: &sounds::Sounds) {
        if plan.conversation.is_some() || plan.stage == CallStage::Over {
            self.player = None;
        }
        let waits = plan.stage == CallStage::Wait;
        self.wants_callback =
            plan.callback.is_some() && (self.wants_callback || (waits && self.leg.key == Some(CALLBACK_KEY)));
        if !self.leaves && matches!(plan.stage, CallStage::Release | CallStage::Over) {
            self.leaves = true;
            self.notice.clear();
            match plan.stage {
                CallStage::Release if plan.callback.is_some() => self.notice.extend(sounds.get("callback-confirmed")),
                _ if self.is_served || plan.voicemail.is_some() => {}
                _ if !self.has_talked => self.notice.extend(sounds.get("closed")),
                _ => {}
            }
        }
        self.wants_voicemail = plan.offers_voicemail && (self.wants_voicemail || self.leg.key == Some(VOICEMAIL_KEY));
        if !waits {
            self.announcement.clear();
        } else if !self.announcement.is_empty() {
            self.announce_at = Instant::now() + Duration::from_millis(plan.announce_every_ms);
        } else if self.announce_at <= Instant::now() {
            self.announcement = sounds.announcement(plan).into();
        }
    }

    /// Returns the next 20 ms of audio for a caller who is not talking to an agent: an IVR prompt, a notice, a queue
    /// announcement or hold music.
    pub(super) fn next_frame(&mut self, music: &[i16]) -> Frame {
        if let Some(player) = &mut self.player
            && let Some(frame) = player.tick(self.leg.key, &self.leg.audio)
        {
            return frame;
        }
        let mut frame = [0; FRAME];
        let mut words = [&mut self.notice, &mut self.announcement]
            .into_iter()
            .find(|words| !words.is_empty());
        for sample in &mut frame {
            self.music_at = (self.music_at + 1) % music.len();
            *sample = match &mut words {
                Some(words) => words.pop_front().unwrap_or(0),
                None => music[self.music_at],
            };
        }
        frame
    }
}
