/** Runs bulk updates. Their state is outside React, so that they continue when the user leaves the view. */
import { type ConversationUpdate, randomId, sleep } from "@kaiwa/sdk";
import { waitForSends } from "@/conversation/drafts/pending";
import { askRequired, missingIn } from "@/conversation/required";
import { affectsReplies, reopenIfUnseen, setsAside } from "@/conversation/unseen";
import { api, keys, refresh, refreshLists, serverNow, unwrap } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { inverseOf } from "./changes";
import { type BulkAction, type Change, type Outcome, useBulk } from "./state";

/** Below the API's limit of 200, so that progress is visible. */
const BATCH_SIZE = 50;
const ATTEMPTS_MAX = 8;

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

async function sendAll(changes: Change[]): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  for (const group of Map.groupBy(changes, ({ update }) => JSON.stringify(update)).values()) {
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
  const completed = lacking.map(({ conversation, update, missing }) => ({
    conversation,
    update: {
      ...update,
      fields: Object.fromEntries(Object.entries(values.fields ?? {}).filter(([name]) => missing.fields.includes(name))),
      disposition: missing.disposition ? values.disposition : update.disposition,
    },
  }));
  return [...outcomes.filter(({ error }) => !missingIn(error)), ...(await sendAll(completed))];
}

/** Applies the changes. Success is reported in a toast with Undo, and any failure in a report. Never rejects. */
export async function runBulk(action: BulkAction, changes: Change[]): Promise<void> {
  const warnBeforeLeaving = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", warnBeforeLeaving);
  advance(0, changes.length);
  const outcomes: Outcome[] = [];
  const ready: Change[] = [];
  for (const change of changes) {
    try {
      if (affectsReplies(change.update)) await waitForSends(change.conversation);
      ready.push(change);
    } catch (error) {
      outcomes.push({ ...change, error });
      advance(1, 0);
    }
  }
  outcomes.push(...(await completeRequired(await sendAll(ready))));
  removeEventListener("beforeunload", warnBeforeLeaving);
  refreshLists();
  refresh({ queryKey: keys.conversations });
  if (outcomes.some(({ error }) => error)) useBulk.setState({ report: { action, outcomes } });
  else toast.success(t(`inbox.done.${action}`, { count: outcomes.length }), { undo: undoFor(action, outcomes) });
  void reopenUnseen(outcomes);
}

/** Checks one conversation at a time, so that the user's next requests are not held up. */
async function reopenUnseen(outcomes: Outcome[]): Promise<void> {
  for (const { conversation, update, error } of outcomes) {
    if (!error && setsAside(update)) await reopenIfUnseen(conversation, conversation.last_seq);
  }
}

/** Returns a function that reverts the successful changes, or `undefined` if there is nothing to revert. */
export function undoFor(action: BulkAction, outcomes: Outcome[]): (() => Promise<void>) | undefined {
  if (action === "restore") return undefined;
  const changes = outcomes.flatMap(({ conversation, update, error }) => {
    const inverse = !error && inverseOf(update, conversation, serverNow());
    return inverse ? [{ conversation, update: inverse }] : [];
  });
  return changes.length > 0 ? () => runBulk("restore", changes) : undefined;
}
