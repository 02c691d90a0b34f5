import type { UseQueryResult } from "@tanstack/react-query";
import { ArrowLeft, SearchX } from "lucide-react";
import type { ReactNode } from "react";
import { ApiError } from "@/data";
import { t } from "@/i18n";
import { EmptyState, ErrorState, LinkButton, PageHeader, SkeletonGrid, SkeletonRows, usePageTitle } from "@/ui";
import styles from "./Lists.module.css";
import profile from "./Profile.module.css";

interface RecordPageProps<Data> {
  list: "contacts" | "companies";
  query: UseQueryResult<Data>;
  title: (record: Data) => string;
  actions: (record: Data) => ReactNode;
  children: (record: Data) => ReactNode;
}

/** The frame of a contact's or company's page, with its loading, missing and failed states. */
export function RecordPage<Data>({ list, query, title, actions, children }: RecordPageProps<Data>) {
  const isMissing = query.error instanceof ApiError && query.error.status === 404;
  const record = isMissing ? undefined : query.data;
  const heading = record ? title(record) : t(list === "contacts" ? "contacts.contact" : "contacts.field.company");
  const back = t(`contacts.back.${list}`);
  usePageTitle(heading);

  function content() {
    if (record) return children(record);
    if (isMissing)
      return (
        <EmptyState
          icon={SearchX}
          title={t(`contacts.missing.${list}`)}
          description={t("directory.missingHint")}
          action={<LinkButton href={`/${list}`}>{back}</LinkButton>}
        />
      );
    return query.error ? (
      <ErrorState title={t(`contacts.error.${list}`)} error={query.error} onRetry={() => query.refetch()} />
    ) : (
      <div className={profile.layout}>
        <div className={profile.sidebar}>
          <SkeletonRows count={1} />
          <SkeletonGrid rows={4} />
        </div>
        <div className={profile.content}>
          <SkeletonRows count={4} />
        </div>
      </div>
    );
  }
  return (
    <div className={styles.page}>
      <PageHeader
        title={heading}
        start={<LinkButton href={`/${list}`} variant="ghost" size="sm" icon={ArrowLeft} aria-label={back} />}
      >
        {record && actions(record)}
      </PageHeader>
      {content()}
    </div>
  );
}
