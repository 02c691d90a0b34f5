import type { Conversation } from "@kaiwa/sdk";
import { Ear, Forward, LayoutTemplate, Lock, Reply, Share2, Split, Trash2 } from "lucide-react";
import { type ReactNode, type Ref, Suspense, useImperativeHandle, useRef, useState } from "react";
import { Tab, TabList, TabPanel, Tabs } from "react-aria-components";
import { accessTo } from "@/conversation/access";
import { claim } from "@/conversation/claim";
import { composeEmail } from "@/conversation/drafts/compose";
import { discardDraft } from "@/conversation/drafts/discard";
import { MODES, type Mode, setMode, useDraftStates } from "@/conversation/drafts/drafts";
import { stageFiles } from "@/conversation/drafts/files";
import { attempt } from "@/conversation/operations";
import { hasLeftChat, useChannelAccounts, useEmailedFrom } from "@/conversation/queries";
import { customerName, useNames, useSession } from "@/data";
import { t, withCatalogs } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { BesideTabs, Button, channelLabel, ErrorBoundary, formatDateTime, IconButton, useNow } from "@/ui";
import styles from "./Composer.module.css";
import { DraftEditor } from "./DraftEditor";
import { ConversationEmail } from "./email/ConversationEmail";
import { OutgoingRows } from "./OutgoingRows";
import { type Access, obstacleTo, replyDeadline, windowNotice } from "./obstacles";
import { useTemplates } from "./templates/queries";
import { TemplateDialog } from "./templates/TemplateDialog";

const FollowUpNotice = lazyPage(() => withCatalogs(import("./FollowUpNotice"), "followUp"), "FollowUpNotice");
const ShareDraftDialog = lazyPage(() => import("./ShareDraftDialog"), "ShareDraftDialog");

const ICONS = { reply: Reply, note: Lock, whisper: Ear, side: Split };
const SHORTCUTS = { reply: "r", note: "n", whisper: undefined, side: undefined };

/** Says who will read a message, or what else sending it does. */
function hintFor(
  mode: Mode,
  conversation: Conversation,
  { canClaim, isMine, role }: Access,
  isEmail: boolean,
  emailedFrom?: string,
): string {
  if (mode === "side") return "";
  if (mode !== "reply") return t("composer.hint.private");
  if (canClaim) return t("composer.hint.assigns");
  if (conversation.status !== "open") return t("composer.hint.reopens");
  if (!isMine && !role && conversation.assignee_name)
    return t("composer.hint.colleague", { name: conversation.assignee_name });
  const deadline = replyDeadline(conversation);
  if (deadline) return t("composer.hint.deadline", { time: formatDateTime(deadline) });
  if (emailedFrom) return t("composer.hint.to", { name: emailedFrom, channel: channelLabel("email") });
  // An email lists its own recipients, and a notice says how a customer who has left is reached.
  if (isEmail || hasLeftChat(conversation)) return "";
  return t("composer.hint.to", { name: customerName(conversation), channel: channelLabel(conversation.channel) });
}

export interface ComposerHandle {
  /** Stages files in the selected tab. */
  attach: (files: File[]) => void;
}

