import { Merge } from "lucide-react";
import { useState } from "react";
import { useCan } from "@/data";
import { type Item, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, Checkbox, MenuItem, TextField } from "@/ui";
import { descriptionColumn } from "./columns";
import { MergeTagDialog } from "./MergeTagDialog";

export function TagsPage() {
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
