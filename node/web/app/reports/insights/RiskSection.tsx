import { useQuery } from "@tanstack/react-query";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Section } from "@/ui";
import styles from "./Insights.module.css";
import { RiskBadge, RiskReasons } from "./risk";

interface RiskSectionProps {
  customer: string;
  hidesLow?: boolean;
  /** By default, the risk is fetched whenever it is shown. */
  caching?: { staleTime: number };
}

/** A contact's churn risk, for a side panel. It is absent while there is nothing to show, and needs the `insights` catalog. */
export function RiskSection({ customer, hidesLow, caching }: RiskSectionProps) {
  const { data } = useQuery({
    queryKey: ["churn-risk", customer],
    queryFn: ({ signal }) =>
      unwrap(api.GET("/v1/contacts/{customer}/churn-risk", { params: { path: { customer } }, signal })),
    staleTime: 0,
    ...caching,
  });
  if (!data?.risk.reasons.length || (hidesLow && data.risk.level === "low")) return null;
  return (
    <Section title={t("insights.risk.score")} action={<RiskBadge risk={data.risk} />}>
      <RiskReasons risk={data.risk} />
      {data.incomplete && <p className={styles.note}>{t("insights.risk.incomplete")}</p>}
    </Section>
  );
}
