//! Converts synthesized speech to the sample rate of a phone call.

use std::io::Cursor;

use anyhow::{Result, ensure};
use hound::{SampleFormat, WavReader, WavSpec, WavWriter};
use rubato::audioadapter_buffers::direct::InterleavedSlice;
use rubato::{Async, FixedAsync, Resampler, SincInterpolationParameters, SincInterpolationType, WindowFunction};

const RATE: usize = 8_000;
const NARROWBAND: WavSpec = WavSpec {
    channels: 1,
    sample_rate: RATE as u32,
    bits_per_sample: 16,
    sample_format: SampleFormat::Int,
};
/// The cutoff of the low-pass filter as a fraction of the Nyquist frequency: 3600 Hz.
const CUTOFF: f32 = 0.9;
/// The length of the filter, in output samples.
const FILTER_LENGTH: usize = 20;

/// Converts a PCM or floating-point WAV file of 8 to 96 kHz to 8000 Hz, 16-bit mono.
pub(super) fn to_narrowband(mut wav: Vec<u8>) -> Result<Vec<u8>> {
    repair_length(&mut wav);
    let reader = WavReader::new(wav.as_slice())?;
    let spec = reader.spec();
    let rate = spec.sample_rate as usize;
    ensure!((RATE..=96_000).contains(&rate), "the sample rate is {rate} Hz");
    let (samples, full_scale): (Result<Vec<f32>, _>, _) = match spec.sample_format {
        SampleFormat::Float => (reader.into_samples().collect(), 1.0),
        SampleFormat::Int => {
            let samples = reader.into_samples::<i32>().map(|sample| sample.map(|it| it as f32));
            (samples.collect(), 2_f32.powi(i32::from(spec.bits_per_sample) - 1))
        }
    };
    let gain = 32_768.0 / full_scale / f32::from(spec.channels);
    let mix = |frame: &[f32]| frame.iter().sum::<f32>() * gain;
    let mono: Vec<f32> = samples?.chunks(spec.channels.into()).map(mix).collect();
    let output = if rate == RATE { mono } else { downsample(&mono, rate)? };
    ensure!(!output.is_empty(), "it is empty");
    let mut file = Cursor::new(Vec::new());
    let mut writer = WavWriter::new(&mut file, NARROWBAND)?;
    for sample in output {
        writer.write_sample(sample as i16)?;
    }
    writer.finalize()?;
    Ok(file.into_inner())
}

/// Sets the length of the `data` chunk if it is a placeholder. A provider that streams sends the header before it knows
/// the length.
fn repair_length(wav: &mut [u8]) {
    let mut at = 12;
    while let Some(&[ref id @ .., a, b, c, d]) = wav.get(at..at + 8) {
        let (length, rest) = (u32::from_le_bytes([a, b, c, d]) as usize, wav.len() - at - 8);
        if id == b"data" {
            if length == 0 || length > rest {
                wav[at + 4..at + 8].copy_from_slice(&(rest as u32).to_le_bytes());
            }
            return;
        }
        at += 8 + length.min(rest).next_multiple_of(2);
    }
}

fn downsample(input: &[f32], rate: usize) -> Result<Vec<f32>> {
    let filter = SincInterpolationParameters::new(FILTER_LENGTH * rate / RATE, WindowFunction::Hann)
        .f_cutoff(CUTOFF)
        .interpolation(SincInterpolationType::Nearest);
    let mut resampler = Async::<f32>::new_sinc(RATE as f64 / rate as f64, 1.0, &filter, 1024, 1, FixedAsync::Input)?;
    let frames = InterleavedSlice::new(input, 1, input.len())?;
    Ok(resampler.process_all(&frames, input.len(), None)?.take_data())
}

#[cfg(test)]
mod tests {
    use std::f32::consts::PI;

    use super::*;

    fn sine(hz: f32, rate: u32, index: u32) -> f32 {
        10_000.0 * (2.0 * PI * hz * index as f32 / rate as f32).sin()
    }

    /// Returns 100 ms of two tones: 1 kHz, and 5 kHz, which would alias to 3 kHz.
    fn tones(sample_rate: u32, channels: u16) -> Vec<u8> {
        let mut file = Cursor::new(Vec::new());
        let spec = WavSpec {
            sample_rate,
            channels,
            ..NARROWBAND
        };
        let mut writer = WavWriter::new(&mut file, spec).unwrap();
        for index in 0..sample_rate / 10 {
            let sample = sine(1_000.0, sample_rate, index) + sine(5_000.0, sample_rate, index);
            (0..channels).for_each(|_| writer.write_sample(sample as i16).unwrap());
        }
        writer.finalize().unwrap();
        file.into_inner()
    }

    #[test]
    fn only_the_voice_band_remains() {
        for (rate, channels) in [(16_000, 1), (22_050, 1), (24_000, 1), (48_000, 2)] {
            let wav = to_narrowband(tones(rate, channels)).unwrap();
            let reader = WavReader::new(wav.as_slice()).unwrap();
            assert_eq!((reader.spec(), reader.duration()), (NARROWBAND, 800));
            // The filter delays the tone by a fraction of a sample, so fit its phase over whole periods.
            let samples = reader.into_samples::<i16>().map(|sample| f32::from(sample.unwrap()));
            let samples: Vec<(u32, f32)> = (0..780).zip(samples).skip(20).collect();
            let tone = |index| sine(1_000.0, 8_000, index);
            let energy: f32 = samples.iter().map(|&(index, _)| tone(index).powi(2)).sum();
            let gain = |shift: u32| {
                samples
                    .iter()
                    .map(|&(index, sample)| sample * tone(index + shift))
                    .sum::<f32>()
                    / energy
            };
            let (in_phase, quadrature) = (gain(0), gain(2));
            assert!((in_phase.hypot(quadrature) - 1.0).abs() < 0.01, "{rate} Hz");
            for (index, sample) in samples {
                let error = sample - in_phase * tone(index) - quadrature * tone(index + 2);
                assert!(error.abs() < 100.0, "{rate} Hz, sample {index}: {error}");
            }
        }
    }

    #[test]
    fn streamed_file_is_read_to_its_end() {
        let whole = to_narrowband(tones(24_000, 1)).unwrap();
        for placeholder in [0, 0xff] {
            let mut streamed = tones(24_000, 1);
            streamed[4..8].fill(placeholder);
            streamed[40..44].fill(placeholder);
            assert_eq!(to_narrowband(streamed).unwrap(), whole);
        }
        assert!(to_narrowband(b"ID3 and an MP3 stream".to_vec()).is_err());
    }
}
