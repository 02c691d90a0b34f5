import type { Schemas } from "@kaiwa/sdk";
import { skipToken, useQuery } from "@tanstack/react-query";
import { useBlocker } from "@tanstack/react-router";
import { useRef, useState } from "react";
import { api, errorMessage, queryClient, unwrap } from "@/data";
import { isConflict, isEqual } from "@/forms";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { byId } from "../plans/queries";
import type { Shift } from "./shifts";

export type Schedule = Schemas["ScheduleView"];
export type Editor = ReturnType<typeof useEditor>;

export const SCHEDULE = "/v1/workforce/schedules/{id}";
export const scheduleKey = (id: string | undefined) => ["schedule", id];

function without(shifts: Shift[], others: Shift[]): Shift[] {
  const excluded = new Set(others);
  return shifts.filter((shift) => !excluded.has(shift));
}

/**
 * Loads a schedule and edits it. An edit shows at once and is saved in the background. The edits that are made during
 * a request go into the next one. If the server refuses them, the schedule returns to its saved state.
 */
export function useEditor(id: string | undefined) {
  const queryKey = scheduleKey(id);
  const query = useQuery({
    queryKey,
    queryFn: id ? () => unwrap(api.GET(SCHEDULE, byId(id))) : skipToken,
    staleTime: 0,
  });
  const [unsaved, setUnsaved] = useState<Shift[]>();
  const [history, setHistory] = useState<{ before?: Shift; after?: Shift }[]>([]);
  const wanted = useRef<Shift[]>(undefined);
  useBlocker({ disabled: !unsaved, shouldBlockFn: () => false, enableBeforeUnload: true });

  async function save({ summary, version, shifts }: Schedule) {
    let saved = { version, shifts };
    try {
      for (let next = wanted.current; next && next !== saved.shifts; next = wanted.current) {
        const remove = without(saved.shifts, next).map(({ agent, start_ms }) => ({ agent, start_ms }));
        const body = { version: saved.version, remove, add: without(next, saved.shifts) };
        const view = await unwrap(api.PATCH(SCHEDULE, { ...byId(summary.id), body }));
        await queryClient.cancelQueries({ queryKey });
        queryClient.setQueryData(queryKey, view);
        saved = { version: view.version, shifts: next };
      }
    } catch (error) {
      toast.error(isConflict(error) ? t("planning.edit.conflict") : errorMessage(error));
      setHistory([]);
      void query.refetch();
    }
    wanted.current = undefined;
    setUnsaved(undefined);
  }

  function apply(before: Shift | undefined, after: Shift | undefined): boolean {
    const view = queryClient.getQueryData<Schedule>(queryKey);
    if (!view || isEqual(before, after)) return false;
    const shifts = wanted.current ?? view.shifts;
    const kept = shifts.filter((shift) => shift.agent !== before?.agent || !isEqual(shift, before));
    if (before && kept.length === shifts.length) {
      toast.error(t("planning.edit.conflict"));
      return false;
    }
    const isIdle = !wanted.current;
    wanted.current = after ? [...kept, after] : kept;
    setUnsaved(wanted.current);
    if (isIdle) void save(view);
    return true;
  }

  return {
    query,
    shifts: unsaved ?? query.data?.shifts ?? [],
    isSaving: unsaved !== undefined,
    canUndo: history.length > 0,
    /** Adds a shift if `before` is missing, and removes one if `after` is. */
    replace(before: Shift | undefined, after: Shift | undefined) {
      if (apply(before, after)) setHistory((edits) => [...edits, { before, after }]);
    },
    undo() {
      const last = history.at(-1);
      apply(last?.after, last?.before);
      setHistory(history.slice(0, -1));
    },
  };
}
