import { useMutation } from "@tanstack/react-query";
import { BookOpen, CalendarClock, ChartLine, Code, Download, Printer, Table2 } from "lucide-react";
import { useState } from "react";
import { saveFile } from "@/contacts/actions";
import { apiFetch, errorMessage, nextStep, useCan } from "@/data";
import { CopyField, useCanWrite } from "@/forms";
import { t } from "@/i18n";
import {
  Button,
  Dialog,
  IconButton,
  Menu,
  MenuItem,
  MenuSeparator,
  MenuTrigger,
  printPage,
  Sheet,
  toast,
  useIsPhone,
} from "@/ui";
import type { Summary } from "./model";
import { reportLanguage } from "./queries";
import styles from "./Reports.module.css";
import { toSearch, useReportUrl } from "./useReportUrl";

export function Definitions({ terms }: { terms: { label: string; definition: string }[] }) {
  const [isOpen, setOpen] = useState(false);
  const title = t("reports.definitions");
  const trigger = { icon: BookOpen, onPress: () => setOpen(true) };
  const isPhone = useIsPhone();
  return (
    <>
      {isPhone ? (
        <IconButton {...trigger} label={title} />
      ) : (
        <Button {...trigger} variant="ghost">
          {title}
        </Button>
      )}
      <Sheet title={title} className={styles.sheet} isOpen={isOpen} onOpenChange={setOpen}>
        <dl tabIndex={0} className={styles.definitions}>
          {terms.map(({ label, definition }) => (
            <div key={label}>
              <dt>{label}</dt>
              <dd>{definition}</dd>
            </div>
          ))}
        </dl>
      </Sheet>
    </>
  );
}

export function ExportMenu({ summary }: { summary: Summary }) {
  const { report, ranking, query } = useReportUrl();
  const canSchedule = useCanWrite("report_schedule");
  const canExportRows = useCan("data:export") || !ranking;
  const [showsApi, setShowsApi] = useState(false);
  const pathOf = (format: string) => `/v1/reports/summary?${toSearch({ ...query, ...reportLanguage, format })}`;
  const download = useMutation({
    mutationFn: async (format: "csv" | "series_csv") => {
      const content = await (await apiFetch(pathOf(format))).blob();
      saveFile(
        `${ranking ?? report}${format === "csv" ? "" : `_by_${summary.interval}`}_${query.from}_${query.to}.csv`,
        content,
      );
    },
    onError: (error) => toast.error(errorMessage(error)),
  });
  return (
    <>
      <MenuTrigger>
        <Button icon={Download} isPending={download.isPending}>
          {t("reports.export")}
        </Button>
        <Menu placement="bottom end" disabledKeys={summary.incomplete ? ["rows", "series"] : []}>
          <MenuItem
            id="rows"
            icon={Table2}
            onAction={() =>
              canExportRows ? download.mutate("csv") : toast(t("reports.export.forbidden", { next: nextStep() }))
            }
          >
            {t("reports.export.rows")}
          </MenuItem>
          <MenuItem id="series" icon={ChartLine} onAction={() => download.mutate("series_csv")}>
            {t("reports.export.series")}
          </MenuItem>
          <MenuItem id="print" icon={Printer} onAction={() => printPage()}>
            {t("ui.print")}
          </MenuItem>
          <MenuSeparator />
          {ranking ? null : canSchedule ? (
            <MenuItem id="schedule" icon={CalendarClock} href={`/reports/schedules/new?${toSearch(query)}`}>
              {t("reports.export.schedule")}
            </MenuItem>
          ) : (
            <MenuItem
              id="schedule"
              icon={CalendarClock}
              onAction={() => toast(t("reports.schedule.forbidden", { next: nextStep() }))}
            >
              {t("reports.export.schedule")}
            </MenuItem>
          )}
          <MenuItem id="api" icon={Code} onAction={() => setShowsApi(true)}>
            {t("reports.export.api")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      <Dialog
        title={t("reports.export.api")}
        description={t("reports.export.api.hint")}
        isOpen={showsApi}
        onOpenChange={setShowsApi}
      >
        <CopyField
          label={t("reports.export.command")}
          value={`curl -H "Authorization: Bearer $KAIWA_API_KEY" '${location.origin}${pathOf("csv")}'`}
        />
      </Dialog>
    </>
  );
}
