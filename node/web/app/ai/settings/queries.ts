import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, keys, unwrap } from "@/data";
import { inWorkspace } from "@/forms";

export type Agent = Schemas["AiAgent"];
export type TestCase = Schemas["AiTestCase"];
export type Tool = Schemas["AiTool"];

export function tryAgent(agent: Agent, test: TestCase, history: Schemas["AiMessage"][] = [], signal?: AbortSignal) {
  const body = { agent: { ...agent, tests: [] }, test, history };
  return unwrap(api.POST("/v1/admin/tenants/{tenant}/ai-agents/try", { ...inWorkspace(), body, signal }));
}

export function useMcpTools(name: string | undefined, version?: number) {
  return useQuery({
    queryKey: ["mcp-tools", name, version],
    queryFn: () =>
      unwrap(api.POST("/v1/admin/tenants/{tenant}/mcp-servers/try", { ...inWorkspace(), body: { name: name ?? "" } })),
    select: ({ tools }) => tools,
    enabled: Boolean(name),
    retry: false,
  });
}

export function useUsage(name: string | undefined) {
  const params = { ...inWorkspace().params, query: { name: name ?? "" } };
  return useQuery({
    queryKey: [...keys.settings, "ai-usage", name],
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/ai-agents/usage", { params })),
    enabled: Boolean(name),
  }).data?.tokens;
}

/** Returns the verified detail that a parameter's name suggests. */
export function likelyDetail(name: string): string | undefined {
  if (/^(customer|user|contact)_?id$/i.test(name)) return "id";
  return /^(?:(?:customer|user|contact)_?)?(email|phone)(?:_?(?:address|number))?$/i.exec(name)?.[1]?.toLowerCase();
}

/** Copies a server's description of a tool, so that the server cannot change what the model reads later. */
export function toolFromOffer(server: string, { name, description, read_only, parameters }: Schemas["McpToolOffer"]) {
  return {
    description,
    mcp: { server, tool: name },
    approval: read_only ? "read_only" : "agent",
    parameters: parameters.map((parameter) => ({ ...parameter, from_contact: likelyDetail(parameter.name) })),
  } satisfies Partial<Tool>;
}
