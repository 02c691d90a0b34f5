// The console's API client. It sends a person's bearer token or, on the admin port, the operator's key.

import { t } from "/web/office/words.js";
import { credential, has, renew } from "/web/session.js";

export const isAdmin = location.pathname === "/admin";
export const isOperator = document.body.classList.contains("operator");

/** Returns whether the user has at least one of the permissions. */
export const can = (...permissions) => isOperator || permissions.some((permission) => has(permission));

export const session = {
  token: "",
  tenant: null, // of an administrator
  nodes: [location.origin], // the first is asked
  refused: () => {}, // (problem), when the credential may no longer be valid
  called: () => {}, // (method, path, body), for "the same by API"
};

/** What a node has refused; `errors`: [{ pointer, detail }]. Without a `status` nobody has answered. */
export class Refusal extends Error {
  constructor({ detail, code, status, errors = [] }) {
    super(detail);
    Object.assign(this, { code, status, errors });
  }
}

/** The address of something of the tenant's. */
export function of(path, query = {}) {
  const asked = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value != null)));
  return `${isAdmin ? `/v1/admin/tenants/${session.tenant}` : "/v1"}${path}${asked && `?${asked}`}`;
}

/** Nodes to go on with when this one is gone. Their admin listeners are not known. */
export function learnNodes(nodes) {
  if (!isAdmin) session.nodes = [...new Set([...session.nodes, ...nodes])];
}

async function send(method, path, { body, headers, within_ms }) {
  // What changes something is not sent twice.
  for (const node of session.nodes.slice(0, method === "GET" ? undefined : 1)) {
    try {
      const answer = await fetch(node + path, {
        method,
        headers: { ...headers, authorization: `Bearer ${session.token}`, ...(body ? { "content-type": "application/json" } : {}) },
        body: JSON.stringify(body),
        signal: AbortSignal.timeout(within_ms ?? 180000),
      });
      const isJson = /json($|;)/.test(answer.headers.get("content-type"));
      if (answer.status >= 502) passOver(node);
      return { status: answer.status, said: await (isJson ? answer.json() : answer.text()) };
    } catch {
      passOver(node);
    }
  }
  throw new Refusal({ detail: t("No server answers.") });
}

function passOver(node) {
  session.nodes = [...session.nodes.filter((other) => other !== node), node];
}

/** What is answered, or a `Refusal`. `quiet`: it is not worth showing as a command. `shown`: the body without its secrets. */
export async function call(method, path, body, { quiet, shown = body, ...more } = {}) {
  if (!quiet) session.called(method, path, shown);
  let { status, said } = await send(method, path, { body, ...more });
  // The token has expired, or another tab has replaced its session.
  if (["token_expired", "session_expired"].includes(said.code) && !isOperator && !credential.isEmbedded) {
    await renew();
    ({ status, said } = await send(method, path, { body, ...more }));
  }
  if (status === 401 || status === 403) session.refused(said);
  if (status >= 400) throw new Refusal(said.code ? said : { status, detail: `HTTP ${status}` });
  return said;
}

export const get = (path, query, more) => call("GET", of(path, query), undefined, more);

/** All pages of a list. */
export async function every(path, field, more) {
  const all = [];
  for (let cursor; ;) {
    const page = await get(path, { limit: 500, cursor }, cursor ? { quiet: true } : more);
    all.push(...page[field]);
    cursor = page.next_cursor;
    if (!cursor) return all;
  }
}

let described;
/** The API's description, from which forms and explanations are made. */
export const description = async () => (described ??= await call("GET", "/openapi.json", undefined, { quiet: true }));

export const clusterStatus = () => call("GET", "/v1/admin/cluster/status", undefined, { quiet: true });

/** Where customers and agents reach the node that an administrator speaks with. */
export async function publicAddress() {
  if (!isOperator) return location.origin;
  const { node, public_urls: all } = await clusterStatus();
  return all[node] ?? Object.values(all)[0];
}

/** Returns the routing policy, or an empty one if the user may not read it. */
export async function readablePolicy() {
  return can("settings:read") ? (await get("/policy", {}, { quiet: true })).policy : { queues: {}, calendars: {}, skills: {} };
}

async function namesWithoutReports() {
  const [{ queues }, agents] = await Promise.all([readablePolicy(), isAdmin && can("members:read") ? every("/agents", "agents", { quiet: true }) : []]);
  return { queues: Object.entries(queues).map(([id, { name }]) => ({ id, name })), agents: agents.map(({ id, settings: { name } }) => ({ id, name })), nodes: [] };
}

/** Names by id, in the order of the names: { queues, agents }. */
export async function names() {
  const { queues, agents, nodes } = await (can("reports:read") ? get("/reports/wallboard", {}, { quiet: true }) : namesWithoutReports());
  learnNodes(nodes);
  const byId = (all) => Object.fromEntries(all.sort(byName).map(({ id, name }) => [id, name]));
  return { queues: byId(queues), agents: byId(agents) };
}

export const { compare: inOrder } = new Intl.Collator([], { numeric: true });
export const byName = (a, b) => inOrder(a.name, b.name);

export const randomBytes = (count) => [...crypto.getRandomValues(new Uint8Array(count))];
export const hex = (bytes) => bytes.map((byte) => byte.toString(16).padStart(2, "0")).join("");
export const newId = (prefix) => `${prefix}_${hex(randomBytes(16))}`;
