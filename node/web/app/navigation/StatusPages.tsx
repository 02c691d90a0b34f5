import { ApiError } from "@kaiwa/sdk";
import { type ErrorComponentProps, useRouter } from "@tanstack/react-router";
import { Compass } from "lucide-react";
import { type ReactElement, useEffect } from "react";
import { t } from "@/i18n";
import { EmptyState, ErrorState, LinkButton, Spinner, usePageTitle } from "@/ui";
import styles from "./StatusPages.module.css";

const RETRY_MS = 5000;

export function LoadingPage(): ReactElement {
  return (
    <div className={styles.status}>
      <Spinner size={20} />
      <p className={styles.slow}>{t("shell.connecting")}</p>
    </div>
  );
}

export function NotFoundPage(): ReactElement {
  usePageTitle(t("shell.notFound"));
  return (
    <EmptyState
      icon={Compass}
      title={t("shell.notFound")}
      description={t("shell.notFoundHint")}
      action={
        <LinkButton href="/" variant="primary">
          {t("shell.home")}
        </LinkButton>
      }
    />
  );
}

/** Replaces a page that failed to load or render. It retries automatically during an outage. */
export function ErrorPage({ error, reset }: ErrorComponentProps): ReactElement {
  const router = useRouter();
  useEffect(() => {
    if (!(error instanceof ApiError && error.isTemporary)) return;
    const timer = setTimeout(() => router.invalidate(), RETRY_MS);
    return () => clearTimeout(timer);
  }, [error, router]);
  return (
    <div className={styles.status}>
      <ErrorState title={t("shell.pageFailed")} error={error} onRetry={() => router.invalidate().then(reset)} />
    </div>
  );
}
