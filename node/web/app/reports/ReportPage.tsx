import { t } from "@/i18n";
import { Loaded, SettingsPage, useCanWrite } from "@/settings/kit";
import { Banner, LinkButton, Spinner } from "@/ui";
import { Breakdown } from "./Breakdown";
import { Comments } from "./Comments";
import { ConversationsSheet } from "./ConversationsSheet";
import type { Summary } from "./model";
import { useSummary } from "./queries";
import { Definitions, ExportMenu } from "./ReportActions";
import { Toolbar } from "./Toolbar";
import { Trend } from "./Trend";
import { useReportUrl } from "./useReportUrl";

export function ReportPage() {
  const { report, query } = useReportUrl();
  const result = useSummary(query);
  const actions = result.data && (
    <>
      {result.isPlaceholderData && <Spinner />}
      <Definitions summary={result.data} />
      <ExportMenu summary={result.data} />
    </>
  );
  return (
    <SettingsPage wide actions={actions}>
      <Toolbar summary={result.data} />
      <Loaded query={result}>
        {(summary) => (
          <>
            {summary.incomplete && <Banner tone="warning">{t("reports.incomplete")}</Banner>}
            <SetupHint summary={summary} />
            <Trend summary={summary} />
            <Breakdown summary={summary} />
            {report === "satisfaction" && <Comments />}
            <ConversationsSheet summary={summary} />
          </>
        )}
      </Loaded>
    </SettingsPage>
  );
}

const SETUP_PAGES = { business: "/reports/costs", sla: "/settings/slas", bots: "/automation/bots" };

/** Names the next step for a report that depends on a setting. */
function SetupHint({ summary }: { summary: Summary }) {
  const { report } = useReportUrl();
  const canWrite = useCanWrite("costs");
  if (report !== "business" && report !== "sla" && report !== "bots") return null;
  const isSetUp = report === "business" ? summary.metrics.some(({ key }) => key === "cost") : summary.rows.length > 0;
  if (isSetUp) return null;
  const action = canWrite && (
    <LinkButton size="sm" href={SETUP_PAGES[report]}>
      {t(`reports.setup.${report}.action`)}
    </LinkButton>
  );
  return (
    <Banner tone="info" action={action}>
      {t(`reports.setup.${report}`)}
    </Banner>
  );
}
