// Measures the latency from keypress to paint in an agent workspace with many active chats, one of them very long. Uses
// the browser's Event Timing API, which has a resolution of 8 ms.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { Chrome, end, pause, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";

const { values: options } = parseArgs({
  options: {
    kaiwa: { type: "string", default: resolve(import.meta.dirname, "../../target/release/kaiwa") },
    browser: { type: "string", default: "chromium" },
    chats: { type: "string", default: "20" },
    entries: { type: "string", default: "10000" },
  },
});
const [chats, length] = [Number(options.chats), Number(options.entries)];

const folder = mkdtempSync(join(tmpdir(), "kaiwa-fluent-"));
const cluster = new Cluster();
let chrome;
try {
  await cluster.start(options.kaiwa, folder);
  const shop = readFileSync(resolve(import.meta.dirname, "../../ops/demo-tenant.toml"), "utf8");
  const file = join(folder, "shop.toml");
  writeFileSync(file, shop.replace("concurrent_max = 4", `concurrent_max = ${chats}`));
  execFileSync(options.kaiwa, ["tenant", "load", file, "--admin", cluster.admin.url, "--key", cluster.admin.key]);
  const { api } = (await cluster.state()).seen.nodes[0];
  const headers = { "content-type": "application/json" };
  const post = async (path, token, body) => {
    for (;;) {
      const answer = await fetch(api + path, { method: "POST", headers: { ...headers, authorization: `Bearer ${token}` }, body: JSON.stringify(body) });
      if (answer.status !== 429) return answer.json();
      await pause(100);
    }
  };
  chrome = await Chrome.start(options.browser);
  const desk = await chrome.open(`${api}/workspace#token=${cluster.agent}`);
  await desk.click(`document.querySelector("#sign-in")`);
  const all = [];
  for (let number = 0; number < chats; number += 1) {
    const visitor = await (await fetch(`${api}/v1/widgets/${cluster.admin.tenant}/shop`, { method: "POST", headers, body: "{}" })).json();
    const begun = await post("/v1/conversations", visitor.token, { message: { text: `question ${number}` } });
    all.push({ token: visitor.token, id: begun.conversation.conversation });
    await until("an offer is shown", 10000, () => desk.run(`document.querySelector("#offers").children.length > 0`));
    await desk.press("Alt+a");
    await until("the chat is in the agent's list", 10000, () => desk.run(`document.querySelector("#list").children.length === ${number + 1}`));
  }
  const { token, id } = all.at(-1);
  const say = (text) => post(`/v1/conversations/${id}/messages`, token, { body: { text } });
  let said = 0;
  await Promise.all(Array.from({ length: 8 }, async () => {
    while (said < length) await say(`message ${(said += 1)}, about as long as people write when they chat`);
  }));
  await until("the messages reach the agent workspace", 120000, () => desk.run(`document.querySelector("#entries").lastElementChild?.innerText.includes("message")`));
  await pause(2000);

  // The agent types while all customers keep sending messages.
  await desk.run(`(() => {
    window.took = [];
    new PerformanceObserver((list) => window.took.push(...list.getEntries().filter(({ name }) => name === "keydown").map(({ duration }) => duration)))
      .observe({ type: "event", durationThreshold: 16, buffered: false });
    document.querySelector("#text").focus();
  })()`);
  let writes = true;
  const others = (async () => {
    while (writes) {
      for (const one of all) {
        await post(`/v1/conversations/${one.id}/messages`, one.token, { body: { text: "and another thing" } });
        await pause(100); // with 20 chats, each customer writes every two seconds
      }
    }
  })();
  const keys = 200;
  for (let key = 0; key < keys; key += 1) {
    await desk.press("abcdefgh"[key % 8]);
    await pause(40);
  }
  writes = false;
  await others;
  const took = await desk.run("window.took");
  const nodes = await desk.run(`document.querySelectorAll("#entries li").length`);
  const sorted = [...took, ...Array(Math.max(0, keys - took.length)).fill(16)].sort((a, b) => a - b);
  const at = (part) => sorted[Math.min(sorted.length - 1, Math.floor(part * sorted.length))];
  console.log(`${chats} chats, one with ${length} entries (${nodes} rendered); keypress to paint: p50 at most ${at(0.5)} ms, p95 ${at(0.95)} ms, max ${sorted.at(-1)} ms`);
} catch (error) {
  console.error(`FAILED  ${error.stack}`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  await end(cluster.process, 60000);
  rmSync(folder, { recursive: true, force: true });
}
