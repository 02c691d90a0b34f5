import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Locator } from "@playwright/test";
import { test as base, checkScreen, expect } from "../support";
import { CustomerChat, checkPage, shopPage } from "../support/chat";
import { expectRecording, fakeMedia, writeTone } from "../support/media";

declare const microphones: MediaStream[];
declare const recognizer: { lang: string; onresult?(event: object): void; onerror(event: object): void };

const TONE = join(tmpdir(), `kaiwa-voice-${process.pid}.wav`);

/** Keeps the streams that the page opens, and replaces the vendor's speech service. Runs in the page. */
function observeMicrophone() {
  if (!navigator.mediaDevices) return;
  const open = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
  navigator.mediaDevices.getUserMedia = async (constraints) => {
    const stream = await open(constraints);
    microphones.push(stream);
    return stream;
  };
  Object.assign(window, { microphones: [] });
  Reflect.get(window, "webkitSpeechRecognition").prototype.start = function () {
    Object.assign(window, { recognizer: this });
  };
}

const test = base.extend<{ chat: CustomerChat; button: (name: string) => Locator }>({
  chat: async ({ workspace, page, serve }, use) => {
    await page.addInitScript(observeMicrophone);
    const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
    await chat.launcher.click();
    await chat.start("My mug rattles");
    await use(chat);
  },
  button: ({ page }, use) => use((name) => page.getByRole("button", { name })),
});

test.use({ launchOptions: fakeMedia(TONE), permissions: ["microphone"] });
test.beforeAll(() => writeTone(TONE, 440));
test.afterAll(() => rmSync(TONE));

// Safari records fragmented MP4. Chromium can too, although with another codec.
for (const format of ["audio/webm", "audio/mp4"]) {
  test(`the agent hears a voice message in ${format}`, async ({ chat, button, page, mia, open }) => {
    const id = await mia.accept();
    await page.evaluate((only) => {
      const { isTypeSupported } = MediaRecorder;
      MediaRecorder.isTypeSupported = (type) => type.startsWith(only) && isTypeSupported(type);
    }, format);
    await chat.input.fill("A draft");
    await button("Record a voice message").click();
    await expect(page.getByRole("timer")).toContainText(/0:0[2-9]/);
    await button("Stop recording").click();
    await page.locator("#compose").getByRole("button", { name: "Play", exact: true }).click();
    await expect(button("Pause")).toBeVisible();
    await button("Send voice message").click();
    await expect(chat.transcript.locator("audio")).toHaveJSProperty("readyState", 4);
    await expect(chat.input).toHaveValue("A draft");
    expect((await mia.entries(id)).at(-1)?.content).toMatchObject({ kind: "file", media_type: format });
    await expectRecording((await open(mia, `/conversations/${id}`)).getByRole("log").locator("audio"), 440);
  });
}

test("both sides play, seek and speed up a voice message by keyboard", async ({ chat, button, page, mia, open }) => {
  const id = await mia.accept();
  await button("Record a voice message").click();
  await expect(page.getByRole("timer")).toContainText(/0:0[6-9]/, { timeout: 15_000 });
  await button("Stop recording").click();
  await button("Send voice message").click();
  const inbox = await open(mia, `/conversations/${id}`);
  for (const log of [chat.transcript, inbox.getByRole("log")]) {
    const player = log.getByRole("group", { name: /^voice-message/ });
    const [audio, position] = [player.locator("audio"), player.getByRole("slider", { name: "Playback position" })];
    await expect(audio).toHaveJSProperty("controls", false);
    await expect(position).toBeEnabled();
    await position.press("ArrowRight");
    await expect(audio).toHaveJSProperty("currentTime", 5);
    await expect(position).toHaveAttribute("aria-valuetext", /^0:05 \/ 0:/);
    await position.press("Home");
    await player.getByRole("button", { name: "Playback speed" }).press("Enter");
    await expect(audio).toHaveJSProperty("playbackRate", 1.5);
    await player.getByRole("button", { name: "Play", exact: true }).press("Space");
    await expect(position).toHaveAttribute("aria-valuetext", /^0:0[1-4] /);
    await player.getByRole("button", { name: "Pause" }).press("Space");
    await expect(audio).toHaveJSProperty("paused", true);
  }
  await checkPage(page, "voice-player");
  await checkScreen(inbox, "voice-player-inbox");
});

test("closing the chat releases the microphone and keeps the recording", async ({ chat, button, page }) => {
  const isListening = () => page.evaluate(() => microphones.some(({ active }) => active));
  await button("Record a voice message").click();
  await expect(button("Stop recording")).toBeFocused();
  await checkPage(page, "voice-recording");
  expect(await isListening()).toBe(true);
  await chat.command("close");
  await expect.poll(isListening).toBe(false);
  await chat.command("open");
  await expect(button("Send voice message")).toBeVisible();
  await checkPage(page, "voice-review");
  await button("Delete recording").click();

  await button("Record a voice message").click();
  await button("Delete recording").click();
  await expect.poll(isListening).toBe(false);
  await expect(page.locator("audio")).toHaveCount(0);

  await page.evaluate(() => {
    navigator.mediaDevices.getUserMedia = () => Promise.reject(new DOMException("", "NotAllowedError"));
  });
  await button("Record a voice message").click();
  await chat.shows("Allow microphone access", "#banner");
});

test("dictation types at the caret, and ends when the message is sent", async ({ chat, button, page, workspace }) => {
  const hear = (text: string) =>
    page.evaluate((transcript) => recognizer.onresult?.({ results: [[{ transcript }]] }), text);
  await chat.input.fill("It is.");
  await chat.input.press("ArrowLeft");
  await button("Dictate").click();
  expect(await page.evaluate(() => recognizer.lang)).toBe("en-US");
  await hear("the blew");
  await hear("the blue one");
  await expect(chat.input).toHaveValue("It is the blue one.");
  await checkPage(page, "voice-dictation");
  await chat.input.press("Enter");
  await hear("the blue one too");
  await chat.shows("It is the blue one.", "#entries");
  await expect(chat.input).toHaveValue("");

  await button("Dictate").click();
  await page.evaluate(() => recognizer.onerror({ error: "network" }));
  await chat.shows("Dictation is not available", "#banner");
  await expect(button("Dictate")).toHaveAttribute("aria-pressed", "false");

  await workspace.load(`widget = [{ name = "shop", origins = ["*"], dictation = false }]`);
  await expect(async () => {
    await page.reload();
    await expect(button("Record a voice message")).toBeVisible();
    expect(await button("Dictate").count()).toBe(0);
  }).toPass({ timeout: 60_000 });
});
