//! Keypad input (DTMF) and the tones that the bridge generates.
//!
//! A key arrives as an RTP event (RFC 4733), as a SIP INFO request, or in-band as a pair of tones (ITU-T Q.23).
//! [`Keypad`] merges the three into one sequence of key presses.

use std::collections::VecDeque;
use std::f32::consts::TAU;
use std::sync::LazyLock;

/// The keys in the order of their RFC 4733 event codes.
const EVENTS: &str = "0123456789*#ABCD";
/// The keys row by row, as on a keypad.
const LAYOUT: &str = "123A456B789C*0#D";
/// The frequencies of the four rows and then the four columns, in Hz.
const FREQUENCIES: [[u32; 4]; 2] = [[697, 770, 852, 941], [1209, 1336, 1477, 1633]];
const SAMPLE_RATE: u32 = 8_000;
/// The maximum number of keys that wait to be read or sent.
pub(super) const QUEUE_MAX: usize = 128;
/// A key that arrives by a second method within this many samples (400 ms) is the same press.
const DUPLICATE_WINDOW: usize = 3_200;
/// The number of samples analyzed at once. The shortest valid tone (40 ms, ITU-T Q.24) spans two whole blocks.
const BLOCK: usize = 102;
/// The energy of a block at about -38 dBm0. Quieter audio is not analyzed.
const ENERGY_MIN: f32 = 200.0 * 200.0 * BLOCK as f32;
/// The minimum share of a block's energy in the two tones. It keeps speech from being taken for a key.
const PURITY_MIN: f32 = 0.75;
/// The maximum power ratio between the two tones (9 dB).
const TWIST_MAX: f32 = 8.0;

/// Returns the key for an RFC 4733 event code, or `None` for other events such as hook flash.
pub(super) fn key_of(code: u8) -> Option<char> {
    EVENTS.chars().nth(code.into())
}

/// Returns the RFC 4733 event code of a key.
pub(super) fn code_of(key: char) -> Option<u8> {
    EVENTS.find(key).map(|code| code as u8)
}

/// Parses the body of a SIP INFO request: `Signal=5` for `application/dtmf-relay`, or `5` for `application/dtmf`.
/// Some gateways write the event code instead of the key, such as `11` for `#`.
pub(super) fn parse_info(body: &str) -> Option<char> {
    let body = body.to_ascii_uppercase();
    let mut fields = body.lines().filter_map(|line| line.split_once('='));
    let signal = fields.find(|(name, _)| name.trim() == "SIGNAL");
    let signal = signal.map_or(body.as_str(), |(_, value)| value).trim();
    key_of(signal.parse().ok().or_else(|| code_of(signal.parse().ok()?))?)
}

/// Returns the sum of two sine waves, starting at sample number `start`.
fn dual_tone<const N: usize>(frequencies: [u32; 2], amplitude: f32, start: u32) -> [i16; N] {
    std::array::from_fn(|offset| {
        let sample = (start + offset as u32) % SAMPLE_RATE;
        let [low, high] = frequencies.map(|hz| (TAU * (hz * sample % SAMPLE_RATE) as f32 / SAMPLE_RATE as f32).sin());
        (amplitude * (low + high)) as i16
    })
}

/// Returns a key's tones from sample number `start`, or silence if `key` is not on a keypad.
pub(super) fn tone<const N: usize>(key: char, start: u32) -> [i16; N] {
    let pair = |at: usize| [FREQUENCIES[0][at / 4], FREQUENCIES[1][at % 4]];
    (LAYOUT.find(key)).map_or([0; N], |at: usize| dual_tone(pair(at), 7_000.0, start))
}

/// Returns the ringback tone from sample number `start`: 440 and 480 Hz for one second in every three.
pub(super) fn ringback<const N: usize>(start: u32) -> [i16; N] {
    match start / SAMPLE_RATE % 3 {
        0 => dual_tone([440, 480], 2_500.0, start),
        _ => [0; N],
    }
}

