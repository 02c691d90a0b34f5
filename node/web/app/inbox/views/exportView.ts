import { saveFile } from "@/contacts/actions";
import { toCsv } from "@/contacts/import/csv";
import { api, customerName, displayName, referenceOf, unwrap } from "@/data";
import { t } from "@/i18n";
import { channelLabel, priorityLabel, statusLabel, toast } from "@/ui";
import type { Filter } from "../filters/filter";
import { fetchAll, SELECTION_MAX } from "../list/queries";

const isoTime = (unixMs?: number | null) => (unixMs ? new Date(unixMs).toISOString() : "");

/** Downloads the rows of a view, without their messages. Throws an `ApiError`. */
export async function exportView(name: string, filter: Filter): Promise<void> {
  // Unlike the list's route, this one is recorded in the audit log.
  const conversations = await fetchAll(filter, (params) =>
    unwrap(api.GET("/v1/view-export", { querySerializer: () => new URLSearchParams(params).toString() })),
  );
  const rows = conversations.map((row) => [
    String(row.number),
    row.subject ?? "",
    customerName(row),
    channelLabel(row.channel),
    row.status ? statusLabel(row.status) : "",
    row.priority == null ? "" : priorityLabel(row.priority),
    row.assignee_name ?? "",
    row.team ? displayName("team", row.team) : "",
    row.tags?.map((tag) => displayName("tag", tag)).join(", ") ?? "",
    isoTime(row.started_at_ms),
    isoTime(row.updated_at_ms),
    `${location.origin}/conversations/${referenceOf(row)}`,
  ]);
  saveFile(`${name}.csv`, toCsv([t("inbox.export.columns").split(","), ...rows]));
  if (rows.length >= SELECTION_MAX) toast(t("inbox.export.truncated", { count: rows.length }));
}
