import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  type BrowserContext,
  type BrowserContextOptions,
  test as base,
  expect,
  type Page,
  type TestInfo,
} from "@playwright/test";
import { Cluster } from "./cluster";
import { Mailbox } from "./mailbox";
import { type Handler, startServer } from "./network";
import { type Environment, KaiwaNode, Process } from "./node";
import { type Person, Staff } from "./people";
import { SHOP, Workspace } from "./workspace";

/** Keeps agents signed in after a failover, although a test drives them through the REST API alone. */
const LONG_GRACE = `agent = [{ name = "Mia Berg", disconnect_grace = "5m" }, { name = "Ken Sato", disconnect_grace = "5m" }]`;

/** Settings for `test.use`. */
interface Options {
  /** The size of a cluster for this test alone, whose nodes it may kill. By default, tests share one node. */
  nodes: number | undefined;
  /** Environment variables for the nodes. Implies a cluster for this test alone. */
  nodeEnv: Environment | undefined;
  /** The tenant file. The default is `shop.toml`. */
  tenantFile: string;
  /** TOML to merge into the tenant file, as {@link Workspace.load} does. */
  tenantExtra: string;
}

interface OpenOptions extends BrowserContextOptions {
  /** The node that serves the page. */
  node?: KaiwaNode;
  /** Creates an account and signs in with a session cookie instead of a token. */
  account?: boolean;
  /** An existing page to navigate, for example one with routes or init scripts. */
  page?: Page;
}

interface Fixtures {
  cluster: Cluster;
  workspace: Workspace;
  /** Mia Berg, an agent of both queues in the team "Customer care". All staff start offline. */
  mia: Staff;
  /** Ken Sato, an agent of both queues in the team "Finance". */
  ken: Staff;
  /** Rio Tan, a restricted agent of both queues, who exists only in the tests that use this fixture. */
  rio: Staff;
  /** Sue Okafor, a supervisor without queues. */
  sue: Staff;
  /** Ada Novak, an administrator. A token grants at most the permissions of a supervisor, so open her with `account`. */
  ada: Staff;
  /** Opens `path` as a person in a new browser profile. The default is the inbox for staff and `/chat` otherwise. */
  open: (person: Person, path?: string, options?: OpenOptions) => Promise<Page>;
  /** Opens a blank page in a new browser profile. */
  newPage: (options?: BrowserContextOptions) => Promise<Page>;
  /** Starts a stub HTTP server and returns its origin. */
  serve: (handler: Handler) => Promise<string>;
  /** Starts a program in `directory`, and stops it after the test. */
  launch: (program: string, args: string[], env?: Environment) => Process;
  /** A temporary directory. */
  directory: string;
  /** A new installation from `kaiwa start`. It is independent of `cluster` and `workspace`. */
  firstRun: { node: KaiwaNode; setupLink: string; adminKey: string; mailbox: Mailbox };
  /** Uncaught errors and Content Security Policy violations. The test fails unless this is empty when it ends. */
  pageErrors: string[];
}

/** Records the uncaught errors and Content Security Policy violations of all pages of `context` in `errors`. */
export async function watchErrors(context: BrowserContext, errors: string[]) {
  context.on("weberror", (event) => errors.push(event.error().stack || event.error().message));
  context.on("console", (message) => {
    if (message.text().startsWith("CSP violation")) errors.push(message.text());
  });
  await context.addInitScript(reportViolations);
}

/** Logs Content Security Policy violations, including those that a script catches. Runs in the page. */
export function reportViolations() {
  addEventListener("securitypolicyviolation", ({ effectiveDirective, blockedURI, sourceFile, lineNumber }) => {
    console.error(`CSP violation: ${effectiveDirective} blocked ${blockedURI} at ${sourceFile}:${lineNumber}`);
  });
}

function saveLogsOnFailure(nodes: KaiwaNode[], info: TestInfo) {
  if (info.status === info.expectedStatus) return;
  for (const node of nodes) writeFileSync(info.outputPath(`node-${node.id}.log`), node.log);
}

