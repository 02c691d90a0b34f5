import { useNavigate } from "@tanstack/react-router";
import { useRef, useState } from "react";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Kbd, SearchField } from "@/ui";
import { conversationNumber } from "./params";
import styles from "./SearchBox.module.css";

/** The top bar's search. Enter shows the results, or opens the conversation for a query such as `#123`. */
export function SearchBox() {
  const [text, setText] = useState("");
  const input = useRef<HTMLInputElement>(null);
  const navigate = useNavigate();
  useCommands([
    {
      id: "search.focus",
      label: t("common.search"),
      group: t("shell.group.general"),
      shortcut: "/",
      hidden: true,
      run: () => input.current?.focus(),
    },
  ]);
  function submit() {
    const number = conversationNumber(text);
    setText("");
    input.current?.blur();
    if (number) void navigate({ to: "/conversations/$number", params: { number } });
    else void navigate({ to: "/search", search: { text: text.trim() || undefined } });
  }
  return (
    <search className={styles.box}>
      <SearchField
        aria-label={t("common.search")}
        placeholder={t("search.placeholder")}
        inputRef={input}
        value={text}
        onChange={setText}
        onSubmit={submit}
      />
      {!text && (
        <span className={styles.hint}>
          <Kbd shortcut="/" />
        </span>
      )}
    </search>
  );
}
