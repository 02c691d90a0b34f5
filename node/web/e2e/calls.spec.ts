import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkScreen, expect, freePort, test } from "./support";
import { agentControls } from "./support/agent";
import { CustomerChat, checkPage, shopPage } from "./support/chat";
import { expectMotion, expectTone, fakeMedia, writeTone } from "./support/media";

const HERTZ = 1200;
const SECRET = "a-long-secret-for-the-relay";
const MICROPHONE = join(tmpdir(), `kaiwa-tone-${process.pid}.wav`);

test.use({
  nodes: 3,
  launchOptions: fakeMedia(MICROPHONE),
  permissions: ["notifications", "camera", "microphone"],
  actionTimeout: 45_000,
});
test.beforeAll(() => writeTone(MICROPHONE, HERTZ));
test.afterAll(() => rmSync(MICROPHONE));

/** Records the media tracks that a page captures. Runs in the page. */
function recordTracks() {
  const tracks: MediaStreamTrack[] = [];
  for (const name of ["getUserMedia", "getDisplayMedia"] as const) {
    const capture = navigator.mediaDevices[name].bind(navigator.mediaDevices);
    navigator.mediaDevices[name] = async (constraints?: MediaStreamConstraints) => {
      const stream = await capture(constraints);
      tracks.push(...stream.getTracks());
      return stream;
    };
  }
  return tracks;
}

test("video, screen sharing and voice work with the widget through coturn", async ({
  workspace,
  mia,
  open,
  newPage,
  serve,
  launch,
}) => {
  test.slow();
  // `freePort` holds the UDP port, so the browsers reach the relay over TCP.
  const port = await freePort();
  const options = `-n --listening-ip=127.0.0.1 --relay-ip=127.0.0.1 --listening-port=${port} --no-udp --no-tls --no-dtls
    --use-auth-secret --static-auth-secret=${SECRET} --realm=shop --allow-loopback-peers --no-cli --log-file=stdout
    --pidfile=coturn.pid --db=coturn.db`;
  launch("turnserver", options.split(/\s+/));
  await workspace.load(`
    secret = [{ name = "turn", value = "${SECRET}" }]
    webrtc = [{ name = "turn", servers = ["turn:127.0.0.1:${port}?transport=tcp"], secret = "turn", relay_only = true }]`);

  const page = await open(mia);
  const ui = agentControls(page);
  await ui.button("Go online").click();
  const site = await newPage({ locale: "ja" });
  const customer = await CustomerChat.visit(site, await serve(() => shopPage(workspace, { lang: "ja" })));
  await customer.launcher.click();
  await customer.start("Can I show you the teapot?");
  await ui.button("Accept").click();

  const [agentTracks, customerTracks] = [
    await page.evaluateHandle(recordTracks),
    await site.evaluateHandle(recordTracks),
  ];
  const panel = page.getByRole("region", { name: /^(Video call|Voice call|Screen share)$/ });
  const [atAgent, atCustomer] = [panel.locator("video").first(), site.locator(".theirs")];
  async function call(kind: string, response = "応じる") {
    await ui.button("Start a call").click();
    await page.getByRole("menuitem", { name: kind }).click();
    await site.getByRole("button", { name: response }).click();
  }
  async function expectEnded() {
    for (const shown of [panel, site.locator(".call")]) await expect(shown).toHaveCount(0);
    for (const tracks of [agentTracks, customerTracks]) {
      expect(await tracks.evaluate((all) => all.map(({ readyState }) => readyState))).not.toContain("live");
    }
  }

  await test.step("nothing is captured without consent", async () => {
    await call("Video call", "断る");
    await expect(page.getByText("The customer did not accept.")).toBeVisible();
    expect(await customerTracks.evaluate((all) => all.length)).toBe(0);
    await expectEnded();
  });

  await test.step("a video call survives navigation and a failover", async () => {
    await call("Video call");
    for (const video of [atAgent, atCustomer]) await expectMotion(video);
    await checkScreen(page, "video-call");
    await ui.button("Minimize").click();
    await expect(atAgent).toBeHidden();
    await ui.button("Expand").click();
    await checkPage(site, "video-call-customer");
    await page.getByRole("link", { name: "Contacts", exact: true }).click();
    await expect(page.getByRole("heading", { name: "Contacts", exact: true })).toBeVisible();
    const leader = await workspace.leader();
    await leader.kill();
    for (const video of [atAgent, atCustomer]) await expectMotion(video);
    await leader.start();
    await panel.getByRole("link").click();
    await site.locator(".call .stop").click();
    await expectEnded();
    await expect(ui.transcript).toContainText(/☎ ビデオ通話.*Video call ended after \d/);
  });

  await test.step("the customer sees what they share, even with the widget closed", async () => {
    await call("Request screen share");
    await expectMotion(atAgent);
    await customer.launcher.click();
    await expectMotion(site.locator(".floating .screen .own"));
    await site.locator(".call .stop").click();
    await expectEnded();
  });

  await test.step("a voice call can be muted, and ends with the conversation", async () => {
    await call("Voice call");
    for (const media of [atAgent, atCustomer]) await expectTone(media, HERTZ);
    await ui.button("Mute").click();
    await expect(panel.getByRole("status")).toHaveText("Muted");
    await expectTone(atCustomer, HERTZ, false);
    for (const { conversation } of (await mia.me()).conversations) await mia.close(conversation);
    await expectEnded();
  });
});
