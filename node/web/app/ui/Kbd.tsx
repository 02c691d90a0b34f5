import { Fragment } from "react";
import { t } from "@/i18n";
import styles from "./Badge.module.css";

const isApple = /Mac|iPhone|iPad/.test(globalThis.navigator?.userAgent ?? "");
const KEY_LABELS: Record<string, string> = {
  ...(isApple ? { mod: "⌘", alt: "⌥", shift: "⇧" } : { mod: "Ctrl" }),
  escape: "Esc",
  arrowup: "↑",
  arrowdown: "↓",
  arrowleft: "←",
  arrowright: "→",
};

/** A keyboard shortcut, such as `mod+k` or the sequence `g i`, with the key names of this platform. */
export function Kbd({ shortcut }: { shortcut: string }) {
  return (
    <span className={styles.keys}>
      {shortcut
        .toLowerCase()
        .split(" ")
        .map((chord, index) => (
          <Fragment key={chord}>
            {index > 0 && t("ui.then")}
            {chord.split("+").map((key) => (
              <kbd key={key}>{KEY_LABELS[key] ?? key}</kbd>
            ))}
          </Fragment>
        ))}
    </span>
  );
}
