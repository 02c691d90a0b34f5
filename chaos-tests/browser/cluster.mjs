// Runs a three-node `kaiwa demo` cluster on free ports, without simulated customers.

import { spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { createWriteStream, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join, resolve } from "node:path";
import { until } from "./chrome.mjs";

/** Returns the first of 300 ports that are free and reserved until this process exits. */
export async function freePorts() {
  const BLOCKS = 30;
  const first = Math.floor(Math.random() * BLOCKS);
  for (let block = first; block < first + BLOCKS; block++) {
    const port = 20000 + (block % BLOCKS) * 300;
    // The ports are unbound until the nodes start. A UDP socket keeps other scripts from choosing the same block.
    const lock = createSocket("udp4").unref();
    const isReserved = await new Promise((done) => lock.once("error", () => done(false)).bind(port, "127.0.0.1", () => done(true)));
    if (!isReserved) continue;
    const tries = [0, 1, 2, 3, 101, 102, 103, 201, 202, 203].map((more) => new Promise((done) => {
      const server = createServer().once("error", () => done(false));
      server.listen(port + more, "127.0.0.1", () => server.close(() => done(true)));
    }));
    if ((await Promise.all(tries)).every(Boolean)) return port;
  }
  throw new Error("no free ports");
}

export class Cluster {
  async start(kaiwa, folder) {
    const port = await freePorts();
    this.startedMs = Date.now();
    this.page = `http://127.0.0.1:${port}`;
    this.process = spawn(
      kaiwa,
      ["demo", "--fresh", "--data", join(folder, "demo"), "--port-base", String(port), "--customers-per-minute", "0"],
      { stdio: ["ignore", "pipe", "pipe"] },
    );
    const log = createWriteStream(join(folder, "demo.log"));
    let text = "";
    this.process.stdout.on("data", (data) => {
      text += data;
      log.write(data);
    });
    this.process.stderr.pipe(log);
    let failed;
    this.process.on("error", (error) => (failed = error));
    const token = (who) => new RegExp(`${who} token +(\\S+)`).exec(text)?.[1];
    await until("the demo is running", 120000, () => {
      if (failed) throw failed;
      if (this.process.exitCode !== null) throw new Error(`the demo has exited:\n${text}`);
      return token("supervisor");
    });
    [this.customer, this.agent, this.supervisor] = ["customer", "agent", "supervisor"].map(token);
    const said = (pattern) => pattern.exec(text)?.[1];
    this.admin = { url: said(/ admin (http\S+)/), key: said(/admin key +(\S+)/), tenant: said(/tenant +(ten_\S+)/) };
    this.pids = new Map([...text.matchAll(/ node (\d+) .* pid (\d+)/g)].map(([, node, pid]) => [Number(node), Number(pid)]));
    await until("all nodes are up", 30000, async () => (await this.state()).seen.nodes.filter((node) => node.answers).length === 3);
  }

  /**
   * Starts a single node with `kaiwa start` instead of the demo, and returns a link to the operator's console. Sets
   * `setupLink` to the first-run link, if one is printed. Later calls reuse the same ports and data.
   */
  async startAlone(kaiwa, folder, environment = {}) {
    const port = (this.port ??= await freePorts());
    const listens = ["CLUSTER", "API", "ADMIN"].map((what, at) => [`KAIWA_NODE__${what}_LISTEN`, `127.0.0.1:${port + at}`]);
    const env = { ...process.env, ...Object.fromEntries(listens), ...environment };
    this.process = spawn(resolve(kaiwa), ["start"], { cwd: folder, env, stdio: ["ignore", "pipe", "pipe"] });
    let text = "";
    this.process.stdout.on("data", (data) => (text += data));
    this.process.stderr.pipe(createWriteStream(join(folder, "node.log"), { flags: "a" }));
    const { found: [, url] } = await until("the node is up", 90000, () => {
      if (this.process.exitCode !== null) throw new Error(`the node has exited:\n${text}`);
      return /(http\S+)\/admin\?page=guide/.exec(text);
    });
    const [, key] = /admin_keys = .* key = "(\w+)"/.exec(readFileSync(join(folder, "kaiwa-data", "node.toml"), "utf8"));
    this.setupLink = /http\S+#invitation=\S+/.exec(text)?.[0];
    [this.api, this.admin] = [`http://127.0.0.1:${port + 1}`, { url, key }];
    return `${url}/admin#token=${key}`;
  }

  async state() {
    return (await fetch(`${this.page}/state`)).json();
  }

  /** Sends a GET request to each running node in turn. Returns the first successful JSON response, or `null`. */
  async ask(path, token, timeoutMs = 2000) {
    const { seen } = await this.state();
    for (const { api, answers } of seen.nodes) {
      if (!answers) continue;
      const answer = await fetch(`${api}${path}`, {
        headers: { authorization: `Bearer ${token}` },
        signal: AbortSignal.timeout(timeoutMs),
      }).catch(() => null);
      if (answer?.ok) return answer.json();
    }
    return null;
  }

  async presence() {
    const presence = (await this.ask("/v1/me", this.agent))?.agent.presence;
    return typeof presence === "object" ? Object.keys(presence)[0] : presence;
  }

  /** Returns the first conversation after the demo's imported history, if there is one and a node responds. */
  async conversation() {
    const path = `/v1/conversations?order=asc&limit=1&started_from_ms=${this.startedMs}`;
    // A node waits up to five seconds for its search index.
    return (await this.ask(path, this.supervisor, 8000))?.conversations[0];
  }

  async kill(node) {
    const headers = { "x-kaiwa-demo": "1" };
    const answer = await fetch(`${this.page}/nodes/${node}/kill`, { method: "POST", headers });
    if (!answer.ok) throw new Error(`failed to kill node ${node}: ${await answer.text()}`);
  }
}
