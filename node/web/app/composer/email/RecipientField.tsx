import { CircleAlert, X } from "lucide-react";
import { type ClipboardEvent, type KeyboardEvent, type ReactNode, useId, useRef, useState } from "react";
import { allAddresses } from "@/contacts/display";
import { useContacts } from "@/contacts/queries";
import { useCan } from "@/data";
import { t } from "@/i18n";
import { contains } from "@/ui/match";
import composer from "../Composer.module.css";
import { isComposing } from "../useDraftEditor";
import styles from "./Email.module.css";
import { distinct, formatRecipient, isAddress, isSameAddress, parseRecipients, type Recipient } from "./recipients";

const SUGGESTIONS_MAX = 5;

interface RecipientFieldProps {
  label: string;
  value: Recipient[];
  onChange: (value: Recipient[]) => void;
  /** People in the thread, who are suggested before contacts. */
  known?: Recipient[];
  autoFocus?: boolean;
  /** The buttons at the end of the row. */
  children?: ReactNode;
}

function useMatches(text: string, known: Recipient[], chosen: Recipient[]) {
  const query = text.trim().toLowerCase();
  const enabled = useCan("contacts:read") && query.length > 1;
  const contacts = useContacts({ text: query, limit: 10, enabled }).data?.pages[0]?.customers ?? [];
  const found = contacts.flatMap((contact) =>
    allAddresses(contact).map(({ address, verification }) => ({
      name: contact.name,
      address,
      caveat: verification.verified
        ? undefined
        : t(verification.source === "staff" ? "contacts.source.staff" : "contacts.unverified"),
    })),
  );
  // The results can still be those of earlier text.
  return distinct<Recipient & { caveat?: string }>([...known, ...found])
    .filter((one) => query && isAddress(one.address) && contains(formatRecipient(one), query))
    .filter((one) => !chosen.some(({ address }) => isSameAddress(address, one.address)))
    .slice(0, SUGGESTIONS_MAX);
}

/** A row of recipients. Each shows its address, because a sender can choose any name. */
export function RecipientField({ label, value, onChange, known = [], autoFocus, children }: RecipientFieldProps) {
  const id = useId();
  const input = useRef<HTMLInputElement>(null);
  const [{ text, cursor, isDismissed }, setInput] = useState<{ text: string; cursor?: number; isDismissed?: boolean }>({
    text: "",
  });
  const matches = useMatches(isDismissed ? "" : text, known, value);
  // A complete address is not replaced by a longer one that contains it.
  const active = cursor ?? (isAddress(text.trim()) ? -1 : 0);

  function add(added: Recipient[]) {
    setInput({ text: "" });
    // The user chose these addresses, so they get the reply even if a colleague has revoked their earlier grant.
    const chosen = added.map(({ name, address }) => ({ name, address, regrant: true }));
    if (chosen.length) onChange(distinct([...value, ...chosen]));
  }
  function remove(recipient: Recipient, nextText = "") {
    onChange(value.filter((other) => other !== recipient));
    setInput({ text: nextText });
    input.current?.focus();
  }
  function onKeyDown(event: KeyboardEvent) {
    if (isComposing(event.nativeEvent)) return;
    const { key } = event;
    const [match, last] = [matches[active], value.at(-1)];
    const isSending = event.ctrlKey || event.metaKey;
    if (match && !isSending && (key === "Enter" || (key === "Tab" && !event.shiftKey))) add([match]);
    else if (key === "Enter" || ([",", ";", " "].includes(key) && (isAddress(text.trim()) || text.endsWith(">"))))
      add(parseRecipients(text));
    else if (key === "Backspace" && !text && last && !event.repeat) remove(last, last.address);
    else if (!matches.length) return;
    else if (key === "ArrowDown") setInput({ text, cursor: (active + 1) % matches.length });
    else if (key === "ArrowUp") setInput({ text, cursor: (active > 0 ? active : matches.length) - 1 });
    else if (key === "Escape") {
      setInput({ text, isDismissed: true });
      event.stopPropagation();
    } else return;
    event.preventDefault();
  }
  function onPaste(event: ClipboardEvent) {
    const pasted = event.clipboardData.getData("text/plain");
    if (text || !pasted.includes("@")) return;
    event.preventDefault();
    add(parseRecipients(pasted));
  }

  return (
    <fieldset className={styles.row} aria-labelledby={`${id}-label`}>
      <label id={`${id}-label`} htmlFor={id}>
        {label}
      </label>
      <div className={styles.recipients}>
        {value.map((recipient) => {
          const { address } = recipient;
          const problem = isAddress(address) ? undefined : t("composer.email.invalid", { address });
          return (
            <span key={address} className={styles.chip} data-invalid={problem && true}>
              {problem && <CircleAlert size={12} role="img" aria-label={problem} />}
              <button
                type="button"
                tabIndex={-1}
                className="truncate"
                title={problem ?? formatRecipient(recipient)}
                onClick={() => remove(recipient, address)}
              >
                {address}
              </button>
              <button type="button" aria-label={t("ui.remove", { name: address })} onClick={() => remove(recipient)}>
                <X size={12} />
              </button>
            </span>
          );
        })}
        <input
          id={id}
          ref={input}
          role="combobox"
          inputMode="email"
          autoComplete="off"
          autoCapitalize="off"
          spellCheck={false}
          // biome-ignore lint/a11y/noAutofocus: the user has just asked for this field.
          autoFocus={autoFocus}
          aria-autocomplete="list"
          aria-expanded={matches.length > 0}
          aria-controls={matches.length ? `${id}-list` : undefined}
          aria-activedescendant={matches[active] && `${id}-${active}`}
          aria-invalid={value.some(({ address }) => !isAddress(address))}
          value={text}
          onChange={({ target }) => setInput({ text: target.value })}
          onKeyDown={onKeyDown}
          onPaste={onPaste}
          onBlur={() => add(parseRecipients(text))}
        />
      </div>
      {children}
      {matches.length > 0 && (
        <div
          id={`${id}-list`}
          role="listbox"
          tabIndex={-1}
          aria-label={t("composer.email.suggestions")}
          className={composer.suggestions}
          onMouseDown={(event) => event.preventDefault()}
        >
          {matches.map((match, index) => (
            <button
              key={match.address}
              id={`${id}-${index}`}
              type="button"
              role="option"
              tabIndex={-1}
              aria-selected={index === active}
              onClick={() => add([match])}
            >
              {match.name && <strong className="truncate">{match.name}</strong>}
              <span className="truncate">{match.address}</span>
              {match.caveat && <em>{match.caveat}</em>}
            </button>
          ))}
        </div>
      )}
    </fieldset>
  );
}
