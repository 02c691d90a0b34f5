import { SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { LinkButton } from "@/ui";
import { CalibrationScreen, CalibrationStatus } from "./CalibrationScreen";
import { ConversationTable, useListLocation } from "./lists";
import { formatShare } from "./model";
import { useCalibrations } from "./queries";

function CalibrationList() {
  return (
    <SettingsPage wide>
      <ConversationTable
        result={useCalibrations()}
        rowsOf={(page) => page.calibrations}
        columns={[
          { label: t("quality.status"), cell: (calibration) => <CalibrationStatus calibration={calibration} /> },
          {
            label: t("quality.agreement"),
            cell: ({ result }) => (result ? formatShare(result.agreement) : "–"),
            isSecondary: true,
            isCompact: true,
          },
        ]}
        empty={{
          title: t("quality.empty.calibrations"),
          description: t("quality.empty.calibrations.hint"),
          action: <LinkButton href="/quality/conversations">{t("quality.pick")}</LinkButton>,
        }}
      />
    </SettingsPage>
  );
}

export function CalibrationsPage() {
  const { selected } = useListLocation();
  return selected ? <CalibrationScreen key={selected} id={selected} /> : <CalibrationList />;
}
