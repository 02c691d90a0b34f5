// The API of `kaiwa demo` (node/tools/demo/src/site.rs). The demo's process serves it, so it works while nodes are down.

export interface DemoNode {
  id: number;
  /** Whether the process is running. */
  alive: boolean;
  /** Whether it responds to requests. */
  answers: boolean;
  shards: { shard: number; role: string; term: number; applied_index: number }[];
  /** The number of log entries that the node is behind, by shard. */
  lag: Record<number, number>;
}

export interface DemoState {
  cluster: { nodes: DemoNode[]; tenant_shard: number | null };
  totals: { acknowledged: number; read_back: number; lost: number; duplicated: number };
  faults: string[];
  /** The messages acknowledged in each of the last 60 seconds. */
  history: number[];
  outage: { node: number; acknowledgements: number; longest_ack_ms: number; elections: Record<number, number> } | null;
  log: { id: number; at_ms: number; text: string }[];
}

async function request(method: string, path: string): Promise<Response> {
  const response = await fetch(`/demo${path}`, { method, headers: { "x-kaiwa-demo": "1" } });
  if (!response.ok) throw new Error(await response.text());
  return response;
}

export const fetchState = async (): Promise<DemoState> => (await request("GET", "/state")).json();

export const controlNode = (id: number, action: "kill" | "start") => request("POST", `/nodes/${id}/${action}`);

/** The roles for which the demo has an account. */
export const DEMO_ROLES = ["owner", "supervisor", "shared_inbox_agent"] as const;

/** Replaces the browser's session with one of the account that has `role`. */
export const signInAs = (role: (typeof DEMO_ROLES)[number]) => request("POST", `/roles/${role}`);
