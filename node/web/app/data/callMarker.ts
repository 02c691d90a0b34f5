import { t } from "@/i18n";

/** The message that is stored when an agent joins a call. It is a symbol, because its readers' languages differ. */
export const CALL_MARKER = "☎";

/** Adds a description to the call marker. Returns any other text unchanged. */
export const describeCallMarker = (text: string) => (text === CALL_MARKER ? `${text} ${t("calls.joined")}` : text);

/** Returns the text of a conversation's preview. That of a phone call is usually the call marker. */
export const describePreview = (preview?: { from: string; text: string } | null) =>
  preview?.from === "staff" ? describeCallMarker(preview.text) : preview?.text;
