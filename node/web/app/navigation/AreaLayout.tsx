import type { Permission } from "@kaiwa/sdk";
import { useMatch, useNavigate } from "@tanstack/react-router";
import type { LucideIcon } from "lucide-react";
import { type ComponentType, type ReactElement, type ReactNode, Suspense, useEffect } from "react";
import { Link } from "react-aria-components";
import { useSession } from "@/data";
import { type MessageKey, t } from "@/i18n";
import { ErrorBoundary, useIsPhone } from "@/ui";
import styles from "./AreaLayout.module.css";
import type { Destination } from "./destinations";
import { ForbiddenPage } from "./ForbiddenPage";
import { PageContext } from "./location";
import { LoadingPage, NotFoundPage } from "./StatusPages";

export interface AreaPage {
  /** The path segment after the area's. */
  id: string;
  title: MessageKey;
  description?: MessageKey;
  /** The heading above its link. */
  group: MessageKey;
  icon: LucideIcon;
  /** The user needs one of these. */
  needs: readonly Permission[];
  component: ComponentType;
}

interface AreaLayoutProps {
  area: Destination["id"];
  pages: readonly AreaPage[];
  /** The URL parameters that carry over from one page to another. */
  sharedParameters?: readonly string[];
  /** A banner above each page. */
  notice?: ReactNode;
}

/** The navigation and the current page of the route `/AREA/$`. A phone shows one of the two at a time. */
export function AreaLayout({ area, pages, sharedParameters = [], notice }: AreaLayoutProps): ReactElement {
  const match = useMatch({ strict: false });
  const [id, ...segments] = ((match.params as { _splat?: string })._splat ?? "").split("/").filter(Boolean);
  const search = new URLSearchParams(match.search as Record<string, string>);
  const shared = new URLSearchParams([...search].filter(([name]) => sharedParameters.includes(name)));
  const { permissions } = useSession();
  const navigate = useNavigate();
  const isPhone = useIsPhone();
  const allowed = pages.filter(({ needs }) => needs.some((permission) => permissions.includes(permission)));
  const page = pages.find((page) => page.id === id);
  const first = !id && !isPhone && allowed[0]?.id;
  useEffect(() => {
    if (first) void navigate({ href: `/${area}/${first}`, replace: true });
  }, [area, first, navigate]);

  function content() {
    if (page ? !allowed.includes(page) : !allowed.length) {
      return <ForbiddenPage />;
    }
    if (!page) return id && <NotFoundPage />;
    const location = {
      base: `/${area}/${page.id}`,
      segments,
      search,
      title: t(page.title),
      description: page.description && t(page.description),
      icon: page.icon,
    };
    return (
      <PageContext key={page.id} value={location}>
        <ErrorBoundary resetKey={match.pathname}>
          <Suspense fallback={<LoadingPage />}>
            <page.component />
          </Suspense>
        </ErrorBoundary>
      </PageContext>
    );
  }

  const Heading = page ? "h2" : "h1";
  return (
    <div data-toasts="end" className={styles.layout}>
      {allowed.length > 0 && !(isPhone && id) && (
        <nav aria-label={t(`shell.nav.${area}`)} className={styles.nav}>
          <Heading className={styles.title}>{t(`shell.nav.${area}`)}</Heading>
          <div className={styles.groups}>
            {[...Map.groupBy(allowed, ({ group }) => group)].map(([group, members]) => (
              <div key={group}>
                <h2 className={styles.group}>{t(group)}</h2>
                {members.map((member) => (
                  <Link
                    key={member.id}
                    href={`/${area}/${member.id}${shared.size ? `?${shared}` : ""}`}
                    aria-current={member === page ? "page" : undefined}
                    className={styles.link}
                  >
                    <member.icon />
                    <span className="truncate">{t(member.title)}</span>
                  </Link>
                ))}
              </div>
            ))}
          </div>
        </nav>
      )}
      <div className={styles.content}>
        {id && notice}
        {content()}
      </div>
    </div>
  );
}
