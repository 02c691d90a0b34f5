import { Paperclip } from "lucide-react";
import { type DragEvent, type ReactNode, Suspense, useRef, useState } from "react";
import { Macros } from "@/automation/macros/Macros";
import type { ComposerHandle } from "@/composer/Composer";
import { CannedDialog } from "@/composer/canned/lazy";
import { MessageEditorSlot } from "@/conversation/transcript/editing";
import { SaveAsCanned, type SentMessage } from "@/conversation/transcript/saveAsCanned";
import { Transcript } from "@/conversation/transcript/Transcript";
import { ApiError, customerName, useCan, useConversation } from "@/data";
import { t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { EmptyState, ErrorBoundary, ErrorState, SkeletonMessages } from "@/ui";
import styles from "./Conversation.module.css";
import { Header } from "./Header";
import { Notices } from "./Notices";
import { Participants } from "./Participants";

const Composer = lazyPage(() => import("@/composer/Composer"), "Composer");
// The transcript does not wait for the editor, but nearly every conversation needs it.
void Composer.preload();

const MessageEditor = lazyPage(() => import("@/composer/MessageEditor"), "MessageEditor");

interface ConversationPaneProps {
  conversationId: string;
  /** Whether keyboard shortcuts apply to this pane. */
  isActive: boolean;
  headerStart?: ReactNode;
  headerEnd?: ReactNode;
}

/** A conversation's header, transcript and composer. Files can be dropped anywhere on it. */
export function ConversationPane({ conversationId, isActive, headerStart, headerEnd }: ConversationPaneProps) {
  const { data: conversation, error, refetch } = useConversation(conversationId);
  const canWrite = useCan("conversations:handle", "conversations:write");
  const composer = useRef<ComposerHandle>(null);
  const [isDropping, setDropping] = useState(false);
  const canSave = useCan("conversations:handle", "content:write");
  const [saving, setSaving] = useState<SentMessage>();

  if (!conversation) return error ? <ErrorState error={error} onRetry={refetch} /> : <SkeletonMessages />;
  const name = customerName(conversation);
  const isLost = error instanceof ApiError && error.status === 404;

  function onDrag(event: DragEvent) {
    if (!event.dataTransfer.types.includes("Files")) return;
    // The email editor places dropped images in its text.
    if (event.target instanceof Element && event.target.closest("[data-takes-files]")) return setDropping(false);
    event.preventDefault();
    setDropping(event.type === "dragover" && composer.current !== null);
    if (event.type === "drop") composer.current?.attach([...event.dataTransfer.files]);
  }

  return (
    <section
      key={conversationId}
      className={styles.pane}
      aria-label={t("conversation.label", { number: conversation.number, name })}
      onDragOver={onDrag}
      onDropCapture={onDrag}
      onDragLeave={onDrag}
    >
      {isLost ? (
        <div className={styles.bar}>
          {headerStart}
          <h2 className="truncate">{name}</h2>
          {headerEnd}
        </div>
      ) : (
        <>
          <Header conversation={conversation} isActive={isActive} start={headerStart} end={headerEnd} />
          <Participants conversation={conversation} />
        </>
      )}
      <ErrorBoundary>
        <MessageEditorSlot value={MessageEditor}>
          <SaveAsCanned value={canSave ? setSaving : undefined}>
            <Transcript conversation={conversation} />
          </SaveAsCanned>
        </MessageEditorSlot>
      </ErrorBoundary>
      <Isolated>
        {saving && <CannedDialog source={{ ...saving, conversation }} onClose={() => setSaving(undefined)} />}
      </Isolated>
      {isLost ? (
        <p role="status" className={styles.lost}>
          {t(conversation.status === "resolved" ? "conversation.lost.resolved" : "conversation.lost")}
        </p>
      ) : (
        <Notices conversation={conversation} />
      )}
      {canWrite && !isLost && !conversation.merged_into && (
        <ErrorBoundary>
          <Suspense fallback={<div className={styles.composerPlaceholder} />}>
            <Composer
              ref={composer}
              conversation={conversation}
              isActive={isActive}
              actions={<Macros conversation={conversation} isActive={isActive} />}
            />
          </Suspense>
        </ErrorBoundary>
      )}
      {isDropping && (
        <EmptyState className={styles.drop} icon={Paperclip} tone="accent" title={t("conversation.drop")} />
      )}
    </section>
  );
}
