import type { Schemas } from "@kaiwa/sdk";
import { ChartSpline, Plus, Upload } from "lucide-react";
import { useState } from "react";
import { Loaded } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, EmptyState, MenuItem } from "@/ui";
import { type Planning, PlanPage, WithPlanning } from "../plans/PlanPage";
import styles from "../plans/Plans.module.css";
import { PlanTabs } from "../plans/PlanTabs";
import { Warnings } from "../plans/service";
import { Accuracy } from "./Accuracy";
import { ForecastDialog } from "./ForecastDialog";
import { ForecastWeek } from "./ForecastWeek";
import { ImportDialog } from "./ImportDialog";
import { Outliers } from "./Outliers";
import { Outlook } from "./Outlook";
import { useAdjustments, useForecast } from "./queries";
import { useSeries } from "./useSeries";

export const ForecastPage = () => <WithPlanning step="forecast" page={Forecast} />;

function Forecast(planning: Planning) {
  const { week, plan, isBusy, canManage } = planning;
  const [dialog, setDialog] = useState<"new" | "update" | "import">();
  const close = () => setDialog(undefined);
  const forecast = useForecast(plan?.id);
  const adjustments = useAdjustments().data;
  const isStale = forecast.data && adjustments && forecast.data.adjustments_version < adjustments.version;
  const create = canManage && (
    <Button variant="primary" icon={Plus} isDisabled={isBusy} onPress={() => setDialog("new")}>
      {t("planning.forecast.new")}
    </Button>
  );
  const importItem = (
    <MenuItem icon={Upload} onAction={() => setDialog("import")}>
      {t("planning.import")}
    </MenuItem>
  );
  return (
    <PlanPage planning={planning} actions={create} menuItems={importItem}>
      {isStale && !isBusy && (
        <Banner
          action={
            canManage && (
              <Button size="sm" onPress={() => setDialog("update")}>
                {t("planning.forecast.update")}
              </Button>
            )
          }
        >
          {t("planning.forecast.stale")}
        </Banner>
      )}
      {plan ? (
        <Loaded query={forecast}>{(view) => <Results view={view} week={week} />}</Loaded>
      ) : (
        <EmptyState
          className={styles.empty}
          icon={ChartSpline}
          tone="accent"
          title={t("planning.forecast.empty")}
          description={t("planning.forecast.emptyHint")}
          action={
            canManage && (
              <>
                <Button icon={Upload} onPress={() => setDialog("import")}>
                  {t("planning.import")}
                </Button>
                {create}
              </>
            )
          }
        />
      )}
      {dialog === "import" && <ImportDialog onClose={close} />}
      {dialog && dialog !== "import" && (
        <ForecastDialog week={week} previous={dialog === "update" ? plan : undefined} onClose={close} />
      )}
    </PlanPage>
  );
}

function Results({ view, week }: { view: Schemas["ForecastView"]; week: string }) {
  const { series, picker } = useSeries(view.series, ({ days }) => days.map(({ contacts }) => contacts.expected));
  if (!series) return null;
  const outliers = view.series.flatMap(({ queue, channel, outliers }) =>
    outliers.map((day) => ({ ...day, queue, channel })),
  );
  const shared = { view, series, picker };
  return (
    <>
      <Warnings warnings={view.warnings} />
      <PlanTabs
        tabs={[
          { id: "week", label: t("planning.overview"), content: <ForecastWeek {...shared} week={week} /> },
          { id: "outlook", label: t("planning.outlook"), content: <Outlook {...shared} /> },
          { id: "accuracy", label: t("planning.accuracy"), content: <Accuracy {...shared} /> },
          {
            id: "outliers",
            label: t("planning.outliers"),
            count: outliers.length,
            content: <Outliers outliers={outliers} />,
          },
        ]}
      />
    </>
  );
}
