import { useBlocker } from "@tanstack/react-router";
import { Download, Upload } from "lucide-react";
import { useMemo, useState } from "react";
import { FileTrigger } from "react-aria-components";
import { saveFile, showError } from "@/contacts/actions";
import { detectEncoding, isWorkbook, toCsv } from "@/contacts/import/csv";
import { Actions, Excerpt, Hint, ItemTable } from "@/forms";
import { t } from "@/i18n";
import { Badge, Banner, Button, Dialog, Progress, TextField, toast } from "@/ui";
import { parseRecipients, type Row } from "./recipients";
import { useListSender } from "./sending";

const TONES = {
  sent: "success",
  failed: "danger",
  unknown: "warning",
  duplicate: undefined,
  ready: undefined,
} as const;

interface ListDialogProps {
  campaign: string;
  /** The variables of the campaign's templates. */
  variables: string[];
  isOpen: boolean;
  onClose: () => void;
}

/** Sends a campaign to a list from this tab. Keep it mounted, so that the results survive closing it. */
export function ListDialog({ campaign, variables, isOpen, onClose }: ListDialogProps) {
  const [text, setText] = useState("");
  const { rows, problem } = useMemo(() => parseRecipients(text, variables), [text, variables]);
  const { results, isRunning, pause, failure, start, stop, reset } = useListSender(campaign);
  useBlocker({ disabled: !isRunning, shouldBlockFn: () => true });

  const statusOf = (row: Row) => results[row.number]?.status ?? (row.isDuplicate ? "duplicate" : "ready");
  const countOf = (status: keyof typeof TONES) => rows.filter((row) => statusOf(row) === status).length;
  const remaining = rows.filter((row) => ["ready", "failed"].includes(statusOf(row)));
  const hasStarted = isRunning || Object.keys(results).length > 0;
  const total = rows.length - countOf("duplicate");
  const columns = ["address", ...variables].join(", ");

  async function load(file: File) {
    const bytes = new Uint8Array(await file.arrayBuffer());
    if (isWorkbook(bytes)) toast.error(t("outbound.list.workbook"));
    else setText(new TextDecoder(detectEncoding(bytes)).decode(bytes));
  }
  function download() {
    const names = [...new Set(rows.flatMap(({ recipient }) => Object.keys(recipient.values ?? {})))];
    const lines = rows.map((row) => {
      const { address, values, time_zone } = row.recipient;
      const outcome = [t(`outbound.list.${statusOf(row)}`), results[row.number]?.reason ?? ""];
      return [address, ...names.map((name) => values?.[name] ?? ""), time_zone ?? "", ...outcome];
    });
    saveFile(`${campaign}.csv`, toCsv([["address", ...names, "time_zone", "result", "reason"], ...lines]));
  }
  function startOver() {
    reset();
    setText("");
  }

  const footer = isRunning ? (
    <Button onPress={stop}>{t("outbound.list.stop")}</Button>
  ) : (
    <>
      {hasStarted && <Button onPress={startOver}>{t("outbound.list.new")}</Button>}
      {(!hasStarted || remaining.length > 0) && (
        <Button variant="primary" isDisabled={!remaining.length} onPress={() => start(remaining)}>
          {t(hasStarted ? "outbound.list.resume" : "outbound.list.submit", { count: remaining.length })}
        </Button>
      )}
    </>
  );
  return (
    <Dialog
      size="lg"
      title={t("outbound.send.list")}
      description={t("outbound.list.hint")}
      isOpen={isOpen}
      onOpenChange={() => (isRunning ? toast(t("outbound.list.stopFirst")) : onClose())}
      footer={footer}
    >
      {hasStarted ? (
        <>
          <Progress
            label={t("outbound.list.progress", { sent: countOf("sent"), failed: countOf("failed"), total })}
            value={total - countOf("ready")}
            maxValue={total}
          />
          {pause && pause !== "too_fast" && <Banner tone="warning">{t(`outbound.list.${pause}`)}</Banner>}
          {failure && <Banner tone="danger">{t("outbound.list.stopped", { reason: failure })}</Banner>}
          <Actions>
            <Button size="sm" icon={Download} onPress={download}>
              {t("outbound.list.download")}
            </Button>
            {pause === "too_fast" && <Hint>{t("outbound.list.too_fast")}</Hint>}
          </Actions>
        </>
      ) : (
        <>
          <TextField
            multiline
            autoFocus
            rows={5}
            spellCheck="false"
            label={t("outbound.list.recipients")}
            description={t("outbound.list.recipients.hint", { columns })}
            errorMessage={problem && t(`outbound.list.problem.${problem.code}`, { row: problem.row })}
            value={text}
            onChange={setText}
          />
          <Actions>
            <FileTrigger
              acceptedFileTypes={[".csv", ".tsv", ".txt"]}
              onSelect={(files) => files?.[0] && load(files[0]).catch(showError)}
            >
              <Button size="sm" icon={Upload}>
                {t("outbound.list.file")}
              </Button>
            </FileTrigger>
          </Actions>
        </>
      )}
      {rows.length > 0 && (
        <ItemTable
          label={t("outbound.list.recipients")}
          items={rows}
          rowKey={({ number }) => number}
          searchText={(row) => `${row.recipient.address} ${t(`outbound.list.${statusOf(row)}`)}`}
          columns={[
            {
              label: t("outbound.list.recipient"),
              cell: ({ recipient: { address, values } }) => (
                <>
                  {address}
                  <Excerpt>{variables.map((name) => `${name}: ${values?.[name] ?? "–"}`).join(" · ")}</Excerpt>
                </>
              ),
            },
            {
              label: t("outbound.list.result"),
              cell: (row) => (
                <>
                  <Badge tone={TONES[statusOf(row)]}>{t(`outbound.list.${statusOf(row)}`)}</Badge>
                  <Hint>{results[row.number]?.reason}</Hint>
                </>
              ),
            },
          ]}
        />
      )}
    </Dialog>
  );
}
