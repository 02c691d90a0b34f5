import type { Schemas } from "@kaiwa/sdk";
import type { UseQueryResult } from "@tanstack/react-query";
import { Link } from "react-aria-components";
import { locale, t } from "@/i18n";
import { Banner, Button } from "@/ui";
import reports from "../Reports.module.css";
import styles from "./Insights.module.css";

/** Says so if an analysis does not cover every conversation. */
export function Coverage({ result }: { result: UseQueryResult<{ coverage: Schemas["InsightCoverage"] }> }) {
  if (!result.data) return null;
  const { analyzed, total, timed_out, incomplete } = result.data.coverage;
  const action = timed_out && (
    <Button size="sm" isPending={result.isFetching} onPress={() => result.refetch()}>
      {t("insights.sample.more")}
    </Button>
  );
  return (
    <>
      {incomplete && <Banner tone="warning">{t("reports.incomplete")}</Banner>}
      {analyzed < total && (
        <Banner tone="info" action={action}>
          {t("insights.sample", { analyzed, total })}
        </Banner>
      )}
    </>
  );
}

export const methodOf = ({ model }: Schemas["InsightCoverage"]) => ({
  label: t("insights.method"),
  definition: model ? t("insights.method.model", { model }) : t("insights.method.words"),
});

export function Count({ value, href }: { value: number; href: string }) {
  if (!value) return <span className={reports.muted}>0</span>;
  return (
    <Link className={reports.number} href={href}>
      {value.toLocaleString(locale)}
    </Link>
  );
}

export function Examples({ questions }: { questions: string[] }) {
  return (
    <ul aria-label={t("insights.examples")} className={styles.examples}>
      {questions.map((question) => (
        <li key={question} dir="auto">
          {question}
        </li>
      ))}
    </ul>
  );
}
