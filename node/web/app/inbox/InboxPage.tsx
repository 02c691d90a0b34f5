import { useNavigate, useParams, useSearch } from "@tanstack/react-router";
import { BookmarkPlus, BookmarkX, PanelLeft, Rows3, Table2 } from "lucide-react";
import { useEffect, useState } from "react";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import {
  EmptyState,
  ErrorBoundary,
  ErrorState,
  IconButton,
  LinkButton,
  PageHeader,
  SkeletonRows,
  useIsPhone,
  useMediaQuery,
} from "@/ui";
import { ConversationColumns } from "./ConversationColumns";
import { applyOverrides, readOverrides, splitList, toggleInList } from "./filters/filter";
import styles from "./Inbox.module.css";
import { ROOM_FOR, useIsTable, useLayout } from "./layout";
import { ListPane } from "./list/ListPane";
import { ResizablePane } from "./ResizablePane";
import { useViews, viewName } from "./views/queries";
import { useViewCommands } from "./views/useViewCommands";
import type { ViewDraft } from "./views/ViewDialog";
import { ViewMenu } from "./views/ViewMenu";
import { ViewNav, ViewTabs } from "./views/ViewNav";

const ViewDialog = lazyPage(() => import("./views/ViewDialog"), "ViewDialog");

const NEW_VIEW: ViewDraft = { filter: { status: "open,pending", sort: "activity" } };

function MissingView() {
  const { data, error, refetch } = useViews();
  if (!data)
    return error ? (
      <ErrorState title={t("inbox.list.error")} error={error} onRetry={refetch} />
    ) : (
      <SkeletonRows count={8} />
    );
  return (
    <EmptyState
      icon={BookmarkX}
      title={t("inbox.views.missing")}
      description={t("inbox.views.missingHint")}
      action={<LinkButton href="/inbox/all">{t("inbox.empty.viewAll")}</LinkButton>}
    />
  );
}

/** The views, the list and the open conversations. A phone or a table shows either the list or conversations. */
export function InboxPage() {
  const viewId = useParams({ from: "/app/inbox/$view" }).view;
  const { number } = useParams({ strict: false });
  const search = useSearch({ from: "/app/inbox/$view" });
  const navigate = useNavigate();
  const views = useViews().data;
  const view = views?.find(({ id }) => id === viewId);
  const overrides = readOverrides(search);
  const title = view ? viewName(view) : t("inbox.title");
  const [draft, setDraft] = useState<ViewDraft>();

  const canSplit = useMediaQuery(ROOM_FOR.split);
  const isPhone = useIsPhone();
  const isTable = useIsTable();
  const isSingle = isPhone || isTable;
  const pins = canSplit && (number || !isTable) ? splitList(search.pin) : [];
  const columns = number && !pins.includes(number) ? [...pins, number] : pins;
  useEffect(() => void useLayout.setState({ lastPins: search.pin }), [search.pin]);
  const togglePin = (reference: string) =>
    navigate({ to: ".", search: { ...search, pin: toggleInList(search.pin, reference) || undefined } });

  const viewsFit = useMediaQuery(ROOM_FOR.views(columns.length));
  const isWide = useMediaQuery(ROOM_FOR.viewsByDefault);
  const showViews = (useLayout((layout) => layout.hasViewsColumn) ?? isWide) && viewsFit;
  const [isMenuOpen, setMenuOpen] = useState(false);
  const toggleViews = () => (viewsFit ? useLayout.setState({ hasViewsColumn: !showViews }) : setMenuOpen(true));
  const toggleLabel = t(showViews ? "inbox.views.hide" : "inbox.views.show");
  function createView() {
    setMenuOpen(false);
    setDraft(NEW_VIEW);
  }
  const close = () => navigate({ to: "/inbox/$view", params: { view: viewId }, search });
  const layoutAction = {
    icon: isTable ? Rows3 : Table2,
    label: t(isTable ? "inbox.layout.list" : "inbox.layout.table"),
  };
  function toggleLayout() {
    useLayout.setState({ prefersTable: !isTable });
    // An open conversation would cover the table that the user asked for.
    if (!isTable && number) void close();
  }

  useViewCommands(views);
  useCommands([
    {
      id: "inbox.views",
      label: toggleLabel,
      group: t("inbox.title"),
      icon: PanelLeft,
      shortcut: "[",
      run: toggleViews,
    },
    {
      id: "inbox.newView",
      label: t("inbox.views.new"),
      keywords: t("inbox.keywords.newView"),
      group: t("inbox.views.title"),
      icon: BookmarkPlus,
      searchOnly: true,
      run: createView,
    },
  ]);
  useCommands([{ id: "inbox.layout", group: t("inbox.title"), ...layoutAction, run: toggleLayout }], !isPhone);

  return (
    <div className={styles.inbox} data-single={isSingle || undefined} data-reading={number ? "" : undefined}>
      {showViews && (
        <ResizablePane pane="views" className="no-print">
          <p className={styles.heading}>{t("inbox.title")}</p>
          <ViewNav onCreate={createView} />
        </ResizablePane>
      )}
      <ResizablePane pane="list" isFixed={isSingle} className={columns.length > 0 ? "no-print" : undefined}>
        <PageHeader
          title={title}
          className={styles.listHeader}
          start={viewsFit && <IconButton icon={PanelLeft} label={toggleLabel} shortcut="[" onPress={toggleViews} />}
        >
          {!isPhone && <IconButton {...layoutAction} onPress={toggleLayout} />}
          {view && <ViewMenu view={view} filter={applyOverrides(view.filter, overrides)} onEdit={setDraft} />}
        </PageHeader>
        {!showViews && (
          <ViewTabs current={viewId} isMenuOpen={isMenuOpen} onMenuOpenChange={setMenuOpen} onCreate={createView} />
        )}
        <ErrorBoundary resetKey={viewId}>
          {view ? (
            <ListPane
              view={view}
              overrides={overrides}
              current={number}
              onEditView={setDraft}
              onOverridesChange={(next) => navigate({ to: ".", search: { ...next, pin: search.pin } })}
            />
          ) : (
            <MissingView />
          )}
        </ErrorBoundary>
      </ResizablePane>
      <ConversationColumns
        viewName={title}
        columns={columns}
        current={number}
        pins={pins}
        onTogglePin={canSplit ? togglePin : undefined}
        onBack={isSingle ? close : undefined}
      />
      {draft && (
        <Isolated onError={() => setDraft(undefined)}>
          <ViewDialog draft={draft} onClose={() => setDraft(undefined)} />
        </Isolated>
      )}
    </div>
  );
}
