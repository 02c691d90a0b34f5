// A copy of the conversations that are assigned to the user, for a start without a connection. It is made from what the
// server pushes anyway, so it costs no request, and loses a redacted message or a reassigned conversation at once.

import type { Conversation, TranscriptEntry } from "@kaiwa/sdk";
import type { QueryKey } from "@tanstack/react-query";
import { isInbound } from "@/conversation/transcript/rows";
import {
  type ConversationPage,
  getConnection,
  getConversation,
  getSession,
  keys,
  queryClient,
  refresh,
  storageKey,
  useAgentState,
  useTranscripts,
} from "@/data";
import { COPY_CACHE, readLastUser, useOfflineStart } from "@/data/lastUser";
import { applyOverrides } from "@/inbox/filters/filter";
import { firstPage } from "@/inbox/list/queries";
import type { View } from "@/inbox/views/queries";

const PATH = "/copy";
const SAVE_DELAY_MS = 1000;
/** How often an unchanged copy is saved again, to record that it is still current. */
const RENEW_MS = 5 * 60_000;
/** Nothing tells an offline device that a conversation was erased or that its user's access has ended. */
const MAX_AGE_MS = 86_400_000;
const CONVERSATIONS_MAX = 100;
const ENTRIES_MAX = 200;

/** The queries that the inbox and the composer need. */
const SETTINGS: QueryKey[] = [
  keys.views,
  keys.directory,
  [...keys.settings, "channel-accounts"],
  ...["canned_response", "conversation_field", "disposition", "tag"].map(keys.resources),
];

interface Copied {
  conversation: Conversation;
  entries: TranscriptEntry[];
  /** The server's proposal for a reply by email, and the conversation's `last_seq` then. */
  reply?: { target: unknown; version: number; defaults: unknown };
}

interface Copy {
  owner: string;
  /** When it was last known to be current, in Unix milliseconds on this computer's clock. */
  at: number;
  settings: [QueryKey, unknown][];
  conversations: Copied[];
}

async function read(): Promise<Copy | undefined> {
  const copy: Copy | undefined = await (await caches.match(PATH, { cacheName: COPY_CACHE }))?.json();
  return copy?.owner === storageKey("") ? copy : undefined;
}

/** Returns the row of a list, which also has the customer's name and a preview. */
function findRow(id: string): Conversation | undefined {
  const lists = queryClient.getQueriesData<Partial<ConversationPage>>({ queryKey: keys.lists });
  const rows = lists.flatMap(([, page]) => page?.conversations?.find((row) => row.conversation === id) ?? []);
  return rows.sort((a, b) => b.last_seq - a.last_seq)[0];
}

function copyOf(view: Conversation, before?: Copied, reply = before?.reply): Copied | [] {
  const id = view.conversation;
  const { entries, isLoaded } = getConnection().transcripts.get(id);
  if (!isLoaded) return [];
  const last_seq = entries.at(-1)?.seq ?? 0;
  const summaries = [findRow(id), getConversation(id), before?.conversation];
  const contact_name = summaries.find((one) => one?.contact_name)?.contact_name;
  // An older preview or proposal may quote what has been redacted since.
  const summary = summaries.find((one) => one?.preview && one.last_seq >= last_seq);
  const isOutdated = (entry: TranscriptEntry) =>
    entry.seq > (reply?.version ?? 0) && (isInbound(entry) || ["email", "redacted"].includes(entry.content.kind));
  return {
    conversation: { ...summary, ...view, preview: summary?.preview, contact_name, last_seq },
    entries: entries.slice(-ENTRIES_MAX),
    reply: entries.some(isOutdated) ? undefined : reply,
  };
}

