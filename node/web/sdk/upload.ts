import { ApiError } from "./errors";
import type { HttpClient } from "./http";

/** A multiple of the server's part size, because the server discards an incomplete part. */
const CHUNK_BYTES = 512 * 1024;
const STALLS_MAX = 3;
const TUS = { "tus-resumable": "1.0.0" };

export interface UploadOptions {
  /** Whether only staff can see the file. */
  private?: boolean;
  /** Called with the stored fraction of the file, from 0 to 1. */
  onProgress?(fraction: number): void;
  signal?: AbortSignal;
}

/**
 * Posts a file to a conversation and returns the file's ID. Throws an `ApiError` if it is refused.
 *
 * The upload is resumable (tus 1.0). If a node fails, it continues on another one, and the file is posted only once.
 */
export async function upload(
  http: HttpClient,
  conversation: string,
  file: File,
  options: UploadOptions = {},
): Promise<string> {
  const { signal } = options;
  const query = new URLSearchParams({ name: file.name, ...(options.private && { private: "true" }) });
  const created = await http.fetch(`/v1/conversations/${conversation}/files?${query}`, {
    method: "POST",
    headers: { ...TUS, "upload-length": String(file.size) },
    signal,
  });
  const path = created.headers.get("location");
  if (!path) throw new ApiError({ detail: "the upload response has no Location header" });

  let [offset, stalls] = [0, 0];
  do {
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
  return path.slice(path.lastIndexOf("/") + 1);
}
