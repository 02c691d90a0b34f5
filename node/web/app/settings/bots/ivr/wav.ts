/** The sample rate of telephone audio, in hertz. */
export const SAMPLE_RATE = 8000;
const HEADER_BYTES = 44;

/** Mixes channels of samples from -1 to 1 at `SAMPLE_RATE` into a mono WAV file with 16-bit PCM. */
export function encodeWav(channels: Float32Array[]): Uint8Array<ArrayBuffer> {
  const length = channels[0]?.length ?? 0;
  const bytes = new Uint8Array(HEADER_BYTES + 2 * length);
  const view = new DataView(bytes.buffer);
  const pair = (first: number, second: number) => first | (second << 16);
  // PCM and one channel; samples and bytes per second; bytes and bits per sample.
  const format = [pair(1, 1), SAMPLE_RATE, 2 * SAMPLE_RATE, pair(2, 16)];
  for (const [index, word] of ["RIFF", bytes.length - 8, "WAVE", "fmt ", 16, ...format, "data", 2 * length].entries()) {
    if (typeof word === "string") bytes.set(new TextEncoder().encode(word), 4 * index);
    else view.setUint32(4 * index, word, true);
  }
  for (let index = 0; index < length; index++) {
    const mean = channels.reduce((sum, channel) => sum + (channel[index] ?? 0), 0) / channels.length;
    view.setInt16(HEADER_BYTES + 2 * index, Math.round(Math.max(-1, Math.min(1, mean)) * 0x7fff), true);
  }
  return bytes;
}

/** Converts audio to the format of IVR recordings. Rejects if the browser cannot decode it. */
export async function toTelephoneAudio(file: Blob): Promise<{ wav: Blob; durationMs: number }> {
  // Decoding resamples to the rate of the context.
  const audio = await new OfflineAudioContext(1, 1, SAMPLE_RATE).decodeAudioData(await file.arrayBuffer());
  const channels = Array.from({ length: audio.numberOfChannels }, (_, index) => audio.getChannelData(index));
  return { wav: new Blob([encodeWav(channels)], { type: "audio/wav" }), durationMs: audio.duration * 1000 };
}
