import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { FileText } from "lucide-react";
import { type MouseEvent, Suspense, useState } from "react";
import { api, apiUrl, errorMessage, unwrap } from "@/data";
import { withCatalogs } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { formatBytes } from "@/ui";
import { attempt } from "../operations";
import styles from "./Message.module.css";

const AudioPlayer = lazyPage(() => withCatalogs(import("./AudioPlayer"), "audio"), "AudioPlayer");
const ImageViewer = lazyPage(() => import("./ImageViewer"), "ImageViewer");

/** Signed links last an hour. */
export const LINK_REFRESH_MS = 25 * 60_000;
export const IMAGE_TYPES = ["image/png", "image/jpeg", "image/gif", "image/webp"];

/** Returns a signed URL for a file. Throws an `ApiError`. */
async function fileUrl(file: string): Promise<string> {
  return (await unwrap(api.GET("/v1/files/{file}/link", { params: { path: { file } } }))).url;
}

/** Downloads a file. `url` is its signed link, if that is already known. */
export function downloadFile(file: string, url?: string): Promise<void> {
  return attempt(async () => {
    const href = apiUrl(url ?? (await fileUrl(file)));
    Object.assign(document.createElement("a"), { href, download: "", target: "_blank", rel: "noopener" }).click();
  });
}

interface AttachmentProps {
  /** `url` is the file's signed link, if it is already known. */
  file: Pick<Schemas["EntryContentFile"], "file" | "name" | "media_type" | "bytes"> & { url?: string };
  /** Shows an image as a thumbnail beside its name. */
  compact?: boolean;
  /** Adds a player to an audio or video file. */
  plays?: boolean;
}

/** A file in the transcript: an image preview or a download link. */
export function Attachment({ file: { file, name, media_type, bytes, url: known }, compact, plays }: AttachmentProps) {
  const { data, error } = useQuery({
    queryKey: ["file-link", file],
    queryFn: () => fileUrl(file),
    enabled: !known,
    staleTime: LINK_REFRESH_MS,
    refetchInterval: LINK_REFRESH_MS,
  });
  const [brokenUrl, setBrokenUrl] = useState<string>();
  const [viewed, setViewed] = useState<HTMLAnchorElement>();
  const link = known ?? data;
  const url = link && apiUrl(link);
  const isImage = url && url !== brokenUrl && IMAGE_TYPES.includes(media_type);
  const kind = plays && media_type.split("/")[0];
  function view(event: MouseEvent<HTMLAnchorElement>) {
    if (!isImage || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    setViewed(event.currentTarget);
  }
  const close = () => setViewed(undefined);
  const download = (
    <a
      className={styles.file}
      data-compact={compact}
      data-image={isImage ? name : undefined}
      href={url}
      target="_blank"
      rel="noopener noreferrer"
      onClick={view}
    >
      {isImage ? <img src={url} alt={compact ? "" : name} onError={() => setBrokenUrl(url)} /> : <FileText size={20} />}
      {(compact || !isImage) && (
        <span>
          {name}
          <small>{error ? errorMessage(error) : formatBytes(bytes)}</small>
        </span>
      )}
    </a>
  );
  if (!url) return download;
  return (
    <>
      {kind === "audio" && (
        <Suspense fallback={<div className={styles.audio} />}>
          <AudioPlayer url={url} name={name} className={styles.audio} />
        </Suspense>
      )}
      {/* biome-ignore lint/a11y/useMediaCaption: a customer's video comes without captions. */}
      {kind === "video" && <video className={styles.player} controls preload="metadata" src={url} aria-label={name} />}
      {download}
      {viewed && (
        <Isolated onError={close}>
          <ImageViewer link={viewed} onClose={close} />
        </Isolated>
      )}
    </>
  );
}
