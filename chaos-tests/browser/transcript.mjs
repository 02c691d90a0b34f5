// Tests transcript scrolling without a node. The transcript stays at the bottom when its container or content changes
// size, and keeps its position once the user has scrolled up.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { play } from "./scene.mjs";

const PAGE = `<!doctype html><link rel="stylesheet" href="/web/kaiwa.css">
  <section id="room" class="talk"><div class="transcript"><ol class="entries"></ol></div></section>
  <script type="module">
    import { Transcript } from "/web/transcript.js";
    const list = document.querySelector("ol");
    const make = (number) => Object.assign(document.createElement("li"), { id: "e" + number, className: "entry", textContent: number });
    const transcript = new Transcript(list, { key: String, make });
    window.show = (count) => transcript.show("one", [...Array(count).keys()]);
    window.high = (px) => ((room.style.height = px + "px"), list.offsetHeight);
    window.painted = () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
    window.endIsSeen = () => list.lastChild.getBoundingClientRect().bottom <= room.getBoundingClientRect().bottom;
  </script>`;

await play("transcript", async (scene) => {
  const site = createServer(({ url }, answer) => {
    const type = { js: "text/javascript", css: "text/css" }[url.split(".").at(-1)];
    answer.setHeader("content-type", type ?? "text/html");
    answer.end(type ? readFileSync(new URL(`../../node/web/assets/${url.slice("/web/".length)}`, import.meta.url)) : PAGE);
  });
  scene.after(() => site.close().closeAllConnections());
  await new Promise((done) => site.listen(0, "127.0.0.1", done));
  const tab = await scene.open(`http://127.0.0.1:${site.address().port}/`);
  await tab.has("the page is loaded", "window.show");
  const after = (done, asked) => tab.run(`${done}; painted().then(() => ${asked})`);
  const atEnd = async (what, done) => assert.ok(await after(done, "endIsSeen()"), `the last entry is not visible ${what}`);

  await atEnd("initially", "high(600); show(20)");
  await atEnd("after a keyboard halves the height", "high(300)");
  await atEnd("after two resizes within one frame, as when a phone rotates", "high(800); high(300)");
  await atEnd("after an image loads", `e19.style.minHeight = "200px"`);
  await atEnd("after many entries are added", "show(1000)");

  // After the user scrolls up, neither new entries nor loading older entries may change the position.
  const isOnTop = (entry) => `Math.abs(${entry}.getBoundingClientRect().top) < 2`;
  await after("e820.scrollIntoView()", true);
  assert.ok(await after("show(1005)", isOnTop("e820")));
  assert.equal(await after("e800.scrollIntoView()", "document.querySelector('li').id"), "e600");
  assert.ok(await tab.run(isOnTop("e800")));
  await atEnd("after scrolling back to the bottom", "e1004.scrollIntoView(); show(1010)");
  await after("e900.scrollIntoView()", true);
  await after("room.hidden = true", "show(1011)");
  await atEnd("after an entry arrives while the transcript is hidden", "room.hidden = false");
  console.log("the transcript follows new entries and keeps the user's scroll position");
}, { demo: false });
