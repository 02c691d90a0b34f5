import { Lock } from "lucide-react";
import { useAdministrators } from "@/data";
import { t } from "@/i18n";
import { EmptyState } from "@/ui";

/** Replaces a page that the user may not open, and says who can change that. */
export function ForbiddenPage() {
  const names = useAdministrators();
  return (
    <EmptyState icon={Lock} title={t("settings.forbidden")} description={t("settings.forbidden.hint", { names })} />
  );
}
