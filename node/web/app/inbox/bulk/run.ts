/** Runs bulk updates. Their state is outside React, so that they continue when the user leaves the view. */
import { type ConversationUpdate, randomId, sleep } from "@kaiwa/sdk";
import { describeChange } from "@/conversation/describeChange";
import { waitForSends } from "@/conversation/drafts/pending";
import { askRequired, missingIn } from "@/conversation/required";
import { affectsReplies, reopenIfUnseen, setsAside } from "@/conversation/unseen";
import { ApiError, api, keys, refresh, refreshLists, serverNow, unwrap, updateConversation } from "@/data";
import { t } from "@/i18n";
import { warnBeforeLeaving } from "@/navigation/leaving";
import { toast } from "@/ui";
import { inverseOf } from "./changes";
import { type BulkAction, type Change, isMessage, type Outcome, useBulk, useBulkTexts } from "./state";
import type { Selection } from "./useSelection";

/** Below the API's limit of 200, so that progress is visible. */
const BATCH_SIZE = 50;
const ATTEMPTS_MAX = 8;
/** Leaves some of the browser's connections to the user's other work. */
const CONCURRENT_REQUESTS = 3;

const instance = randomId();
let batchNumber = 0;

/** Sends one batch, and repeats it under the same idempotency key while some of its failures are temporary. */
async function sendBatch(batch: Change[], update: ConversationUpdate): Promise<Outcome[]> {
  const body = { conversations: batch.map(({ conversation }) => conversation.conversation), update };
  const headers = { "Idempotency-Key": `${instance}-${++batchNumber}` };
  const succeeded = new Set<string>();
  const errors = new Map<string, unknown>();
  try {
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const { results } = await unwrap(api.POST("/v1/conversations/bulk", { body, headers }));
      for (const { conversation, ok, error } of results) {
        if (ok) succeeded.add(conversation);
        else errors.set(conversation, error);
      }
      const delays = results
        .filter(({ conversation }) => !succeeded.has(conversation))
        .flatMap(({ error }) => error?.retry_after_ms ?? []);
      if (delays.length === 0) break;
      await sleep(Math.max(...delays));
    }
  } catch (error) {
    for (const id of body.conversations) errors.set(id, error);
  }
  return batch.map(({ conversation }) => ({
    conversation,
    update,
    error: succeeded.has(conversation.conversation) ? undefined : errors.get(conversation.conversation),
  }));
}

/** Adds to the progress, which concurrent runs share. */
function advance(done: number, total: number) {
  const before = useBulk.getState().progress ?? { done: 0, total: 0 };
  const progress = { done: before.done + done, total: before.total + total };
  useBulk.setState({ progress: progress.done < progress.total ? progress : undefined });
}

/** Sends the changes that have a request of their own. Once the server is unreachable, the rest fail without waiting for it. */
async function sendEach(changes: Change[]): Promise<Outcome[]> {
  const outcomes: Outcome[] = changes.map((change) => ({ ...change, error: undefined }));
  const queue = outcomes.values();
  let outage: ApiError | undefined;
  async function work() {
    for (const outcome of queue) {
      const { conversation, update, request } = outcome;
      try {
        if (outage) throw outage;
        if (Object.keys(update).length > 0) await updateConversation(conversation.conversation, update);
        await request?.send();
      } catch (error) {
        outcome.error = error;
        if (error instanceof ApiError && ["network", "no_leader"].includes(error.code)) outage = error;
      }
      advance(1, 0);
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, work));
  return outcomes;
}

async function sendAll(changes: Change[]): Promise<Outcome[]> {
  const outcomes = await sendEach(changes.filter(({ request }) => request));
  const updates = changes.filter(({ request }) => !request);
  for (const group of Map.groupBy(updates, ({ update }) => JSON.stringify(update)).values()) {
    while (group[0]) {
      const { update } = group[0];
      const batch = group.splice(0, BATCH_SIZE);
      outcomes.push(...(await sendBatch(batch, update)));
      advance(batch.length, 0);
    }
  }
  return outcomes;
}

