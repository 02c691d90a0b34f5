import { writeFileSync } from "node:fs";
import { expect, type Locator } from "@playwright/test";
import { CHROMIUM } from "./programs";

/** Returns launch options for a browser with two fake cameras and a screen, whose microphone plays a WAV file. */
export function fakeMedia(microphone: string) {
  return {
    executablePath: CHROMIUM,
    args: [
      "--disable-gpu",
      "--use-fake-device-for-media-stream=fps=5,device-count=2",
      "--use-fake-ui-for-media-stream",
      `--use-file-for-fake-audio-capture=${microphone}`,
      "--allow-loopback-in-peer-connection",
      "--disable-audio-output",
    ],
  };
}

/** Writes a sine wave as a WAV file. */
export function writeTone(path: string, hertz: number, { rate = 8000, seconds = 10 } = {}) {
  const samples = Int16Array.from(
    { length: rate * seconds },
    (_, at) => 6000 * Math.sin((2 * Math.PI * hertz * at) / rate),
  );
  const u32 = (...values: number[]) => Buffer.from(Uint32Array.from(values).buffer);
  const u16 = (...values: number[]) => Buffer.from(Uint16Array.from(values).buffer);
  const chunk = (id: string, ...parts: Buffer[]) =>
    Buffer.concat([Buffer.from(id), u32(Buffer.concat(parts).length), ...parts]);
  const monoPcm16 = chunk("fmt ", u16(1, 1), u32(rate, rate * 2), u16(2, 16));
  writeFileSync(path, chunk("RIFF", Buffer.from("WAVE"), monoPcm16, chunk("data", Buffer.from(samples.buffer))));
}

/** Returns the dominant frequency that a media element plays, in hertz, or 0 if it is silent. Runs in the page. */
async function pitch({ srcObject, paused, muted }: HTMLVideoElement) {
  if (paused || muted || !(srcObject instanceof MediaStream)) return 0;
  const context = new AudioContext();
  const analyser = new AnalyserNode(context, { fftSize: 4096 });
  context.createMediaStreamSource(srcObject).connect(analyser);
  await new Promise((resolve) => setTimeout(resolve, 500)); // The length of the recording.
  const levels = new Float32Array(analyser.frequencyBinCount);
  analyser.getFloatFrequencyData(levels);
  await context.close();
  return (levels.indexOf(Math.max(...levels)) * context.sampleRate) / analyser.fftSize;
}

/** Waits until a media element plays a tone, or has stopped playing it. */
export function expectTone(media: Locator, hertz: number, isAudible = true) {
  const plays = async () => Math.abs((await media.evaluate(pitch)) - hertz) < 20;
  return expect.poll(plays, { message: `${hertz} Hz is audible`, timeout: 30_000 }).toBe(isAudible);
}

/** Waits until a video is visible and has received new frames. */
export async function expectMotion(video: Locator) {
  await expect(video).toBeVisible({ timeout: 30_000 });
  const frames = () =>
    video.evaluate((element: HTMLVideoElement) => element.getVideoPlaybackQuality().totalVideoFrames);
  await expect.poll(frames, { timeout: 30_000 }).toBeGreaterThan((await frames()) + 2);
}

/** Checks that an audio player knows its file's duration and plays it, and that the file contains a tone. */
export async function expectRecording(player: Locator, hertz: number) {
  await player.waitFor({ state: "attached", timeout: 60_000 });
  await expect
    .poll(() => player.evaluate(({ duration }: HTMLAudioElement) => Number.isFinite(duration) && duration > 1))
    .toBe(true);
  await player.evaluate((audio: HTMLAudioElement) => audio.play());
  await expect.poll(() => player.evaluate((audio: HTMLAudioElement) => audio.currentTime)).toBeGreaterThan(0.2);
  const loudest = await player.evaluate(async ({ src }: HTMLAudioElement) => {
    const context = new OfflineAudioContext(1, 8192, 8000);
    const buffer = await context.decodeAudioData(await (await fetch(src)).arrayBuffer());
    const [source, analyser] = [
      new AudioBufferSourceNode(context, { buffer }),
      new AnalyserNode(context, { fftSize: 8192 }),
    ];
    source.connect(analyser).connect(context.destination);
    source.start();
    await context.startRendering();
    const levels = new Float32Array(analyser.frequencyBinCount);
    analyser.getFloatFrequencyData(levels);
    return (levels.indexOf(Math.max(...levels)) * context.sampleRate) / analyser.fftSize;
  });
  expect(loudest).toBeCloseTo(hertz, -1);
}
