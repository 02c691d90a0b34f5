import { useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Copy, Ellipsis, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";
import { defaultName, displayName, errorMessage, getSession, keys, labelOf, useCan } from "@/data";
import { t } from "@/i18n";
import { usePageLocation } from "@/navigation/location";
import { NotFoundPage } from "@/navigation/StatusPages";
import { Button, EmptyState, formatDateTime, IconButton, Menu, MenuItem, MenuTrigger, toast } from "@/ui";
import { DeleteDialog } from "./DeleteDialog";
import { type Describe, Diff, useDescribe } from "./Diff";
import { History, useAuthorName } from "./History";
import { Hint, Loaded } from "./layout";
import { displayNameKey, renaming } from "./naming";
import { useCanWrite } from "./permissions";
import {
  changeResources,
  fetchVersions,
  type Item,
  type Kind,
  type Resource,
  type ResourceChange,
  type ResourceVersion,
} from "./resources";
import { type Confirmation, useConfirm } from "./useConfirm";
import { isEqual } from "./values";

/** What the history, the menu and the editor of a resource share. */
export interface ResourceOptions<K extends Kind> {
  kind: K;
  /** Says what deleting the resource does. `impact.ts` adds the numbers. */
  deleteEffect?: (item: Item<K>) => ReactNode;
  /** Returns a question to ask before a save, revert or restore, or before a deletion, where `next` is `null`. */
  confirm?: (next: Resource<K> | null, saved: Item<K> | undefined, name: string) => Promise<Confirmation | undefined>;
  /** Runs before a save, revert or restore. Resolves to the value to store, or to `undefined` if the user canceled. */
  review?: (next: Resource<K>, name: string) => Promise<Resource<K> | undefined>;
  describe?: Describe<Resource<K>>;
  /** Returns further items for the menu. */
  menuItems?: (item: Item<K>) => ReactNode;
}

/** The API never returns a secret's value, so an earlier version of one cannot be saved again. */
const isRestorable = (kind: Kind) => kind !== "secret";
const versionsKey = (kind: Kind, name: string) => [...keys.settings, "resource-versions", kind, name];
const showError = (error: unknown) => toast.error(errorMessage(error));

function useRestore<K extends Kind>({ kind, confirm, review }: ResourceOptions<K>, name: string, saved?: Item<K>) {
  const [dialog, ask] = useConfirm();
  async function restore(earlier: Resource<K>, names: ResourceChange[] = []): Promise<boolean> {
    const question = await confirm?.(earlier, saved, name);
    if (question && !(await ask(question))) return false;
    const resource = review ? await review(earlier, name) : earlier;
    if (!resource) return false;
    await changeResources(
      [{ kind, name, resource, expected_version: saved?.version ?? 0 }, ...names],
      t("settings.restored"),
    );
    toast.success(t("settings.restored"));
    return true;
  }
  return { dialog, restore, canRestore: useCanWrite(kind, saved?.resource) && isRestorable(kind) };
}

/** A resource and its display name after a change to either. */
type NamedVersion<K extends Kind> = ResourceVersion<K> & { label: string };

/** Returns the versions of a resource and of its display name as one history, newest first. They share a counter. */
async function fetchHistory<K extends Kind>(kind: K, name: string): Promise<NamedVersion<K>[]> {
  const canReadNames = getSession().permissions.includes("settings:read");
  const [versions, names] = await Promise.all([
    fetchVersions(kind, name),
    canReadNames ? fetchVersions("display_name", displayNameKey(kind, name)) : [],
  ]);
  const changes = new Map([...names, ...versions].map((change) => [change.version, change]));
  return [...changes.values()]
    .sort((a, b) => b.version - a.version)
    .flatMap((change) => {
      const isInEffect = ({ version }: { version: number }) => version <= change.version;
      const stored = versions.find(isInEffect);
      const label = names.find(isInEffect)?.resource?.text ?? defaultName(kind, name);
      return stored ? [{ ...change, resource: stored.resource, label }] : [];
    });
}

export function ResourceHistory<K extends Kind>(
  props: ResourceOptions<K> & { saved: Item<K>; onReverted?: () => void },
) {
  const { kind, saved, describe, onReverted } = props;
  const { dialog, restore, canRestore } = useRestore(props, saved.name, saved);
  const canWrite = useCanWrite(kind, saved.resource);
  const canReadNames = useCan("settings:read");
  const generic = useDescribe();
  const describeNamed = (version: NamedVersion<K>, withName: boolean): [string, string][] => [
    ...(withName ? [[t("common.name"), version.label] as [string, string]] : []),
    ...(version.resource ? (describe ?? generic)(version.resource) : []),
  ];
  const namesOf = ({ label }: NamedVersion<K>) =>
    canReadNames && label !== labelOf(kind, saved) ? [renaming(kind, saved.name, label)] : [];
  const differsOnlyInName = (version: NamedVersion<K>) =>
    namesOf(version).length > 0 && isEqual(version.resource, saved.resource);
  async function revert(version: NamedVersion<K>) {
    if (differsOnlyInName(version)) {
      await changeResources(namesOf(version), t("settings.restored"));
      toast.success(t("settings.restored"));
    } else if (!version.resource || !(await restore(version.resource, namesOf(version)))) return;
    onReverted?.();
  }
  return (
    <>
      <History
        queryKey={[...versionsKey(kind, saved.name), "named"]}
        load={() => fetchHistory(kind, saved.name)}
        renderChanges={(version, previous) =>
          version.resource ? (
            <Diff
              before={previous?.resource ? previous : undefined}
              after={version}
              describe={(one) => describeNamed(one, Boolean(previous?.resource))}
            />
          ) : (
            <Hint>{t("settings.history.deleted")}</Hint>
          )
        }
        canRevert={(version) => (canRestore && version.resource !== null) || (canWrite && differsOnlyInName(version))}
        onRevert={revert}
      />
      {dialog}
    </>
  );
}

export function ResourceMenu<K extends Kind>(props: ResourceOptions<K> & { saved: Item<K>; title: string }) {
  const { kind, saved, title, confirm, deleteEffect } = props;
  const { name, resource, version } = saved;
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const [question, setQuestion] = useState<Confirmation>();

  async function askToDelete() {
    const standard = {
      title: t("settings.delete", { name: title }),
      body: deleteEffect?.(saved),
      confirmLabel: t("common.delete"),
    };
    setQuestion((await confirm?.(null, saved, name)) ?? standard);
  }

  async function remove() {
    await changeResources([{ kind, name, expected_version: version }]);
    const undo = () => changeResources([{ kind, name, resource, expected_version: 0 }]).catch(showError);
    toast(t("settings.deleted", { name: title }), isRestorable(kind) ? { undo } : {});
    await navigate({ href: base, ignoreBlocker: true });
  }

  return (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          <MenuItem icon={Copy} href={`${base}/new?${new URLSearchParams({ copy: name })}`}>
            {t("settings.duplicate")}
          </MenuItem>
          {props.menuItems?.(saved)}
          <MenuItem icon={Trash2} isDanger onAction={() => askToDelete().catch(showError)}>
            {t("common.delete")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      {question && (
        <DeleteDialog
          title={question.title}
          confirmLabel={question.confirmLabel}
          target={{ kind, name }}
          onDelete={remove}
          onClose={() => setQuestion(undefined)}
        >
          {question.body}
        </DeleteDialog>
      )}
    </>
  );
}

/** Stands in for the editor of a resource that does not exist, and offers to restore its last version. */
export function DeletedResource<K extends Kind>(props: ResourceOptions<K> & { name: string }) {
  const { kind, name } = props;
  const query = useQuery({ queryKey: versionsKey(kind, name), queryFn: () => fetchVersions(kind, name), gcTime: 0 });
  const { dialog, restore, canRestore } = useRestore(props, name);
  const authorName = useAuthorName();
  return (
    <Loaded query={query}>
      {([deletion, previous]) => {
        const resource = previous?.resource;
        // The list is about to catch up with a resource that was just created.
        if (deletion?.resource) return null;
        if (!deletion || !resource) return <NotFoundPage />;
        return (
          <>
            <EmptyState
              icon={Trash2}
              title={t("settings.deleted", { name: displayName(kind, name) })}
              description={`${authorName(deletion.by)} · ${formatDateTime(deletion.at_ms)}`}
              action={
                canRestore && (
                  <Button onPress={() => restore(resource).catch(showError)}>{t("settings.restore")}</Button>
                )
              }
            />
            {dialog}
          </>
        );
      }}
    </Loaded>
  );
}
