import { Link, Outlet } from "@tanstack/react-router";
import { ArrowLeft, ExternalLink, Mail } from "lucide-react";
import type { ReactElement, ReactNode } from "react";
import { t } from "@/i18n";
import { openConsole } from "@/shell/NavigationRail";
import { LinkButton, PageHeader, usePageTitle } from "@/ui";
import styles from "./Settings.module.css";

/** The navigation around all settings pages. */
export function SettingsLayout(): ReactElement {
  return (
    <div className={styles.layout}>
      <nav aria-label={t("shell.nav.settings")} className={styles.nav}>
        <h2>{t("shell.nav.settings")}</h2>
        <Link to="/settings/email">
          <Mail />
          {t("shell.settings.email")}
        </Link>
        <a
          href="/admin"
          title={t("shell.newTab")}
          onClick={(event) => {
            event.preventDefault();
            openConsole("/admin");
          }}
        >
          <ExternalLink />
          {t("shell.settings.console")}
        </a>
      </nav>
      <div className={styles.content}>
        <Outlet />
      </div>
    </div>
  );
}

interface SettingsPageProps {
  title: string;
  /** The path of the parent page. */
  back?: string;
  actions?: ReactNode;
  children: ReactNode;
}

/** A header above a scrolling column of cards. */
export function SettingsPage({ title, back, actions, children }: SettingsPageProps) {
  usePageTitle(title);
  const start = back && (
    <LinkButton href={back} variant="ghost" size="sm" icon={ArrowLeft} aria-label={t("common.back")} />
  );
  return (
    <>
      <PageHeader title={title} start={start}>
        {actions}
      </PageHeader>
      <div className={styles.page}>{children}</div>
    </>
  );
}