/** The Reply, Note, Whisper and Side conversation tabs. Once the user has chosen or typed in one, only the user changes it. */
export function Composer({
  conversation,
  isActive,
  actions,
  ref,
}: {
  conversation: Conversation;
  isActive: boolean;
  /** Shown beside the tabs if the user may change or take the conversation. */
  actions: ReactNode;
  ref: Ref<ComposerHandle>;
}) {
  // The reply window closes without an event.
  useNow();
  const id = conversation.conversation;
  const access = accessTo(conversation, useSession());
  const drafts = useDraftStates(id);
  const wantsFocus = useRef(false);
  const mode = drafts.mode ?? (access.canReply ? "reply" : access.canWhisper ? "whisper" : "note");
  const accounts = useChannelAccounts().data;
  const mailboxes = accounts?.filter(({ email }) => email) ?? [];
  const isEmail =
    !conversation.live &&
    (accounts ? mailboxes.some(({ channel }) => channel === conversation.channel) : conversation.channel === "email");
  const emailedFrom = useEmailedFrom(conversation);
  const isOffered = { reply: true, note: true, whisper: access.canWhisper, side: isEmail };
  const modes = MODES.filter((one) => isOffered[one] || one === mode || drafts[one] === "filled");
  const writesEmail = mode === "side" || (mode === "reply" && isEmail);
  const isMessaging = accounts?.some(({ channel, email, sms }) => channel === conversation.channel && !email && !sms);
  const replyObstacle = obstacleTo("reply", conversation, access);
  const templates = useTemplates(isMessaging && !conversation.live && !replyObstacle && conversation);
  const [isChoosingTemplate, setChoosingTemplate] = useState(false);
  const { assigneeName } = useNames();
  const chooseTemplate = () => setChoosingTemplate(true);
  const replyWindow =
    mode === "reply" && !replyObstacle ? windowNotice(conversation, templates.isSupported) : undefined;
  const named = { ...conversation, assignee_name: assigneeName(conversation) };
  const obstacle = replyWindow?.isClosed ? replyWindow.text : obstacleTo(mode, named, access);

  function write(next: Mode) {
    wantsFocus.current = true;
    setMode(id, next);
  }
  useCommands(
    MODES.filter((one) => modes.includes(one) || (one === "side" && mailboxes.length > 0)).map((one) => ({
      id: `composer.${one}`,
      label: t(`composer.command.${one}`),
      group: t("conversation.title"),
      icon: ICONS[one],
      shortcut: SHORTCUTS[one],
      run: () => write(one),
    })),
    isActive,
  );
  useCommands(
    [
      {
        id: "composer.forward",
        label: t("composer.command.forward"),
        group: t("conversation.title"),
        icon: Forward,
        run: () => composeEmail(id, { action: "forward" }),
      },
    ],
    isActive && isEmail,
  );
  useCommands(
    [
      {
        id: "composer.template",
        label: t("composer.template.send"),
        group: t("conversation.title"),
        icon: LayoutTemplate,
        run: chooseTemplate,
      },
    ],
    isActive && templates.isSupported,
  );
  const [isSharing, setSharing] = useState(false);
  const share = { label: t("composer.share.title"), icon: Share2 };
  useCommands(
    [
      {
        ...share,
        id: "composer.share",
        group: t("conversation.title"),
        keywords: t("composer.share.keywords"),
        run: () => setSharing(true),
      },
    ],
    isActive && access.canReply,
  );
  useCommands(
    [
      {
        id: "composer.discard",
        label: t("composer.discard"),
        group: t("conversation.title"),
        keywords: t("composer.discardKeywords"),
        icon: Trash2,
        run: () => discardDraft(id, mode, { isEmail: writesEmail }),
      },
    ],
    isActive && drafts[mode] === "filled",
  );
  useImperativeHandle(ref, () => ({ attach: (files) => stageFiles(id, mode, files, { isEmail: writesEmail }) }));
  const editorProps = { conversation, isBlocked: Boolean(obstacle), wantsFocus };

  return (
    <Tabs
      className={styles.composer}
      data-private={mode === "note" || mode === "whisper" || undefined}
      data-side={mode === "side" || undefined}
      selectedKey={mode}
      onSelectionChange={(key) => setMode(id, MODES.find((one) => one === key) ?? mode)}
    >
      <BesideTabs>
        <OutgoingRows conversation={id} />
      </BesideTabs>
      <div className={styles.top}>
        <TabList aria-label={t("composer.modes")} className={styles.tabs}>
          {modes.map((one) => {
            const Icon = ICONS[one];
            return (
              <Tab
                key={one}
                id={one}
                className={styles.tab}
                data-draft={(one !== mode && drafts[one] === "filled") || undefined}
                // Selecting a tab can resize the composer and move the tab from under the pointer, which cancels `onPress`.
                onPressEnd={() => write(one)}
              >
                <Icon size={14} />
                {t(`composer.mode.${one}`)}
              </Tab>
            );
          })}
        </TabList>
        {!obstacle && <span className="truncate">{hintFor(mode, named, access, isEmail, emailedFrom)}</span>}
        {mode === "reply" && drafts.reply === "filled" && (
          <BesideTabs>
            <IconButton {...share} size="sm" onPress={() => setSharing(true)} />
          </BesideTabs>
        )}
        {(access.canUpdate || access.canClaim) && <BesideTabs>{actions}</BesideTabs>}
      </div>
      <TabPanel key={mode} id={mode}>
        {(obstacle || replyWindow) && (
          <div className={styles.obstacle}>
            <p role="status">{obstacle ?? replyWindow?.text}</p>
            {mode === "reply" && !access.canReply && access.canTakeOver && (
              <Button size="sm" onPress={() => attempt(() => claim(conversation))}>
                {t("composer.takeOver")}
              </Button>
            )}
            {replyWindow && templates.isSupported && (
              <Button size="sm" variant="primary" icon={LayoutTemplate} onPress={chooseTemplate}>
                {t("composer.template.send")}
              </Button>
            )}
          </div>
        )}
        {mode === "reply" && !obstacle && !emailedFrom && hasLeftChat(conversation) && (
          <ErrorBoundary fallback={null}>
            <Suspense>
              <FollowUpNotice conversation={conversation} />
            </Suspense>
          </ErrorBoundary>
        )}
        {/* Removing an editor that is in use would turn the next keystrokes into shortcuts. */}
        {(!obstacle || drafts[mode]) &&
          (writesEmail ? (
            <ConversationEmail {...editorProps} mode={mode} />
          ) : (
            <DraftEditor
              {...editorProps}
              mode={mode}
              isEmail={isEmail}
              onTemplate={mode === "reply" && templates.isSupported && !replyWindow ? chooseTemplate : undefined}
            />
          ))}
        {isSharing && (
          <Isolated onError={() => setSharing(false)}>
            <ShareDraftDialog conversation={conversation} onClose={() => setSharing(false)} />
          </Isolated>
        )}
        {isChoosingTemplate && (
          <TemplateDialog conversation={conversation} onClose={() => setChoosingTemplate(false)} />
        )}
      </TabPanel>
    </Tabs>
  );
}