/** Keeps the copy current while the tab is connected, if the user's data may stay on the device. */
export async function keepCopy(): Promise<void> {
  if (!globalThis.caches || getSession().isEmbedded) return;
  let copy = await read();
  const replies = new Map<string, Copied["reply"]>();
  let timer: number | undefined;
  const mayKeep = () => readLastUser()?.user.agent === getSession().agent && getConnection().status === "connected";

  async function save() {
    timer = undefined;
    const { active, presence } = useAgentState.getState();
    if (!presence || !mayKeep()) return;
    const own = Object.values(active).filter(({ agent }) => agent === getSession().agent);
    const latest = own.sort((a, b) => (b.updated_at_ms ?? 0) - (a.updated_at_ms ?? 0)).slice(0, CONVERSATIONS_MAX);
    const before = new Map(copy?.conversations.map((one) => [one.conversation.conversation, one]));
    const known = (key: QueryKey) => copy?.settings.find(([other]) => String(other) === String(key))?.[1];
    copy = {
      owner: storageKey(""),
      at: Date.now(),
      settings: SETTINGS.map((key) => [key, queryClient.getQueryData(key) ?? known(key)]),
      conversations: latest.flatMap((view) =>
        copyOf(view, before.get(view.conversation), replies.get(view.conversation)),
      ),
    };
    replies.clear();
    await (await caches.open(COPY_CACHE)).put(PATH, Response.json(copy));
    // The user may have signed out in the meantime.
    if (!readLastUser()) await caches.delete(COPY_CACHE);
  }
  function schedule() {
    if (timer === undefined) timer = window.setTimeout(() => save().catch(console.warn), SAVE_DELAY_MS);
  }

  function onQuery({ queryKey, state }: { queryKey: QueryKey; state: { data: unknown } }) {
    const [root, target, version] = queryKey;
    const id = root === "email-draft" && /^(\S+) reply_all undefined$/.exec(String(target))?.[1];
    if (id && state.data) replies.set(id, { target, version: Number(version), defaults: state.data });
    if (id || root === keys.lists[0] || SETTINGS.some((key) => String(key) === String(queryKey))) schedule();
  }
  queryClient.getQueryCache().getAll().forEach(onQuery);
  queryClient
    .getQueryCache()
    .subscribe((event) => event.type === "updated" && event.action.type === "success" && onQuery(event.query));
  useTranscripts.subscribe(schedule);
  useAgentState.subscribe(schedule);
  window.setInterval(schedule, RENEW_MS);
  schedule();
}

/** Shows the copy until the first connection. */
export async function restoreCopy(): Promise<void> {
  const copy = globalThis.caches && !getSession().isEmbedded ? await read() : undefined;
  if (!copy || !useOfflineStart.getState()) return;
  const { at } = copy;
  const isRecent = Date.now() - at < MAX_AGE_MS;
  if (!isRecent) await (await caches.open(COPY_CACHE)).put(PATH, Response.json({ ...copy, conversations: [] }));
  const conversations = isRecent ? copy.conversations : [];

  const restored = new Set<string>();
  function restore(queryKey: QueryKey, data: unknown) {
    if (!data || queryClient.getQueryData(queryKey)) return;
    const query = queryClient.getQueryCache().build(queryClient, { queryKey });
    // A query that is not on screen would otherwise be dropped after two minutes.
    query.setOptions({ ...query.options, gcTime: MAX_AGE_MS });
    queryClient.setQueryData(queryKey, data, { updatedAt: at });
    restored.add(query.queryHash);
  }
  for (const [key, data] of copy.settings) restore(key, data);
  for (const { conversation, entries, reply } of conversations) {
    restore(keys.conversation(conversation.conversation), conversation);
    if (reply) restore(["email-draft", reply.target, conversation.last_seq], reply.defaults);
    useTranscripts.setState({ [conversation.conversation]: { entries, isLoaded: true, isFollowed: false } });
  }
  const views = queryClient.getQueryData<View[]>(keys.views);
  const mine = views?.find(({ id }) => id === "mine");
  const statuses = mine?.filter.status?.split(",");
  const rows = conversations
    .map((one) => one.conversation)
    .filter(({ status }) => statuses?.includes(status ?? "open") ?? true);
  if (mine && isRecent) restore(...firstPage(applyOverrides(mine.filter, {}), rows));
  const counted = views?.map((view) => ({ ...view, count: view === mine && isRecent ? rows.length : undefined }));
  queryClient.setQueryData(keys.views, counted, { updatedAt: at });
  if (isRecent) useOfflineStart.setState({ copiedAt: at });

  const stop = useOfflineStart.subscribe((state) => {
    if (state) return;
    stop();
    // The server sends the transcripts again from their start, without what has been redacted since.
    const live = Object.entries(useTranscripts.getState()).filter(
      ([id]) => getConnection().transcripts.get(id).isLoaded,
    );
    useTranscripts.setState(Object.fromEntries(live), true);
    const predicate = ({ queryHash }: { queryHash: string }) => restored.has(queryHash);
    queryClient.removeQueries({ predicate, type: "inactive" });
    refresh({ predicate });
  });
}
