import { type FormEvent, useState } from "react";
import { ApiError } from "@/data";
import { Banner } from "@/ui";
import { authErrorMessage, type ErrorMessages } from "./errors";

/** Handles a form. `field` returns the value of an input by its name. */
export type SubmitHandler = (field: (name: string) => string) => unknown;

const FIELD_OF_ERROR: Partial<Record<string, string>> = {
  wrong_password: "current_password",
  weak_password: "password",
  wrong_code: "code",
};

function selectFieldAtFault(form: HTMLFormElement, { code, errors }: ApiError) {
  const inputs = [...form.querySelectorAll("input")];
  const name = FIELD_OF_ERROR[code] ?? errors[0]?.pointer?.slice(1);
  const input = code === "invalid_credentials" ? inputs.at(-1) : inputs.find((each) => each.name === name);
  input?.focus();
  input?.select();
}

/**
 * Submits a form of uncontrolled fields, one request at a time. After a failure, `banner` explains it and the field to
 * correct has the focus. This is not a TanStack mutation, because their cache would keep the password.
 */
export function useSubmit(handler: SubmitHandler, messages?: ErrorMessages) {
  const [isPending, setPending] = useState(false);
  const [failure, setFailure] = useState<string>();
  async function onSubmit({ currentTarget: form }: FormEvent<HTMLFormElement>) {
    if (isPending) return;
    const values = new FormData(form);
    setPending(true);
    setFailure(undefined);
    try {
      await handler((name) => String(values.get(name) ?? ""));
    } catch (error) {
      setFailure(authErrorMessage(error, messages));
      if (error instanceof ApiError) selectFieldAtFault(form, error);
    } finally {
      setPending(false);
    }
  }
  return { onSubmit, isPending, banner: failure && <Banner tone="danger">{failure}</Banner> };
}