/// Returns the index and power of the strongest of four frequencies, using the Goertzel algorithm (Goertzel, 1958).
fn strongest(block: &[i16], coefficients: [f32; 4]) -> Option<(usize, f32)> {
    let (mut last, mut before) = ([0.0f32; 4], [0.0f32; 4]);
    for &sample in block {
        let sample = f32::from(sample);
        // Written out, because this runs for every sample and builds that optimize for size do not unroll loops.
        let next = [
            sample - before[0] + coefficients[0] * last[0],
            sample - before[1] + coefficients[1] * last[1],
            sample - before[2] + coefficients[2] * last[2],
            sample - before[3] + coefficients[3] * last[3],
        ];
        (before, last) = (last, next);
    }
    let power = move |at: usize| last[at].powi(2) + before[at].powi(2) - coefficients[at] * last[at] * before[at];
    (0..4).map(power).enumerate().max_by(|a, b| a.1.total_cmp(&b.1))
}

/// Returns the key whose tones fill `block`.
fn detect(block: &[i16]) -> Option<char> {
    static COEFFICIENTS: LazyLock<[[f32; 4]; 2]> =
        LazyLock::new(|| FREQUENCIES.map(|group| group.map(|hz| 2.0 * (TAU * hz as f32 / SAMPLE_RATE as f32).cos())));
    let energy = block.iter().map(|&x| i64::from(x) * i64::from(x)).sum::<i64>() as f32;
    if energy < ENERGY_MIN {
        return None;
    }
    let ([rows, columns], power_min) = (*COEFFICIENTS, PURITY_MIN * energy * BLOCK as f32 / 2.0);
    // Most speech has too little power in the columns, so the rows need no analysis.
    let (column, high) = strongest(block, columns).filter(|(_, high)| high * (1.0 + TWIST_MAX) > power_min)?;
    let (row, low) = strongest(block, rows)?;
    let is_pure = low + high > power_min;
    let is_balanced = low.max(high) < TWIST_MAX * low.min(high);
    LAYOUT.chars().nth(4 * row + column).filter(|_| is_pure && is_balanced)
}

/// The method by which a key arrived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Event,
    Info,
    Tone,
}

/// The keys that one participant has pressed.
#[derive(Default)]
pub(super) struct Keypad {
    pressed: VecDeque<char>,
    /// The latest press, and the number of samples since.
    latest: Option<(char, Source, usize)>,
    /// The timestamps and codes of recent RTP events. Each event is sent many times, possibly out of order.
    events: [Option<(u32, u8)>; 4],
    /// Whether keys are known to arrive outside the audio, which makes tone detection unnecessary.
    is_out_of_band: bool,
    /// The samples that do not fill a block yet.
    samples: Vec<i16>,
    /// The key in the latest block.
    candidate: Option<char>,
    /// The key that two consecutive blocks last agreed on.
    held: Option<char>,
}

impl Keypad {
    /// Removes and returns the oldest unread key.
    pub(super) fn pop(&mut self) -> Option<char> {
        self.pressed.pop_front()
    }

    pub(super) fn press(&mut self, key: char, source: Source) {
        self.is_out_of_band |= source != Source::Tone;
        let is_duplicate = |(other, by, age)| other == key && by != source && age < DUPLICATE_WINDOW;
        if self.latest.take().is_some_and(is_duplicate) || self.pressed.len() >= QUEUE_MAX {
            return;
        }
        self.latest = Some((key, source, 0));
        self.pressed.push_back(key);
    }

