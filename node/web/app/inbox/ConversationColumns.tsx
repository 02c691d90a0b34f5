import { useParams } from "@tanstack/react-router";
import clsx from "clsx";
import { ArrowLeft, Columns2, MessagesSquare, PanelLeftClose, PanelRight, SearchX } from "lucide-react";
import { memo, type ReactNode, Suspense, useCallback, useDeferredValue, useEffect, useRef, useState } from "react";
import { CobrowseViewer } from "@/calls/cobrowse/lazy";
import { useCobrowsing } from "@/calls/cobrowse/state";
import {
  ApiError,
  customerName,
  useAdministrators,
  useCanInAllQueues,
  useConversation,
  useConversationByNumber,
} from "@/data";
import { t, withCatalogs } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { lazyPage, preloadOnInput } from "@/navigation/lazyPage";
import {
  EmptyState,
  ErrorBoundary,
  ErrorState,
  IconButton,
  Kbd,
  Sheet,
  Skeleton,
  SkeletonGrid,
  SkeletonMessages,
  useMediaQuery,
  usePageTitle,
} from "@/ui";
import styles from "./Inbox.module.css";
import { ROOM_FOR, useLayout } from "./layout";
import { ResizablePane } from "./ResizablePane";
import { rememberViewed } from "./views/recent";

const ConversationPane = lazyPage(() => import("./pane/ConversationPane"), "ConversationPane");
const SidePanel = lazyPage(() => withCatalogs(import("@/panel/SidePanel"), "explanation", "insights"), "SidePanel");

function Placeholder() {
  const hints = [
    ["j", t("inbox.command.next")],
    ["mod+k", t("search.commands.title")],
    ["?", t("inbox.placeholder.shortcuts")],
  ] as const;
  return (
    <EmptyState
      className={clsx(styles.placeholder, "no-print")}
      icon={MessagesSquare}
      title={t("inbox.placeholder.title")}
      description={t("inbox.placeholder.description")}
      action={
        <ul className={styles.hints}>
          {hints.map(([shortcut, label]) => (
            <li key={shortcut}>
              {label}
              <Kbd shortcut={shortcut} />
            </li>
          ))}
        </ul>
      }
    />
  );
}

function Unavailable({ error, onRetry }: { error: unknown; onRetry: () => void }) {
  const seesAll = useCanInAllQueues("conversations:read");
  const names = useAdministrators();
  if (!error) return <SkeletonMessages />;
  if (error instanceof ApiError && [400, 403, 404].includes(error.status ?? 0)) {
    return (
      <EmptyState
        icon={SearchX}
        title={t("inbox.notFound.title")}
        description={seesAll ? t("inbox.notFound.gone") : t("inbox.notFound.description", { names })}
      />
    );
  }
  return <ErrorState title={t("inbox.conversationError")} error={error} onRetry={onRetry} />;
}

interface ColumnProps {
  reference: string;
  isActive: boolean;
  onActivate: () => void;
  headerStart: ReactNode;
  headerEnd: ReactNode;
}

function Column({ reference, isActive, onActivate, headerStart, headerEnd }: ColumnProps) {
  const { data, error, refetch } = useConversationByNumber(reference);
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    // Scrolling under the pointer would make the click that activated the column miss its target.
    if (isActive && !element.current?.matches(":only-child, :active"))
      element.current?.scrollIntoView({ inline: "nearest", block: "nearest" });
  }, [isActive]);
  const placeholder = (
    <>
      <div className={styles.emptyHeader}>
        {headerStart}
        <span>{!error && <Skeleton width={140} />}</span>
        {headerEnd}
      </div>
      <Unavailable error={error} onRetry={refetch} />
    </>
  );
  return (
    <div
      ref={element}
      className={clsx(styles.column, !isActive && "no-print")}
      data-active={isActive || undefined}
      onFocusCapture={onActivate}
      onPointerDownCapture={onActivate}
    >
      {data ? (
        <ErrorBoundary>
          <Suspense fallback={placeholder}>
            <ConversationPane
              conversationId={data.conversation}
              isActive={isActive}
              headerStart={headerStart}
              headerEnd={headerEnd}
            />
          </Suspense>
        </ErrorBoundary>
      ) : (
        placeholder
      )}
    </div>
  );
}

const Panel = memo(function Panel({ id, onInsert }: { id?: string; onInsert?: () => void }) {
  const conversation = useConversation(id).data;
  return (
    <ErrorBoundary key={id}>
      <Suspense fallback={<SkeletonGrid />}>
        {conversation && <SidePanel conversation={conversation} onInsert={onInsert} />}
      </Suspense>
    </ErrorBoundary>
  );
});

