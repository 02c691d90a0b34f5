// Runs the shell commands in `docs/getting-started/first-chat.md` verbatim, except for the ports. A customer then
// writes on the page that they create, and an agent replies.

import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { freePorts } from "./cluster.mjs";
import { options } from "./scene.mjs";

const folder = mkdtempSync(join(tmpdir(), "kaiwa-first-"));
const first = await freePorts();
const [cluster, api, admin, shop] = [first, first + 1, first + 2, first + 3];
const printed = readFileSync(resolve(import.meta.dirname, "../../docs/getting-started/first-chat.md"), "utf8");
const blocks = [...printed.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block);
const script = ["set -euo pipefail; trap 'kill $(jobs -p); wait' EXIT", ...blocks, "echo done; read"].join("\n");
const shell = spawn("bash", ["-c", script.replaceAll(":7000", `:${cluster}`).replaceAll(":8000", `:${api}`).replaceAll(/\b8080\b/g, shop)], {
  cwd: folder,
  env: {
    ...process.env,
    PATH: `${dirname(options.kaiwa)}:${process.env.PATH}`,
    KAIWA_NODE__CLUSTER_LISTEN: `127.0.0.1:${cluster}`,
    KAIWA_NODE__API_LISTEN: `127.0.0.1:${api}`,
    KAIWA_NODE__ADMIN_LISTEN: `127.0.0.1:${admin}`,
    KAIWA_ADMIN_URL: `http://127.0.0.1:${admin}`,
  },
  stdio: ["pipe", "pipe", "inherit"],
  detached: true, // a separate process group, so that the guide's background jobs stop with the shell
});
let said = "";
shell.stdout.on("data", (text) => (said += text));
let chrome;

try {
  await until("the guide's commands have finished", 60000, () => said.includes("\ndone\n") || shell.exitCode !== null);
  if (shell.exitCode !== null) throw new Error(`a command failed:\n${said}`);
  const [page, desk] = [/^Chat page: (.*)$/m, /^Agent workspace: (.*)$/m].map((line) => line.exec(said)[1]);
  chrome = await Chrome.start(options.browser);
  const mia = await chrome.open(desk);
  const shown = (tab, text) => until(`"${text}" is shown`, 20000, () => tab.run(`document.body.innerText.includes(${JSON.stringify(text)})`));
  /** Clicks the button labeled `button` inside the first element that matches `what` and contains `text`. */
  const click = (button, what = "body", text = "") => until(`${button} can be clicked`, 10000, () => mia.run(`(() => {
    const of = [...document.querySelectorAll(${JSON.stringify(what)})].find((one) => one.textContent.includes(${JSON.stringify(text)}));
    const found = [...(of?.querySelectorAll("button") ?? [])].find((one) => one.textContent === ${JSON.stringify(button)} && one.checkVisibility());
    found?.click();
    return Boolean(found);
  })()`));
  await click("Go online");
  const ann = await chrome.open(page);
  const say = (text) => ann.run(`document.querySelector("input").value = ${JSON.stringify(text)}; document.querySelector("button").click()`);
  await until("the customer's page is ready", 10000, () => ann.run(`document.querySelector("button")?.disabled === false`));
  await say("Do you deliver on Sundays?");
  await shown(ann, "You: Do you deliver on Sundays?");
  await click("Accept", "#offers li", "ann");
  const choose = `[...document.querySelectorAll("#list li")].find((one) => one.textContent.includes("ann"))?.click()`;
  await until("the chat is open", 10000, async () => {
    await mia.run(choose);
    return mia.run(`document.querySelector("#with").textContent === "ann"`);
  });
  await shown(mia, "Do you deliver on Sundays?");
  await mia.run(`document.querySelector("#text").value = "We do, until noon."`);
  await click("Send");
  await shown(ann, "Agent: We do, until noon.");
  await ann.look(options.shots && join(options.shots, "first-chat"));
  await mia.look(options.shots && join(options.shots, "first-desk"));
  console.log("the commands in docs/getting-started/first-chat.md produce a working chat");
} catch (error) {
  console.error(`FAILED  ${error.stack}\n${said}`);
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  if (shell.exitCode === null) process.kill(-shell.pid, "SIGTERM");
  await end(shell);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
