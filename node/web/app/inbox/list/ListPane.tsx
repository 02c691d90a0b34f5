import { hashKey } from "@tanstack/react-query";
import clsx from "clsx";
import { CheckCheck } from "lucide-react";
import { Suspense, useEffect, useMemo } from "react";
import { useCan } from "@/data";
import { useOfflineStart } from "@/data/lastUser";
import { t, withCatalogs } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { Banner, Button, Checkbox, ErrorState, SkeletonRows } from "@/ui";
import { closeDialog, useBulk } from "../bulk/state";
import { useSelection } from "../bulk/useSelection";
import { FilterMenu } from "../filters/FilterMenu";
import { applyOverrides, diffFilter, isSavable, type Overrides, splitList } from "../filters/filter";
import { SortMenu } from "../filters/SortMenu";
import { useIsTable } from "../layout";
import type { View } from "../views/queries";
import type { ViewDraft } from "../views/ViewDialog";
import { ConversationList } from "./ConversationList";
import styles from "./List.module.css";
import { useConversationList } from "./queries";

const BulkBar = lazyPage(() => import("../bulk/BulkBar"), "BulkBar");
const BulkStatus = lazyPage(() => import("../bulk/BulkStatus"), "BulkStatus");
const MacroDialog = lazyPage(() => withCatalogs(import("../bulk/MacroDialog"), "automation"), "MacroDialog");
const MergeDialog = lazyPage(() => import("../bulk/MergeDialog"), "MergeDialog");
const UnlistedDrafts = lazyPage(() => import("./UnlistedDrafts"), "UnlistedDrafts");
const MessageDialog = lazyPage(() => import("../bulk/MessageDialog"), "MessageDialog");
const SelectionSummary = lazyPage(() => import("../bulk/SelectionSummary"), "SelectionSummary");
const ColumnPicker = lazyPage(() => import("./columns"), "ColumnPicker");
const EmptyList = lazyPage(() => import("./EmptyList"), "EmptyList");
const FilterChips = lazyPage(() => import("../filters/FilterChips"), "FilterChips");

interface ListPaneProps {
  view: View;
  overrides: Overrides;
  /** The number of the open conversation. */
  current?: string;
  onOverridesChange: (overrides: Overrides) => void;
  onEditView: (draft: ViewDraft) => void;
}

