import { Paperclip } from "lucide-react";
import { t } from "@/i18n";
import styles from "./Canned.module.css";
import type { CannedResponse } from "./content";

/** Says how many files a canned response attaches, if any. */
export function FileCount({ response: { files = [] } }: { response: CannedResponse }) {
  if (!files.length) return null;
  const names = files.map(({ name }) => name).join(", ");
  return (
    <span role="img" aria-label={t("composer.canned.files", { names })} title={names} className={styles.files}>
      <Paperclip size={12} />
      {files.length}
    </span>
  );
}
