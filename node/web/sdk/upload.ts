import { ApiError } from "./errors";

/** A multiple of the server's part size, because the server discards an incomplete part. */
const CHUNK_BYTES = 512 * 1024;
const STALLS_MAX = 3;
const TUS = { "tus-resumable": "1.0.0" };

/** A client that retries, and throws an `ApiError` unless the status is 2xx. */
export interface Fetcher {
  fetch(
    path: string,
    request: { method: string; headers: Record<string, string>; body?: Blob; signal?: AbortSignal },
  ): Promise<Response>;
}

export interface UploadOptions {
  /** Whether only staff can see the file. */
  private?: boolean;
  /** Stores the file without posting it, so that an email can include it. */
  staged?: boolean;
  /** Called with the stored fraction of the file, from 0 to 1. */
  onProgress?(fraction: number): void;
  /** Receives the path of a new upload, and is awaited before any content is sent. Store the path for `resume`. */
  onCreated?(path: string): unknown;
  /** The path of an earlier attempt to continue. If that attempt has posted the file, nothing is sent. */
  resume?: string;
  /** Stops before the last chunk, so that the file is not posted until another call resumes the upload. */
  holdsBack?: boolean;
  signal?: AbortSignal;
}

async function create(http: Fetcher, conversation: string, file: File, options: UploadOptions): Promise<string> {
  const { signal } = options;
  const query = new URLSearchParams({ name: file.name, ...(options.private && { private: "true" }) });
  if (options.staged) query.set("staged", "true");
  const created = await http.fetch(`/v1/conversations/${conversation}/files?${query}`, {
    method: "POST",
    headers: { ...TUS, "upload-length": String(file.size) },
    signal,
  });
  const path = created.headers.get("location");
  if (!path) throw new ApiError({ detail: "the upload response has no Location header" });
  await options.onCreated?.(path);
  return path;
}

/** Returns the offset of an upload, or `undefined` if it has expired or was rejected. */
async function storedBytes(http: Fetcher, path: string, signal?: AbortSignal): Promise<number | undefined> {
  const head = () =>
    http.fetch(path, { method: "HEAD", headers: TUS, signal }).catch((error) => {
      if (error instanceof ApiError && error.status === 404) return undefined;
      throw error;
    });
  // The first request also gets a 404 if it loses a race with the earlier attempt to finish the upload.
  const response = (await head()) ?? (await head());
  return response && Number(response.headers.get("upload-offset"));
}

/**
 * Posts a file to a conversation and returns the file's ID. Throws an `ApiError` if it is refused.
 *
 * The upload is resumable (tus 1.0). If a node fails, it continues on another one, and the file is posted only once.
 */
export async function upload(
  http: Fetcher,
  conversation: string,
  file: File,
  options: UploadOptions = {},
): Promise<string> {
  const { signal, resume } = options;
  const resumedAt = resume ? await storedBytes(http, resume, signal) : undefined;
  const path = resume && resumedAt !== undefined ? resume : await create(http, conversation, file, options);
  const id = path.slice(path.lastIndexOf("/") + 1);
  if (resumedAt === file.size) return id;

  let [offset, stalls] = [resumedAt ?? 0, 0];
  do {
    if (options.holdsBack && offset + CHUNK_BYTES >= file.size) break;
    const headers = { ...TUS, "upload-offset": String(offset), "content-type": "application/offset+octet-stream" };
    const response = await http
      .fetch(path, { method: "PATCH", headers, body: file.slice(offset, offset + CHUNK_BYTES), signal })
      .catch((error) => {
        // An attempt whose response was lost has advanced or finished the upload.
        if (!(error instanceof ApiError && ["wrong_offset", "unknown_file"].includes(error.code))) throw error;
        return http.fetch(path, { method: "HEAD", headers: TUS, signal });
      });
    const stored = Number(response.headers.get("upload-offset"));
    if (stored <= offset && ++stalls > STALLS_MAX) throw new ApiError({ code: "body_unreadable" });
    offset = stored;
    options.onProgress?.(file.size ? offset / file.size : 1);
  } while (offset < file.size);
  return id;
}
