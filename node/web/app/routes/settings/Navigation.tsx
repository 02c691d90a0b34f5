import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { Link, useFilter } from "react-aria-components";
import { t } from "@/i18n";
import styles from "@/navigation/AreaLayout.module.css";
import { useCommands } from "@/navigation/commands";
import { SearchField } from "@/ui";
import type { PAGES, Page } from "./pages";

interface NavigationProps {
  area: keyof typeof PAGES;
  pages: Page[];
  current?: Page;
}

const titleOf = ({ id }: Page) => t(`settings.page.${id}`);

function keepVisible(link: HTMLElement | null) {
  link?.scrollIntoView({ block: "nearest" });
}

/** The pages of an area in groups. The search also matches their descriptions, and Enter opens the best match. */
export function Navigation({ area, pages, current }: NavigationProps) {
  const navigate = useNavigate();
  const [search, setSearch] = useState("");
  const { contains } = useFilter({ sensitivity: "base" });
  const title = t(`shell.nav.${area}`);
  const pathOf = ({ id }: Page) => `/${area}/${id}`;
  const matches = (text: string) => search.split(/\s+/).every((word) => contains(text, word));
  const found = pages.filter((page) => matches(`${titleOf(page)} ${t(`settings.about.${page.id}`)}`));
  const best = found.find((page) => matches(titleOf(page))) ?? found[0];
  const Heading = current ? "h2" : "h1";
  useCommands(
    pages.map((page) => ({
      id: `go.${area}.${page.id}`,
      label: t("shell.goTo", { page: titleOf(page) }),
      group: title,
      icon: page.icon,
      run: () => navigate({ href: pathOf(page) }),
    })),
  );

  return (
    <nav aria-label={title} className={styles.nav}>
      <Heading className={styles.title}>{title}</Heading>
      <SearchField
        aria-label={t("settings.find")}
        placeholder={t("settings.find")}
        size="sm"
        className={styles.search}
        value={search}
        onChange={setSearch}
        onSubmit={() => best && navigate({ href: pathOf(best) })}
      />
      <div className={styles.groups}>
        {[...Map.groupBy(found, ({ group }) => group)].map(([group, members]) => (
          <div key={group}>
            <h2 className={styles.group}>{t(`settings.group.${group}`)}</h2>
            {members.map((page) => (
              <Link
                key={page.id}
                ref={page === current ? keepVisible : undefined}
                href={pathOf(page)}
                aria-current={page === current ? "page" : undefined}
                className={styles.link}
                onHoverStart={page.component.preload}
              >
                <page.icon />
                <span className="truncate">{titleOf(page)}</span>
              </Link>
            ))}
          </div>
        ))}
        {!found.length && <p className={styles.group}>{t("common.noResults")}</p>}
      </div>
    </nav>
  );
}