/** Asks once for all the required values that were missing, and gives each conversation only those that it lacks. */
async function completeRequired(outcomes: Outcome[]): Promise<Outcome[]> {
  const lacking = outcomes.flatMap(({ error, ...change }) => {
    const missing = missingIn(error);
    return missing ? { ...change, missing } : [];
  });
  if (lacking.length === 0) return outcomes;
  const values = await askRequired(
    lacking.map(({ conversation }) => conversation),
    {
      fields: [...new Set(lacking.flatMap(({ missing }) => missing.fields))],
      disposition: lacking.some(({ missing }) => missing.disposition),
    },
  );
  if (!values) return outcomes;
  advance(0, lacking.length);
  const completed = lacking.map(({ update, missing, ...change }) => ({
    ...change,
    update: {
      ...update,
      fields: Object.fromEntries(Object.entries(values.fields ?? {}).filter(([name]) => missing.fields.includes(name))),
      disposition: missing.disposition ? values.disposition : update.disposition,
    },
  }));
  return [...outcomes.filter(({ error }) => !missingIn(error)), ...(await sendAll(completed))];
}

export const failureTitle = (action: BulkAction, count: number) =>
  t(isMessage(action) ? "inbox.bulk.notSent" : "inbox.bulk.failed", { count });

async function apply(changes: Change[]): Promise<Outcome[]> {
  advance(0, changes.length);
  const outcomes: Outcome[] = [];
  const ready: Change[] = [];
  for (const change of changes) {
    try {
      if (change.request || affectsReplies(change.update)) await waitForSends(change.conversation);
      ready.push(change);
    } catch (error) {
      outcomes.push({ ...change, error });
      advance(1, 0);
    }
  }
  return [...outcomes, ...(await completeRequired(await sendAll(ready)))];
}

/**
 * Applies the changes. Success is reported in a toast with Undo, and any failure in a report. After a failure, only the
 * conversations that failed stay in `selection`. Never rejects.
 */
export async function runBulk(action: BulkAction, changes: Change[], selection?: Selection): Promise<void> {
  selection?.clearIfUnloaded();
  const outcomes = await warnBeforeLeaving(apply(changes));
  refreshLists();
  refresh({ queryKey: keys.conversations });
  const failed = outcomes.filter(({ error }) => error).map(({ conversation }) => conversation);
  if (failed.length > 0) {
    selection?.narrow(
      failed,
      outcomes.map(({ conversation }) => conversation),
    );
    useBulk.setState(({ reports }) => ({ reports: [...reports, { action, outcomes, selection }] }));
    if (!useBulk.getState().hasList)
      toast.error(failureTitle(action, failed.length), { description: t("inbox.bulk.seeReport") });
  } else {
    if (isMessage(action)) useBulkTexts.setState({ [action]: "" });
    const description = ["update", "assign"].includes(action) ? describeChange(changes[0]?.update ?? {}) : undefined;
    toast.success(t(`inbox.done.${action}`, { count: outcomes.length }), {
      description,
      undo: undoFor(action, outcomes),
    });
  }
  void reopenUnseen(outcomes);
}

/** Checks one conversation at a time, so that the user's next requests are not held up. */
async function reopenUnseen(outcomes: Outcome[]): Promise<void> {
  for (const { conversation, update, request, error } of outcomes) {
    if (!error && (request?.setsAside || setsAside(update))) await reopenIfUnseen(conversation, conversation.last_seq);
  }
}

/** Returns a function that reverts the successful changes, or `undefined` if there is nothing to revert. */
export function undoFor(action: BulkAction, outcomes: Outcome[]): (() => Promise<void>) | undefined {
  if (action === "restore") return undefined;
  const changes = outcomes.flatMap(({ conversation, update, request, error }) => {
    const inverse = !error && !request && inverseOf(update, conversation, serverNow());
    return inverse ? [{ conversation, update: inverse }] : [];
  });
  return changes.length > 0 ? () => runBulk("restore", changes) : undefined;
}
