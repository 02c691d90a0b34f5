import type { TranscriptEntry } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { Code, Copy, Download, Ellipsis, Eraser, Forward, Link, Reply, ReplyAll, TextQuote, Type } from "lucide-react";
import { useState } from "react";
import { api, errorMessage, unwrap, useCan, useConversation, useSession } from "@/data";
import { MARKDOWN } from "@/data/body";
import { t } from "@/i18n";
import { Banner, Button, copyText, IconButton, Menu, MenuItem, MenuSeparator, MenuTrigger } from "@/ui";
import { accessTo } from "../../access";
import { prepareReply } from "../../claim";
import { RedactDialog } from "../../dialogs/RedactDialog";
import { composeEmail } from "../../drafts/compose";
import type { EmailAction } from "../../drafts/drafts";
import { downloadFile } from "../Attachment";
import { NotRecallable } from "../NotRecallable";
import { usePinItem } from "../pins";
import { useQuote } from "../quote";
import { splitQuoted } from "../quotes";
import { linkTo } from "../reveal";
import { authorOf, fileEntryOf, toneOf } from "../rows";
import { useSaveAsCanned } from "../saveAsCanned";
import { useSplit } from "../split";
import { type TranslationMode, useTranslateItem } from "../translation";
import type { EmailRow } from "../types";
import styles from "./Email.module.css";
import { HeadersDialog } from "./HeadersDialog";

const ICONS = { reply: Reply, reply_all: ReplyAll, side: Reply, forward: Forward };

/** Returns the ways in which the user can answer an email. */
function useAnswers({ entry, email }: EmailRow): EmailAction[] {
  const session = useSession();
  const current = useConversation(entry.conversation).data;
  if (!current || current.merged_into || current.spam || current.quarantine) return [];
  if (!accessTo(current, session).canReply) return [];
  // An ordinary reply goes to the customer, whoever wrote the email.
  if (email.side != null || toneOf(entry) === "thirdParty") return ["side", "forward"];
  if (current.live) return ["forward"];
  return email.to.length + email.cc.length > 1 ? ["reply", "reply_all", "forward"] : ["reply", "forward"];
}

interface EmailActionsProps {
  row: EmailRow;
  text: string;
  translates: TranslationMode;
  /** Absent if the email has no HTML. */
  format?: { isPlain: boolean; toggle: () => void };
}

