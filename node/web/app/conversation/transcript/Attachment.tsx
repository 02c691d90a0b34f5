import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { FileText } from "lucide-react";
import { useState } from "react";
import { api, apiUrl, errorMessage, unwrap } from "@/data";
import { formatBytes } from "@/ui";
import styles from "./Message.module.css";

/** Signed links last an hour. */
const LINK_REFRESH_MS = 25 * 60_000;
export const IMAGE_TYPES = ["image/png", "image/jpeg", "image/gif", "image/webp"];

/** Returns a signed URL for a file. Throws an `ApiError`. */
export async function fileUrl(file: string): Promise<string> {
  return (await unwrap(api.GET("/v1/files/{file}/link", { params: { path: { file } } }))).url;
}

/** A file in the transcript: an image preview or a download link. */
export function Attachment({ file: { file, name, media_type, bytes } }: { file: Schemas["EntryContentFile"] }) {
  const { data, error } = useQuery({
    queryKey: ["file-link", file],
    queryFn: () => fileUrl(file),
    staleTime: LINK_REFRESH_MS,
    refetchInterval: LINK_REFRESH_MS,
  });
  const [brokenUrl, setBrokenUrl] = useState<string>();
  const url = data && apiUrl(data);
  return (
    <a className={styles.file} href={url} target="_blank" rel="noopener noreferrer">
      {url && url !== brokenUrl && IMAGE_TYPES.includes(media_type) ? (
        <img src={url} alt={name} onError={() => setBrokenUrl(url)} />
      ) : (
        <>
          <FileText size={20} />
          <span>
            {name}
            <small>{error ? errorMessage(error) : formatBytes(bytes)}</small>
          </span>
        </>
      )}
    </a>
  );
}
