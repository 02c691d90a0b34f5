import { useQuery } from "@tanstack/react-query";
import { api, getSession, keys, unwrap, useCan, useDirectory } from "@/data";
import { fetchResourceList } from "@/forms/resources";
import { websitesOf } from "../widgets/links";

export const STEPS = ["chat", "team", "widget", "mailbox", "hours", "sla", "rule"] as const;
export type Step = (typeof STEPS)[number];

async function fetchSetup() {
  const [{ policy }, { mailboxes }, widgets, rules] = await Promise.all([
    unwrap(api.GET("/v1/policy")),
    unwrap(api.GET("/v1/admin/tenants/{tenant}/mailboxes", { params: { path: { tenant: getSession().tenant } } })),
    fetchResourceList("widget"),
    fetchResourceList("automation_rule"),
  ]);
  return { policy, mailboxes, widgets, rules };
}

async function hasHandledChat() {
  const { conversations } = await unwrap(
    api.GET("/v1/conversations", { params: { query: { channel: "web_chat", limit: 50 } } }),
  );
  return conversations.some(({ assignee, preview }) => assignee || preview?.from === "staff");
}

/** Derives the checklist from the workspace's actual state, so that it is the same in every browser. */
export function useProgress() {
  const query = useQuery({ queryKey: [...keys.settings, "setup"], queryFn: fetchSetup, staleTime: 0 });
  const canRead = useCan("conversations:read", "conversations:handle");
  const chat = useQuery({
    queryKey: [...keys.lists, "setup"],
    queryFn: hasHandledChat,
    enabled: ({ state }) => canRead && !state.data,
  });
  const agents = useDirectory().data?.agents ?? [];
  if (!query.data || chat.isLoading) return { ...query, data: undefined };
  const { policy, mailboxes, widgets, rules } = query.data;
  const queues = Object.values(policy.queues ?? {});
  const isDone: Record<Step, boolean> = {
    chat: Boolean(chat.data),
    team: agents.filter(({ bot }) => !bot).length > 1,
    widget: widgets.some(({ resource }) => websitesOf(resource).length > 0),
    mailbox: mailboxes.length > 0,
    hours: [...queues, ...(policy.slas ?? [])].some(({ calendar }) => calendar),
    sla: Boolean(policy.slas?.length),
    rule: rules.length > 0 || Boolean(policy.rules?.length),
  };
  return { ...query, data: { done: STEPS.filter((step) => isDone[step]), widgets, hasQueue: queues.length > 0 } };
}
