import { useQuery } from "@tanstack/react-query";
import { ChevronRight, LayoutDashboard } from "lucide-react";
import { type KeyboardEvent, type ReactNode, useEffect, useState } from "react";
import { Link } from "react-aria-components";
import { t } from "@/i18n";
import styles from "@/navigation/AreaLayout.module.css";
import { type Command, useCommandList } from "@/navigation/commands";
import { ErrorState, SearchField, SkeletonRows } from "@/ui";
import { type Area, GROUP_ICONS, type Page } from "./pages";
import { findCommands, finderQuery, fullFinderQuery } from "./search";
import { Results } from "./search/Results";
import { queryTerms } from "./search/terms";

interface NavigationProps {
  area: Area;
  pages: Page[];
  current?: Page;
  /** Replaces the list of pages. */
  children?: ReactNode;
}

function keepVisible(link: HTMLElement | null) {
  link?.scrollIntoView({ block: "nearest" });
}

/** Settings shows its areas, and the pages of one at a time. Automation has few enough pages to show them all. */
function PageList({ area, pages, current }: NavigationProps) {
  const links = (members: Page[]) =>
    members.map((page) => (
      <Link
        key={page.id}
        ref={page === current ? keepVisible : undefined}
        href={`/${area}/${page.id}`}
        aria-current={page === current ? "page" : undefined}
        className={styles.link}
        onHoverStart={page.component.preload}
      >
        {area === "automation" && <page.icon />}
        <span className="truncate">{t(`settings.page.${page.id}`)}</span>
      </Link>
    ));
  const groups = [...Map.groupBy(pages, ({ group }) => group)];
  if (area === "automation") {
    return groups.map(([group, members]) => (
      <div key={group}>
        <h2 className={styles.group}>{t(`settings.group.${group}`)}</h2>
        {links(members)}
      </div>
    ));
  }
  return (
    <>
      <Link href="/settings" aria-current={current ? undefined : "page"} className={styles.link}>
        <LayoutDashboard />
        {t("settings.overview")}
      </Link>
      {groups.map(([group, members]) => {
        const Icon = GROUP_ICONS[group] ?? LayoutDashboard;
        return (
          <details key={group} name="settings-area" open={group === current?.group} className={styles.area}>
            <summary className={styles.link}>
              <Icon />
              <span className="truncate">{t(`settings.group.${group}`)}</span>
              <ChevronRight size={14} />
            </summary>
            {links(members)}
          </details>
        );
      })}
    </>
  );
}

/** Moves between the search box and its results. */
function moveFocus(event: KeyboardEvent<HTMLElement>) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!step || event.nativeEvent.isComposing) return;
  const stops = [...event.currentTarget.querySelectorAll<HTMLElement>("input, button:not([tabindex='-1'])")];
  event.preventDefault();
  stops[stops.indexOf(event.target as HTMLElement) + step]?.focus();
}

/** The pages of an area, below the search of all settings. Enter opens the best match. */
export function Navigation({ children, ...props }: NavigationProps) {
  const [search, setSearch] = useState("");
  const [isWanted, setWanted] = useState(false);
  const [isSubmitted, setSubmitted] = useState(false);
  const finder = useQuery({ ...finderQuery(), enabled: isWanted });
  const text = search.trim();
  const full = useQuery({ ...fullFinderQuery(), enabled: text !== "" });
  const find = full.data ?? finder.data;
  // The theme and the language are in the user menu, which has commands for them.
  const preferences = useCommandList().filter(({ id, label }) => {
    const terms = queryTerms(label);
    return /^(theme|language)\./.test(id) && text.length > 1 && queryTerms(text).some((term) => terms.includes(term));
  });
  const results = text && find ? [...findCommands(find, text), ...preferences] : undefined;
  const title = t(`shell.nav.${props.area}`);
  const Heading = props.current || (props.area === "settings" && !children) ? "h2" : "h1";

  function choose(result: Command) {
    setSearch("");
    result.run();
  }
  // Enter may come before the index has loaded.
  useEffect(() => {
    if (!isSubmitted || !find || (text && full.isFetching)) return;
    setSubmitted(false);
    if (results?.[0]) choose(results[0]);
  });

  function content() {
    if (!text) return children ?? <PageList {...props} />;
    if (results) return <Results results={results} onChoose={choose} />;
    if (finder.error) return <ErrorState compact error={finder.error} onRetry={finder.refetch} />;
    return <SkeletonRows count={3} />;
  }

  return (
    <nav aria-label={title} className={styles.nav} onKeyDownCapture={text ? moveFocus : undefined}>
      <Heading className={styles.title}>{title}</Heading>
      <SearchField
        aria-label={t("settings.find")}
        placeholder={t("settings.find")}
        size="sm"
        className={styles.search}
        value={search}
        onFocus={() => setWanted(true)}
        onChange={setSearch}
        onSubmit={() => setSubmitted(true)}
      />
      <div className={styles.groups}>{content()}</div>
    </nav>
  );
}
