import { t } from "@/i18n";
import { Badge } from "@/ui";

export function StatusBadge({ isPublished, hasDraft }: { isPublished: boolean; hasDraft: boolean }) {
  if (!isPublished) return <Badge>{t("knowledge.status.draft")}</Badge>;
  return (
    <Badge tone={hasDraft ? "info" : "success"}>{t(`knowledge.status.${hasDraft ? "changed" : "published"}`)}</Badge>
  );
}
