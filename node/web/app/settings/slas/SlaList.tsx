import { ArrowDown, ArrowUp } from "lucide-react";
import { useConditionText } from "@/conditions";
import { type Column, Excerpt, Hint, ItemTable, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { EmptyState, formatDuration, IconButton } from "@/ui";
import { slaName, usePolicyDraft } from "../policy";
import styles from "../policy/Policy.module.css";
import { HOUR_MS, MAIN_METRICS, OTHER_METRICS, type Sla } from "./model";

/** Avoids days, which could be taken for working days. */
function formatTarget(target?: number | null): string {
  if (!target) return "–";
  return target < 24 * HOUR_MS ? formatDuration(target) : t("ui.unit.hour", { count: +(target / HOUR_MS).toFixed(1) });
}

function Name({ sla, hours = t("slas.always") }: { sla: Sla; hours?: string }) {
  const conditions = useConditionText(sla.conditions) || t("slas.all");
  return (
    <>
      {slaName(sla)}
      <Excerpt>
        {conditions} · {hours}
      </Excerpt>
    </>
  );
}

/** The SLA policies in evaluation order. */
export function SlaList() {
  const { base, icon } = usePageLocation();
  const { policy, form, canEdit } = usePolicyDraft();
  const { slas, calendars } = policy;

  function arrows(sla: Sla) {
    const index = slas.indexOf(sla);
    const move = (by: number) => form.patch({ slas: slas.toSpliced(index, 1).toSpliced(index + by, 0, sla) });
    return (
      <div className={styles.rowActions}>
        <IconButton
          size="sm"
          icon={ArrowUp}
          label={t("policy.moveUp")}
          isDisabled={index === 0}
          onPress={() => move(-1)}
        />
        <IconButton
          size="sm"
          icon={ArrowDown}
          label={t("policy.moveDown")}
          isDisabled={index === slas.length - 1}
          onPress={() => move(1)}
        />
      </div>
    );
  }
  const metrics = [...MAIN_METRICS, ...OTHER_METRICS.filter((metric) => slas.some((sla) => sla[`${metric}_ms`]))];
  const columns: Column<Sla>[] = [
    { label: t("panel.sla.policy"), cell: (sla) => <Name sla={sla} hours={calendars[sla.calendar ?? ""]?.name} /> },
    ...metrics.map((metric) => ({
      label: t(`conversation.sla.${metric}`),
      cell: (sla: Sla) => formatTarget(sla[`${metric}_ms`]),
      isSecondary: true,
      isCompact: true,
    })),
  ];
  if (canEdit && slas.length > 1) columns.push({ label: "", cell: arrows, isCompact: true });
  // A key that follows the policy keeps the focus on it as it moves. Names can repeat in a draft.
  const keyOf = (sla: Sla) => (slas.find(({ name }) => name === sla.name) === sla ? `:${sla.name}` : slas.indexOf(sla));
  return (
    <>
      <ItemTable
        label={t("settings.page.slas")}
        items={slas}
        rowKey={keyOf}
        href={(sla) => `${base}/${slas.indexOf(sla)}`}
        columns={columns}
        empty={<EmptyState icon={icon} title={t("slas.empty")} description={t("slas.emptyHint")} />}
      />
      {slas.length > 0 && <Hint>{t("slas.order")}</Hint>}
    </>
  );
}
