import { useLocation, useNavigate } from "@tanstack/react-router";
import { Link } from "react-aria-components";
import { useIsListed, useSession } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { destinationsFor } from "@/navigation/destinations";
import { usePageTitle } from "@/ui";
import styles from "./AppShell.module.css";

/** The tab bar of a phone scrolls if the user has many areas. */
function reveal(link: HTMLElement | null) {
  // `scrollIntoView` would also move the point that the Tab key starts from.
  link?.parentElement?.scrollTo({ left: link.offsetLeft - innerWidth / 2 });
}

/** The links to the areas that the user may open: a rail on a desktop, and a tab bar on a phone. */
export function NavigationRail() {
  const navigate = useNavigate();
  const isListed = useIsListed();
  const section = useLocation({ select: ({ pathname }) => pathname.split("/")[1] ?? "" });
  const destinations = destinationsFor(useSession().permissions).filter(
    (one) => isListed(one) || one.sections.includes(section),
  );
  const current = destinations.find(({ sections }) => sections.includes(section))?.id;
  usePageTitle(current && t(`shell.nav.${current}`));
  useCommands(
    destinations.map(({ id, href, icon, shortcut }) => ({
      id: `go.${id}`,
      label: t("shell.goTo", { page: t(`shell.nav.${id}`) }),
      group: t("shell.group.navigation"),
      icon,
      shortcut,
      run: () => navigate({ href }),
    })),
  );

  return (
    <nav aria-label={t("shell.nav")} className={styles.rail}>
      {destinations.map(({ id, href, icon: Icon }) => (
        <Link
          key={id}
          ref={id === current ? reveal : undefined}
          href={href}
          className={styles.destination}
          data-area={id}
          aria-current={id === current ? "page" : undefined}
        >
          <span className={styles.glyph}>
            <Icon size={18} />
          </span>
          {t(`shell.nav.${id}`)}
        </Link>
      ))}
    </nav>
  );
}