interface ConversationColumnsProps {
  /** The page title while no conversation is open. */
  viewName: string;
  /** The numbers of the conversations to show, from left to right. */
  columns: string[];
  /** The conversation that was opened from the list. */
  current?: string;
  pins: string[];
  /** Absent if the window is too narrow for a split view. */
  onTogglePin?: (reference: string) => void;
  /** Absent if the list is on screen. */
  onBack?: () => void;
}

/** The open conversations side by side. Shortcuts and the side panel apply to the one that was used last. */
export function ConversationColumns({
  viewName,
  columns,
  current,
  pins,
  onTogglePin,
  onBack,
}: ConversationColumnsProps) {
  const [focus, setFocus] = useState({ current, reference: current });
  const [isSheetOpen, setSheetOpen] = useState(false);
  if (focus.current !== current) {
    setFocus({ current, reference: current });
    setSheetOpen(false);
  }
  const active = columns.find((reference) => reference === focus.reference) ?? current ?? columns[0];
  const conversation = useConversationByNumber(active).data;
  usePageTitle(conversation ? `#${conversation.number} ${customerName(conversation)}` : viewName);

  // Reading through Recently viewed must not move its rows.
  const isInRecent = useParams({ strict: false }).view === "recent";
  const viewed = isInRecent ? undefined : conversation?.conversation;
  useEffect(() => {
    if (viewed) rememberViewed(viewed);
  }, [viewed]);

  useEffect(() => preloadOnInput(ConversationPane, SidePanel), []);
  const cobrowsing = useCobrowsing().find((session) => session.conversation === conversation?.conversation);
  const panelFits = useMediaQuery(ROOM_FOR.panel(columns.length)) && !cobrowsing;
  const showPanel = useLayout((layout) => layout.showPanel) && panelFits;
  const togglePanel = () =>
    panelFits ? useLayout.setState({ showPanel: !showPanel }) : setSheetOpen(Boolean(conversation));
  const panelAction = {
    icon: PanelRight,
    label: t(showPanel ? "inbox.panel.hide" : "inbox.panel.show"),
    shortcut: "]",
  };
  const pinAction = (reference = "") =>
    pins.includes(reference)
      ? { icon: PanelLeftClose, label: t("inbox.unpin"), shortcut: "p" }
      : { icon: Columns2, label: t("inbox.pin"), shortcut: "p" };

  const group = t("inbox.title");
  useCommands([{ id: "inbox.panel", group, ...panelAction, run: togglePanel }], Boolean(conversation));
  useCommands(
    [{ id: "inbox.pin", group, ...pinAction(active), run: () => active && onTogglePin?.(active) }],
    Boolean(active && onTogglePin),
  );
  useCommands(
    [
      {
        id: "inbox.back",
        group,
        label: t("inbox.command.back"),
        hidden: true,
        shortcut: "escape",
        run: () => onBack?.(),
      },
    ],
    Boolean(current && onBack),
  );

  // The transcript is painted first, and the panel follows a moment later.
  const panelId = useDeferredValue(conversation?.conversation);
  const closeSheet = useCallback(() => setSheetOpen(false), []);
  const panel = conversation && <Panel id={panelId} onInsert={showPanel ? undefined : closeSheet} />;
  return (
    <>
      {cobrowsing && (
        <Suspense>
          <CobrowseViewer session={cobrowsing} />
        </Suspense>
      )}
      <div className={styles.columns}>
        {columns.length === 0 && <Placeholder />}
        {columns.map((reference) => (
          <Column
            key={reference}
            reference={reference}
            isActive={reference === active}
            onActivate={() => reference !== active && setFocus({ current, reference })}
            headerStart={
              onBack && <IconButton icon={ArrowLeft} label={t("common.back")} shortcut="escape" onPress={onBack} />
            }
            headerEnd={
              <>
                {onTogglePin && <IconButton {...pinAction(reference)} onPress={() => onTogglePin(reference)} />}
                <IconButton {...panelAction} onPress={togglePanel} />
              </>
            }
          />
        ))}
      </div>
      {showPanel && panel && (
        <ResizablePane
          pane="panel"
          className="no-print"
          aria-label={t("panel.title")}
          inert={panelId !== conversation.conversation}
        >
          {panel}
        </ResizablePane>
      )}
      <Sheet title={t("panel.title")} isOpen={isSheetOpen && !panelFits} onOpenChange={setSheetOpen}>
        {panel}
      </Sheet>
    </>
  );
}
