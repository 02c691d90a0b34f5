import { useState } from "react";
import { flushSync } from "react-dom";
import { ApiError } from "@/data";
import { type MessageKey, serverSentence, t } from "@/i18n";
import { toast } from "@/ui";
import { refreshSettings } from "./resources";
import { createScope, type FieldProblem, type Scope } from "./scope";
import { isEqual } from "./values";

export interface FormOptions<Value> {
  /** The stored value, or the defaults of a new item. The form follows it until the user edits something. */
  saved: Value;
  /** Stores the value and refetches `saved`. Resolves to `false` if the user canceled. */
  save: (value: Value) => Promise<unknown>;
  canEdit: boolean;
  isNew?: boolean;
  /** Returns messages by JSON Pointer. Any message prevents saving. */
  validate?: (value: Value) => Record<string, string | false | undefined>;
  /** Runs when the form is clean again, so it may navigate. */
  onSaved?: (value: Value) => void;
}

export interface FormStatus {
  canEdit: boolean;
  errors: FieldProblem[];
  isNew: boolean;
  isDirty: boolean;
  isPending: boolean;
  /** Why the last attempt to save failed. */
  failure: unknown;
  submit: (options?: { overwrite?: boolean }) => Promise<void>;
  discard: () => void;
}

export type FormState<Value> = Scope<Value> & FormStatus;

export const isConflict = (error: unknown) => error instanceof ApiError && error.code === "stale_version";

const FIELD_MESSAGES: Partial<Record<string, MessageKey>> = {
  missing_field: "settings.required",
  secret_host_mismatch: "settings.secret.otherHost",
};

/** Returns the errors of a request's fields, worded as sentences. One without a code is the application's own. */
export function fieldProblems(error: unknown): FieldProblem[] {
  if (!(error instanceof ApiError)) return [];
  return error.errors.map(({ pointer, code, detail }) => {
    if (!code) return { pointer, detail };
    const key = FIELD_MESSAGES[code];
    return { pointer, detail: key ? t(key) : serverSentence(detail, code) };
  });
}

/** Holds the unsaved edits of a value. It refuses to overwrite a change that arrived after the first edit. */
export function useForm<Value>(options: FormOptions<Value>): FormState<Value> {
  const { saved, save, canEdit, isNew = false, validate, onSaved } = options;
  const [edit, setEdit] = useState<{ base: Value; value: Value }>();
  const [failure, setFailure] = useState<unknown>();
  const [isPending, setPending] = useState(false);
  const value = edit ? edit.value : saved;

  function update(change: (current: Value) => Value) {
    setFailure(undefined);
    setEdit((current = { base: saved, value: saved }) => {
      const next = change(current.value);
      return isEqual(next, saved) ? undefined : { base: current.base, value: next };
    });
  }

  async function submit({ overwrite = false } = {}) {
    if (isPending) return;
    setPending(true);
    try {
      const errors = Object.entries(validate?.(value) ?? {}).flatMap(([pointer, detail]) =>
        detail ? [{ pointer, detail }] : [],
      );
      if (errors.length) throw new ApiError({ code: "invalid_value", errors });
      if (edit && !isNew && !overwrite && !isEqual(edit.base, saved)) throw new ApiError({ code: "stale_version" });
      if ((await save(value)) === false) return;
      flushSync(() => {
        setFailure(undefined);
        // Keep what was typed while the request was in flight.
        setEdit((current) => (current && current !== edit && !isNew ? { ...current, base: value } : undefined));
      });
      toast.success(t("settings.saved"));
      onSaved?.(value);
    } catch (error) {
      if (isConflict(error)) await refreshSettings();
      setFailure(error);
    } finally {
      setPending(false);
    }
  }

  function discard() {
    setEdit(undefined);
    setFailure(undefined);
  }

  const scope = createScope({ value, saved, canEdit, errors: fieldProblems(failure), update });
  return { ...scope, isNew, isDirty: edit !== undefined, isPending, failure, submit, discard };
}
