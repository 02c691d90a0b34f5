import { useQuery } from "@tanstack/react-query";
import {
  api,
  type ConversationPage,
  getSession,
  keys,
  pageSource,
  queryClient,
  unwrap,
  useCan,
  useDirectory,
  useWatchedQuery,
  type WatchSource,
} from "@/data";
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

const chats = pageSource({ channel: "web_chat", limit: "50", count: "false" });
const hasHandled = ({ conversations }: ConversationPage) =>
  conversations.some(({ assignee, preview }) => assignee || preview?.from === "staff");

const handledChat: WatchSource<boolean> = {
  ...chats,
  queryKey: [...keys.lists, "setup"],
  isUrgent: true,
  read: (items) => hasHandled(chats.read(items)),
  fetch: () => chats.fetch().then(hasHandled),
};

/** Derives the checklist from the workspace's actual state, so that it is the same in every browser. */
export function useProgress() {
  const query = useQuery({ queryKey: [...keys.settings, "setup"], queryFn: fetchSetup, staleTime: 0 });
  const canRead = useCan("conversations:read", "conversations:handle");
  const chat = useWatchedQuery(handledChat, { enabled: canRead && !queryClient.getQueryData(handledChat.queryKey) });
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
