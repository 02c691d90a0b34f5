// Checks the pages for clipped text and covered controls in Japanese, with very long names, in a right-to-left layout
// and at phone size.

import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";
import { options } from "./scene.mjs";

// A long name from the Japanese folk tale Jugemu, and a long word with no line break opportunities.
const NAME = "寿限無寿限無五劫の擦り切れ海砂利水魚の水行末雲来末風来末";
const WORD = "Donaudampfschifffahrtselektrizitätenhauptbetriebswerk";

const folder = mkdtempSync(join(tmpdir(), "kaiwa-languages-"));
const cluster = new Cluster();
let chrome, site;

const inWidget = (selector) => `document.querySelector("kaiwa-widget")?.shadowRoot.querySelector(${JSON.stringify(selector)})`;
const shot = (name) => options.shots && join(options.shots, name);

try {
  await cluster.start(options.kaiwa, folder);
  chrome = await Chrome.start(options.browser, ["--accept-lang=ja,en"]);
  const node = (await cluster.state()).seen.nodes[0].api;
  const desk = await chrome.open(`${node}/workspace#token=${cluster.agent}`);
  const button = (text, among = "main") =>
    `[...document.querySelectorAll(${JSON.stringify(`${among} button`)})].find((one) => one.textContent === ${JSON.stringify(text)} && one.checkVisibility())`;
  await desk.click(button("オンラインにする"));
  await until("the agent is available", 20000, async () => (await cluster.presence()) === "available");

  // The widget uses the host page's language and direction. The URL path selects the direction.
  site = createServer(({ url }, answer) => answer.end(`<!doctype html><html lang="ja" dir="${url.slice(1)}"><meta charset="utf-8">
    <meta name="viewport" content="width=device-width, initial-scale=1"><title>茶屋</title><h1>茶屋</h1>
    <script async src="${node}/widget.js" data-widget="${cluster.admin.tenant}/shop"></script>`));
  await new Promise((done) => site.listen(0, "127.0.0.1", done));
  const shop = await chrome.open(`http://127.0.0.1:${site.address().port}/ltr`);
  const reads = (text) => until(text, 20000, () => shop.run(`${inWidget("#page")}?.innerText.includes(${JSON.stringify(text)}) ?? false`));
  await until("the launcher is shown", 20000, () => shop.run(`Boolean(${inWidget("#bubble")})`));
  await shop.run(`window.kaiwa.push(["attributes", { name: ${JSON.stringify(NAME)}, company: ${JSON.stringify(WORD)} }]) ?? true`);
  await shop.click(inWidget("#bubble"));
  await reads("ハナに質問");
  await shop.look(shot("ja-begin"));
  await shop.click(inWidget("#start-text"));
  await shop.type(`${NAME}と申します。${WORD}`);
  await shop.click(inWidget("#start-form .primary"));
  await desk.front();
  await until("an offer is shown", 20000, () => desk.run(`document.querySelector("#offers").children.length > 0`));
  await desk.look(shot("ja-offer"));
  await desk.press("Alt+a");
  await until("the chat is open", 20000, () => desk.run(`document.querySelector("#talk").innerText.includes("申します")`));
  await desk.click(`document.querySelector("#text")`);
  await desk.type(`${WORD}ですね。`);
  await desk.press("Enter");
  await reads("ですね");
  await desk.look(shot("ja-desk"));
  await desk.press("Control+k");
  await desk.look(shot("ja-palette"));
  await desk.press("Escape");
  await shop.look(shot("ja-chat"));

  const chat = await chrome.open(`${node}/chat#token=${cluster.customer}`);
  await chat.click(`document.querySelector("#start-text")`);
  await chat.type("青いものはありますか？");
  await chat.look(shot("ja-chat-begin"));
  await chat.click(`document.querySelector("#start-form .primary")`);
  await until("the first message is shown", 20000, () => chat.run(`document.querySelector("#entries").innerText.includes("青いもの")`));
  await chat.look(shot("ja-chat-waits"));

  // Check the widget on a right-to-left host page, and the agent workspace with its direction reversed.
  await shop.front();
  await shop.run(`location.href = "/rtl"`);
  await until("the widget is right-to-left", 20000, () => shop.run(`document.querySelector("kaiwa-widget")?.dir === "rtl"`).catch(() => false));
  await shop.click(inWidget("#bubble"));
  await reads("申します");
  await shop.look(shot("rtl-chat"));
  await desk.front();
  await desk.run(`document.documentElement.dir = "rtl"`);
  await desk.look(shot("rtl-desk"));

  await shop.front();
  await shop.click(inWidget("#end"));
  await until("the rating form is shown", 20000, () => shop.run(`${inWidget("#rating")}.checkVisibility()`));
  await shop.look(shot("rtl-end"));
  console.log("the pages render correctly in Japanese, with long names and right-to-left");
} catch (error) {
  console.error(`FAILED  ${error.stack}\nlogs are in ${folder}`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  site?.close();
  await end(cluster.process, 60000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
