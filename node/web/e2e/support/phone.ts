// Fixtures for the tests that the voice suite runs through `node/acceptance/voice/fixtures/browser.py`.

import { type Browser, expect, type Page } from "@playwright/test";
import { agentControls } from "./agent";
import { test as base, watchErrors } from "./fixtures";
import { fakeMedia, writeTone } from "./media";

export const STACK_URL = process.env.VOICE_STACK_URL;
/** The frequency of each person and prompt, in hertz. */
const TONES: Record<string, number> = JSON.parse(process.env.VOICE_TONES ?? "{}");

/** Calls a method of the Python `Stack`, or reads one of its attributes. */
export async function stack(path: string, ...args: unknown[]) {
  const response = await fetch(`${STACK_URL}/${path}`, { method: "POST", body: JSON.stringify(args) });
  if (!response.ok) throw new Error(`${path}(${args}): ${await response.text()}`);
  return response.json();
}

/** Returns the names of the tones that an element plays during half a second. Runs in the page. */
async function audibleTones({ srcObject, paused, muted }: HTMLAudioElement, tones: typeof TONES) {
  if (paused || muted || !(srcObject instanceof MediaStream)) return undefined;
  const context = new AudioContext({ sampleRate: 8000 });
  const analyser = new AnalyserNode(context, { fftSize: 4096, smoothingTimeConstant: 0 });
  context.createMediaStreamSource(srcObject).connect(analyser);
  while (context.currentTime < 0.6) await new Promise((resolve) => setTimeout(resolve, 100));
  const decibels = new Float32Array(analyser.frequencyBinCount);
  analyser.getFloatFrequencyData(decibels);
  await context.close();
  const floor = Math.max(-65, Math.max(...decibels) - 12);
  const isAudible = (hertz: number) =>
    decibels.some((level, bin) => level > floor && Math.abs((bin * 8000) / 4096 - hertz) < 10);
  return Object.entries(tones)
    .flatMap(([name, hertz]) => (isAudible(hertz) ? name : []))
    .sort();
}

export function phoneControls(page: Page) {
  const panel = page.getByRole("region", { name: "Phone call" });
  return {
    ...agentControls(page),
    page,
    panel,
    press: (name: string) => panel.getByRole("button", { name, exact: true }).click(),
    choose: (name: string) => page.getByRole("option", { name }).click(),
    /** Waits until exactly these people and prompts are audible. */
    hears: (...names: string[]) =>
      expect.poll(() => panel.locator("audio").evaluate(audibleTones, TONES)).toEqual(names.sort()),
  };
}

export const test = base.extend<{
  /** Opens the application in a browser of its own, whose microphone plays the tone of `name`. */
  openPhone: (name: string, path?: string) => Promise<ReturnType<typeof phoneControls>>;
}>({
  openPhone: async ({ playwright, pageErrors }, use, testInfo) => {
    const browsers: Browser[] = [];
    await use(async (name, path = "/inbox/mine") => {
      const microphone = testInfo.outputPath(`${name}.wav`);
      writeTone(microphone, TONES[name] ?? 0);
      const browser = await playwright.chromium.launch(fakeMedia(microphone));
      browsers.push(browser);
      const context = await browser.newContext({ permissions: ["notifications", "microphone"] });
      await watchErrors(context, pageErrors);
      // Noise suppression removes most of a steady tone.
      await context.addInitScript(() => {
        if (location.host) localStorage["kaiwa:audio-settings"] ??= '{"state":{"processing":false},"version":0}';
      });
      const page = await context.newPage();
      await page.goto(`${await stack("cluster.url")}${path}#token=${await stack("token", name)}`);
      return phoneControls(page);
    });
    for (const browser of browsers) await browser.close();
  },
});
