import { useNavigate } from "@tanstack/react-router";
import { type ReactNode, useRef, useState } from "react";
import { displayName, labelOf, useDirectory } from "@/data";
import { t } from "@/i18n";
import { editPath, usePageLocation } from "@/navigation/location";
import { Badge, TextField } from "@/ui";
import { Loaded, SettingsPage } from "./layout";
import { DISPLAY_NAME_MAX, deriveName, displayNameError, isNotEnabled, naming, renaming } from "./naming";
import { useCanWrite } from "./permissions";
import { DeletedResource, ResourceHistory, ResourceMenu, type ResourceOptions } from "./ResourceActions";
import { changeResources, type Item, type Kind, type Resource, useResourceList } from "./resources";
import { SecretsContext, type StagedSecrets } from "./SecretField";
import { SettingsForm } from "./SettingsForm";
import { saveResource } from "./saveResource";
import type { Scope } from "./scope";
import { startersOf } from "./starters";
import { useConfirm } from "./useConfirm";
import { type FormOptions, type FormState, useForm } from "./useForm";
import { isEqual, uniqueName } from "./values";

export interface EditorProps<K extends Kind> {
  form: FormState<Resource<K>>;
  /** The permanent name. For a new resource, it follows what is typed. */
  name: string;
  /** The field for the name that people see. */
  nameField: ReactNode;
  /** `undefined` for a new resource. */
  saved: Item<K> | undefined;
}

export interface ResourceEditorProps<K extends Kind> extends ResourceOptions<K> {
  /** Omitted to create a resource. */
  name?: string;
  /** Such as "New tag". */
  newLabel: string;
  nameLabel?: string;
  nameHint?: string;
  initial: Partial<Resource<K>> | ((search: URLSearchParams) => Partial<Resource<K>>);
  /** Returns the title to show instead of the name. A new resource without a name is named after it. */
  titleOf?: (resource: Resource<K>) => string | undefined;
  /** Names a new resource whose title is unsuitable for that. */
  generateName?: () => string;
  /** Permanent names that a new resource cannot have. */
  reservedNames?: string[];
  validate?: FormOptions<Resource<K>>["validate"];
  afterSave?: (name: string, value: Resource<K>) => Promise<unknown>;
  /** Opens a created resource instead of the list. */
  stayOnCreate?: boolean;
  /** Returns another page to open after a resource is created, such as the next step of a wizard. */
  createdPath?: (name: string, value: Resource<K>) => string;
  /** Content beside the form. */
  aside?: (props: EditorProps<K>) => ReactNode;
  /** Content below the form. */
  footer?: (props: EditorProps<K>) => ReactNode;
  children: (props: EditorProps<K>) => ReactNode;
}

/** The page that creates or edits one resource. */
export function ResourceEditor<K extends Kind>(props: ResourceEditorProps<K>) {
  const { kind, name, newLabel } = props;
  const { base } = usePageLocation();
  const query = useResourceList(kind);
  const saved = query.data?.find((item) => item.name === name);
  if (query.data && (saved || !name)) return <Editor<K> {...props} items={query.data} saved={saved} />;
  return (
    <SettingsPage title={name ? displayName(kind, name) : newLabel} back={base}>
      <Loaded query={query}>{() => name && <DeletedResource<K> {...props} name={name} />}</Loaded>
    </SettingsPage>
  );
}

