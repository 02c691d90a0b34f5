//! Hold music and announcements. Each WAV file contains a whole sentence, so any language or voice can be used.

use std::collections::HashMap;
use std::io::Cursor;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use call_control::CallPlan;
use hound::{SampleFormat, WavReader, WavSpec, WavWriter};

const FORMAT: WavSpec = WavSpec {
    channels: 1,
    sample_rate: 8_000,
    bits_per_sample: 16,
    sample_format: SampleFormat::Int,
};
const NEEDED: [&str; 5] = ["music", "callback-offer", "callback-confirmed", "closed", "recorded"];
/// The longest estimated wait that can be announced to a caller, in minutes.
const WAIT_MAX: u64 = 120;

/// The samples of each sound, keyed by its file name without `.wav`.
pub(super) struct Sounds(HashMap<String, Vec<i16>>);

impl Sounds {
    pub(super) fn read(dir: &Path) -> Result<Self> {
        let mut all = HashMap::new();
        for entry in std::fs::read_dir(dir).with_context(|| format!("cannot read --sounds {}", dir.display()))? {
            let path = entry?.path();
            if let Some(name) = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".wav")) {
                all.insert(
                    name.to_owned(),
                    samples(&path).with_context(|| path.display().to_string())?,
                );
            }
        }
        for name in NEEDED {
            ensure!(
                all.contains_key(name),
                "{} does not contain {name}.wav; run ops/telephone/sounds.sh to generate the required sounds",
                dir.display()
            );
        }
        Ok(Self(all))
    }

    /// Returns the samples of the sound `name`, or an empty slice if it does not exist.
    pub(super) fn get(&self, name: &str) -> &[i16] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns the announcement for a waiting caller: queue position, estimated wait and callback offer. The wait is
    /// rounded up to the next value that has a sound file.
    pub(super) fn announcement(&self, plan: &CallPlan) -> Vec<i16> {
        let position = plan.position.map(|position| format!("position-{position}"));
        let waits = plan.wait_ms.into_iter().flat_map(|ms| ms.div_ceil(60_000)..=WAIT_MAX);
        let wait = waits
            .map(|minutes| format!("wait-{minutes}"))
            .find(|name| self.0.contains_key(name));
        let offer = plan.callback.as_ref().map(|_| "callback-offer".to_owned());
        let voicemail = plan.offers_voicemail.then(|| "voicemail-offer".to_owned());
        [position, wait, offer, voicemail]
            .iter()
            .flatten()
            .flat_map(|name| self.get(name))
            .copied()
            .collect()
    }
}

fn samples(path: &Path) -> Result<Vec<i16>> {
    decode(&std::fs::read(path)?)
}

/// Decodes a WAV file (8000 Hz, 16-bit mono).
pub(super) fn decode(wav: &[u8]) -> Result<Vec<i16>> {
    let reader = WavReader::new(wav)?;
    ensure!(
        reader.spec() == FORMAT,
        "the sound file must be 8000 Hz, 16-bit mono; convert it with: sox IN -r 8000 -b 16 -c 1 OUT"
    );
    ensure!(reader.duration() > 0, "the file contains no audio");
    Ok(reader.into_samples().collect::<Result<_, _>>()?)
}

/// Encodes `samples` as a WAV file (8000 Hz, 16-bit mono).
pub(super) fn wav(samples: &[i16]) -> Result<Vec<u8>> {
    let mut file = Cursor::new(Vec::new());
    let mut writer = WavWriter::new(&mut file, FORMAT)?;
    samples.iter().try_for_each(|sample| writer.write_sample(*sample))?;
    writer.finalize()?;
    Ok(file.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcement_skips_missing_sounds_and_rounds_the_wait_up() {
        let files = [
            ("position-2", 2),
            ("wait-5", 5),
            ("wait-10", 10),
            ("callback-offer", -1),
        ];
        let sounds = Sounds(files.map(|(name, sample)| (name.to_owned(), vec![sample])).into());
        let announcement = |position, wait_ms, callback| {
            sounds.announcement(&CallPlan {
                position,
                wait_ms,
                callback,
                ..CallPlan::default()
            })
        };
        assert_eq!(announcement(Some(2), Some(300_000), Some("+81".to_owned())), [2, 5, -1]);
        assert_eq!(announcement(Some(3), Some(300_001), None), [10]);
        assert_eq!(announcement(Some(2), Some(600_001), None), [2]);
    }
}
