import { FileUp } from "lucide-react";
import { useState } from "react";
import { FileTrigger } from "react-aria-components";
import { detectEncoding, isWorkbook } from "@/contacts/import/csv";
import { api, unwrap } from "@/data";
import { Actions, FieldRow, Hint, refreshSettings } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { TimeZoneField } from "@/forms/TimeZoneField";
import { t } from "@/i18n";
import { Banner, Button, toast } from "@/ui";
import { ChannelField, QueueNameField } from "../plans/fields";
import styles from "../plans/Plans.module.css";
import { useSettings } from "../plans/queries";

const SAMPLE = `start,queue,channel,contacts,handle_seconds
2026-03-02 09:00,Support,web_chat,42,310
2026-03-02 09:30,Support,web_chat,51,295`;

export function ImportDialog({ onClose }: { onClose: () => void }) {
  const planningZone = useSettings().data?.settings.time_zone;
  /** A spreadsheet has no `csv`. */
  const [file, setFile] = useState<{ name: string; csv?: string }>();
  const [queue, setQueue] = useState<string>();
  const [channel, setChannel] = useState<string | undefined>("voice");
  const [zone, setZone] = useState<string>();
  const header = file?.csv?.split("\n", 1)[0];
  const lacks = (column: RegExp) => header !== undefined && !column.test(header);

  async function choose(chosen: File | undefined) {
    if (!chosen) return;
    const bytes = new Uint8Array(await chosen.arrayBuffer());
    setFile({
      name: chosen.name,
      csv: isWorkbook(bytes) ? undefined : new TextDecoder(detectEncoding(bytes)).decode(bytes),
    });
  }

  async function submit() {
    const body = { csv: file?.csv ?? "", queue, channel, time_zone: zone };
    await unwrap(api.POST("/v1/workforce/history/import", { body }));
    await refreshSettings();
    toast.success(t("planning.import.done"));
  }

  return (
    <FormDialog
      title={t("planning.import")}
      description={t("planning.import.hint")}
      submitLabel={t("planning.import.submit")}
      isDisabled={file?.csv === undefined}
      onSubmit={submit}
      onClose={onClose}
    >
      <pre className={styles.sample}>{SAMPLE}</pre>
      <Hint>{t("planning.import.log")}</Hint>
      <Actions>
        <FileTrigger acceptedFileTypes={[".csv", "text/csv"]} onSelect={(files) => choose(files?.[0])}>
          <Button icon={FileUp}>{t("planning.import.choose")}</Button>
        </FileTrigger>
        <span className="truncate">{file?.name}</span>
      </Actions>
      {file && file.csv === undefined && <Banner tone="danger">{t("planning.import.workbook")}</Banner>}
      <FieldRow>
        {lacks(/\bqueue\b/i) && <QueueNameField value={queue} onChange={setQueue} />}
        {lacks(/\bchannel\b/i) && <ChannelField value={channel} onChange={setChannel} />}
        <TimeZoneField label={t("planning.import.zone")} value={zone ?? planningZone} onChange={setZone} />
      </FieldRow>
    </FormDialog>
  );
}
