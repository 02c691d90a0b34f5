import { useBlocker } from "@tanstack/react-router";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import { isConflict, isEqual, useConfirm } from "@/forms";
import { t } from "@/i18n";
import { type BotEntry, type Draft, fetchDrafts, saveDraft } from "../queries";
import { useEditor, useEditorStore } from "./store";

const SAVE_DELAY_MS = 600;

export type Autosave = ReturnType<typeof useAutosave>;

/** Saves the draft after each pause in editing, and before the user leaves. */
export function useAutosave({ name, draft: stored }: BotEntry) {
  const store = useEditorStore();
  const { draft } = useEditor();
  const [saved, setSaved] = useState({ draft, version: stored?.version ?? 0 });
  const [error, setError] = useState<unknown>();
  const [dialog, ask] = useConfirm();
  // Each request needs the version that the previous one returned, so they form a chain.
  const chain = useRef(Promise.resolve(saved));

  async function enqueue(task: (previous: typeof saved) => Promise<typeof saved>) {
    const previous = chain.current;
    const result = previous.then(task);
    chain.current = result.catch(() => previous);
    setSaved(await result);
    setError(undefined);
  }

  async function write(content: Draft, version: number, overwrite: boolean): Promise<number> {
    try {
      return await saveDraft(name, content, version);
    } catch (failure) {
      if (!isConflict(failure)) throw failure;
      const theirs = (await fetchDrafts()).find((other) => other.name === name);
      // After a failover, a retried request can conflict with its own first attempt.
      if (theirs && isEqual(theirs.content, content)) return theirs.version;
      if (!overwrite) throw failure;
      return saveDraft(name, content, theirs?.version ?? 0);
    }
  }

  /** Resolves to whether the draft was saved. */
  async function save({ overwrite = false } = {}): Promise<boolean> {
    try {
      await enqueue(async (previous) => {
        const { draft } = store.getState();
        return draft === previous.draft
          ? previous
          : { draft, version: await write(draft, previous.version, overwrite) };
      });
      return true;
    } catch (failure) {
      setError(failure);
      return false;
    }
  }

  const isDirty = draft !== saved.draft;
  const saveLatest = useEffectEvent(() => save());
  useEffect(() => {
    if (draft === saved.draft) return;
    const timer = setTimeout(() => saveLatest(), SAVE_DELAY_MS);
    return () => clearTimeout(timer);
  }, [draft, saved.draft]);

  const question = {
    title: t("settings.leave"),
    body: t("settings.leave.hint"),
    confirmLabel: t("settings.leave.confirm"),
  };
  useBlocker({ disabled: !isDirty, shouldBlockFn: async () => !((await save()) || (await ask(question))) });

  return {
    dialog,
    error,
    isDirty,
    hasDraft: isDirty || saved.version > 0,
    save,
    /** Runs a request that deletes the stored draft, between saves. It returns the content that then needs no saving. */
    consume: (request: (version: number) => Promise<Draft>) =>
      enqueue(async ({ version }) => ({ draft: await request(version), version: 0 })),
  };
}
