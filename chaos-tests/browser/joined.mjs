// Tests that an open page connects to a node that joined after the page loaded, once all of the original nodes have
// drained. The page must keep the text that the customer was typing.

import { execFileSync, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster } from "./cluster.mjs";
import { options } from "./scene.mjs";
const NEW = 4;
const folder = mkdtempSync(join(tmpdir(), "kaiwa-joined-"));
const cluster = new Cluster();
let chrome, joined;

/** Adds node 4 with a configuration derived from node 1. Returns a function that calls a node's admin API. */
async function join4() {
  const demo = join(folder, "demo");
  const base = Number(new URL(cluster.page).port);
  const key = readFileSync(join(demo, "admin.key"), "utf8").trim();
  const run = (...words) => execFileSync(options.kaiwa, words, { env: { ...process.env, KAIWA_ADMIN_KEY: key } });
  run("cluster", "certs", "--dir", join(demo, "certs"), "--node", `${NEW}=127.0.0.1`);
  const config = readFileSync(join(demo, "node-1.toml"), "utf8")
    .replace(/^id = 1$/m, `id = ${NEW}`)
    .replaceAll("node-1", `node-${NEW}`)
    .replace(/^(\w+_listen = "127\.0\.0\.1:)(\d+)"$/gm, (_, start, port) => `${start}${Number(port) + NEW - 1}"`);
  writeFileSync(join(demo, `node-${NEW}.toml`), config, { mode: 0o600 });
  joined = spawn(options.kaiwa, ["serve", "--config", join(demo, `node-${NEW}.toml`)], { stdio: "ignore" });
  const admin = (node) => `http://127.0.0.1:${base + 200 + node}`;
  const ask = (node, path, method = "GET") =>
    fetch(`${admin(node)}${path}`, { method, headers: { authorization: `Bearer ${key}` } }).catch(() => null);
  await until("node 4 is live", 20000, async () => (await ask(NEW, "/livez"))?.ok);
  run("cluster", "add-node", String(NEW), `127.0.0.1:${base + NEW}`, "--admin", admin(1));
  await until("node 4 is ready", 30000, async () => (await ask(NEW, "/readyz"))?.ok);
  return ask;
}

try {
  await cluster.start(options.kaiwa, folder);
  chrome = await Chrome.start(options.browser);
  const { links } = await cluster.state();
  const chat = await chrome.open(links.chat);
  const connected = `Boolean(document.querySelector("#begin")?.checkVisibility() && document.querySelector("#banner").hidden)`;
  await until("the chat is connected", 10000, () => chat.run(connected));
  await chat.run(`document.querySelector("#start-text").value = "Half a sen"`);
  const ask = await join4();
  const api = `ws://127.0.0.1:${Number(new URL(cluster.page).port) + 100 + NEW}`;
  await until("the page's Content Security Policy allows node 4", 20000, async () => {
    const policy = (await fetch(links.chat)).headers.get("content-security-policy");
    return policy.split(/[ ;]/).includes(api);
  });
  const customers = async (node) => {
    const metrics = await (await ask(node, "/metrics")).text();
    return Number(/^kaiwa_connections\{[^}]*"customer"[^}]*\} (\d+)/m.exec(metrics)?.[1] ?? 0);
  };
  for (const node of [1, 2, 3]) {
    await ask(node, "/v1/admin/node/drain", "POST");
    await until(`the page has disconnected from node ${node}`, 30000, async () => (await customers(node)) === 0);
    await until("the page is connected", 10000, () => chat.run(connected));
  }
  if ((await customers(NEW)) !== 1) throw new Error("the page is not connected to the new node");
  const typed = await chat.run(`document.querySelector("#start-text").value`);
  if (typed !== "Half a sen") throw new Error(`the typed text changed to ${JSON.stringify(typed)}`);
  await chat.run(`document.querySelector("#start-form button").click()`);
  await until("the chat has started", 10000, () => chat.run(`document.querySelector("#entries").textContent.includes("Half a sen")`));
  console.log("the page connected to the new node and kept the typed text");
} catch (error) {
  console.error(`FAILED  ${error.stack}\nthe nodes' data and logs are in ${folder}`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  if (joined) await end(joined);
  if (cluster.process) await end(cluster.process, 30000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