function Editor<K extends Kind>(props: ResourceEditorProps<K> & { items: Item<K>[]; saved: Item<K> | undefined }) {
  const { kind, items, saved, initial, titleOf } = props;
  const { base, search } = usePageLocation();
  const navigate = useNavigate();
  useDirectory();
  const canEdit = useCanWrite(kind, saved?.resource);
  const [dialog, ask] = useConfirm();
  const [secrets] = useState<StagedSecrets>(() => new Map());
  const createdName = useRef("");
  const starter = startersOf(kind).find(({ id }) => id === search.get("template"));
  // A resource that has a title is named after it.
  const suggestedName = search.get("name") ?? (titleOf ? undefined : starter?.title) ?? "";
  const [defaults] = useState(() => {
    const original = items.find(({ name }) => name === search.get("copy"));
    const blank = typeof initial === "function" ? initial(search) : initial;
    return (original?.resource ?? { ...blank, ...starter?.resource }) as Resource<K>;
  });

  const label = saved && labelOf(kind, saved);
  const others = items.filter(({ name }) => name !== (saved?.name ?? createdName.current));
  const taken = [...others.map(({ name }) => name), ...(props.reservedNames ?? [])];
  const isUnchanged = (resource: Resource<K>) => Boolean(saved) && isEqual(resource, saved?.resource);

  function nameFor(text: string, resource: Resource<K>): string {
    if (saved) return saved.name;
    if (text) return deriveName(kind, text === starter?.title ? starter.name : text, taken);
    return titleOf ? uniqueName(props.generateName?.() ?? titleOf(resource) ?? kind, taken) : "";
  }

  const draft = useForm({
    saved: { name: label ?? suggestedName, resource: saved?.resource ?? defaults },
    canEdit,
    isNew: !saved,
    validate: ({ name, resource }) => ({
      "/name": !titleOf && name !== label && displayNameError(kind, name, others),
      ...Object.fromEntries(
        Object.entries((!isUnchanged(resource) && props.validate?.(resource)) || {}).map(([pointer, message]) => [
          `/resource${pointer}`,
          message,
        ]),
      ),
    }),
    async save({ name: typedName, resource }) {
      const text = typedName.trim();
      const name = nameFor(text, resource);
      let names = saved && text !== label ? [renaming(kind, name, text)] : [];
      // A rename alone must not save the resource again: that would need a credential's value, and may restart its work.
      if (names.length && isUnchanged(resource)) return changeResources(names);
      if (!saved && !titleOf) names = await naming(kind, name, text);
      const question = await props.confirm?.(resource, saved, name);
      if (question && !(await ask(question))) return false;
      const reviewed = props.review ? await props.review(resource, name) : resource;
      if (!reviewed) return false;
      // If `afterSave` failed for a new resource, the next attempt finds that it exists.
      const current = saved ?? items.find((item) => item.name === name && name === createdName.current);
      const change = { kind, name, resource: reviewed, expected_version: current?.version ?? 0 };
      await saveResource(change, secrets, names).catch((error) => {
        // During an upgrade from 1.0, an item that is named as typed can do without its display name.
        if (saved || text !== name || !names.length || !isNotEnabled(error)) throw error;
        return saveResource(change, secrets);
      });
      createdName.current = name;
      await props.afterSave?.(name, resource);
      return true;
    },
    onSaved({ resource }) {
      if (saved) return;
      const name = createdName.current;
      const href = props.createdPath?.(name, resource) ?? (props.stayOnCreate ? editPath(base, name) : base);
      void navigate({ href, replace: true });
    },
  });

  const name = nameFor(draft.value.name.trim(), draft.value.resource);
  const idHint = name && name !== draft.value.name.trim() && t("settings.nameId", { name });
  const nameHint = [props.nameHint, idHint].filter(Boolean).join(" ") || undefined;
  const nameField = (
    <TextField
      label={props.nameLabel ?? t("common.name")}
      description={nameHint}
      autoComplete="off"
      autoFocus={!saved}
      isRequired
      maxLength={DISPLAY_NAME_MAX}
      {...draft.text("name")}
      onChange={draft.at("name").set}
      isReadOnly={!canEdit}
    />
  );
  const form = { ...draft, ...(draft.at("resource") as unknown as Scope<Resource<K>>) };
  const editor: EditorProps<K> = { form, name, nameField, saved };
  const title = saved ? titleOf?.(saved.resource) || labelOf(kind, saved) : props.newLabel;
  const actions = saved && (
    <>
      {!canEdit && <Badge>{t("settings.readOnly")}</Badge>}
      <ResourceHistory<K> {...props} saved={saved} onReverted={draft.discard} />
      {canEdit && <ResourceMenu<K> {...props} saved={saved} title={title} />}
    </>
  );
  return (
    <SecretsContext value={secrets}>
      <SettingsPage title={title} back={base} actions={actions} aside={props.aside?.(editor)}>
        <SettingsForm
          form={form.errors.length ? form : draft}
          onCancel={() => navigate({ href: base, ignoreBlocker: true })}
        >
          {props.children(editor)}
        </SettingsForm>
        {props.footer?.(editor)}
        {dialog}
      </SettingsPage>
    </SecretsContext>
  );
}
