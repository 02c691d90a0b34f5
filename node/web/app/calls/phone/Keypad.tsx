import { useState } from "react";
import { Button } from "react-aria-components";
import { t } from "@/i18n";
import { TextField, toast } from "@/ui";
import styles from "./Phone.module.css";

const KEYS = [..."123456789*0#"];
/** The letters on each key (ITU-T E.161). */
const LETTERS = ["", "ABC", "DEF", "GHI", "JKL", "MNO", "PQRS", "TUV", "WXYZ"];

/** Sends the keys that are pressed, typed or pasted. `onSend` returns whether it succeeded. */
export function Keypad({ onSend }: { onSend: (keys: string) => boolean }) {
  const [sent, setSent] = useState("");
  function send(text: string) {
    const keys = text.normalize("NFKC").replace(/[^\d*#]/g, "");
    if (!keys) return;
    if (onSend(keys)) setSent(sent + keys);
    else toast.error(t("softphone.keypad.failed"));
  }
  return (
    <div className={styles.keypad}>
      <TextField
        autoFocus
        autoComplete="off"
        inputMode="none"
        aria-label={t("softphone.keypad.sent")}
        placeholder={t("softphone.keypad.hint")}
        className={styles.digits}
        value={sent}
        // A key that was sent cannot be taken back.
        onChange={(text) => text.startsWith(sent) && send(text.slice(sent.length))}
      />
      {KEYS.map((key, index) => (
        <Button key={key} className={styles.control} preventFocusOnPress onPress={() => send(key)}>
          <b>{key}</b>
          <small aria-hidden>{LETTERS[index]}</small>
        </Button>
      ))}
    </div>
  );
}
