import { checkScreen, expect, test } from "./support";
import { agentInbox } from "./support/inbox";

const SECRET = "the secret of the voice line";
const TRANSCRIPT = "Hello, my order arrived broken. Please call me back tomorrow morning.";

/** Returns a silent WAV file (8 kHz, 16-bit mono). */
function silence(seconds: number) {
  const wav = Buffer.alloc(44 + seconds * 16_000);
  wav.write("RIFF....WAVEfmt ");
  wav.write("1000000001000100401f0000803e000002001000", 16, "hex");
  wav.write("data", 36);
  wav.writeUInt32LE(wav.length - 8, 4);
  wav.writeUInt32LE(wav.length - 44, 40);
  return wav;
}

test("a voicemail plays in the inbox and shows its transcript", async ({ workspace, mia, open, serve, request }) => {
  let status = 400;
  const provider = await serve(() => ({ status, json: { text: TRANSCRIPT } }));
  await workspace.load(`
    secret = [{ name = "line", value = "${SECRET}" }]
    llm_provider = [{ name = "stt", url = "${provider}", model = "whisper" }]
    [[voice_line]]
    name = "main"
    secret = "line"
    country = "JP"
    bridge_url = "http://127.0.0.1:9"
    transcribe_with = "stt"
    allowed_destinations = ["+81"]
    outbound = { caller_id = "+81355550100" }
    voicemail = {}
  `);
  async function leaveVoicemail(from: string): Promise<string> {
    const line = `${workspace.url}/v1/voice-lines/${workspace.id}/main`;
    const options = { headers: { authorization: `Bearer ${SECRET}` }, failOnStatusCode: true };
    const call = { call: from, from, to: "+81355550100" };
    const { conversation } = await (await request.post(`${line}/voicemails`, { ...options, data: { call } })).json();
    await request.post(`${line}/files`, { ...options, params: { conversation, at_ms: Date.now() }, data: silence(7) });
    return conversation;
  }
  const rejected = await leaveVoicemail("08022220002");
  const page = await open(mia, `/conversations/${rejected}`);
  await expect(page.getByText("The audio could not be transcribed ·")).toBeVisible();

  status = 200;
  await mia.goOnline();
  const id = await leaveVoicemail("09011110001");
  await page.goto(`${workspace.url}/conversations/${id}`);
  const message = page.getByRole("article").filter({ has: page.locator("audio") });
  await expect(message.getByRole("figure", { name: "Automatic transcript" })).toContainText(TRANSCRIPT);
  const player = message.locator("audio");
  await expect(player).toHaveJSProperty("duration", 7);
  await message.getByRole("button", { name: "Play", exact: true }).press("Space");
  await expect.poll(() => player.evaluate((audio: HTMLAudioElement) => audio.currentTime)).toBeGreaterThan(0);
  await checkScreen(page, "voicemail");
  await expect(page.getByRole("button", { name: "Call +81 90 1111 0001" })).toBeVisible();
  await agentInbox(page).openView("Voicemail");
  await expect(page).toHaveURL(/\/inbox\/channel-voicemail/);
});
