import { createContext, use } from "react";
import { createStore, type StoreApi, useStore } from "zustand";
import { language } from "@/i18n";
import { insertStep, removeStep } from "../flow/edits";
import { KINDS } from "../flow/labels";
import {
  type Flow,
  languagesOf,
  nameGenerator,
  type Port,
  START,
  type Step,
  type StepKind,
  unusedIdentifier,
  variablesOf,
  withKeypad,
} from "../flow/model";
import type { Draft } from "../queries";

const UNDO_MAX = 200;
/** Edits of one group are undone together, unless the user paused for this long. */
const UNDO_PAUSE_MS = 1000;

interface Snapshot {
  draft: Draft;
  /** The name of a step, or `START`. */
  selected: string;
}

export interface Editor extends Snapshot {
  canEdit: boolean;
  past: Snapshot[];
  future: Snapshot[];
  /** The language whose messages are shown and edited. */
  language: string;
  tab: "edit" | "test";
  /** The step that was just added. Its fields show no errors until the user returns to it. */
  added?: string;
  /** Where the keyboard focus should go. Each request is a new object. */
  focus?: { on: "inspector" | "canvas" };
  /** The steps that the test chat has passed, ending with the current one. */
  trail: string[];
  set(changes: Partial<Editor>): void;
  select(name: string, focus?: "inspector" | "canvas"): void;
  edit(change: (draft: Draft) => Draft, group?: string): void;
  editFlow(change: (flow: Flow) => Flow, group?: string): void;
  add(port: Port, kind: StepKind): void;
  duplicate(step: Step): void;
  remove(name: string): void;
  undo(): void;
  redo(): void;
}

/** Creates the state of one open builder. */
export function createEditor(initial: Draft, canEdit: boolean): StoreApi<Editor> {
  const languages = languagesOf(initial.flow);
  let lastEdit: { group: string; at: number } | undefined;
  return createStore<Editor>((set, get) => {
    function travel(from: "past" | "future", to: "past" | "future") {
      const { draft, selected, [from]: source, [to]: destination } = get();
      lastEdit = undefined;
      if (source.length)
        set({ ...source.at(-1), [from]: source.slice(0, -1), [to]: [...destination, { draft, selected }] });
    }
    function create(insert: (flow: Flow, name: string) => Flow) {
      const name = nameGenerator(get().draft.flow.steps)();
      get().editFlow((flow) => insert(flow, name));
      get().select(name, "inspector");
      set({ added: name });
    }
    return {
      draft: initial,
      selected: START,
      canEdit,
      past: [],
      future: [],
      language: languages.includes(language) ? language : (languages[0] ?? language),
      tab: "edit",
      trail: [],
      set,
      select: (selected, on) => set({ selected, tab: "edit", added: undefined, focus: on && { on } }),
      edit(change, group) {
        if (!canEdit) return;
        const { draft, selected, past } = get();
        const continues = lastEdit && lastEdit.group === group && Date.now() - lastEdit.at < UNDO_PAUSE_MS;
        lastEdit = group ? { group, at: Date.now() } : undefined;
        set({
          draft: change(draft),
          past: continues ? past : [...past, { draft, selected }].slice(-UNDO_MAX),
          future: [],
        });
      },
      editFlow: (change, group) => get().edit((draft) => ({ ...draft, flow: change(draft.flow) }), group),
      add: (port, kind) =>
        create((flow, name) => {
          const { initial } = KINDS[kind];
          const { ask, ...rest } = flow.voice ? withKeypad(initial) : initial;
          const taken = [...variablesOf(flow), ...flow.steps.flatMap((step) => step.ask?.save_to ?? [])];
          return insertStep(flow, port, {
            ...rest,
            name,
            ask: ask && { save_to: unusedIdentifier(ask.save_to, taken) },
          });
        }),
      duplicate: (step) =>
        create((flow, name) => ({ ...flow, steps: [...flow.steps, { ...step, name, position: undefined }] })),
      remove(name) {
        const { steps } = get().draft.flow;
        const index = steps.findIndex((step) => step.name === name);
        if (index < 0 || !canEdit) return;
        get().editFlow((flow) => removeStep(flow, name));
        get().select(steps[index - 1]?.name ?? START, "canvas");
      },
      undo: () => travel("past", "future"),
      redo: () => travel("future", "past"),
    };
  });
}

export const EditorContext = createContext<StoreApi<Editor> | undefined>(undefined);

export function useEditorStore(): StoreApi<Editor> {
  const store = use(EditorContext);
  if (!store) throw new Error("useEditorStore must be called inside the flow builder");
  return store;
}

/** Returns the builder's state, and renders again after every change. */
export const useEditor = () => useStore(useEditorStore());

/** Returns a part of the state. The components on the canvas use it, because there can be hundreds of them. */
export const useEditorSlice = <Slice>(select: (editor: Editor) => Slice) => useStore(useEditorStore(), select);

/** Returns whether the builder edits an IVR. */
export const useIsVoice = () => useEditorSlice(({ draft }) => draft.flow.voice);
