import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import ja from "../widget/i18n/locales/ja.json" with { type: "json" };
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

/** Imitates a phone, which opens one camera at a time. The rear camera's picture is upright. Runs in the page. */
function imitatePhoneCameras() {
  const capture = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
  let camera: MediaStreamTrack | undefined;
  navigator.mediaDevices.getUserMedia = async ({ audio, video } = {}) => {
    if (camera?.readyState === "live") throw new DOMException("another camera is open", "NotReadableError");
    const isRear = JSON.stringify(video).includes("environment");
    const stream = await capture({ audio, video: isRear ? { width: 240, height: 480 } : Boolean(video) });
    [camera] = stream.getVideoTracks();
    if (camera) camera.getSettings = () => ({ facingMode: isRear ? "environment" : "user" });
    return stream;
  };
}

/** Returns the left, top, width and height of a drawing, in quarters of the picture. Runs in the page. */
function extentInQuarters(path: SVGPathElement) {
  const { width = 0, height = 0 } = path.ownerSVGElement?.viewBox.baseVal ?? {};
  const box = path.getBBox();
  return [box.x / width, box.y / height, box.width / width, box.height / height].map(
    (part) => Math.round(part * 40) / 10,
  );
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
  const [atAgent, atCustomer] = [panel.locator("video").first(), site.locator(".call-remote")];
  async function call(kind: string, response = ja["call.accept"]) {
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
    await call("Video call", ja["call.decline"]);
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

  await test.step("the customer switches cameras, and both see the agent's drawing", async () => {
    await site.evaluate(imitatePhoneCameras);
    await call("Video call");
    await expectMotion(atAgent);
    await site.getByRole("button", { name: ja["call.switchCamera"] }).click();
    const liveCameras = () =>
      customerTracks.evaluate((all) =>
        all
          .filter(({ kind, readyState }) => kind === "video" && readyState === "live")
          .map((track) => track.getSettings().facingMode),
      );
    await expect.poll(liveCameras).toEqual(["environment"]);
    await expect
      .poll(() => atAgent.evaluate((video: HTMLVideoElement) => video.videoHeight > video.videoWidth))
      .toBe(true);
    await expectMotion(atAgent);

    await ui.button("Draw on the video").click();
    const surface = panel.getByRole("img", { name: "Drawing" });
    const { width = 0, height = 0 } = (await surface.boundingBox()) ?? {};
    await surface.dragTo(surface, { targetPosition: { x: width / 2 + height / 8, y: height / 4 } });
    const lines = [surface.locator("path"), site.locator(".call-local path")];
    // The picture is half as wide as it is high, so an eighth of its height is a quarter of its width.
    for (const line of lines) await expect.poll(() => line.evaluate(extentInQuarters)).toEqual([2, 1, 1, 1]);
    await checkScreen(page, "video-drawing");
    await checkPage(site, "video-drawing-customer");
    await ui.button("Erase the drawing").click();
    for (const line of lines) await expect(line).toHaveAttribute("d", "");

    await site.getByRole("button", { name: ja["call.switchCamera"] }).click();
    await expect.poll(liveCameras).toEqual(["user"]);
    await ui.button("Hang up").click();
    await expectEnded();
  });

  await test.step("the customer sees what they share, even with the widget closed", async () => {
    await call("Request screen share");
    await expectMotion(atAgent);
    await customer.launcher.click();
    await expectMotion(site.locator(".calls-floating .call-local video"));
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
