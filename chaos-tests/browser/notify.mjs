// Tests web push. A customer starts a chat, enables notifications and leaves the site, and the agent's reply arrives as
// a notification. The site embeds the widget and has its own service worker. `web-push-testing` from npm acts as the
// browser vendor's push service: it verifies the signature and decrypts the payload.

import { createServer } from "node:http";
import { createRequire } from "node:module";
import { mkdtempSync, rmSync } from "node:fs";
import { randomBytes } from "node:crypto";
import { spawn } from "node:child_process";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster, freePorts } from "./cluster.mjs";
import { options } from "./scene.mjs";

const maker = createRequire(import.meta.url).resolve("web-push-testing/src/server.js");
const START = `
const { resolve, dirname } = require("node:path");
const Server = require(process.argv[1]);
const { PushApiModel } = require(resolve(dirname(process.argv[1]), "PushApiModel.js"));
new Server(new PushApiModel(), Number(process.argv[2])).startServer();`;

const folder = mkdtempSync(join(tmpdir(), "kaiwa-notify-"));
const cluster = new Cluster();
let [chrome, service, site] = [];
const soon = (what, check) => until(what, 20000, check);

try {
  await cluster.start(options.kaiwa, folder);
  const port = await freePorts();
  const push = `http://localhost:${port}`;
  service = spawn("node", ["-e", START, maker, String(port)], { stdio: ["ignore", "inherit", "inherit"] });
  const post = async (url, said, more = {}) => {
    const answer = await fetch(url, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(said), ...more }).catch(() => null);
    return answer?.ok ? answer.text().then((text) => (text.startsWith("{") ? JSON.parse(text) : text || true)) : null;
  };
  await soon("the push service is up", () => post(`${push}/status`, {}));

  const api = (await cluster.state()).seen.nodes[0].api;
  site = createServer(({ url }, answer) => {
    const isWorker = url === "/kaiwa-worker.js";
    answer.setHeader("content-type", isWorker ? "text/javascript" : "text/html");
    const widget = `<!doctype html><html lang="en"><title>Mugs</title><h1>Mugs</h1><script async src="${api}/widget.js" data-widget="${cluster.admin.tenant}/mugs"></script>`;
    answer.end(isWorker ? `importScripts("${api}/web/worker.js");` : widget);
  });
  await new Promise((done) => site.listen(0, "127.0.0.1", done));
  const origin = `http://127.0.0.1:${site.address().port}`;

  const putResource = async (kind, name, said) => {
    const { url, key, tenant } = cluster.admin;
    const headers = { authorization: `Bearer ${key}`, "content-type": "application/json" };
    const put = await fetch(`${url}/v1/admin/tenants/${tenant}/resources/${kind}/${name}`, { method: "PUT", headers, body: JSON.stringify(said) });
    if (!put.ok) throw new Error(await put.text());
  };
  await putResource("secret", "vapid", { value: randomBytes(32).toString("base64url") });
  const account = { key: "vapid", contact: "mailto:web@mugs.example", title: "Mugs", allowed_endpoints: [`${push}/notify/`] };
  await putResource("channel", "push", { channel: "web_chat", push: account });
  await putResource("widget", "mugs", { origins: [origin], push_channel: "push" });
  // This account sends nothing here. It only enables the workspace's button for emailing a transcript.
  await putResource("channel", "support", { channel: "email", email: { address: "support@mugs.example", smtp: "smtp://127.0.0.1:25" } });

  chrome = await Chrome.start(options.browser);
  const registrations = [];
  const received = chrome.received.bind(chrome);
  chrome.received = (message) => {
    if (message.method === "ServiceWorker.workerRegistrationUpdated") registrations.push(...message.params.registrations);
    return received(message);
  };
  await chrome.ask("Browser.grantPermissions", { origin, permissions: ["notifications"] });
  const desk = await chrome.open(`${api}/workspace#token=${cluster.agent}`);
  const button = (text, what = "body") =>
    `[...document.querySelectorAll(${JSON.stringify(`${what} button`)})].find((one) => one.textContent === ${JSON.stringify(text)} && one.checkVisibility())`;
  await desk.click(button("Go online"));
  await soon("the agent is available", async () => (await cluster.presence()) === "available");

  const page = await chrome.open(`${origin}/mugs/7`);
  const inside = (selector) => `document.querySelector("kaiwa-widget")?.shadowRoot.querySelector(${JSON.stringify(selector)})`;
  await page.click(inside("#bubble"));
  await page.click(inside("#start-text"));
  await page.type("Is there a blue one?");
  await page.click(inside("#start-form .primary"));
  await desk.front();
  await desk.click(button("Accept", "#offers li"));
  await soon("the agent can email the transcript", () => desk.run(`Boolean(${button("Mail the transcript", "#actions")})`));
  // The vendor's push service is unreachable in tests, so stub `subscribe` to return a test subscription.
  await page.front();
  await page.run(`PushManager.prototype.subscribe = ({ applicationServerKey }) => new Promise((done) => {
    window.asked = { done, key: btoa(String.fromCharCode(...applicationServerKey)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "") };
  })`);
  await page.look(options.shots && join(options.shots, "notify"));
  await page.click(inside("#notify"));
  const { found: key } = await soon("the widget requests a push subscription", () => page.run("window.asked?.key"));
  const { data: given } = await post(`${push}/subscribe`, { userVisibleOnly: "true", applicationServerKey: key });
  await page.run(`asked.done({ toJSON: () => (${JSON.stringify(given)}) })`);
  await soon("the widget confirms the subscription", () => page.run(`${inside("#banner")}.innerText.includes("told of answers")`));

  await page.run(`location.href = "about:blank"`);
  const { conversation } = (await until("the conversation is listed", 20000, () => cluster.conversation())).found;
  await soon("the customer is marked as absent", async () => (await cluster.ask(`/v1/conversations/${conversation}`, cluster.agent))?.customer_present === false);
  await desk.front();
  const answer = async (text) => {
    await desk.click(`document.querySelector("#text")`);
    await desk.type(text);
    await desk.press("Enter");
  };
  await answer("There is, with a red ribbon.");
  const told = () => post(`${push}/get-notifications`, { clientHash: given.clientHash });
  const { found: said } = await soon("the push service receives the notification", async () => (await told())?.data.messages[0]);
  const shown = JSON.parse(said);
  if (shown.body !== "There is, with a red ribbon." || shown.url !== `${origin}/mugs/7` || shown.title !== "Mugs") throw new Error(said);

  // The site's service worker displays the notification.
  const back = await chrome.open(`${origin}/`);
  const notifications = `navigator.serviceWorker.ready.then((worker) => worker.getNotifications()).then((all) => all.map(({ title, body }) => title + ": " + body))`;
  await back.attached(async (ask) => {
    await ask("ServiceWorker.enable");
    const { found } = await soon("the service worker is registered", () => registrations.find(({ scopeURL }) => scopeURL.startsWith(origin)));
    await soon("the notification is shown", async () => {
      // Chromium drops pushes while a worker is starting. Repeating the push still shows only one notification.
      await ask("ServiceWorker.deliverPushMessage", { origin, registrationId: found.registrationId, data: said });
      return (await back.run(notifications)).includes("Mugs: There is, with a red ribbon.");
    });
  });
  await back.run(`location.href = "about:blank"`);

  // The subscription expires. The agent is notified that the next reply could not be pushed.
  await soon("the customer is marked as absent again", async () => (await cluster.ask(`/v1/conversations/${conversation}`, cluster.agent))?.customer_present === false);
  await post(`${push}/expire-subscription/${given.clientHash}`, {});
  await desk.front();
  await answer("Shall we send it?");
  await soon("the agent sees that the subscription has expired", () => desk.run(`document.querySelector("#entries").innerText.includes("push subscription has expired or was canceled")`));
  console.log("an absent customer received a push notification, and the agent was notified when the subscription expired");
} catch (error) {
  console.error(`FAILED  ${error.stack}\nlogs are in ${folder}`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  site?.closeAllConnections();
  site?.close();
  if (service) await end(service);
  if (cluster.process) await end(cluster.process, 60000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