/** The buttons and the menu in an email's header. */
export function EmailActions({ row, text, translates, format }: EmailActionsProps) {
  const { entry, email, files = [] } = row;
  // The dialog tells a user without the permission whom to ask.
  const canRedact = useCan("data:erase", "conversations:handle", "conversations:write");
  const author = authorOf(entry);
  const me = useSession().agent;
  const [redacting, setRedacting] = useState<TranscriptEntry>();
  const answers = useAnswers(row);
  const conversation = useConversation(entry.conversation).data;
  const saveAsCanned = useSaveAsCanned(row);
  const split = useSplit(row);
  const pinItem = usePinItem(row);
  const translateItem = useTranslateItem(entry, translates);
  const { button, onOpenChange, quote } = useQuote(entry.conversation);
  const [showsHeaders, setShowsHeaders] = useState(false);
  const answer = (action: EmailAction) =>
    composeEmail(
      entry.conversation,
      action === "side" && email.side == null
        ? { action, to: [email.from], subject: email.subject }
        : { action, inReplyTo: email.of },
    );
  const isMarkdown =
    toneOf(entry) === "outgoing" && "body" in entry.content && entry.content.body.media_type === MARKDOWN;
  const original = fileEntryOf(row, email.original);
  return (
    <div className={styles.actions}>
      {answers.map((action) => (
        <IconButton
          key={action}
          size="sm"
          icon={ICONS[action]}
          label={t(`email.action.${action}`)}
          className={styles.answer}
          onPress={() => answer(action)}
        />
      ))}
      <MenuTrigger onOpenChange={onOpenChange}>
        <IconButton ref={button} size="sm" icon={Ellipsis} label={t("conversation.messageActions")} />
        <Menu placement="bottom end">
          {answers.map((action) => (
            <MenuItem key={action} icon={ICONS[action]} onAction={() => answer(action)}>
              {t(`email.action.${action}`)}
            </MenuItem>
          ))}
          {answers.includes("reply") && text && (
            <MenuItem icon={TextQuote} onAction={() => quote(splitQuoted(text).text, isMarkdown)}>
              {t("conversation.quoteReply")}
            </MenuItem>
          )}
          {answers.length > 0 && <MenuSeparator />}
          <MenuItem icon={Copy} onAction={() => copyText(text)}>
            {t("common.copy")}
          </MenuItem>
          {conversation && (
            <MenuItem icon={Link} onAction={() => copyText(linkTo(conversation, entry))}>
              {t("conversation.copyMessageLink")}
            </MenuItem>
          )}
          {text && translateItem}
          {pinItem}
          {saveAsCanned}
          {split.item}
          {format && (
            <MenuItem icon={Type} onAction={format.toggle}>
              {t(format.isPlain ? "email.action.html" : "email.action.text")}
            </MenuItem>
          )}
          {original && (
            <MenuItem icon={Code} onAction={() => setShowsHeaders(true)}>
              {t("email.action.headers")}
            </MenuItem>
          )}
          {original && (
            <MenuItem icon={Download} onAction={() => email.original && downloadFile(email.original)}>
              {t("email.action.original")}
            </MenuItem>
          )}
          {author && "agent" in author && author.agent === me && <NotRecallable channel="email" />}
          {canRedact &&
            [entry, ...files.filter((file) => file !== original)].map((target) => (
              <MenuItem
                key={target.seq}
                icon={Eraser}
                isDanger
                description={target === entry ? t("conversation.redact.purpose") : undefined}
                onAction={() => setRedacting(target)}
              >
                {target.content.kind === "file"
                  ? t("email.action.redactFile", { name: target.content.name })
                  : t("conversation.redact.title")}
              </MenuItem>
            ))}
        </Menu>
      </MenuTrigger>
      {split.dialog}
      {showsHeaders && email.original && <HeadersDialog file={email.original} onClose={() => setShowsHeaders(false)} />}
      {redacting && <RedactDialog entry={redacting} onClose={() => setRedacting(undefined)} />}
    </div>
  );
}

/** Why an email did not reach some of its recipients, or may not have. */
export function DeliveryFailure({ row }: { row: EmailRow }) {
  const { entry, email, failures = [] } = row;
  const { conversation, content } = entry;
  const resend = useMutation({
    mutationFn: async () => {
      if (content.kind !== "message") return;
      const { to, cc, bcc, subject } = email;
      const attachments = email.attachments.filter(({ inline }) => !inline).map(({ file }) => file);
      await prepareReply(conversation);
      await unwrap(
        api.POST("/v1/conversations/{conversation}/emails", {
          params: { path: { conversation } },
          // The history may have grown by emails that these recipients must not see.
          body: { to, cc, bcc, subject, attachments, body: content.body, quote: false },
        }),
      );
    },
  });
  const canResend = useAnswers(row).includes("reply") && content.kind === "message" && "agent" in content.author;
  const isUnknown = failures.every(({ unconfirmed }) => unconfirmed);
  const recipients = email.to.length + email.cc.length + email.bcc.length;
  return (
    <Banner
      tone={isUnknown ? "warning" : "danger"}
      title={isUnknown ? t("conversation.notConfirmed") : t("email.notDelivered", { recipients })}
      action={
        canResend &&
        !resend.isSuccess && (
          <Button size="sm" isPending={resend.isPending} onPress={() => resend.mutate()}>
            {t("email.sendAgain", { recipients })}
          </Button>
        )
      }
    >
      {isUnknown && <p>{t("email.unknownHint")}</p>}
      {[...new Set(failures.map(({ why }) => why))].map((reason) => (
        <p key={reason}>{reason}</p>
      ))}
      {resend.error && <p>{errorMessage(resend.error)}</p>}
    </Banner>
  );
}
