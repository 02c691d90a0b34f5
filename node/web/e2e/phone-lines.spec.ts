// `phone-setup.spec.ts` tests the health and the test call against a real phone system.

import { readFileSync } from "node:fs";
import { checkScreen, DESKTOP, expect, type Page, PHONE, test } from "./support";
import { speechReply, watchPlayback } from "./support/playback";
import { controls, openSetting, save, saveButton } from "./support/settings";

const LINES = "/settings/phone-lines";
const wholePage = { sizes: [{ ...DESKTOP, height: 2000 }, PHONE] };

async function choose(page: Page, label: string, option: string) {
  await page.getByRole("button", { name: label }).click();
  await page.getByRole("option", { name: option }).click();
}

test("the wizard saves a trunk and provides its installer", async ({ workspace, ada, open }) => {
  const page = await open(ada, LINES, { account: true });
  const { button, field, link } = controls(page);
  await link("New phone line").click();
  await field("Name").fill("Tokyo");
  await button("Default country").click();
  await page.getByRole("dialog").locator("input").fill("Japan");
  await page.getByRole("option", { name: "Japan" }).click();
  await field("Phone number").fill("+81 3-1234-5678");
  await field("Allowed destinations").fill("+8190");
  await field("SIP server").fill("sip.carrier.example");
  await field("Signaling IP addresses").fill("0.0.0.0/0");
  await choose(page, "Transport", "TLS");
  await field("Name in the carrier’s certificate").fill("*.carrier.example");
  await choose(page, "Authentication", "Registration");
  await field("Username").fill("hana-tea");
  await choose(page, "Authentication", "By IP address");
  await field("IP address and SIP port").fill("127.0.0.1");
  await field("Public IP address").fill("203.0.113.10");
  await button("Generate").click();
  const secret = await field("Shared secret").inputValue();
  await saveButton(page).click();
  await expect(field("Signaling IP addresses")).toHaveAccessibleDescription(/\/0 is not allowed/);
  await field("Signaling IP addresses").fill("198.51.100.0/24");
  await checkScreen(page, "line-connection", wholePage);
  await save(page);
  const stored = await workspace.admin.get("/resources/voice_line/Tokyo");
  const trunk = { address: "127.0.0.1:5060", number: "+81312345678", register: false };
  expect(stored).toMatchObject({ resource: { country: "JP", bridge_url: "http://127.0.0.1:7600", trunk } });
  expect(stored).toHaveProperty("resource.trunk.certificate_name", "*.carrier.example");
  expect(stored).not.toHaveProperty("resource.trunk.username");

  await expect(page.getByText("sip:203.0.113.10:5061;transport=tls")).toBeVisible();
  const [download] = await Promise.all([page.waitForEvent("download"), button("Download kaiwa-voice.sh").click()]);
  const script = readFileSync(await download.path(), "utf8");
  for (const text of ["198.51.100.0/24", "203.0.113.10:5061", "kaiwa-bridge-2.service"]) expect(script).toContain(text);
  expect(script).not.toContain(secret);
  const [, first, last] = /port-min = (\d+)\s+port-max = (\d+)/.exec(script) ?? [];
  await expect(page.getByText(`UDP ports ${first}–${last}`)).toBeVisible();
  await checkScreen(page, "line-install");

  await link("Next").click();
  await expect(page.getByRole("region", { name: "Health" })).toContainText("Not connected");
  for (const [number, reason] of [
    ["+1 202 555 0100", "allowed destinations"],
    ["090-1234-5678", "No bridge can place"],
  ] as const) {
    await field("Phone number or SIP phone").fill(number);
    await button("Call").click();
    await expect(page.getByRole("region", { name: "Test call" })).toContainText(reason);
  }
  await link("Back").click();
  await expect(page.getByRole("row", { name: "Tokyo" })).toContainText("+81 3 1234 5678Not connected");
  await checkScreen(page, "line-list");
});

test("speech, voicemail, recording and transcription are set up", async ({
  workspace,
  ada,
  open,
  serve,
  directory,
}) => {
  const spoken: unknown[] = [];
  const url = await serve((_, body) => {
    spoken.push(JSON.parse(body));
    return speechReply(directory, 900);
  });
  await workspace.load(`
    llm_provider = [{ name = "piper", url = "${url}", model = "tts" }, { name = "whisper", url = "${url}", model = "stt" }]
    flow = [{ name = "Front desk", voice = true, steps = [{ handoff = {} }] }]
    voice_line = [{ name = "Tokyo", secret = "provider", country = "JP", bridge_url = "http://127.0.0.1:9", ivr = { numbers = { "+81312345678" = "Front desk" } } }]`);
  const page = await open(ada, `${LINES}/edit?name=Tokyo`, { account: true });
  const { button, field, link } = controls(page);
  const days = (name: string) => page.getByRole("region", { name }).getByLabel("Delete audio after");
  await choose(page, "IVR", "Front desk");
  await page.getByText("Turn on voicemail").click();
  await expect(field("Greeting")).toBeDisabled();
  await choose(page, "Text-to-speech", "piper");
  await choose(page, "Speech recognition", "whisper");
  await field("Voice").fill("amy");
  await field("Greeting").fill("Please leave a message.");
  const hears = await watchPlayback(page);
  await button("Listen to the greeting").click();
  await hears(900);
  expect(spoken).toMatchObject([{ input: "Please leave a message.", voice: "amy" }]);
  await page.getByRole("spinbutton", { name: "After a wait of" }).fill("5");
  await days("Voicemail").fill("30");
  await page.getByText("Record calls").click();
  await page.getByText("Opt-in").click();
  await days("Call recording").fill("90");
  await save(page);
  expect(await workspace.admin.get("/resources/voice_line/Tokyo")).toMatchObject({
    resource: {
      ivr: { flow: "Front desk", numbers: { "+81312345678": "Front desk" } },
      speak_with: "piper",
      transcribe_with: "whisper",
      voicemail: { when_unavailable: true, after_wait_ms: 300_000, retention_days: 30 },
      record: true,
      recording_consent: "opt_in",
      recording_retention_days: 90,
    },
  });
  await checkScreen(page, "line-settings", wholePage);

  await openSetting(page, "Transcription");
  await hears();
  await link("New transcription rule").click();
  await field("Name").fill("all");
  await choose(page, "Speech recognition", "whisper");
  await checkScreen(page, "transcription-rule", { sizes: [DESKTOP] });
  await save(page);
  expect(await workspace.admin.get("/resources/transcription_rule/all")).toHaveProperty("resource.provider", "whisper");
});
