import { attempt } from "@/conversation/operations";
import { setUnread } from "@/conversation/unread";
import { t } from "@/i18n";
import { toast } from "@/ui";
import type { Filter } from "../filters/filter";
import { fetchAll } from "../list/queries";

/** Marks the conversations of a list as read, including those that are not loaded. Throws an `ApiError`. */
export async function markAllRead(filter: Filter): Promise<void> {
  const unread = await fetchAll({ ...filter, unread: "true" });
  if (unread.length === 0) return void toast(t("inbox.views.nothingUnread"));
  await setUnread(unread, false);
  const undo = () => attempt(() => setUnread(unread, true));
  toast.success(t("inbox.done.markRead", { count: unread.length }), { undo });
}
