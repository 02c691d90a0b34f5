import type { Schemas } from "@kaiwa/sdk";
import { Upload } from "lucide-react";
import { useState } from "react";
import { FileTrigger } from "react-aria-components";
import { ItemTable } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Dialog, toast } from "@/ui";
import { dialError } from "./errors";
import { chunks, type ListRow, readList } from "./lists";

type Verdict = Schemas["CallListVerdict"];

interface ImportButtonProps {
  /** Adds up to 100 contacts, and returns a verdict for each. */
  add: (contacts: ListRow["contact"][]) => Promise<Verdict[]>;
  onDone: () => unknown;
}

/** Imports a file of phone numbers, and then shows each row that was left out. */
export function ImportButton({ add, onDone }: ImportButtonProps) {
  const [state, setState] = useState<{ total: number; done: (ListRow & { verdict?: Verdict })[]; error?: unknown }>();
  async function run(file: File) {
    const rows = readList(new Uint8Array(await file.arrayBuffer()));
    if (!rows?.length) return toast.error(t("dialer.import.unreadable"));
    const progress: NonNullable<typeof state> = { total: rows.length, done: [] };
    try {
      for (const chunk of chunks(rows, 100)) {
        setState({ ...progress });
        const verdicts = await add(chunk.map(({ contact }) => contact));
        progress.done = progress.done.concat(chunk.map((row, index) => ({ ...row, verdict: verdicts[index] })));
      }
    } catch (error) {
      progress.error = error;
    }
    setState(progress);
    onDone();
  }
  const skipped = state?.done.filter(({ verdict }) => verdict !== "added") ?? [];
  const isRunning = state && !state.error && state.done.length < state.total;
  return (
    <>
      <FileTrigger acceptedFileTypes={[".csv", ".txt"]} onSelect={(files) => files?.[0] && run(files[0])}>
        <Button icon={Upload}>{t("dialer.import")}</Button>
      </FileTrigger>
      {state && (
        <Dialog
          isOpen
          title={t("dialer.import")}
          onOpenChange={() => isRunning || setState(undefined)}
          footer={
            <Button slot="close" variant="primary" isPending={isRunning}>
              {t("common.done")}
            </Button>
          }
        >
          <p role="status">
            {t("dialer.import.count", { added: state.done.length - skipped.length, total: state.total })}
          </p>
          {Boolean(state.error) && (
            <Banner tone="danger" title={t("dialer.import.stopped")}>
              {dialError(state.error)}
            </Banner>
          )}
          {skipped.length > 0 && (
            <ItemTable
              label={t("dialer.import.skipped")}
              items={skipped}
              rowKey={({ row }) => row}
              columns={[
                { label: t("dialer.number"), cell: ({ contact }) => contact.number || "–" },
                { label: t("dialer.import.row"), cell: ({ row }) => row },
                {
                  label: t("dialer.import.skipped"),
                  cell: ({ verdict }) => verdict && verdict !== "added" && t(`dialer.verdict.${verdict}`),
                },
              ]}
            />
          )}
        </Dialog>
      )}
    </>
  );
}
