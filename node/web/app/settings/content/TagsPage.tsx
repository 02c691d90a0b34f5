import { useQuery } from "@tanstack/react-query";
import { Merge } from "lucide-react";
import { useState } from "react";
import { api, unwrap, useCan } from "@/data";
import { browserZone, datesOf } from "@/data/period";
import { type Item, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import type { Summary } from "@/reports/model";
import { Badge, Card, Checkbox, MenuItem, TextField } from "@/ui";
import { descriptionColumn } from "./columns";
import { MergeTagDialog } from "./MergeTagDialog";

/** Returns the number of conversations of the last 30 days by tag, once it is known. */
function useUsage(): Map<string, number> | undefined {
  const time_zone = browserZone();
  const query = { report: "tags", compare: "none", time_zone, ...datesOf("30d", time_zone) } as const;
  return (
    useQuery({
      queryKey: ["reports", "tag-usage", query],
      async queryFn({ signal }) {
        const summary = (await unwrap(api.GET("/v1/reports/summary", { params: { query }, signal }))) as Summary;
        const column = summary.metrics.findIndex(({ key }) => key === "created");
        // A count that is too low could get a tag deleted.
        if (summary.incomplete) return null;
        return new Map(summary.rows.map(({ key, values }) => [key, values[column]?.conversations ?? 0]));
      },
      enabled: useCan("reports:read"),
    }).data ?? undefined
  );
}

export function TagsPage() {
  const usage = useUsage();
  const usageColumn = {
    label: t("settings.usage"),
    cell: ({ name }: Item<"tag">) => usage && t("resources.tag.usage.count", { count: usage.get(name) ?? 0 }),
  };
  const canCount = useCan("reports:read");
  const [merged, setMerged] = useState<Item<"tag">>();
  const canMerge = useCan("conversations:read");
  return (
    <>
      <ResourcePage
        kind="tag"
        newLabel={t("resources.tag.new")}
        initial={{}}
        columns={[
          descriptionColumn(),
          ...(canCount ? [usageColumn] : []),
          {
            label: t("resources.status"),
            cell: ({ resource }) =>
              resource.archived ? (
                <Badge>{t("schema.archived")}</Badge>
              ) : (
                <Badge tone="success">{t("resources.active")}</Badge>
              ),
            isCompact: true,
          },
        ]}
        menuItems={(tag) =>
          canMerge && (
            <MenuItem icon={Merge} onAction={() => setMerged(tag)}>
              {t("resources.tag.merge")}
            </MenuItem>
          )
        }
        deleteEffect={() => t("resources.tag.delete")}
      >
        {({ form, nameField, saved }) => (
          <Card>
            {nameField}
            <TextField
              label={t("schema.description")}
              description={t("resources.tag.descriptionHint")}
              {...form.text("description")}
            />
            {saved && (
              <Checkbox description={t("resources.tag.archivedHint")} {...form.flag("archived")}>
                {t("schema.archived")}
              </Checkbox>
            )}
          </Card>
        )}
      </ResourcePage>
      {merged && <MergeTagDialog tag={merged} onClose={() => setMerged(undefined)} />}
    </>
  );
}
