import type { TranscriptEntry } from "@kaiwa/sdk";
import { isMessageKey, t } from "@/i18n";
import styles from "./AudioNote.module.css";

/** The transcript of a voicemail or voice message, or the description of an `event` such as a paused recording. */
export function AudioNote({ entry: { content }, event }: { entry: TranscriptEntry; event?: string }) {
  const text = "body" in content ? content.body.text : "";
  const key = `audio.event.${event}`;
  if (event) return isMessageKey(key) ? t(key) : text;
  return (
    <figure className={styles.transcript}>
      <figcaption>{t("audio.transcript")}</figcaption>
      <p dir="auto">{text}</p>
    </figure>
  );
}