/** A view's conversations, with filters, sorting and bulk actions. */
export function ListPane({ view, overrides, current, onOverridesChange, onEditView }: ListPaneProps) {
  const filter = applyOverrides(view.filter, overrides);
  // The notice of an offline start already gives the age of the rows.
  const isCopy = useOfflineStart(Boolean);
  const { sort, order, ...conditions } = overrides;
  const isFiltered = Object.keys(conditions).length > 0;
  const listKey = hashKey([view.id, filter]);
  const { query, rows: found } = useConversationList(filter, listKey, view.id === "mine" && !isFiltered);
  // Only the browser knows the order of Recently viewed.
  const ownOrder = view.id === "recent" && !sort && !order ? filter.ids : undefined;
  const rows = useMemo(
    () =>
      ownOrder ? found.toSorted((a, b) => ownOrder.indexOf(a.conversation) - ownOrder.indexOf(b.conversation)) : found,
    [found, ownOrder],
  );
  const hasAllDrafts =
    view.id === "drafts" && Boolean(view.count) && !isFiltered && query.pages[0] && !query.hasNextPage;
  const unlisted = hasAllDrafts
    ? splitList(filter.ids).filter((id) => !rows.some((row) => row.conversation === id))
    : [];
  const selection = useSelection(rows, listKey);
  const count = selection.selected.size;
  const hasBulkStatus = useBulk(({ progress, reports }) => Boolean(progress || reports[0]));
  const dialog = useBulk((state) => state.dialog);
  useEffect(() => {
    useBulk.setState({ hasList: true });
    return () => useBulk.setState({ hasList: false, dialog: undefined });
  }, []);
  const isTable = useIsTable();
  const canSelect = useCan("conversations:handle", "conversations:manage", "conversations:write");

  const sortBy = (change: Overrides) => onOverridesChange(diffFilter(view.filter, applyOverrides(filter, change)));
  // Removing a chip restores the view's own condition.
  const filterBy = (change: Overrides) =>
    onOverridesChange({ ...applyOverrides({}, { ...conditions, ...change }), sort, order });
  const reset = () => onOverridesChange({ sort, order });

  const group = t("inbox.title");
  useCommands(
    [
      {
        id: "inbox.selectAll",
        label: t("inbox.select.all"),
        group,
        icon: CheckCheck,
        shortcut: "shift+x",
        run: selection.selectLoaded,
      },
    ],
    canSelect,
  );
  useCommands(
    [
      {
        id: "inbox.deselect",
        label: t("inbox.select.clear"),
        group,
        hidden: true,
        shortcut: "escape",
        run: selection.clear,
      },
    ],
    count > 0,
  );

  function content() {
    if (query.isPending) return <SkeletonRows count={8} />;
    if (query.isError && rows.length === 0)
      return <ErrorState title={t("inbox.list.error")} error={query.error} onRetry={query.refetch} />;
    if (rows.length === 0 && unlisted.length > 0) return null;
    if (rows.length === 0 && !query.hasNextPage)
      return (
        <Suspense>
          <EmptyList view={view} onReset={isFiltered ? reset : undefined} />
        </Suspense>
      );
    return (
      <ConversationList
        key={`${listKey} ${isTable}`}
        isTable={isTable}
        onSort={sortBy}
        viewId={view.id}
        filter={filter}
        query={query}
        rows={rows}
        current={current}
        selection={canSelect ? selection : undefined}
      />
    );
  }

  return (
    <>
      <div className={clsx(styles.toolbar, "no-print")}>
        {canSelect && (
          <Checkbox
            className={styles.selectAll}
            aria-label={t("inbox.select.all")}
            isDisabled={rows.length === 0}
            isSelected={count > 0 && count >= rows.length}
            isIndeterminate={count > 0 && count < rows.length}
            onChange={(isOn) => (isOn ? selection.selectLoaded() : selection.clear())}
          />
        )}
        {count > 0 ? (
          <Suspense>
            <SelectionSummary key={listKey} selection={selection} filter={filter} hasMore={query.hasNextPage} />
          </Suspense>
        ) : (
          <>
            <FilterMenu filter={conditions} viewConditions={filter.conditions} onChange={filterBy} />
            <span className={styles.spacer} />
            <Suspense>{isTable && <ColumnPicker />}</Suspense>
            {!ownOrder && <SortMenu filter={filter} onChange={sortBy} />}
          </>
        )}
      </div>
      {isFiltered && (
        <div className={styles.filters}>
          <Suspense>
            <FilterChips filter={conditions} onChange={filterBy} />
          </Suspense>
          <div className={styles.filterActions}>
            <Button size="sm" variant="ghost" onPress={reset}>
              {t("common.clear")}
            </Button>
            {isSavable(filter) && (
              <Button size="sm" onPress={() => onEditView({ view: view.editable ? view : undefined, filter })}>
                {t(view.editable ? "inbox.views.update" : "inbox.views.save")}
              </Button>
            )}
          </div>
        </div>
      )}
      {query.isError && rows.length > 0 && !isCopy && (
        <Banner
          tone="warning"
          className={styles.banner}
          action={
            <Button size="sm" onPress={() => query.refetch()}>
              {t("common.retry")}
            </Button>
          }
        >
          {t("inbox.list.outdated")}
        </Banner>
      )}
      {query.pages[0]?.too_many_contacts && (
        <Banner tone="info" className={styles.banner}>
          {t("search.tooManyContacts")}
        </Banner>
      )}
      {query.pages.some((page) => page.incomplete) && (
        <Banner tone="warning" className={styles.banner}>
          {t("search.incomplete")}
        </Banner>
      )}
      {content()}
      <Suspense>{unlisted.length > 0 && <UnlistedDrafts ids={unlisted} />}</Suspense>
      <Suspense>{count > 0 && <BulkBar selection={selection} />}</Suspense>
      <Suspense>{hasBulkStatus && <BulkStatus />}</Suspense>
      {dialog && (
        <Isolated onError={closeDialog}>
          {dialog.kind === "macro" ? (
            <MacroDialog {...dialog} />
          ) : dialog.kind === "merge" ? (
            <MergeDialog {...dialog} />
          ) : (
            <MessageDialog {...dialog} kind={dialog.kind} />
          )}
        </Isolated>
      )}
    </>
  );
}
