import type { Conversation } from "@kaiwa/sdk";
import { type Editor, useEditorState } from "@tiptap/react";
import { useEffect, useId, useState } from "react";
import { paragraphs, plainText } from "@/conversation/drafts/document";
import { type Mode, updateDraft } from "@/conversation/drafts/drafts";
import { agentItem } from "@/conversation/pickers";
import { attributeOf, useQueueResources } from "@/conversation/queries";
import { useDirectory, usePresence, useSession } from "@/data";
import { t } from "@/i18n";
import type { OptionItem } from "@/ui";
import styles from "./Composer.module.css";
import { fillPlaceholders } from "./canned/placeholders";

const MAX_SUGGESTIONS = 50;
/** A `/` or `@`, also full-width, at the start of a word, and the text from there to the cursor. */
const TRIGGER = /(?<=^|[\s、。])([/@／＠])((?!\s)[^/@／＠\n]{0,40})$/;

type Suggestion = OptionItem & { insert: () => void };

function findTrigger({ state: { selection }, isFocused }: Editor) {
  const { $from, from: to } = selection;
  if (!isFocused || !selection.empty || $from.parent.type.spec.code) return null;
  const [match, character = "", query = ""] =
    TRIGGER.exec($from.parent.textBetween(0, $from.parentOffset, undefined, "\n")) ?? [];
  return match
    ? { character: character.normalize("NFKC"), query: query.toLowerCase(), from: to - match.length, to }
    : null;
}

/** Returns a name that the customer can be addressed by, as opposed to an address or an ID. */
function personalName(conversation: Conversation): string | undefined {
  const isName = (name?: string | null) =>
    name && name !== conversation.customer && /\p{L}/u.test(name) && !/@|[\da-f]{16}/.test(name);
  return [conversation.contact_name, attributeOf(conversation, "name")].find(isName) ?? undefined;
}

/**
 * Suggests canned responses after `/`, and colleagues after `@` in a note. The editor keeps the focus and the typed
 * text, so ignoring the list costs nothing. `onKeyDown` returns whether it handled the key.
 */
export function useSuggestions(
  editor: Editor,
  conversation: Conversation | undefined,
  mode: Mode,
  { isEmail = false } = {},
) {
  const listId = useId();
  const session = useSession();
  const agents = useDirectory().data?.agents ?? [];
  const responses = useQueueResources("canned_response", conversation);
  const trigger = useEditorState({ editor, selector: () => findTrigger(editor) });
  const [cursor, setCursor] = useState({ trigger, index: 0 });
  const [dismissedAt, setDismissedAt] = useState<number>();
  if (!trigger && dismissedAt !== undefined) setDismissedAt(undefined);

  function cannedResponses(query: string): Suggestion[] {
    const has = (text: string) => text.toLowerCase().includes(query);
    const matches = new Set([
      ...responses.filter(({ name }) => has(name)),
      ...responses.filter(({ resource }) => has(resource.text)),
    ]);
    return [...matches]
      .slice(0, MAX_SUGGESTIONS)
      .map(({ name, resource: { text: template, choices, location, sticker = {} } }) => {
        const text = fillPlaceholders(template, {
          customer: conversation && personalName(conversation),
          agent: session.name,
        });
        const insert = () => {
          const content = paragraphs(text);
          editor.commands.insertContent(
            content.flatMap((line, index) => [...(index ? [{ type: "hardBreak" }] : []), ...(line.content ?? [])]),
          );
          if (mode !== "reply" || isEmail || !conversation) return;
          const verbatim = Object.keys(sticker).length ? { text: plainText({ content }), sticker } : undefined;
          updateDraft(conversation.conversation, mode, (draft) => ({
            ...draft,
            choices: choices?.length ? choices : draft.choices,
            place: location ?? draft.place,
            verbatim,
          }));
        };
        return { id: name, label: name, description: text, insert };
      });
  }
  function colleagues(query: string): Suggestion[] {
    return agents
      .filter(
        ({ agent, bot, disabled, name }) =>
          !disabled && agent !== session.agent && !bot && ` ${name.toLowerCase()}`.includes(` ${query}`),
      )
      .slice(0, MAX_SUGGESTIONS)
      .map((member) => ({
        ...agentItem(member, presenceOf(member.agent)),
        insert: () =>
          editor.commands.insertContent([
            { type: "mention", attrs: { id: member.agent, label: member.name } },
            { type: "text", text: " " },
          ]),
      }));
  }

  const isCanned = trigger?.character === "/";
  const isOpen = trigger && trigger.from !== dismissedAt && (isCanned || mode === "note");
  const presenceOf = usePresence(Boolean(isOpen) && !isCanned);
  const items = isOpen ? (isCanned ? cannedResponses : colleagues)(trigger.query) : [];
  const active = cursor.trigger === trigger ? Math.min(cursor.index, items.length - 1) : 0;
  const activeId = items.length ? `${listId}-${active}` : undefined;

  useEffect(() => {
    if (!activeId) return;
    const { dom } = editor.view;
    dom.setAttribute("aria-controls", listId);
    dom.setAttribute("aria-activedescendant", activeId);
    document.getElementById(activeId)?.scrollIntoView({ block: "nearest" });
    return () => {
      dom.removeAttribute("aria-controls");
      dom.removeAttribute("aria-activedescendant");
    };
  }, [editor, listId, activeId]);

  function choose(item?: Suggestion) {
    if (!trigger || !item) return;
    editor.commands.deleteRange(trigger);
    item.insert();
  }
  function onKeyDown({ key, shiftKey, altKey, ctrlKey, metaKey }: KeyboardEvent): boolean {
    if (!items.length || shiftKey || altKey || ctrlKey || metaKey) return false;
    if (key === "ArrowDown" || key === "ArrowUp")
      setCursor({ trigger, index: (active + (key === "ArrowDown" ? 1 : items.length - 1)) % items.length });
    else if (key === "Enter" || key === "Tab") choose(items[active]);
    else if (key === "Escape") setDismissedAt(trigger?.from);
    else return false;
    return true;
  }

  const list = items.length > 0 && (
    <div
      id={listId}
      role="listbox"
      tabIndex={0}
      className={styles.suggestions}
      aria-label={t(isCanned ? "composer.canned" : "composer.mention")}
      onMouseDown={(event) => event.preventDefault()}
    >
      {items.map((item, index) => (
        <button
          key={item.id}
          id={`${listId}-${index}`}
          type="button"
          role="option"
          tabIndex={-1}
          aria-selected={index === active}
          onClick={() => choose(item)}
        >
          {item.leading}
          <strong className="truncate">{item.label}</strong>
          <span className="truncate">{item.description ?? item.trailing}</span>
        </button>
      ))}
    </div>
  );
  return { list, onKeyDown, hasCanned: responses.length > 0 };
}
