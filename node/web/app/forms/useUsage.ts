import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, unwrap, useCan } from "@/data";
import { t } from "@/i18n";
import type { Column } from "./ItemTable";

type Named = { name: string };

/** Returns a list's column of how often each item was used, and the order that the column's heading has chosen. */
export function useUsage(kind: "canned_response" | "macro") {
  const [direction, setDirection] = useState<"ascending" | "descending">();
  const enabled = useCan("reports:read");
  const { data } = useQuery({
    queryKey: ["reports", "usage", kind],
    queryFn: () => unwrap(api.GET("/v1/reports/usage", { params: { query: { kind } } })),
    staleTime: 0,
    enabled,
  });
  const uses = new Map(Object.entries(data?.uses ?? {}));
  const countOf = ({ name }: Named) => uses.get(name) ?? 0;
  const column: Column<Named> = {
    label: t("settings.usage"),
    cell: (item) => data && t("settings.usage.count", { count: countOf(item) }),
    sort: { direction, onPress: () => setDirection(direction === "descending" ? "ascending" : "descending") },
  };
  const sign = direction === "ascending" ? 1 : -1;
  return {
    columns: enabled ? [column] : [],
    sort: direction && ((a: Named, b: Named) => sign * (countOf(a) - countOf(b))),
  };
}
