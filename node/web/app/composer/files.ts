import { randomId } from "@kaiwa/sdk";
import { createStore, del, get, set, type UseStore } from "idb-keyval";
import { create } from "zustand";
import { errorMessage, storageKey, uploadFile } from "@/data";
import { t } from "@/i18n";
import { formatBytes, toast } from "@/ui";
import { getDrafts, type Mode, updateDraft, warnNotSaved } from "./drafts";

/** The server's limit. */
const FILE_MAX_BYTES = 10 << 20;

/** Keeps attachments usable when IndexedDB is not. */
const inMemory = new Map<string, File>();
let database: UseStore | undefined;

function store(): UseStore {
  database ??= createStore(storageKey("attachments"), "files");
  return database;
}

/** The running and failed uploads, by the ID of the staged file. `progress` is from 0 to 1. */
export const useUploads = create<
  Record<string, { progress?: number; controller?: AbortController; error?: string } | undefined>
>(() => ({}));

/** Adds files to a draft. They stay in the browser until it is sent. */
export function stageFiles(conversation: string, mode: Mode, files: File[]): void {
  for (const file of files) {
    const { name, size: bytes } = file;
    if (bytes === 0 || bytes > FILE_MAX_BYTES) {
      toast.error(
        t(bytes ? "composer.file.tooLarge" : "composer.file.empty", { name, limit: formatBytes(FILE_MAX_BYTES) }),
      );
      continue;
    }
    const id = String(randomId());
    inMemory.set(id, file);
    set(id, file, store()).catch(warnNotSaved);
    updateDraft(conversation, mode, (draft) => ({ ...draft, files: [...(draft.files ?? []), { id, name, bytes }] }));
  }
}

/** Returns a staged file, or `undefined` if the browser has lost it. */
export async function loadFile(id: string): Promise<File | undefined> {
  return inMemory.get(id) ?? get<File>(id, store()).catch(() => undefined);
}

/** Removes a file from a draft, and cancels its upload. */
export function unstageFile(conversation: string, mode: Mode, id: string): void {
  const { [id]: upload, ...others } = useUploads.getState();
  upload?.controller?.abort();
  useUploads.setState(others, true);
  inMemory.delete(id);
  del(id, store()).catch(warnNotSaved);
  updateDraft(conversation, mode, (draft) => ({ ...draft, files: draft.files?.filter((file) => file.id !== id) }));
}

/** Uploads a staged file unless it was removed or is already uploading. After a failure it stays in the draft. */
export async function sendFile(conversation: string, mode: Mode, id: string): Promise<void> {
  const staged = getDrafts(conversation)[mode]?.files?.find((file) => file.id === id);
  if (!staged || useUploads.getState()[id]?.controller) return;
  const controller = new AbortController();
  const onProgress = (progress: number) => useUploads.setState({ [id]: { progress, controller } });
  const fail = (error: string) => {
    useUploads.setState({ [id]: { error } });
    toast.error(t("composer.file.failed", { name: staged.name }), { description: error });
  };
  onProgress(0);
  const file = await loadFile(id);
  if (!file) return fail(t("composer.file.lost"));
  try {
    await uploadFile(conversation, file, { private: mode !== "reply", onProgress, signal: controller.signal });
    unstageFile(conversation, mode, id);
  } catch (error) {
    if (!controller.signal.aborted) fail(errorMessage(error));
  }
}
