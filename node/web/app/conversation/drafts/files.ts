import { randomId, type Schemas } from "@kaiwa/sdk";
import { createStore, delMany, get, set, type UseStore } from "idb-keyval";
import { create } from "zustand";
import { ApiError, apiFetch, storageKey } from "@/data";
import { t } from "@/i18n";
import { formatBytes, toast } from "@/ui";
import { type Draft, type Mode, type StagedFile, updateDraft, warnNotSaved } from "./drafts";

/** The server's limits. */
const FILE_MAX_BYTES = 10 << 20;
const EMAIL_FILE_MAX_BYTES = 25 << 20;

/** The files that IndexedDB has not stored. Once it has, its copy is the only one, so all tabs see its removal. */
const inMemory = new Map<string, File>();
let database: UseStore | undefined;

function store(): UseStore {
  database ??= createStore(storageKey("attachments"), "files");
  return database;
}

/** The progress of the running uploads, from 0 to 1, by the ID of the staged file. */
export const useUploads = create<Record<string, number | undefined>>(() => ({}));

/** The IDs of the files that are being written to IndexedDB. A reload would abort the write. */
export const useSaving = create<string[]>(() => []);

const confirmUnload = (event: Event) => event.preventDefault();
useSaving.subscribe((ids) => (ids.length ? addEventListener : removeEventListener)("beforeunload", confirmUnload));

/** Returns whether a file can be sent, and otherwise tells the user why not. */
export function isSendable({ name, size }: File, { isEmail = false } = {}): boolean {
  const limit = isEmail ? EMAIL_FILE_MAX_BYTES : FILE_MAX_BYTES;
  if (size > 0 && size <= limit) return true;
  toast.error(t(size ? "composer.file.tooLarge" : "composer.file.empty", { name, limit: formatBytes(limit) }));
  return false;
}

/** Stores files in the browser. Those that cannot be sent are reported and left out. */
export function storeFiles(files: File[], options?: { isEmail?: boolean }): StagedFile[] {
  const stored: StagedFile[] = [];
  for (const file of files.filter((one) => isSendable(one, options))) {
    const { name, size: bytes } = file;
    const id = String(randomId());
    inMemory.set(id, file);
    useSaving.setState((ids) => [...ids, id], true);
    void set(id, file, store())
      .then(() => inMemory.delete(id), warnNotSaved)
      .finally(() => useSaving.setState((ids) => ids.filter((other) => other !== id), true));
    stored.push({ id, name, bytes });
  }
  return stored;
}

/** Adds files to a draft. They stay in the browser until it is sent. */
export function stageFiles(conversation: string, mode: Mode, files: File[], options?: { isEmail?: boolean }): void {
  const stored = storeFiles(files, options);
  if (stored.length)
    updateDraft(conversation, mode, (draft) => ({ ...draft, files: [...(draft.files ?? []), ...stored] }));
}

/** Deletes the stored files and images of a draft that was sent or discarded. Never rejects. */
export async function deleteFiles({ files = [], images = [] }: Draft): Promise<void> {
  const ids = [...files, ...images].map(({ id }) => id);
  for (const id of ids) inMemory.delete(id);
  if (ids.length) await delMany(ids, store()).catch(warnNotSaved);
}

/**
 * Returns a canned response's file for a draft. Its ID says where the content is, so it is attached at once, and the
 * message cannot be sent without it. `copy` tells apart the attachments of one file.
 */
export function cannedAttachment(
  { sha256, name, bytes }: Schemas["CannedFile"],
  copy = String(randomId()),
): StagedFile {
  return { id: `canned/${sha256}/${copy}/${name}`, name, bytes };
}

async function downloadCanned(sha256: string, name: string): Promise<File> {
  const content = await (await apiFetch(`/v1/canned-responses/files/${sha256}`)).blob();
  // Only the preview of an image needs a type. The server detects it from the content.
  const image = /\.(png|jpe?g|gif|webp)$/.exec(name.toLowerCase())?.[1]?.replace("jpg", "jpeg");
  return new File([content], name, { type: image && `image/${image}` });
}

/** Returns a staged file, or `undefined` if it is lost. Throws an `ApiError` if a download may succeed later. */
export async function loadFile(id: string): Promise<File | undefined> {
  const [, sha256, name] = /^canned\/(\w+)\/\w*\/(.+)$/s.exec(id) ?? [];
  if (sha256 && name) {
    return downloadCanned(sha256, name).catch((error: unknown) => {
      if (error instanceof ApiError && (error.isTemporary || error.status === 401)) throw error;
      return undefined;
    });
  }
  return inMemory.get(id) ?? get<File>(id, store()).catch(() => undefined);
}

/** Removes a file from a draft. Never rejects. */
export async function unstageFile(conversation: string, mode: Mode, removed: StagedFile): Promise<void> {
  updateDraft(conversation, mode, (draft) => ({ ...draft, files: draft.files?.filter(({ id }) => id !== removed.id) }));
  await deleteFiles({ files: [removed] });
}
