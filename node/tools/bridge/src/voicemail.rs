//! Records a voicemail after the rest of the call has ended.

use std::f32::consts::TAU;
use std::sync::Arc;
use std::time::Duration;

use call_control::{CallReport, NewVoicemail, VoicemailGreeting, VoicemailPlan};
use runtime::clock::now_ms;
use tokio::time::{Interval, interval, timeout};

use super::leg::Leg;
use super::nodes::Destination;
use super::rtp::{FRAME, FRAME_TIME, Frame};
use super::{Bridge, recording, sounds};

/// The key that skips the greeting or ends the message.
const FINISH_KEY: char = '#';
const SECOND: usize = 8_000;
/// The mean amplitude above which a frame counts as sound. It is about -50 dBFS, so that quiet speech is kept.
const SOUND_LEVEL: usize = 100;
/// The least sound that makes a message, in samples. The click of hanging up is shorter.
const SOUND_MIN: usize = SECOND * 3 / 10;
/// The silence that ends a message, in samples.
const SILENCE_MAX: usize = 10 * SECOND;
/// How long the caller waits for a synthesized greeting before the sound file replaces it.
const GREETING_WAIT: Duration = Duration::from_secs(5);
/// How long the caller waits for the confirmation. The upload continues afterward.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(20);

/// Plays the greeting, records and uploads a message, and hangs up. The caller hears a confirmation only after the
/// cluster has stored the message.
pub(super) async fn record(bridge: Arc<Bridge>, leg: Leg, call: CallReport, plan: VoicemailPlan) {
    let mut session = Session {
        bridge: &bridge,
        leg,
        frames: interval(FRAME_TIME),
    };
    let mut spoken = None;
    if plan.greeting == VoicemailGreeting::Speech {
        let wav = session.wait_for(bridge.nodes.voicemail_greeting(), GREETING_WAIT).await;
        spoken = wav.and_then(|wav| sounds::decode(&wav.ok()?).ok());
    }
    if plan.greeting != VoicemailGreeting::None {
        session
            .play(spoken.as_deref().unwrap_or(bridge.sounds.get("voicemail-greeting")))
            .await;
    }
    session.play(&tone()).await;

    let (mut message, at_ms) = (Message::default(), now_ms());
    while !message.is_complete(plan.length_max_ms) && session.tick(&[]).await && session.leg.key != Some(FINISH_KEY) {
        message.push(&session.leg.audio);
    }
    let Some(samples) = message.finish() else { return };
    let destination = Destination::Voicemail(NewVoicemail {
        call,
        queue: plan.queue,
    });
    let upload = recording::upload(&bridge, destination, at_ms, samples);
    if let Some(Ok(true)) = session.wait_for(upload, CONFIRMATION_WAIT).await {
        session.play(bridge.sounds.get("voicemail-saved")).await;
    }
}

/// Returns a short pause, followed by 600 ms at 1400 Hz.
fn tone() -> Vec<i16> {
    let tone = (0..SECOND * 6 / 10).map(|at| ((TAU * 1_400.0 * at as f32 / SECOND as f32).sin() * 6_000.0) as i16);
    std::iter::repeat_n(0, SECOND / 5).chain(tone).collect()
}

struct Session<'a> {
    bridge: &'a Bridge,
    leg: Leg,
    frames: Interval,
}

impl Session<'_> {
    /// Sends `samples`, padded to one frame, and receives a frame. Returns whether the call continues.
    async fn tick(&mut self, samples: &[i16]) -> bool {
        self.frames.tick().await;
        self.leg.listen();
        if self.leg.is_there() {
            let mut frame = [0; FRAME];
            frame[..samples.len()].copy_from_slice(samples);
            self.leg.stream.send(&frame);
        }
        !self.leg.is_over() && !self.bridge.stopping.is_cancelled()
    }

    async fn play(&mut self, sound: &[i16]) {
        for samples in sound.chunks(FRAME) {
            if !self.tick(samples).await || self.leg.key == Some(FINISH_KEY) {
                return;
            }
        }
    }

    /// Sends silence until `work` completes. Returns `None` if the call ends or `limit` passes first.
    async fn wait_for<T>(&mut self, work: impl Future<Output = T>, limit: Duration) -> Option<T> {
        tokio::select! {
            result = timeout(limit, work) => result.ok(),
            () = async { while self.tick(&[]).await {} } => None,
        }
    }
}

#[derive(Default)]
struct Message {
    samples: Vec<i16>,
    /// The number of samples in frames with sound.
    sound: usize,
    /// The end of the last such frame.
    sound_end: usize,
}

impl Message {
    fn push(&mut self, frame: &Frame) {
        self.samples.extend(frame);
        let sum: usize = frame.iter().map(|sample| usize::from(sample.unsigned_abs())).sum();
        if sum > SOUND_LEVEL * FRAME {
            self.sound += FRAME;
            self.sound_end = self.samples.len();
        }
    }

    fn is_complete(&self, length_max_ms: u64) -> bool {
        let length = self.samples.len();
        length - self.sound_end >= SILENCE_MAX || (length * 1_000 / SECOND) as u64 >= length_max_ms
    }

    /// Returns the audio without its trailing silence, in which speech models invent words. Returns `None` if the caller
    /// said nothing.
    fn finish(mut self) -> Option<Vec<i16>> {
        self.samples.truncate(self.sound_end + SECOND / 2);
        (self.sound >= SOUND_MIN).then_some(self.samples)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how long the recording runs and how much of it is kept, in milliseconds.
    fn record(speech_ms: usize) -> (usize, Option<usize>) {
        let (mut message, mut elapsed_ms) = (Message::default(), 0);
        while !message.is_complete(20_000) {
            message.push(&[if elapsed_ms < speech_ms { -400 } else { 30 }; FRAME]);
            elapsed_ms += 20;
        }
        (elapsed_ms, message.finish().map(|samples| samples.len() / 8))
    }

    #[test]
    fn message_ends_at_silence_or_at_its_limit() {
        assert_eq!(record(100), (10_100, None));
        assert_eq!(record(2_000), (12_000, Some(2_500)));
        assert_eq!(record(60_000), (20_000, Some(20_000)));
    }
}
