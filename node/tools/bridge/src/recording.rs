//! Call recording: the caller's consent, pauses, and the upload of audio.
//!
//! Consent is decided here and not in the cluster, so a refusal takes effect in the same frame, even during an outage.

use std::sync::Arc;

use call_control::{CallPlan, RecordingState};
use routing::ids::ConversationId;
use runtime::clock::now_ms;
use tokio::task::JoinHandle;

use super::nodes::Destination;
use super::rtp::Frame;
use super::{Bridge, sounds};

/// The key with which a caller opts in or out.
const CONSENT_KEY: char = '3';
/// The time to answer the question before an agent is connected, in samples.
const ANSWER_SAMPLES: usize = 3 * 8_000;
/// The frames at the start of the question in which a key is not consent, because it was meant for a menu.
const TYPE_AHEAD_FRAMES: u32 = 25;
/// The number of samples in one file (five minutes).
const PART_SAMPLES: usize = 5 * 60 * 8_000;
const _: () = assert!(2 * PART_SAMPLES + 1024 < routing::limits::FILE_MAX_BYTES as usize);

/// The recording of one call, including its callbacks.
#[derive(Default)]
pub(super) struct Recorder {
    /// The caller's answer. It lasts through transfers and callbacks.
    consent: Option<bool>,
    /// The number of frames since the connected caller's notice was queued.
    since_notice: Option<u32>,
    samples: Vec<i16>,
    started_ms: u64,
}

impl Recorder {
    /// Returns the state of the recording, or `None` if the line does not record.
    pub(super) fn state(&self, plan: &CallPlan) -> Option<RecordingState> {
        let plan = plan.recording?;
        Some(match self.consent.unwrap_or(!plan.opt_in) {
            false => RecordingState::Off,
            true if plan.paused => RecordingState::Paused,
            true => RecordingState::On,
        })
    }

    /// Handles one frame of a connected caller, and returns the audio that the caller must hear next, if any.
    pub(super) fn prompt<'s>(
        &mut self,
        plan: &CallPlan,
        key: Option<char>,
        has_talked: bool,
        sound: impl Fn(&str) -> &'s [i16],
    ) -> Option<Vec<i16>> {
        let plan = plan.recording.filter(|_| self.consent != Some(false))?;
        let question = match self.consent {
            None if plan.opt_in => Some("recording-opt-in"),
            None if plan.opt_out => Some("recording-opt-out"),
            _ => None,
        };
        let Some(frames) = &mut self.since_notice else {
            self.since_notice = Some(0);
            let Some(question) = question else {
                return Some(sound("recorded").to_vec());
            };
            if sound(question).is_empty() {
                tracing::error!("a call is not recorded because --sounds does not contain {question}.wav");
                self.consent = Some(false);
                return None;
            }
            return Some([sound(question), &vec![0; ANSWER_SAMPLES]].concat());
        };
        *frames = frames.saturating_add(1);
        // A digit that the caller types for an agent is not consent either.
        let counts = plan.opt_out || (*frames > TYPE_AHEAD_FRAMES && !has_talked);
        (question.is_some() && key == Some(CONSENT_KEY) && counts).then(|| {
            self.consent = Some(plan.opt_in);
            sound(if plan.opt_in { "recorded" } else { "recording-off" }).to_vec()
        })
    }

    /// Appends a frame if the recording is on. Uploads the part once it is full.
    pub(super) fn record(&mut self, bridge: &Arc<Bridge>, plan: &CallPlan, frame: impl FnOnce() -> Frame) {
        if self.state(plan) != Some(RecordingState::On) {
            return;
        }
        if self.samples.is_empty() {
            self.started_ms = now_ms();
        }
        self.samples.extend(frame());
        if self.samples.len() >= PART_SAMPLES {
            self.flush(bridge, plan.conversation);
        }
    }

    /// Uploads the rest of the audio when the caller leaves. A caller who is called back hears the notice again.
    pub(super) fn finish(&mut self, bridge: &Arc<Bridge>, conversation: Option<ConversationId>) {
        self.since_notice = None;
        self.flush(bridge, conversation);
    }

    fn flush(&mut self, bridge: &Arc<Bridge>, conversation: Option<ConversationId>) {
        let samples = std::mem::take(&mut self.samples);
        if let Some(conversation) = conversation.filter(|_| !samples.is_empty()) {
            upload(bridge, Destination::Call(conversation), self.started_ms, samples);
        }
    }
}

/// Uploads audio that started at `at_ms` in a task that outlives the call. The task returns whether it was stored.
pub(super) fn upload(bridge: &Arc<Bridge>, to: Destination, at_ms: u64, samples: Vec<i16>) -> JoinHandle<bool> {
    let (tasks, bridge) = (&bridge.tasks, bridge.clone());
    tasks.spawn(async move {
        let sent = async {
            let wav = runtime::task::spawn_blocking(move || sounds::wav(&samples)).await??;
            bridge.nodes.upload(&to, at_ms, wav.into()).await
        };
        let Err(error) = sent.await else { return true };
        bridge.metrics.recordings_lost.increment(1);
        tracing::error!("failed to store {to}: {error:#}");
        false
    })
}

#[cfg(test)]
mod tests {
    use call_control::RecordingPlan;
    use call_control::RecordingState::{Off, On};

    use super::*;

    /// Returns the state after a caller presses the consent key in frame `at` of 100.
    fn state(opt_in: bool, opt_out: bool, at: u32, has_talked: bool, sound: &[i16]) -> RecordingState {
        let recording = Some(RecordingPlan {
            opt_in,
            opt_out,
            paused: false,
        });
        let plan = CallPlan {
            recording,
            ..CallPlan::default()
        };
        let mut recorder = Recorder::default();
        for frame in 0..100 {
            recorder.prompt(&plan, (frame == at).then_some(CONSENT_KEY), has_talked, |_| sound);
        }
        recorder.state(&plan).unwrap()
    }

    #[test]
    fn only_an_answer_to_the_question_is_consent() {
        assert_eq!(state(true, false, 50, false, &[1]), On);
        assert_eq!(state(true, false, 100, false, &[1]), Off, "no answer");
        assert_eq!(state(true, false, 5, false, &[1]), Off, "typed for a menu");
        assert_eq!(state(true, false, 50, true, &[1]), Off, "typed for an agent");
        assert_eq!(state(true, false, 50, false, &[]), Off, "never asked");
    }

    #[test]
    fn caller_can_opt_out_at_any_time_if_the_line_offers_it() {
        assert_eq!(state(false, true, 100, false, &[1]), On);
        assert_eq!(state(false, true, 50, true, &[1]), Off);
        assert_eq!(state(false, true, 100, false, &[]), Off, "never told");
        assert_eq!(state(false, false, 50, false, &[1]), On);
    }
}
