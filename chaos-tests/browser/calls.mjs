// Tests the agent workspace's softphone, and voice calls, video calls and screen sharing in a chat. Uses two browsers
// with fake media devices and relays all media through coturn. `../counterparts/voice.py` runs this script and performs
// the steps that happen outside the browsers.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { Chrome } from "./chrome.mjs";
import { IN_WIDGET, options, play, shot, soon } from "./scene.mjs";

const given = JSON.parse(process.env.SCENE);
const flags = ["--use-fake-device-for-media-stream=fps=5", "--use-fake-ui-for-media-stream", `--use-file-for-fake-audio-capture=${given.voice}`,
  "--allow-loopback-in-peer-connection", "--disable-audio-output"];
const HERTZ = { caller: 440, browser: 1200 };

const lines = createInterface({ input: process.stdin });
const answers = lines[Symbol.asyncIterator]();
async function outside(...step) {
  console.log(JSON.stringify(step));
  const { value, done } = await answers.next();
  assert(!done, `voice.py did not complete the step: ${step}`);
  return JSON.parse(value);
}

/** Returns the dominant frequency, in hertz, that a media element plays, or 0 if it is paused. Runs in the page. */
async function pitch({ srcObject, paused }) {
  if (paused) return 0;
  const context = new AudioContext();
  const analyser = new AnalyserNode(context, { fftSize: 4096 });
  context.createMediaStreamSource(srcObject).connect(analyser);
  await new Promise((done) => setTimeout(done, 500));
  const levels = new Float32Array(analyser.frequencyBinCount);
  analyser.getFloatFrequencyData(levels);
  context.close();
  return (levels.indexOf(Math.max(...levels)) * context.sampleRate) / analyser.fftSize;
}

const hears = (tab, hertz) => soon(`${hertz} Hz is audible`, async () => Math.abs((await tab.run(`(${pitch})(${tab.$(".theirs")})`).catch(() => 0)) - hertz) < 20);

async function moves(tab, video) {
  await tab.has(`video is visible in ${video}`, `${tab.$(video)}.videoWidth && ${tab.$(video)}.checkVisibility()`);
  const frames = `${tab.$(video)}.getVideoPlaybackQuality().totalVideoFrames`;
  await tab.has(`${video} receives new frames`, `${frames} > ${(await tab.run(frames)) + 2}`);
}

await play("calls", async (scene) => {
  scene.after(() => lines.close());
  const desk = await scene.open(`${given.nodes[0]}/workspace#token=${given.agent}`);
  await desk.sees("aiko", "#title");
  await desk.hits("#sign-in");
  await outside("dial");
  await desk.hits(".called-before button", "web chat");
  await desk.sees("Where is my teapot?", "#earlier");
  await desk.press("Escape");
  if (options.shots) await desk.look(shot("ringing"));
  await desk.hits("#offers .primary");
  await hears(desk, HERTZ.caller);
  await outside("hears", "desk");
  await desk.hits("#actions button", "Hold");
  await outside("hears", "music");
  await desk.run("window.isOld = true; location.reload()");
  await desk.has("the agent workspace has reloaded", "!window.isOld");
  await desk.hits("#list li");
  await desk.hits("#actions button", "Take off hold");
  await hears(desk, HERTZ.caller);
  await outside("hears", "desk");
  if (options.shots) await desk.look(shot("softphone"));
  await desk.hits("#actions button", "Close");
  await outside("is", "idle");
  await desk.hits("#actions .primary");
  console.log("the softphone shows an earlier chat while ringing, and audio works both ways, including after hold and a reload");

  const page = `<!doctype html><html lang="ja"><meta name="viewport" content="width=device-width"><title>Mugs</title><h1>Mugs</h1>
    <script async src="${given.nodes[1]}/widget.js" data-widget="${given.tenant}/shop"></script>`;
  const site = createServer((_, answer) => answer.setHeader("content-type", "text/html").end(page)).listen(given.site, "127.0.0.1");
  scene.after(() => site.close());
  const chrome = await Chrome.start(options.browser, [...flags, "--accept-lang=ja"]);
  scene.after(() => chrome.stop());
  const customer = await scene.open.call({ ...scene, chrome }, `http://127.0.0.1:${given.site}/`, IN_WIDGET);
  await customer.run(`window.tracks = [];
    for (const name of ["getUserMedia", "getDisplayMedia"]) {
      const real = navigator.mediaDevices[name].bind(navigator.mediaDevices);
      navigator.mediaDevices[name] = (wanted) => real(wanted).then((stream) => tracks.push(...stream.getTracks()) && stream);
    }`);
  const over = async () => {
    for (const tab of [desk, customer]) await tab.has("the call has ended", `!${tab.$(".call")}`);
    assert(await customer.run(`tracks.every(({ readyState }) => readyState === "ended")`), "a media track is still capturing after the call");
  };
  await customer.hits("#bubble");
  await customer.hits("#start-form button");
  await desk.hits("#offers .primary");

  await desk.hits("#actions button", "Video call");
  await customer.hits(".call button", "断る");
  await desk.sees("did not accept");
  assert.equal(await customer.run("tracks.length"), 0, "media was captured without consent");

  await desk.hits("#actions button", "Video call");
  await customer.hits(".call .primary");
  for (const tab of [desk, customer]) await moves(tab, ".video .theirs");
  await customer.look(shot("video-customer"));
  if (options.shots) await desk.look(shot("video-desk"));
  const killed = await outside("kill");
  for (const tab of [desk, customer]) await moves(tab, ".video .theirs");
  await outside("revive", killed);
  await customer.hits(".call .stop");
  await over();
  for (const line of ["☎ ビデオ通話", "Video call 00:"]) await desk.sees(line, "#entries");
  console.log("a video call is declined and then accepted, and video flows both ways before and after a failover");

  await desk.hits("#actions button", "Ask for screen");
  await customer.hits(".call .primary");
  await moves(desk, ".screen .theirs");
  await customer.hits("#bubble");
  await moves(customer, ".floating .screen .own");
  if (options.shots) await customer.look(shot("screen-customer"));
  await customer.hits(".call .stop");
  await over();
  console.log("the customer shares their screen, sees the preview with the widget closed, and stops sharing");

  await desk.hits("#actions button", "Call");
  await customer.hits(".call .primary");
  for (const tab of [desk, customer]) await hears(tab, HERTZ.browser);
  await desk.hits("#actions button", "Close");
  await over();
  await desk.hits("#actions .primary");
  console.log("a call in the chat has audio both ways and ends with the conversation");
}, { flags, demo: false });
