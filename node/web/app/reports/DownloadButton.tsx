import { useMutation } from "@tanstack/react-query";
import { Download } from "lucide-react";
import { saveFile } from "@/contacts/actions";
import { toCsv } from "@/contacts/import/csv";
import { errorMessage, useCan } from "@/data";
import { t } from "@/i18n";
import { Button, toast } from "@/ui";

const ROWS_MAX = 5000;

interface DownloadButtonProps<Row> {
  /** The file's name, without its extension. */
  name: string;
  fetchPage: (cursor?: string) => Promise<{ rows: Row[]; next?: string | null }>;
  /** Returns the headings, and then the cells of each row. */
  toTable: (rows: Row[]) => string[][];
}

/** Downloads all pages of a list as CSV. */
export function DownloadButton<Row>({ name, fetchPage, toTable }: DownloadButtonProps<Row>) {
  const download = useMutation({
    async mutationFn() {
      const all: Row[] = [];
      let cursor: string | undefined;
      do {
        const page = await fetchPage(cursor);
        all.push(...page.rows);
        cursor = page.next ?? undefined;
      } while (cursor && all.length < ROWS_MAX);
      saveFile(`${name}.csv`, toCsv(toTable(all)));
      if (cursor) toast(t("reports.download.truncated", { count: all.length }));
    },
    onError: (error) => toast.error(errorMessage(error)),
  });
  if (!useCan("data:export")) return null;
  return (
    <Button
      size="sm"
      icon={Download}
      className="no-print"
      isPending={download.isPending}
      onPress={() => download.mutate()}
    >
      {t("reports.download")}
    </Button>
  );
}

/** Returns a function that formats a time as spreadsheets read it, such as `2026-01-31 09:05:00`. */
export function spreadsheetTime(timeZone?: string): (unixMs: number) => string {
  return new Intl.DateTimeFormat("sv-SE", { dateStyle: "short", timeStyle: "medium", timeZone }).format;
}