// biome-ignore-start lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
export const test = base.extend<Options & Fixtures, { sharedCluster: () => Promise<Cluster> }>({
  nodes: [undefined, { option: true }],
  nodeEnv: [undefined, { option: true }],
  tenantFile: [SHOP, { option: true }],
  tenantExtra: ["", { option: true }],

  sharedCluster: [
    async ({}, use) => {
      let cluster: Cluster | undefined;
      await use(async () => {
        if (cluster) return cluster;
        cluster = new Cluster();
        await cluster.start(1);
        return cluster;
      });
      await cluster?.stop();
    },
    { scope: "worker" },
  ],

  cluster: async ({ nodes, nodeEnv, sharedCluster }, use, info) => {
    const own = nodes || nodeEnv ? new Cluster() : undefined;
    const cluster = own ?? (await sharedCluster());
    try {
      await own?.start(nodes ?? 1, nodeEnv);
      await use(cluster);
      saveLogsOnFailure(cluster.nodes, info);
    } finally {
      await own?.stop();
    }
  },

  workspace: async ({ cluster, nodes, tenantFile, tenantExtra }, use) => {
    const workspace = new Workspace(cluster);
    try {
      await workspace.start(tenantFile, nodes && tenantFile === SHOP ? LONG_GRACE : "", tenantExtra);
      await use(workspace);
    } finally {
      await workspace.stop();
    }
  },

  mia: ({ workspace }, use) => use(workspace.staff("Mia Berg")),
  ken: ({ workspace }, use) => use(workspace.staff("Ken Sato")),
  rio: async ({ workspace }, use) => {
    await workspace.load(`agent = [{ name = "Rio Tan", role = "agent", queues = ["Support", "Billing"] }]`);
    await use(workspace.staff("Rio Tan"));
  },
  sue: ({ workspace }, use) => use(workspace.staff("Sue Okafor", "supervisor")),
  ada: ({ workspace }, use) => use(workspace.staff("Ada Novak", "supervisor")),

  pageErrors: async ({}, use) => {
    const errors: string[] = [];
    await use(errors);
    expect([...new Set(errors)], "uncaught errors and CSP violations").toEqual([]);
  },

  // Depending on `serve` keeps sites up until their pages have closed. A page may fetch at any time, such as to prefetch.
  context: async ({ context, pageErrors, serve: _ }, use) => {
    await watchErrors(context, pageErrors);
    await use(context);
  },

  newPage: async ({ browser, pageErrors, serve: _ }, use, info) => {
    const contexts: BrowserContext[] = [];
    await use(async (options) => {
      const context = await browser.newContext(options);
      contexts.push(context);
      await watchErrors(context, pageErrors);
      return context.newPage();
    });
    if (info.status !== info.expectedStatus) {
      for (const [index, page] of contexts.flatMap((context) => context.pages()).entries()) {
        const tree = await page.locator("body").ariaSnapshot({ timeout: 5000 }).catch(String);
        writeFileSync(info.outputPath(`page-${index + 1}.yaml`), `# ${page.url()}\n${tree}\n`);
        // An error that a boundary has caught appears only in the console.
        const messages = await page.consoleMessages().catch(() => []);
        const lines = messages.map((message) => `${message.text()} (${message.location().url})\n`);
        writeFileSync(info.outputPath(`console-${index + 1}.log`), lines.join(""));
      }
    }
    for (const context of contexts) await context.close();
  },

  open: ({ workspace, newPage }, use) =>
    use(async (person, path, { node, account, page: existing, ...options } = {}) => {
      const origin = node?.url ?? workspace.url;
      const page = existing ?? (await newPage({ baseURL: origin, ...options }));
      const url = origin + (path ?? (person instanceof Staff ? "/inbox/mine" : "/chat"));
      if (account && person instanceof Staff) {
        const data = { ...(await workspace.createAccount(person)), workspace: workspace.id };
        await expect(await page.request.post(`${origin}/v1/login/password`, { data, headers: { origin } })).toBeOK();
        await page.goto(url);
      } else {
        await page.goto(`${url}#token=${person.token}`);
      }
      return page;
    }),

  serve: async ({}, use) => {
    const stops: (() => void)[] = [];
    await use(async (handler) => {
      const { origin, stop } = await startServer(handler);
      stops.push(stop);
      return origin;
    });
    for (const stop of stops) stop();
  },

  directory: async ({}, use) => {
    const directory = mkdtempSync(join(tmpdir(), "kaiwa-e2e-"));
    await use(directory);
    rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
  },

  launch: async ({ directory }, use) => {
    const children: Process[] = [];
    await use((program, args, env) => {
      const child = new Process(program, args, directory, env);
      children.unshift(child);
      return child;
    });
    for (const child of children) await child.stop();
  },

  firstRun: async ({ directory, nodeEnv }, use, info) => {
    const mailbox = new Mailbox();
    await mailbox.start();
    const node = await KaiwaNode.create(1, directory, ["start"]);
    node.env = { KAIWA_MAIL__SMTP_URL: mailbox.url, KAIWA_MAIL__FROM: "kaiwa <no-reply@kaiwa.test>", ...nodeEnv };
    try {
      await node.start();
      const setupLink = await node.process.printed(/(http\S+#invitation=\S+)\s/);
      const config = readFileSync(join(directory, "kaiwa-data/node.toml"), "utf8");
      await use({ node, setupLink, mailbox, adminKey: /admin_keys = .* key = "(\w+)"/.exec(config)?.[1] ?? "" });
      saveLogsOnFailure([node], info);
    } finally {
      await node.kill();
      await mailbox.stop();
    }
  },
});
// biome-ignore-end lint/correctness/noEmptyPattern: end of the fixtures
