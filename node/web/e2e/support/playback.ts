import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, type Page } from "@playwright/test";
import { writeTone } from "./media";

/** Returns the path of a new WAV file with a tone. */
export function toneFile(directory: string, name: string, hertz: number, format?: Parameters<typeof writeTone>[2]) {
  const path = join(directory, name);
  writeTone(path, hertz, format);
  return path;
}

/** Returns a speech provider's response, in which a tone stands for the voice. */
export function speechReply(directory: string, hertz: number) {
  return { headers: { "content-type": "audio/wav" }, body: readFileSync(toneFile(directory, "speech.wav", hertz)) };
}

/** Returns a function that waits until the page plays exactly these tones from blobs, rounded to 100 Hz. */
export async function watchPlayback(page: Page) {
  const playing = await page.evaluateHandle(() => {
    const [blobs, pitches] = [new Map<string, Blob>(), new Map<HTMLMediaElement, number>()];
    const [{ createObjectURL }, { play }] = [URL, HTMLMediaElement.prototype];
    URL.createObjectURL = (blob: Blob) => {
      const url = createObjectURL(blob);
      blobs.set(url, blob);
      return url;
    };
    HTMLMediaElement.prototype.play = async function () {
      // A clip must not end before a busy machine has observed it.
      this.loop = true;
      await play.call(this);
      const bytes = await new Response(blobs.get(this.src)).arrayBuffer();
      const audio = await new OfflineAudioContext(1, 1, 8000).decodeAudioData(bytes);
      const cycles = audio.getChannelData(0).filter((sample, at, all) => sample > 0 && (all[at - 1] ?? 0) <= 0);
      pitches.set(this, Math.round(cycles.length / audio.duration / 100) * 100);
    };
    return () => [...pitches].flatMap(([audio, hertz]) => (audio.paused ? [] : hertz));
  });
  return (...tones: number[]) => expect.poll(() => playing.evaluate((read) => read())).toEqual(tones);
}
