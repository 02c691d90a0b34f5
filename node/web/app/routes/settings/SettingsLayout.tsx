import { useMatch, useNavigate } from "@tanstack/react-router";
import { type ReactElement, Suspense, useEffect } from "react";
import { useAdministrators, useIsListed, useSession } from "@/data";
import { ModuleNotice, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import styles from "@/navigation/AreaLayout.module.css";
import { ForbiddenPage } from "@/navigation/ForbiddenPage";
import { PageContext } from "@/navigation/location";
import { LoadingPage, NotFoundPage } from "@/navigation/StatusPages";
import { useAccessReview } from "@/settings/security/accessReview";
import { Banner, ErrorBoundary, LinkButton, useIsPhone } from "@/ui";
import { Navigation } from "./Navigation";
import { Overview } from "./Overview";
import { allowedPages, isViewOnly, PAGES } from "./pages";

/** The navigation and the current page of Settings or Automation. A phone shows one of the two at a time. */
export function SettingsLayout(): ReactElement {
  // Unlike the location, the match does not change while another route is still loading.
  const match = useMatch({ strict: false });
  const area = match.pathname.startsWith("/automation") ? "automation" : "settings";
  const [id, ...segments] = ((match.params as { _splat?: string })._splat ?? "").split("/").filter(Boolean);
  const session = useSession();
  const names = useAdministrators();
  const navigate = useNavigate();
  const isPhone = useIsPhone();
  const toReview = useAccessReview().data?.items.length ?? 0;
  const allowed = allowedPages(area, session);
  const page = PAGES[area].find((page) => page.id === id);
  const isListed = useIsListed();
  const listed = allowed.filter((one) => one === page || isListed(one));
  const search = new URLSearchParams(match.search as Record<string, string>);
  // A link to a page that has moved from Automation to Settings still works.
  const hasMoved = !page && PAGES.settings.some((page) => page.id === id);
  const moved = hasMoved && `/settings/${[id, ...segments].join("/")}${search.size ? `?${search}` : ""}`;
  const first = area === "automation" && !id && !isPhone && allowed[0] && `/automation/${allowed[0].id}`;
  const redirect = moved || first;
  useEffect(() => {
    if (redirect) void navigate({ href: redirect, replace: true });
  }, [redirect, navigate]);
  const overview = area === "settings" && !id ? <Overview pages={listed} /> : undefined;

  function content() {
    if (page ? !allowed.includes(page) : !allowed.length) {
      return <ForbiddenPage />;
    }
    if (overview && !isPhone) {
      return (
        <SettingsPage title={t("settings.overview")} wide>
          {overview}
        </SettingsPage>
      );
    }
    if (!page) return id && !moved && <NotFoundPage />;
    const location = {
      base: `/${area}/${page.id}`,
      segments,
      search,
      title: t(`settings.page.${page.id}`),
      description: t(`settings.about.${page.id}`),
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

  return (
    <div data-toasts="end" className={styles.layout}>
      {allowed.length > 0 && !(isPhone && id) && (
        <Navigation key={area} area={area} pages={listed} current={page}>
          {isPhone ? overview : undefined}
        </Navigation>
      )}
      <div className={styles.content}>
        {toReview > 0 && id && id !== "access-review" && (
          <Banner
            tone="warning"
            className={styles.notice}
            action={
              <LinkButton size="sm" href="/settings/access-review">
                {t("settings.review.open")}
              </LinkButton>
            }
          >
            {t("settings.review.notice", { count: toReview })}
          </Banner>
        )}
        {page && allowed.includes(page) && isViewOnly(page, session) && (
          <Banner tone="neutral" className={styles.notice}>
            {t("settings.readOnly.ask", { names })}
          </Banner>
        )}
        <ModuleNotice module={page?.module} />
        {content()}
      </div>
    </div>
  );
}