    /// Handles an RFC 4733 packet. Any one packet of an event is enough to register the key.
    pub(super) fn on_event(&mut self, timestamp: u32, payload: &[u8]) {
        let &[code, flags, high, low, ..] = payload else { return };
        let event = Some((timestamp, code));
        if let Some(key) = key_of(code).filter(|_| !self.events.contains(&event)) {
            // rtpengine advances the timestamps of repeated end packets (findings/rtpengine_shifts_repeated_key_ends.sh).
            // A second press of a key cannot start before the first one has ended.
            let (is_end, duration) = (flags & 0x80 != 0, u32::from(u16::from_be_bytes([high, low])));
            let overlaps = |(start, other): (u32, u8)| other == code && timestamp.wrapping_sub(start) <= duration;
            if !(is_end && self.events[0].is_some_and(overlaps)) {
                self.press(key, Source::Event);
            }
            self.events.rotate_right(1);
            self.events[0] = event;
        }
    }

    /// Detects keys in a frame of audio. Silences their tones, so that a forwarded key does not arrive twice.
    pub(super) fn on_audio(&mut self, frame: &mut [i16]) {
        if let Some((.., age)) = &mut self.latest {
            *age = age.saturating_add(frame.len());
        }
        if self.is_out_of_band {
            return;
        }
        self.samples.extend_from_slice(frame);
        while let Some(block) = self.samples.get(..BLOCK) {
            let found = detect(block);
            self.samples.drain(..BLOCK);
            if found.or(self.held).is_some() {
                frame.fill(0);
            }
            if found == self.candidate && found != self.held {
                self.held = found;
                if let Some(key) = found {
                    self.press(key, Source::Tone);
                }
            }
            self.candidate = found;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(mut keypad: Keypad) -> String {
        std::iter::from_fn(|| keypad.pop()).collect()
    }

    fn keys_in(mut audio: Vec<i16>) -> String {
        let mut keypad = Keypad::default();
        audio.chunks_mut(160).for_each(|frame| keypad.on_audio(frame));
        read(keypad)
    }

    #[test]
    fn shortest_tones_are_detected_at_any_alignment() {
        let keys = "0123456789*#ABCD1111";
        for offset in (0..BLOCK).step_by(7) {
            let presses = keys.chars().flat_map(|key| [tone::<320>(key, 0), [0; 320]]).flatten();
            assert_eq!(keys_in(std::iter::repeat_n(0, offset).chain(presses).collect()), keys);
        }
    }

    #[test]
    fn only_valid_tone_pairs_are_keys() {
        let hear = |pair, amplitude| keys_in(dual_tone::<8_000>(pair, amplitude, 0).to_vec());
        assert_eq!(hear([955, 1499], 700.0), "#", "quiet and 1.5% too high");
        assert_eq!(hear([974, 1529], 7_000.0), "", "3.5% too high");
        assert_eq!(hear([697, 697], 7_000.0), "");
        assert_eq!(keys_in([tone::<160>('5', 0), [0; 160]].concat()), "", "20 ms");
    }

    #[test]
    fn each_press_counts_once() {
        let mut keypad = Keypad::default();
        for (timestamp, code) in [(0, 1), (0, 1), (800, 1), (0, 1), (1_600, 16), (2_400, 11)] {
            keypad.on_event(timestamp, &[code, 0, 0, 160]);
        }
        keypad.press('#', Source::Info);
        assert_eq!(read(keypad), "11#");
    }

    #[test]
    fn repeated_end_packets_with_later_timestamps_count_once() {
        let mut keypad = Keypad::default();
        // Two presses of 180 ms. Only the end packets of the second one arrive.
        keypad.on_event(0, &[2, 10, 0, 160]);
        for timestamp in [0, 160, 320, 1_920, 2_080, 2_240] {
            keypad.on_event(timestamp, &[2, 138, 5, 160]);
        }
        assert_eq!(read(keypad), "22");
    }

    #[test]
    fn info_bodies_are_parsed() {
        let keys = [
            "Signal= 5\r\nDuration=160",
            "duration=1\nsignal=a",
            "Signal=11",
            "*\r\n",
        ]
        .map(parse_info);
        assert_eq!(keys, ['5', 'A', '#', '*'].map(Some));
        assert_eq!(["", "Signal=16", "Signal=hf"].map(parse_info), [None; 3]);
    }
}
