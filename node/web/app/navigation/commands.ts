/** The registry behind keyboard shortcuts, the shortcuts help and the command menu. */
import type { LucideIcon } from "lucide-react";
import { useEffect, useId, useLayoutEffect, useRef } from "react";
import { create } from "zustand";
import { usePreferences } from "./preferences";
import { findShortcut } from "./shortcuts";

export interface Command {
  id: string;
  label: string;
  /** Secondary text, such as where the command leads. */
  detail?: string;
  /** The translated heading that the command is listed under. */
  group: string;
  icon?: LucideIcon;
  /** A chord such as `e`, `shift+e` or `mod+k`, or a sequence of two, such as `g i`. */
  shortcut?: string;
  /** Leaves the command out of the command menu. Holding its key repeats it. */
  hidden?: boolean;
  /** Other translated words that find the command in the command menu. */
  keywords?: string;
  /** Lists the command only once the user has typed something. */
  searchOnly?: boolean;
  /** Makes the command menu ask for confirmation. */
  destructive?: boolean;
  run: () => unknown;
}

const TYPING_PAUSE_MS = 1500;
const SEQUENCE_TIMEOUT_MS = 1200;
const TEXT_INPUT = "input:not([type=checkbox], [type=radio]), textarea, select, [contenteditable=true]";
const OVERLAY = "[role=dialog], [role=alertdialog]:not([aria-modal=false]), [role=menu]";

const owners = new Map<string, Command[]>();
const useRegistry = create<{ commands: Command[] }>(() => ({ commands: [] }));

/** Whether the command menu is open. Commands that depend on data which is costly to keep current need it only then. */
export const useCommandMenuOpen = create(() => false);

/** Loads a search for commands that are too many to register. The routes set it, because it knows every page. */
export const commandSearch: { load?: () => Promise<(text: string) => Command[]> } = {};

function publish() {
  const byId = new Map([...owners.values()].flat().map((command) => [command.id, command]));
  useRegistry.setState({ commands: [...byId.values()] });
}

/** Registers commands while the component is mounted and `enabled`. The array does not need to be memoized. */
export function useCommands(commands: readonly Command[], enabled = true): void {
  const owner = useId();
  const latest = useRef(commands);
  useLayoutEffect(() => {
    latest.current = commands;
  });
  const signature = enabled && JSON.stringify(commands, ["id", "label", "group", "shortcut", "hidden", "destructive"]);
  useEffect(() => {
    if (!signature) return;
    owners.set(
      owner,
      latest.current.map((command) => ({
        ...command,
        run: () => latest.current.find(({ id }) => id === command.id)?.run(),
      })),
    );
    publish();
    return () => {
      owners.delete(owner);
      publish();
    };
  }, [owner, signature]);
}

/** Returns the registered commands, including hidden ones. */
export function useCommandList(): Command[] {
  return useRegistry((state) => state.commands);
}

/** Returns one command while it is registered, so that another menu can offer it. */
export function useCommand(id: string): Command | undefined {
  return useRegistry((state) => state.commands.find((command) => command.id === id));
}

/** Runs commands on their shortcuts until the returned function is called. */
export function listenForShortcuts(): () => void {
  let previous: KeyboardEvent | undefined;
  let typing: { editor: Element; at: number } | undefined;
  function onKeyDown(event: KeyboardEvent) {
    if (event.key === "Escape" || event.key === "Enter") typing = undefined;
    // Autofill dispatches `keydown` events that have no key.
    if (!event.key || event.defaultPrevented || event.isComposing || !(event.target instanceof Element)) return;
    if (event.target.closest(OVERLAY)) return;
    const isPlain = !event.ctrlKey && !event.metaKey && !event.altKey;
    const editor = event.target.closest("[contenteditable]");
    if (editor) typing = isPlain ? { editor, at: event.timeStamp } : undefined;
    // The editor disappears if a colleague takes or merges the conversation. The rest of the sentence is not shortcuts.
    if (isPlain && typing && !typing.editor.isConnected && event.timeStamp - typing.at < TYPING_PAUSE_MS) {
      typing.at = event.timeStamp;
      return;
    }
    if (isPlain && (event.target.closest(TEXT_INPUT) || !usePreferences.getState().singleKeyShortcuts)) return;
    if (isPlain && ["Enter", " "].includes(event.key) && event.target.closest("a, button, input, summary")) return;

    const recent = previous && event.timeStamp - previous.timeStamp < SEQUENCE_TIMEOUT_MS ? previous : undefined;
    const command = findShortcut(useRegistry.getState().commands, event, recent);
    previous = command ? undefined : event;
    if (!command) return;
    event.preventDefault();
    // Holding a key must not resolve one conversation after another.
    if (!event.repeat || command.hidden) command.run();
  }
  // React Aria stops some key events at the React root. Others, with focus on the body, never pass through it.
  const targets = [document.getElementById("root"), document];
  let last: Event | undefined;
  const listener = (event: Event) => {
    if (event !== last && event instanceof KeyboardEvent) onKeyDown(event);
    last = event;
  };
  for (const target of targets) target?.addEventListener("keydown", listener);
  return () => {
    for (const target of targets) target?.removeEventListener("keydown", listener);
  };
}
