import { useEffect, useState } from "react";
import { createStore, useStore } from "zustand";
import { isConflict, localized, uniqueName } from "@/forms";
import { type Article, type Editable, findArticle, saveDraft, UNSAVED } from "../queries";

const AUTOSAVE_MS = 1000;
const RETRY_MS = 5000;

interface DraftState {
  /** Empty until a new article is saved. */
  name: string;
  /** The server's last response. */
  stored: Editable;
  /** The content, while it has unsaved changes. */
  edited?: Article;
  /** Why the last attempt to save failed. */
  error?: unknown;
}

async function freeName({ title }: Article): Promise<string> {
  const taken: string[] = [];
  for (;;) {
    const name = uniqueName(title.en || localized(title), taken);
    if (!(await findArticle(name))) return name;
    taken.push(name);
  }
}

function createDraft(initial: DraftState) {
  const store = createStore(() => initial);
  const { getState: get, setState: set } = store;
  let queue: Promise<unknown> = Promise.resolve();

  /** Runs requests one at a time, because each needs the versions from the previous response. */
  function enqueue(task: () => Promise<unknown>) {
    queue = queue.then(task, task);
    return queue;
  }

  async function save() {
    const { stored, edited } = get();
    if (!edited && (stored.draft_version || stored.published_version)) return;
    try {
      const article = edited ?? stored.article;
      const name = get().name || (await freeName(article));
      const saved = await saveDraft(name, article, stored);
      // Keep what was typed while the request was in flight.
      set((now) => ({ name, stored: saved, edited: now.edited === edited ? undefined : now.edited, error: undefined }));
    } catch (error) {
      set({ error });
      throw error;
    }
  }

  return {
    store,
    edit: (change: (article: Article) => Partial<Article>) =>
      set(({ stored, edited = stored.article }) => ({ edited: { ...edited, ...change(edited) } })),
    replace: (edited: Article) => set({ edited }),
    save: () => enqueue(save),
    /** Saves any changes, and then makes a request that returns the article's new state. */
    saveAnd: (request: (name: string, stored: Editable) => Promise<Editable>) =>
      enqueue(async () => {
        await save();
        try {
          set({ stored: await request(get().name, get().stored) });
        } catch (error) {
          if (isConflict(error)) set({ error });
          throw error;
        }
      }),
    /** Makes a request, drops the unsaved changes, and loads what is then stored. */
    reload: (request?: (name: string) => Promise<unknown>) =>
      enqueue(async () => {
        await request?.(get().name);
        const { name, stored } = get();
        set({
          stored: (await findArticle(name)) ?? { ...UNSAVED, article: stored.article },
          edited: undefined,
          error: undefined,
        });
      }),
    /** Resolves a conflict in favor of the content on the screen. */
    overwrite: () =>
      enqueue(async () => {
        const current = (await findArticle(get().name)) ?? UNSAVED;
        set(({ stored, edited = stored.article }) => ({
          edited,
          stored: { ...current, base_version: current.published_version },
        }));
        await save();
      }),
  };
}

/** Holds an article while it is edited. Once it has a name, changes are saved automatically as its draft. */
export function useDraft(initial: DraftState) {
  const [draft] = useState(() => createDraft(initial));
  const state = useStore(draft.store);
  const { name, stored, edited, error } = state;
  /** Whether the published article was changed through the API after the draft was begun. */
  const isOutdated = stored.base_version !== stored.published_version;
  const hasConflict = isOutdated || isConflict(error);
  useEffect(() => {
    if (!name || !edited || hasConflict) return;
    // A failure becomes `error`, which schedules the next attempt.
    const timer = setTimeout(() => Promise.allSettled([draft.save()]), error ? RETRY_MS : AUTOSAVE_MS);
    return () => clearTimeout(timer);
  }, [draft, name, edited, error, hasConflict]);
  return { ...draft, ...state, article: edited ?? stored.article, isOutdated, hasConflict };
}

export type Draft = ReturnType<typeof useDraft>;
