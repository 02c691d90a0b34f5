import type { Conversation } from "@kaiwa/sdk";
import { useCallback, useLayoutEffect, useMemo, useRef, useState } from "react";

interface State {
  listKey: string;
  ids: ReadonlySet<string>;
  /** The row that a Shift-click range starts from. */
  anchor?: string;
  /** Selected conversations that are beyond the loaded pages. */
  unloaded: Conversation[];
}

const idOf = ({ conversation }: Conversation) => conversation;
const empty = (listKey: string): State => ({ listKey, ids: new Set(), unloaded: [] });

export type Selection = ReturnType<typeof useSelection>;

/**
 * Tracks the checked rows of a list, until `listKey` changes. A row that leaves the list, for example because a colleague
 * took it, is no longer selected. A row that arrives later is never selected.
 */
export function useSelection(rows: Conversation[], listKey: string) {
  const [state, setState] = useState(() => empty(listKey));
  if (state.listKey !== listKey) setState(empty(listKey));

  // `toggle` has to be stable, or every refresh would render all rows again.
  const latestRows = useRef(rows);
  useLayoutEffect(() => {
    latestRows.current = rows;
  });
  const toggle = useCallback((id: string, isRange: boolean) => {
    const order = latestRows.current.map(idOf);
    setState((before) => {
      const [from, to] = [order.indexOf(before.anchor ?? id), order.indexOf(id)];
      const range = isRange && from >= 0 ? order.slice(Math.min(from, to), Math.max(from, to) + 1) : [id];
      const ids = before.ids.has(id)
        ? [...before.ids].filter((other) => !range.includes(other))
        : [...before.ids, ...range];
      return { ...before, ids: new Set(ids), anchor: id };
    });
  }, []);

  const selected = useMemo(
    () =>
      new Map([...state.unloaded, ...rows].filter((row) => state.ids.has(idOf(row))).map((row) => [idOf(row), row])),
    [rows, state],
  );

  if (state.listKey === listKey && selected.size < state.ids.size)
    setState({ ...state, ids: new Set(selected.keys()) });

  function stateOf(conversations: Conversation[]): State {
    const loaded = new Set(rows.map(idOf));
    return {
      listKey,
      ids: new Set(conversations.map(idOf)),
      unloaded: conversations.filter((row) => !loaded.has(idOf(row))),
    };
  }

  return {
    selected,
    toggle,
    select: (conversations: Conversation[]) => setState(stateOf(conversations)),
    selectLoaded: () => setState(stateOf(rows)),
    clear: () => setState(empty(listKey)),
    /** Clears a selection that goes beyond the loaded rows, because nothing reports which of those stay in the list. */
    clearIfUnloaded: () => setState((now) => (now.unloaded.length > 0 ? empty(now.listKey) : now)),
    /** Selects a part of `all`, unless the user has gone on to another list or selection. */
    narrow(part: Conversation[], all: Conversation[]) {
      const ids = new Set(all.map(idOf));
      setState((now) => (now.listKey === listKey && [...now.ids].every((id) => ids.has(id)) ? stateOf(part) : now));
    },
  };
}
