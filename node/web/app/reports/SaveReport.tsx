import { SavePage } from "@/forms/SavedPages";
import { t } from "@/i18n";
import { useReportUrl } from "./useReportUrl";

export function SaveReport() {
  const path = useReportUrl().href({});
  return (
    <SavePage section="reports" path={path} title={t("reports.saved.add")} description={t("reports.saved.hint")} />
  );
}
