import { create } from "zustand";
import { ApiError, useUnsent } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { getDrafts, MODES, type Mode } from "./drafts";
import { useUploads } from "./files";

const NOTICEABLE_MS = 1000;

/** A draft that has left the editor, but waits for an assignment, its files or the delay for Undo. */
interface Submission {
  conversation: string;
  mode: Mode;
  text?: string;
  hasFiles?: boolean;
  /** Resolves to `false` if the draft went back to the editor. */
  result: Promise<boolean>;
}

const useSubmissions = create<Submission[]>(() => []);

/** Makes `waitForSends` wait for a submission. */
export function trackSubmission(submission: Submission): void {
  const result: Promise<boolean> = submission.result.finally(() =>
    useSubmissions.setState((all) => all.filter((one) => one.result !== result), true),
  );
  useSubmissions.setState((all) => [...all, { ...submission, result }], true);
}

/** Returns the submission that is waiting for its files, if there is one. */
export const useUploadingDraft = (conversation: string, mode: Mode) =>
  useSubmissions((all) => all.find((one) => one.conversation === conversation && one.mode === mode && one.hasFiles));

const nextUnsentChange = () =>
  new Promise<void>((resolve) => {
    const stop = useUnsent.subscribe(() => {
      stop();
      resolve();
    });
  });

async function allSent(id: string): Promise<boolean> {
  const has = (state: string) => useUnsent.getState().some((one) => one.conversation === id && one.state === state);
  for (;;) {
    const submission = useSubmissions.getState().find(({ conversation }) => conversation === id);
    if (submission) {
      if (!(await submission.result)) return false;
    } else if (has("sending")) await nextUnsentChange();
    else break;
  }
  const files = MODES.flatMap((mode) => getDrafts(id)[mode]?.files ?? []);
  return !has("failed") && !files.some((file) => useUploads.getState()[file.id]?.error);
}

/**
 * Waits until the server has the messages and files that this tab is sending to a conversation. Call it before any
 * change after which they would be refused or go elsewhere, and before a REST request whose message would overtake them.
 * Throws `unsent_message` if one of them has failed.
 */
export async function waitForSends({ conversation, number }: { conversation: string; number: number }): Promise<void> {
  const timer = setTimeout(() => toast(t("composer.waiting", { number })), NOTICEABLE_MS);
  const isSent = await allSent(conversation).finally(() => clearTimeout(timer));
  if (!isSent) throw new ApiError({ code: "unsent_message", detail: `#${number}` });
}
