// `chaos-tests/counterparts/voice.py` runs this test. It provides the cluster, the phone system and the caller.

import { checkScreen, DESKTOP, expect, test } from "./support";
import { agentControls } from "./support/agent";
import { expectTone, fakeMedia } from "./support/media";

const CALLER_HERTZ = 440;
const { VOICE_AGENT_URL = "", VOICE_CALLER_URL, VOICE_MICROPHONE = "" } = process.env;

test.skip(!VOICE_AGENT_URL, "run `cargo xtask suite channels voice`");
test.use({
  launchOptions: fakeMedia(VOICE_MICROPHONE),
  permissions: ["notifications", "camera", "microphone"],
  actionTimeout: 45_000,
});

/** Makes the caller act, or waits until they hear something. */
async function caller(step: string) {
  const response = await fetch(`${VOICE_CALLER_URL}/${step}`, { method: "POST" });
  expect(response.ok, `the caller ${step}: ${await response.text()}`).toBe(true);
}

test("the softphone carries audio both ways, also after hold and a reload", async ({ page }) => {
  const ui = agentControls(page);
  const panel = page.getByRole("region", { name: "Phone call" });
  async function expectAudio() {
    await expectTone(panel.locator("video"), CALLER_HERTZ);
    await caller("hears/desk");
  }
  await page.goto(VOICE_AGENT_URL);
  await ui.button("Go online").click();
  await caller("dials");
  await ui.offers.getByRole("link", { name: /chat|teapot/i }).click();
  await expect(ui.transcript).toContainText("Where is my teapot?");
  await ui.button("Accept").click();
  await expectAudio();
  await panel.getByRole("button", { name: "Hold" }).click();
  await caller("hears/music");
  await page.reload();
  await panel.getByRole("button", { name: "Take off hold" }).click();
  await expectAudio();
  await checkScreen(page, "softphone", { sizes: [DESKTOP] });
  await ui.button("Hang up").click();
  await caller("becomes/idle");
  await expect(panel).toHaveCount(0);
  await ui.button(/^Finish/).click();
  await expect(ui.button(/^Finish/)).toHaveCount(0);
});
