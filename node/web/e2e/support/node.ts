import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { freePort } from "./network";
import { KAIWA } from "./programs";
import { waitFor } from "./wait";

export type Environment = Record<string, string | undefined>;

/** A child process whose output is captured. */
export class Process {
  /** Standard output and standard error so far. */
  output = "";
  readonly child: ChildProcess;

  constructor(program: string, args: string[], cwd: string, env: Environment = {}) {
    this.child = spawn(program, args, { cwd, env: { ...process.env, NO_COLOR: "1", ...env } });
    const append = (data: unknown) => {
      this.output += data;
    };
    this.child.on("error", append);
    for (const stream of [this.child.stdout, this.child.stderr]) stream?.setEncoding("utf8").on("data", append);
  }

  get isRunning() {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  /** Waits until the output matches, and returns the first group or else the match. Throws if the process exits. */
  printed(pattern: RegExp, timeoutMs = 120_000): Promise<string> {
    const find = () => {
      const match = pattern.exec(this.output);
      if (!match && !this.isRunning) throw new Error(`${this.child.spawnfile} exited:\n${this.output}`);
      return match?.[1] ?? match?.[0];
    };
    return waitFor(`the output ${pattern}`, find, timeoutMs);
  }

  /** Sends `signal` and waits for the exit. Sends SIGKILL after 30 seconds. */
  async stop(signal: NodeJS.Signals = "SIGTERM") {
    if (!this.isRunning) return;
    const timer = setTimeout(() => this.child.kill("SIGKILL"), 30_000);
    this.child.kill(signal);
    await once(this.child, "exit");
    clearTimeout(timer);
  }
}

type Ports = Record<"cluster" | "api" | "admin" | "lmtp", number>;

/** One server process. It keeps its ports and data across restarts. */
export class KaiwaNode {
  readonly id: number;
  readonly ports: Ports;
  /** The origin of the API and the pages. It has a host name because passkeys do not work with an IP address. */
  readonly url: string;
  readonly adminUrl: string;
  readonly clusterAddress: string;
  /** Variables for the next start, such as `KAIWA_LIMITS__CONNECTIONS`. */
  env: Environment = {};
  readonly #directory: string;
  readonly #args: string[];
  readonly #runs: Process[] = [];

  /** Reserves ports for a node that runs `kaiwa ARGS` in `directory`. */
  static async create(id: number, directory: string, args: string[]) {
    const [cluster, api, admin, lmtp] = await Promise.all([freePort(), freePort(), freePort(), freePort()]);
    return new KaiwaNode(id, directory, args, { cluster, api, admin, lmtp });
  }

  private constructor(id: number, directory: string, args: string[], ports: Ports) {
    this.id = id;
    this.ports = ports;
    this.url = `http://localhost:${ports.api}`;
    this.adminUrl = `http://127.0.0.1:${ports.admin}`;
    this.clusterAddress = `127.0.0.1:${ports.cluster}`;
    this.#directory = directory;
    this.#args = args;
  }

  get process(): Process {
    const latest = this.#runs.at(-1);
    if (!latest) throw new Error(`node ${this.id} was never started`);
    return latest;
  }

  get isRunning() {
    return this.#runs.some((run) => run.isRunning);
  }

  get log() {
    return this.#runs.map((run) => run.output).join("--- restart ---\n");
  }

  /** Starts the process, and waits until it passes the health check. */
  async start(check: "/livez" | "/readyz" = "/readyz") {
    const env = { ...this.env };
    for (const [name, port] of Object.entries(this.ports)) {
      env[`KAIWA_NODE__${name.toUpperCase()}_LISTEN`] = `127.0.0.1:${port}`;
    }
    this.#runs.push(new Process(KAIWA, this.#args, this.#directory, env));
    await this.waitUntil(check);
  }

  async waitUntil(check: "/livez" | "/readyz") {
    const passes = async () => {
      if (!this.isRunning) throw new Error(`node ${this.id} exited:\n${this.log}`);
      return (await fetch(this.adminUrl + check).catch(() => undefined))?.ok;
    };
    await waitFor(`${check} of node ${this.id}`, passes, 90_000);
  }

  /** Ends the process as `kill -9` does. */
  async kill() {
    await this.#runs.at(-1)?.stop("SIGKILL");
  }

  /** Shuts the process down gracefully. */
  async stop() {
    await this.#runs.at(-1)?.stop();
  }
}
