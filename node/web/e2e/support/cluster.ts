import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { stringify } from "smol-toml";
import { Api, type Schemas } from "./api";
import { Mailbox } from "./mailbox";
import { type Environment, KaiwaNode } from "./node";
import { KAIWA } from "./programs";
import { waitFor } from "./wait";

/** Real `kaiwa serve` processes on loopback, with one shard for tenants. */
export class Cluster {
  readonly nodes: KaiwaNode[] = [];
  readonly directory = mkdtempSync(join(tmpdir(), "kaiwa-e2e-"));
  readonly adminKey = randomBytes(32).toString("hex");
  /** The operator's API. Paths are relative to `/v1/admin`. */
  readonly admin = new Api(() => `${this.running.adminUrl}/v1/admin`, this.adminKey);
  /** Receives invitations and password resets. */
  readonly mailbox = new Mailbox();
  readonly #encryptionKey = randomBytes(32).toString("base64url");
  #env: Environment = {};

  /** Starts nodes that belong to no cluster yet. */
  async startNodes(size: number, env: Environment = {}) {
    this.#env = env;
    await this.mailbox.start();
    while (this.nodes.length < size) await this.#configureNode();
    await Promise.all(this.nodes.map((node) => node.start("/livez")));
  }

  async start(size: number, env: Environment = {}) {
    await this.startNodes(size, env);
    const nodes = this.nodes.map(({ id, clusterAddress }) => ({ id, address: clusterAddress }));
    await this.admin.post("/cluster/init", { nodes });
    await this.#waitUntilReady();
  }

  /** Returns a node by its ID. IDs start at 1. */
  node(id: number): KaiwaNode {
    const node = this.nodes[id - 1];
    if (!node) throw new Error(`there is no node ${id}; set \`test.use({ nodes: 3 })\``);
    return node;
  }

  /** The first node that is running. */
  get running(): KaiwaNode {
    return this.nodes.find((node) => node.isRunning) ?? this.node(1);
  }

  /** Waits until a running node leads the shard of `tenant`, and returns it. */
  async leader(tenant: string): Promise<KaiwaNode> {
    const { shard } = await this.admin.get<{ shard: number }>(`/tenants/${tenant}`);
    return waitFor("a leader", async () => {
      const { shards } = await this.admin.get<Schemas["StatusBody"]>("/cluster/status");
      const leader = shards.find((status) => status.shard === shard)?.leader;
      return this.nodes.find((node) => node.id === leader && node.isRunning);
    });
  }

  /** Starts another node and joins it to the cluster. */
  async addNode(): Promise<KaiwaNode> {
    const node = await this.#configureNode();
    await node.start("/livez");
    await this.cli("cluster", "add-node", String(node.id), node.clusterAddress);
    await this.#waitUntilReady();
    return node;
  }

  /** Returns the operator's API of one node, for paths such as `/metrics` and `/v1/admin/node/drain`. */
  adminOf(node: KaiwaNode): Api {
    return new Api(() => node.adminUrl, this.adminKey);
  }

  /** The variables that point the `kaiwa` command at this cluster. */
  get cliEnv(): Environment {
    return { KAIWA_ADMIN_KEY: this.adminKey, KAIWA_ADMIN_URL: this.running.adminUrl };
  }

  /** Runs a `kaiwa` command as the operator and returns its standard output. Throws if it fails. */
  async cli(...args: string[]): Promise<string> {
    const options = { env: { ...process.env, ...this.cliEnv }, maxBuffer: 1 << 26 };
    return (await promisify(execFile)(KAIWA, args, options)).stdout.trim();
  }

  async stop() {
    await Promise.all(this.nodes.map((node) => node.kill()));
    await this.mailbox.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }

  async #waitUntilReady() {
    for (const node of this.nodes.filter(({ isRunning }) => isRunning)) {
      await node.waitUntil("/readyz");
      // A page can fail over only to the nodes that its Content Security Policy lists.
      await waitFor(`node ${node.id} to know all public URLs`, async () => {
        const status = await this.adminOf(node).get<Schemas["StatusBody"]>("/v1/admin/cluster/status");
        return Object.keys(status.public_urls).length === this.nodes.length;
      });
    }
  }

  async #configureNode(): Promise<KaiwaNode> {
    const id = this.nodes.length + 1;
    const file = join(this.directory, `node-${id}.toml`);
    const node = await KaiwaNode.create(id, this.directory, ["serve", "--config", file, "--until-stdin-closes"]);
    node.env = { ...this.#env };
    this.nodes.push(node);
    const loopback = ["127.0.0.0/8", "::1"];
    const config = {
      cluster: { shard_count: 1 },
      node: { id, data_dir: join(this.directory, `node-${id}`), api_advertise: node.url, drain_timeout_s: 6 },
      tls: { insecure_plaintext: true },
      auth: { admin_keys: [{ name: "test", key: this.adminKey }], public_url: this.node(1).url },
      encryption: { keys: [{ name: "test", key: this.#encryptionKey }] },
      limits: { connections: 10_000 },
      abuse: { exempt: loopback },
      egress: { allow: loopback },
      mail: { smtp_url: this.mailbox.url, from: "kaiwa <no-reply@kaiwa.test>" },
      log: { filter: "warn,openraft=error" },
    };
    writeFileSync(file, stringify(config), { mode: 0o600 });
    return node;
  }
}
