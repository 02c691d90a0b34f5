import { useConnectionState } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { plainText } from "../drafts/document";
import { useUploads } from "../drafts/files";
import type { Outgoing } from "./store";

/** Returns an item's text, or else what it does or contains. */
export function textOf(item: Outgoing): string {
  if (item.kind === "update") return t("conversation.outbox.update", { status: item.update.status ?? "" });
  const text =
    item.kind === "email"
      ? plainText(item.draft.doc) || item.request.subject
      : item.command && parseBody(item.command.body).text;
  return text || item.files.map(({ name }) => name).join(", ");
}

/** Returns what an item that is being sent is waiting for. */
export function useProgressText(item: Outgoing): string {
  const files = item.kind === "update" ? [] : item.files;
  const progress = useUploads((all) => files.map(({ id }) => all[id]).find((one) => one !== undefined));
  const isConnected = useConnectionState(({ status }) => status === "connected");
  if (!isConnected) return t("conversation.outbox.offline");
  if (progress !== undefined) return t("composer.file.uploading", { progress });
  if (item.isRetrying) return t("composer.email.retrying");
  if (item.kind === "update") return t("conversation.outbox.afterMessages");
  return t(item.kind === "email" ? "composer.email.sending" : "conversation.outbox.sending");
}
