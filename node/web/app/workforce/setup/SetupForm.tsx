import type { Schemas } from "@kaiwa/sdk";
import { Plus } from "lucide-react";
import { Fragment, type ReactNode } from "react";
import { api, unwrap, useCan } from "@/data";
import { Actions, Loaded, refreshSettings, type Scope, SettingsForm, SettingsPage, useForm } from "@/forms";
import { Button } from "@/ui";
import { useSettings } from "../plans/queries";

type Versioned = Schemas["VersionedPlanningSettings"];
type Fields = (settings: Scope<Versioned["settings"]>) => ReactNode;

/** A page that edits a part of the planning settings. */
export function SetupForm({ children }: { children: Fields }) {
  return (
    <SettingsPage>
      <Loaded query={useSettings()}>{(saved) => <Editor saved={saved} fields={children} />}</Loaded>
    </SettingsPage>
  );
}

function Editor({ saved: { version, settings }, fields }: { saved: Versioned; fields: Fields }) {
  const form = useForm({
    saved: { settings },
    canEdit: useCan("workforce:manage"),
    async save(value) {
      await unwrap(api.PUT("/v1/workforce/settings", { body: { ...value, version } }));
      await refreshSettings();
    },
  });
  return <SettingsForm form={form}>{fields(form.at("settings"))}</SettingsForm>;
}

interface ListEditorProps<Item> {
  list: Scope<Item[]> | Scope<Item[] | undefined>;
  addLabel: string;
  newItem: NoInfer<Item>;
  /** `remove` is `false` if the user cannot edit. */
  children: (item: Scope<Item>, remove: (() => void) | false, index: number) => ReactNode;
}

export function ListEditor<Item>({ list, addLabel, newItem, children }: ListEditorProps<Item>) {
  const items = list.value ?? [];
  return (
    <>
      {[...items.keys()].map((index) => (
        <Fragment key={index}>
          {children(
            (list as Scope<Item[]>).at(index),
            list.canEdit && (() => list.set(items.toSpliced(index, 1))),
            index,
          )}
        </Fragment>
      ))}
      {list.canEdit && (
        <Actions>
          <Button icon={Plus} onPress={() => list.set([...items, newItem])}>
            {addLabel}
          </Button>
        </Actions>
      )}
    </>
  );
}
