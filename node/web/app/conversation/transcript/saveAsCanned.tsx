import { useNavigate } from "@tanstack/react-router";
import { BookmarkPlus, FilePlus } from "lucide-react";
import { createContext, use } from "react";
import { useCan, useNames } from "@/data";
import { prefill } from "@/data/articlePrefill";
import { type MessageParts, parseBody } from "@/data/body";
import { t } from "@/i18n";
import { MenuItem } from "@/ui";
import type { Row } from "./types";

/** What a canned response takes over from a message. */
export interface SentMessage extends MessageParts {
  /** The name of the agent who wrote it. */
  author?: string;
  files: { file: string; name: string }[];
}

/** Opens the dialog that saves a message. Only a screen that provides it has the menu item. */
export const SaveAsCanned = createContext<((message: SentMessage) => void) | undefined>(undefined);

function SaveAsArticle({ body }: { body: Parameters<typeof parseBody>[0] }) {
  const navigate = useNavigate();
  const canWrite = useCan("content:write");
  if (!useCan("content:write", "conversations:handle")) return null;
  function open() {
    prefill.text = parseBody(body).text;
    void navigate({ href: "/knowledge/articles/new?from=message" });
  }
  return (
    <MenuItem icon={FilePlus} onAction={open}>
      {t(canWrite ? "conversation.saveAsArticle" : "conversation.suggestArticle")}
    </MenuItem>
  );
}

/** Returns the menu items that save a row as a canned response or an article, if staff wrote its message. */
export function useSaveAsCanned({ entry: { content }, email, files = [] }: Row) {
  const save = use(SaveAsCanned);
  const { member } = useNames();
  if (!save || content.kind !== "message" || !["agent", "supervisor"].includes(content.author.role)) return null;
  const message = () => ({
    ...parseBody(content.body),
    author: "agent" in content.author ? member(content.author.agent)?.name : undefined,
    files: files.flatMap(({ content }) => (content.kind === "file" && content.file !== email?.original ? content : [])),
  });
  return (
    <>
      <MenuItem icon={BookmarkPlus} onAction={() => save(message())}>
        {t("conversation.saveAsCanned")}
      </MenuItem>
      <SaveAsArticle body={content.body} />
    </>
  );
}
