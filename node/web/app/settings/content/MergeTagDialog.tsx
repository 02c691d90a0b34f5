import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { errorMessage, labelOf, useAdministrators } from "@/data";
import { Hint, type Item, usePageLocation, useResourceList } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { locale, t } from "@/i18n";
import { Select, toast } from "@/ui";
import { mergeTag } from "./mergeTag";

/** A merge that left something behind. Its message is translated. */
class Unfinished extends Error {}

export function MergeTagDialog({ tag, onClose }: { tag: Item<"tag">; onClose: () => void }) {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const names = useAdministrators();
  const [into, setInto] = useState<string>();
  const [progress, setProgress] = useState<string>();
  const items = (useResourceList("tag").data ?? [])
    .filter(({ name, resource }) => name !== tag.name && !resource.archived)
    .map((other) => ({ id: other.name, label: labelOf("tag", other) }))
    .sort((a, b) => a.label.localeCompare(b.label, locale));
  const name = labelOf("tag", tag);

  async function merge() {
    if (!into) return;
    const { isDone, isArchived, failed, settings } = await mergeTag(tag, into, (done, total) =>
      setProgress(t("resources.tag.merge.progress", { done, total })),
    ).finally(() => setProgress(undefined));
    if (!isDone) {
      const list = settings.map((one) => one.title || one.name || t("resources.tag.merge.hidden")).join(", ");
      throw new Unfinished(
        failed ? t("resources.tag.merge.failed", { count: failed }) : t("resources.tag.merge.left", { list, names }),
      );
    }
    toast.success(t(isArchived ? "resources.tag.merge.archived" : "resources.tag.merge.done", { name }));
    await navigate({ href: base, ignoreBlocker: true });
  }

  return (
    <FormDialog
      title={t("resources.tag.merge.title", { name })}
      description={t("resources.tag.merge.effect")}
      submitLabel={t("resources.tag.merge.submit")}
      isDisabled={!into}
      onSubmit={merge}
      describeError={(error) => (error instanceof Unfinished ? error.message : errorMessage(error))}
      onClose={onClose}
    >
      <Select label={t("resources.tag.merge.into")} items={items} value={into} onChange={setInto} />
      <Hint>{t("resources.tag.merge.limits")}</Hint>
      <div role="status">{progress}</div>
    </FormDialog>
  );
}
