import { useQuery } from "@tanstack/react-query";
import { useNavigate, useSearch } from "@tanstack/react-router";
import { BookmarkPlus, Search } from "lucide-react";
import { useEffect, useEffectEvent, useState } from "react";
import { useCan } from "@/data";
import { t } from "@/i18n";
import { FilterChips } from "@/inbox/filters/FilterChips";
import { useFacets } from "@/inbox/filters/facets";
import { applyOverrides, isSavable, type Overrides } from "@/inbox/filters/filter";
import { readOperators, senderIn } from "@/inbox/filters/operators";
import { SortMenu } from "@/inbox/filters/SortMenu";
import { senderQuery } from "@/inbox/filters/sender";
import { ViewDialog } from "@/inbox/views/ViewDialog";
import { Button, EmptyState, PageHeader, SearchField, usePageTitle } from "@/ui";
import { ContactResults } from "./ContactResults";
import { ConversationResults } from "./ConversationResults";
import { toFilter } from "./params";
import styles from "./SearchPage.module.css";

const TYPING_PAUSE_MS = 300;

interface QueryFieldProps {
  text: string;
  onSearch: (text: string) => void;
  /** The text without its operators. It replaces `text`, through `onFinish`, once the text is submitted. */
  remaining?: string;
  onFinish: () => void;
}

function QueryField({ text, remaining, onSearch, onFinish }: QueryFieldProps) {
  // What was typed but is not in the URL yet.
  const [typed, setTyped] = useState<string>();
  if (typed === text) setTyped(undefined);
  const search = useEffectEvent(onSearch);
  useEffect(() => {
    if (typed === undefined) return;
    const timer = setTimeout(() => search(typed), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  // Operators apply at once, but must not leave the field while the user is still typing them.
  const [unsubmitted, setUnsubmitted] = useState<string>();
  const isEditing = typed !== undefined || unsubmitted === text;
  const finish = useEffectEvent(onFinish);
  useEffect(() => {
    if (remaining !== text && !isEditing) finish();
  }, [remaining, text, isEditing]);
  return (
    <SearchField
      size="lg"
      autoFocus
      aria-label={t("search.terms")}
      placeholder={t("search.termsPlaceholder")}
      value={typed ?? text}
      onChange={(next) => {
        setTyped(next);
        setUnsubmitted(next);
      }}
      onSubmit={(next) => {
        onSearch(next);
        setUnsubmitted(undefined);
      }}
    />
  );
}

export function SearchPage() {
  const params = useSearch({ from: "/app/search" });
  const navigate = useNavigate();
  const change = (changed: Overrides) =>
    navigate({ to: "/search", search: applyOverrides({}, { ...params, ...changed }), replace: true });
  const { text = "", ...conditions } = params;
  const canReadContacts = useCan("contacts:read");
  const sender = senderIn(text);
  const lookup = useQuery({ ...senderQuery(sender ?? ""), enabled: Boolean(sender) && canReadContacts });
  const operators = readOperators(text, conditions, useFacets(), canReadContacts ? lookup.data : null);
  const filter = toFilter({ ...conditions, ...operators });
  const hasQuery = Object.keys(filter).length > 0;
  const [isSaving, setSaving] = useState(false);
  usePageTitle(t("common.search"));
  return (
    <>
      <PageHeader title={t("common.search")}>
        {hasQuery && isSavable(filter) && (
          <Button size="sm" icon={BookmarkPlus} onPress={() => setSaving(true)}>
            {t("inbox.views.save")}
          </Button>
        )}
      </PageHeader>
      <div className={styles.scroller}>
        <div className={styles.page}>
          <div className={styles.section}>
            <QueryField
              text={text}
              remaining={operators.text}
              onSearch={(next) => change({ text: next })}
              onFinish={() => change(operators)}
            />
            <div className={styles.filters}>
              <FilterChips showUnset filter={conditions} onChange={change} />
            </div>
          </div>
          {filter.text && canReadContacts && <ContactResults text={filter.text} />}
          {hasQuery ? (
            <ConversationResults filter={filter} actions={<SortMenu filter={filter} onChange={change} />} />
          ) : (
            <EmptyState icon={Search} title={t("search.start")} description={t("search.startHint")} />
          )}
        </div>
      </div>
      {isSaving && <ViewDialog draft={{ filter }} onClose={() => setSaving(false)} />}
    </>
  );
}
