import { useNavigate } from "@tanstack/react-router";
import { ArrowUpDown } from "lucide-react";
import { useState } from "react";
import { errorMessage, useCan } from "@/data";
import { changeResources, localized, refreshSettings, usePageLocation, useResourceList } from "@/forms";
import { locale, t } from "@/i18n";
import { LinkButton, toast, useIsPhone } from "@/ui";
import { inOrder } from "@/ui/order";
import { ReorderDialog } from "@/ui/ReorderDialog";
import { byPosition, newPositions, type Placed } from "./order";
import { placeArticle } from "./queries";

interface OrderDialogProps {
  title: string;
  /** The items of each group, in the order that they have without positions. */
  groups: { title?: string; items: (Placed & { title: string })[] }[];
  save: (changes: ReturnType<typeof newPositions>) => Promise<unknown>;
}

/** Returns the current page's URL with or without the parameter that opens the dialog. */
function useReorderUrl(isOpen: boolean): string {
  const { base, search } = usePageLocation();
  const next = new URLSearchParams(search);
  if (isOpen) next.set("reorder", "yes");
  else next.delete("reorder");
  return `${base}?${next}`;
}

/** Returns whether the URL asks for the dialog, as the button and the command menu do. */
export function useIsReordering(): boolean {
  const { search } = usePageLocation();
  return useCan("content:write") && search.has("reorder");
}

export function ReorderButton() {
  const href = useReorderUrl(true);
  const isPhone = useIsPhone();
  if (!useCan("content:write")) return null;
  return (
    <LinkButton icon={ArrowUpDown} href={href} aria-label={t("knowledge.reorder")}>
      {isPhone ? undefined : t("knowledge.reorder")}
    </LinkButton>
  );
}

/** Saves the order when it closes, because every change of a position is a new version. */
function OrderDialog({ title, groups, save }: OrderDialogProps) {
  const [ids, setIds] = useState<string[]>();
  const navigate = useNavigate();
  const href = useReorderUrl(false);
  const stored = groups.map((group) => ({ ...group, items: group.items.toSorted(byPosition) }));
  const shown = ids ? groups.map((group) => ({ ...group, items: inOrder(group.items, ids) })) : stored;
  async function close() {
    void navigate({ href, replace: true });
    const changes = ids ? stored.flatMap(({ items }) => newPositions(items, ids)) : [];
    if (!changes.length) return;
    try {
      await save(changes);
      toast.success(t("knowledge.reorder.saved"));
    } catch (error) {
      toast.error(t("knowledge.reorder.failed"), { description: errorMessage(error) });
    }
    await refreshSettings();
  }
  return (
    <ReorderDialog
      title={title}
      description={t("knowledge.reorder.hint")}
      groups={shown}
      onChange={setIds}
      onClose={close}
    />
  );
}

export function ReorderCategories() {
  const { data } = useResourceList("article_category");
  if (!data) return null;
  const items = data.map(({ name, resource }) => ({
    id: name,
    title: localized(resource.title),
    position: resource.position,
  }));
  const save: OrderDialogProps["save"] = (changes) => {
    const positions = new Map(changes);
    return changeResources(
      data
        .filter(({ name }) => positions.has(name))
        .map(({ name, resource, version }) => ({
          kind: "article_category",
          name,
          resource: { ...resource, position: positions.get(name) },
          expected_version: version,
        })),
    );
  };
  return <OrderDialog title={t("knowledge.reorder.categories")} groups={[{ items }]} save={save} />;
}

/** Reorders the public articles of one category, or of each. */
export function ReorderArticles({ category }: { category?: string }) {
  const categories = useResourceList("article_category").data;
  const { data } = useResourceList("article");
  if (!data || !categories) return null;
  const headings = [
    ...categories
      .toSorted((a, b) => byPosition(a.resource, b.resource))
      .map(({ name, resource }) => ({ name, title: localized(resource.title) })),
    { name: "", title: t("knowledge.category.none") },
  ];
  const groups = headings
    .filter(({ name }) => !category || name === category)
    .map(({ name, title }) => ({
      title,
      items: data
        .filter(({ resource }) => !resource.internal && (resource.category ?? "") === name)
        .map(({ name, resource }) => ({ id: name, title: localized(resource.title), position: resource.position }))
        .sort((a, b) => a.title.localeCompare(b.title, locale)),
    }))
    .filter(({ items }) => items.length);
  const save: OrderDialogProps["save"] = async (changes) => {
    for (const [name, position] of changes) await placeArticle(name, position);
  };
  return <OrderDialog title={t("knowledge.reorder.articles")} groups={groups} save={save} />;
}
