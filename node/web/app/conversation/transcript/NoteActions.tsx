import type { Schemas } from "@kaiwa/sdk";
import { Reply, SmilePlus } from "lucide-react";
import { Lexer } from "marked";
import { use } from "react";
import { api, unwrap, useCan, useConversation, useNames, useSession } from "@/data";
import { MARKDOWN } from "@/data/body";
import { t } from "@/i18n";
import { Button, IconButton, Menu, MenuItem, MenuTrigger, Tooltip } from "@/ui";
import { REACTION_SYMBOLS, type Reaction } from "../../../sdk/reactions";
import { accessTo } from "../access";
import { attempt } from "../operations";
import { MessageEditorSlot } from "./editing";
import styles from "./Message.module.css";
import { addToReply } from "./quote";
import type { Row } from "./types";

const EMOJI = Object.keys(REACTION_SYMBOLS) as Reaction[];

/** Returns the Markdown that a note sets off as a quotation. */
function quotedIn({ text, media_type }: Schemas["Text"]): string {
  const blocks = media_type === MARKDOWN && text.includes(">") ? Lexer.lex(text) : [];
  return blocks.flatMap((block) => (block.type === "blockquote" ? [String(block.text)] : [])).join("\n\n");
}

/** The reactions to a note. Any wording that it quotes, such as a shared draft, can also be used as a reply. */
export function NoteActions({ row: { entry, noteReactions = [] }, body }: { row: Row; body: Schemas["Text"] }) {
  const { conversation, seq } = entry;
  const session = useSession();
  const names = useNames();
  const current = useConversation(conversation).data;
  const hasComposer = Boolean(use(MessageEditorSlot)) && !current?.merged_into;
  const canReact = useCan("conversations:handle") && hasComposer && current && accessTo(current, session).canNote;
  const membersOf = (emoji: Reaction) => noteReactions.filter((one) => one.emoji === emoji).map(({ agent }) => agent);
  const isMine = (emoji: Reaction) => membersOf(emoji).some((agent) => agent === session.agent);
  function toggle(emoji: Reaction) {
    const request = { params: { path: { conversation, seq } }, body: { emoji, removed: isMine(emoji) } };
    return attempt(() => unwrap(api.POST("/v1/conversations/{conversation}/entries/{seq}/reactions", request)));
  }
  const quoted = hasComposer && quotedIn(body);
  return (
    <div className={styles.noteActions}>
      {quoted && (
        <Button
          size="sm"
          icon={Reply}
          className="no-print"
          onPress={() => addToReply(conversation, quoted, { isMarkdown: true })}
        >
          {t("conversation.useAsReply")}
        </Button>
      )}
      {EMOJI.map((emoji) => {
        const members = membersOf(emoji).map((agent) => names.agentName(agent));
        if (!members.length) return null;
        const label = t("conversation.react.by", {
          emoji: t(`conversation.react.${emoji}`),
          names: members.join(", "),
        });
        return (
          <Tooltip key={emoji} content={label}>
            <Button size="sm" aria-label={label} aria-pressed={isMine(emoji)} onPress={() => canReact && toggle(emoji)}>
              {`${REACTION_SYMBOLS[emoji]} ${members.length}`}
            </Button>
          </Tooltip>
        );
      })}
      {canReact && (
        <MenuTrigger>
          <IconButton icon={SmilePlus} size="sm" className="no-print" label={t("conversation.react.add")} />
          <Menu>
            {EMOJI.map((emoji) => (
              <MenuItem
                key={emoji}
                leading={<span aria-hidden>{REACTION_SYMBOLS[emoji]}</span>}
                onAction={() => toggle(emoji)}
              >
                {t(`conversation.react.${emoji}`)}
              </MenuItem>
            ))}
          </Menu>
        </MenuTrigger>
      )}
    </div>
  );
}
