import type { Schemas } from "@kaiwa/sdk";
import { useQueries, useQuery } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { ApiError, api, apiFetch, unwrap } from "@/data";
import { IMAGE_TYPES, LINK_REFRESH_MS } from "../Attachment";
import type { EmailRow } from "../types";

/** An attachment of an email, or of an attached email. */
export type EmailFile = Schemas["EmailAttachment"] & {
  /** The position within the attached email `file`. */
  part?: string;
  /** The signed link of a part. */
  url?: string;
  /** Why the file cannot be downloaded. */
  absence?: "arriving" | "missing";
};

/** Returns a row with its email entry read again after a redaction, which announces only the new subject. */
export function useCurrentRow(row: EmailRow): EmailRow {
  const { conversation } = row.entry;
  const params = { path: { conversation }, query: { after: (row.redaction?.of ?? 1) - 1, limit: 1 } };
  const { data } = useQuery({
    queryKey: ["email-entry", conversation, row.redaction],
    queryFn: () => unwrap(api.GET("/v1/conversations/{conversation}/entries", { params })),
    enabled: Boolean(row.redaction),
    staleTime: Infinity,
  });
  const content = data?.entries[0]?.content;
  return content?.kind === "email" ? { ...row, email: content } : row;
}

/** Returns the HTML and the complete text of an email, if it has more than its message entry holds. */
export function useEmailContent({ email, files, redaction }: EmailRow, isNeeded: boolean) {
  const file = email.content ?? "";
  const query = useQuery({
    queryKey: ["email-content", file, redaction?.seq],
    queryFn: () => unwrap(api.GET("/v1/files/{file}/email-content", { params: { path: { file } } })),
    enabled: isNeeded && file !== "",
    staleTime: Infinity,
    // The content is stored just after the entry.
    retry: (failures, error) => failures < 2 && !redaction && error instanceof ApiError && error.status === 404,
  });
  // biome-ignore lint/correctness/useExhaustiveDependencies: the email's other files are stored after its content.
  useEffect(() => {
    if (query.isError) void query.refetch();
  }, [files?.length]);
  return query;
}

/** Returns an email that is stored as a file, or within one. */
export function useAttachedEmail({ file, part }: EmailFile) {
  return useQuery({
    queryKey: ["attached-email", file, part],
    queryFn: () => unwrap(api.GET("/v1/files/{file}/email", { params: { path: { file }, query: { part } } })),
    staleTime: LINK_REFRESH_MS,
    refetchInterval: LINK_REFRESH_MS,
  });
}

/** Returns whether a file is an image that the body displays. */
export const isEmbedded = ({ inline, absence, media_type }: EmailFile) =>
  inline && !absence && !/svg|tiff|hei[cf]|[ew]mf|pdf/.test(media_type);

async function fetchImage({ file, url, content_id }: EmailFile) {
  const { pathname, search } = new URL(url ?? `/v1/files/${file}`, location.origin);
  const blob = await (await apiFetch(pathname + search)).blob();
  // A blob URL has the application's origin, so it must never have a type that can hold a script. Browsers recognize
  // bitmap formats by their content.
  const type = IMAGE_TYPES.includes(blob.type) ? blob.type : "image/png";
  return { cid: `cid:${content_id}`, blob: blob.slice(0, blob.size, type) };
}

/** Downloads the inline images among `files`, and returns their blob URLs by their `cid:` URL. */
export function useInlineImages(files: EmailFile[]): ReadonlyMap<string, string> {
  const loaded = useQueries({
    queries: files.filter(isEmbedded).map((file) => ({
      queryKey: ["inline-image", file.file, file.part, file.content_id],
      queryFn: () => fetchImage(file),
      staleTime: Infinity,
    })),
    combine: (results) => results.flatMap(({ data }) => data ?? []),
  });
  const [urls, setUrls] = useState(new Map<string, string>());
  useEffect(() => {
    const created = loaded.map(({ cid, blob }) => [cid, URL.createObjectURL(blob)] as const);
    setUrls(new Map(created));
    return () => {
      for (const [, url] of created) URL.revokeObjectURL(url);
    };
  }, [loaded]);
  return urls;
}
