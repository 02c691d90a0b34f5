import { ArrowDownUp } from "lucide-react";
import { t } from "@/i18n";
import { Button, Menu, MenuItem, MenuTrigger } from "@/ui";
import type { Overrides } from "./filter";

const SORTS = [
  { id: "relevance", sort: "relevance", order: "" },
  { id: "activity", sort: "activity", order: "" },
  { id: "idle", sort: "activity", order: "asc" },
  { id: "waiting", sort: "waiting", order: "" },
  { id: "updated", sort: "updated", order: "" },
  { id: "newest", sort: "started", order: "" },
  { id: "oldest", sort: "started", order: "asc" },
  { id: "priority", sort: "priority", order: "" },
  { id: "sla", sort: "sla_due", order: "asc" },
  { id: "closed", sort: "closed", order: "" },
] as const;

export function SortMenu({ filter, onChange }: { filter: Overrides; onChange: (change: Overrides) => void }) {
  const direction = filter.order === "asc" ? "asc" : "";
  const current =
    SORTS.find(({ sort, order }) => sort === (filter.sort ?? "started") && order === direction)?.id ?? "custom";
  const choices = SORTS.filter(
    ({ id }) => (id !== "relevance" || filter.text) && (id !== "closed" || filter.status === "resolved"),
  );
  const label = t(`inbox.sort.${current}`);
  return (
    <MenuTrigger>
      <Button variant="ghost" size="sm" icon={ArrowDownUp} aria-label={t("inbox.sort.label", { label })}>
        {label}
      </Button>
      <Menu selectionMode="single" selectedKeys={[current]} placement="bottom end">
        {choices.map(({ id, sort, order }) => (
          <MenuItem key={id} id={id} onAction={() => onChange({ sort, order })}>
            {t(`inbox.sort.${id}`)}
          </MenuItem>
        ))}
      </Menu>
    </MenuTrigger>
  );
}
