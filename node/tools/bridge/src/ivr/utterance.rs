//! Finds the start and end of a spoken answer by the level of the audio (energy-based endpointing).

use std::collections::VecDeque;

use crate::rtp::{FRAME, Frame};

/// The lowest mean amplitude of speech, about -40 dBFS.
const LEVEL_MIN: u32 = 300;
/// A frame that is this many times quieter than the loudest one (18 dB) is background noise.
const PEAK_RATIO: u32 = 8;
/// The number of consecutive loud frames that start an utterance (100 ms). Clicks are shorter.
const ONSET_FRAMES: usize = 5;
/// The number of frames that are kept from before that point (500 ms), for soft first sounds.
const LEAD_FRAMES: usize = 25;
/// The number of quiet frames that end an utterance (one second).
const PAUSE_FRAMES: usize = 50;
/// The maximum length of an utterance (ten seconds).
const FRAMES_MAX: usize = 500;

#[derive(Default)]
pub(super) struct Utterance {
    frames: VecDeque<Frame>,
    peak: u32,
    loud: usize,
    quiet: usize,
    pub has_started: bool,
}

impl Utterance {
    /// Adds a frame. Returns the samples once the utterance is complete.
    pub(super) fn push(&mut self, frame: &Frame) -> Option<Vec<i16>> {
        let level = frame.iter().map(|sample| u32::from(sample.unsigned_abs())).sum::<u32>() / FRAME as u32;
        (self.loud, self.quiet) = match level >= LEVEL_MIN.max(self.peak / PEAK_RATIO) {
            true => (self.loud + 1, 0),
            false => (0, self.quiet + 1),
        };
        self.has_started |= self.loud >= ONSET_FRAMES;
        self.frames.push_back(*frame);
        if !self.has_started {
            self.frames.drain(..self.frames.len().saturating_sub(LEAD_FRAMES));
            return None;
        }
        self.peak = self.peak.max(level);
        (self.quiet >= PAUSE_FRAMES || self.frames.len() >= FRAMES_MAX)
            .then(|| self.frames.drain(..).flatten().collect())
    }
}
