import { useQuery } from "@tanstack/react-query";
import { useSyncExternalStore } from "react";
import { useCanInAllQueues } from "@/data";
import { createScope, errorsBelow, fieldProblems, isEqual } from "@/forms";
import { EMPTY_POLICY, effectiveFallback, type Policy } from "./model";
import { policyQuery } from "./queries";

interface Draft {
  /** The published policy that the edits started from. */
  base: Policy;
  policy: Policy;
  /** Why the last review failed. */
  failure?: unknown;
}

// The draft outlives a page, so that one change can span a queue, its hours and its rule.
let current: Draft | undefined;
const listeners = new Set<() => void>();

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const getDraft = () => current;

export function setDraft(draft: Draft | undefined): void {
  current = draft && !isEqual(draft.base, draft.policy) ? draft : undefined;
  for (const listener of listeners) listener();
}

/** Keeps an implicit fallback when a rule or a second queue would end it and leave customers without a queue. */
function keepFallback(before: Policy, after: Policy): Policy {
  const implicit = before.fallback ? null : effectiveFallback(before);
  const isLost = implicit?.queues.every((id) => id in after.queues) && !effectiveFallback(after);
  return isLost ? { ...after, fallback: implicit } : after;
}

/**
 * Returns the policy with its unpublished edits. It is empty until `isLoaded`.
 * With `isSandbox`, a user who cannot publish may edit too, for a simulation.
 */
export function usePolicyDraft({ isSandbox = false } = {}) {
  const query = useQuery(policyQuery);
  const canEdit = (useCanInAllQueues("settings:write") || isSandbox) && Boolean(query.data);
  const draft = useSyncExternalStore(subscribe, () => (canEdit ? current : undefined));
  const saved = draft?.base ?? query.data?.policy ?? EMPTY_POLICY;
  const policy = draft?.policy ?? saved;
  const errors = fieldProblems(draft?.failure);

  function replace(change: (policy: Policy) => Policy) {
    const { base = saved, policy = saved } = current ?? {};
    setDraft({ base, policy: keepFallback(policy, change(policy)) });
  }

  return {
    query,
    policy,
    saved,
    canEdit,
    isLoaded: Boolean(query.data),
    isDirty: Boolean(draft),
    failure: draft?.failure,
    form: createScope({ value: policy, saved, canEdit, errors, update: replace }),
    /** Edits a copy of the policy in place. */
    update: (edit: (policy: Policy) => unknown) =>
      replace((policy) => {
        const copy = structuredClone(policy);
        edit(copy);
        return copy;
      }),
    errorAt: (pointer: string) => errorsBelow(errors, pointer)[0]?.detail,
    errorsUnder: (prefix: string) =>
      Object.fromEntries(errorsBelow(errors, prefix).map(({ pointer, detail }) => [pointer, detail])),
  };
}
