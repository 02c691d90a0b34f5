// Writes `sdk/schema.d.ts` from the OpenAPI descriptions of the node at `KAIWA_URL` and `KAIWA_ADMIN_URL`. Unless both
// are set, it starts a temporary node from `KAIWA_BIN`, which defaults to the debug build. With `--json FILE`, it
// writes the merged description instead.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import openapi, { astToString } from "openapi-typescript";

async function download(origin) {
  const response = await fetch(new URL("/openapi.json?strict=true", origin));
  if (!response.ok) throw new Error(`${response.url} responded with status ${response.status}`);
  return response.json();
}

/** Merges the descriptions of a node's public and admin listeners. Each lists only its own routes. */
async function downloadBoth(...origins) {
  const [description, admin] = await Promise.all(origins.map(download));
  for (const [path, operations] of Object.entries(admin.paths))
    description.paths[path] = { ...operations, ...description.paths[path] };
  Object.assign(description.components.schemas, admin.components.schemas);
  return description;
}

async function freeAddresses(length) {
  const servers = Array.from({ length }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const addresses = servers.map((server) => `127.0.0.1:${server.address().port}`);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return addresses;
}

async function downloadFromTemporaryNode() {
  const binary = process.env.KAIWA_BIN ?? join(import.meta.dirname, "../../../target/debug/kaiwa");
  if (!existsSync(binary)) throw new Error(`${binary} does not exist: run \`cargo build\`, or set KAIWA_BIN`);
  const [api, admin, cluster] = await freeAddresses(3);
  const data = mkdtempSync(join(tmpdir(), "kaiwa-openapi-"));
  const node = spawn(binary, ["start", "--data", data], {
    env: { KAIWA_NODE__API_LISTEN: api, KAIWA_NODE__ADMIN_LISTEN: admin, KAIWA_NODE__CLUSTER_LISTEN: cluster },
    stdio: ["ignore", "pipe", "inherit"],
    timeout: 120_000,
  });
  const exited = once(node, "exit");
  try {
    for await (const line of createInterface(node.stdout)) {
      if (line.startsWith("kaiwa is running")) return await downloadBoth(`http://${api}`, `http://${admin}`);
    }
    throw new Error(`${binary} did not start`);
  } finally {
    node.kill("SIGKILL");
    await exited;
    rmSync(data, { recursive: true, force: true });
  }
}

const origins = [process.env.KAIWA_URL, process.env.KAIWA_ADMIN_URL];
const description = await (origins.every(Boolean) ? downloadBoth(...origins) : downloadFromTemporaryNode());
const { json } = parseArgs({ options: { json: { type: "string" } } }).values;
if (json) {
  writeFileSync(json, JSON.stringify(description));
  process.exit();
}
// A request may omit a field that has a default.
const types = astToString(await openapi(description, { defaultNonNullable: false, emptyObjectsUnknown: true }));
const file = new URL("../sdk/schema.d.ts", import.meta.url);
if (!existsSync(file) || readFileSync(file, "utf8") !== types) writeFileSync(file, types);
