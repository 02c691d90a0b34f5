import { useNavigate } from "@tanstack/react-router";
import { ChevronRight, Command as CommandIcon, MessageSquare, Search } from "lucide-react";
import { useEffect, useState } from "react";
import * as Aria from "react-aria-components";
import { customerName, getConversation, referenceOf, useAgentState } from "@/data";
import { t } from "@/i18n";
import { type Command, commandSearch, useCommandList, useCommandMenuOpen, useCommands } from "@/navigation/commands";
import { ConfirmDialog, Kbd, MenuItem, MenuSection, Modal } from "@/ui";
import { contains } from "@/ui/match";
import styles from "./CommandMenu.module.css";

function CommandList({ onChoose }: { onChoose: (command: Command) => void }) {
  const [input, setInput] = useState("");
  const navigate = useNavigate();
  const [findSettings, setFindSettings] = useState<(text: string) => Command[]>();
  useEffect(() => {
    // The other commands work without it.
    commandSearch.load?.().then((find) => setFindSettings(() => find), console.warn);
  }, []);
  const conversations = Object.values(useAgentState((state) => state.active)).map(
    (conversation): Command => ({
      id: conversation.conversation,
      label: `${customerName(getConversation(conversation.conversation) ?? conversation)} #${conversation.number}`,
      group: t("search.commands.conversations"),
      icon: MessageSquare,
      run: () => navigate({ to: "/conversations/$number", params: { number: referenceOf(conversation) } }),
    }),
  );
  const text = input.trim();
  const matches = [...useCommandList(), ...conversations].filter(
    ({ label, keywords = "", hidden, searchOnly }) =>
      !hidden && (text || !searchOnly) && text.split(/\s+/).every((word) => contains(`${label} ${keywords}`, word)),
  );
  const settings = (text && findSettings?.(text)) || [];
  // These may arrive after the last keystroke. A new menu then moves the focus from "Search for" to the first of them.
  const hasOnlySettings = matches.length === 0 && settings.length > 0;
  if (matches.length === 0) {
    settings.push({
      id: "search",
      label: t("search.commands.searchFor", { text }),
      group: t(settings.length ? "shell.nav.search" : "search.commands.none"),
      icon: Search,
      run: () => navigate({ to: "/search", search: { text } }),
    });
  }
  // Registration order depends on what was opened first, so the order of the groups is fixed here.
  const first = [t("conversation.title"), t("inbox.title"), t("search.commands.conversations")];
  const rank = (group: string) => (first.includes(group) ? first.indexOf(group) : first.length);
  const groups = [...Map.groupBy(matches, ({ group }) => group)].sort(
    ([a], [b]) => rank(a) - rank(b) || a.localeCompare(b),
  );
  groups.push(...Map.groupBy(settings, ({ group }) => group));
  return (
    <Aria.Autocomplete inputValue={input} onInputChange={setInput}>
      <Aria.TextField aria-label={t("search.commands.input")} autoFocus className={styles.input}>
        <CommandIcon />
        <Aria.Input role="combobox" aria-expanded aria-haspopup="menu" placeholder={t("search.commands.placeholder")} />
      </Aria.TextField>
      <Aria.Menu
        key={String(hasOnlySettings)}
        autoFocus={Boolean(text) && "first"}
        aria-label={t("search.commands.title")}
        className={styles.menu}
      >
        {groups.map(([group, commands]) => (
          <MenuSection key={group} title={group}>
            {commands.map((command) => (
              <MenuItem
                key={command.id}
                id={command.id}
                icon={command.icon ?? ChevronRight}
                shortcut={command.shortcut}
                description={command.detail}
                onAction={() => onChoose(command)}
              >
                {command.label}
              </MenuItem>
            ))}
          </MenuSection>
        ))}
      </Aria.Menu>
      <div aria-hidden className={styles.hints}>
        <span>
          <Kbd shortcut="arrowup+arrowdown" />
          {t("search.commands.move")}
        </span>
        <span>
          <Kbd shortcut="enter" />
          {t("search.commands.run")}
        </span>
        <span>
          <Kbd shortcut="escape" />
          {t("common.close")}
        </span>
      </div>
    </Aria.Autocomplete>
  );
}

/** Runs any registered command by name. A destructive one must be confirmed, with the focus on Cancel. */
export function CommandMenu() {
  const isOpen = useCommandMenuOpen();
  const setOpen = (open: boolean) => useCommandMenuOpen.setState(open, true);
  const [chosen, setChosen] = useState<Command>();
  const [confirming, setConfirming] = useState<Command>();
  useCommands([
    {
      id: "commandMenu",
      label: t("search.commands.title"),
      group: t("shell.group.general"),
      shortcut: "mod+k",
      hidden: true,
      run: () => setOpen(true),
    },
  ]);
  // The command runs after the menu has given back the focus, because many commands move it.
  useEffect(() => {
    if (!chosen) return;
    const frame = requestAnimationFrame(() => {
      setChosen(undefined);
      if (chosen.destructive) setConfirming(chosen);
      else chosen.run();
    });
    return () => cancelAnimationFrame(frame);
  }, [chosen]);
  return (
    <>
      {isOpen && (
        <Modal isOpen onOpenChange={setOpen} label={t("search.commands.title")} className={styles.modal}>
          <CommandList
            onChoose={(command) => {
              setOpen(false);
              setChosen(command);
            }}
          />
        </Modal>
      )}
      {confirming && (
        <ConfirmDialog
          isOpen
          onOpenChange={() => setConfirming(undefined)}
          title={t("search.commands.confirm", { label: confirming.label })}
          confirmLabel={confirming.label}
          onConfirm={confirming.run}
        >
          {t("search.commands.confirmHint")}
        </ConfirmDialog>
      )}
    </>
  );
}
