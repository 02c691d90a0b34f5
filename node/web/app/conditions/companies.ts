import { useQueries } from "@tanstack/react-query";
import { api, keys, unwrap } from "@/data";
import { t } from "@/i18n";
import type { PickerItem } from "@/ui";

/** Returns the names of companies. A workspace can have too many to load them all. */
export function useCompanyChoices(ids: string[]): PickerItem[] {
  const distinct = [...new Set(ids)];
  const results = useQueries({
    queries: distinct.map((company) => ({
      queryKey: [...keys.settings, "company", company],
      queryFn: () => unwrap(api.GET("/v1/companies/{company}", { params: { path: { company } } })),
      staleTime: 300_000,
    })),
  });
  return distinct.map((id, index) => ({
    id,
    label: results[index]?.data?.name ?? (results[index]?.isPending ? "…" : t("common.unknown")),
  }));
}
