import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { labelOf, useAdministrators, useDirectory } from "@/data";
import { locale, t } from "@/i18n";
import { editPath, usePageLocation } from "@/navigation/location";
import { EmptyState, LinkButton, RelativeTime } from "@/ui";
import { type Column, Excerpt, ItemTable } from "./ItemTable";
import { Hint, Loaded, SettingsPage } from "./layout";
import { useCanWrite } from "./permissions";
import { ResourceEditor, type ResourceEditorProps } from "./ResourceEditor";
import { type Item, type Kind, useResourceList } from "./resources";
import { emptyTextsOf, startersOf } from "./starters";
import { Tiles } from "./Tiles";

export interface ResourceListProps<K extends Kind>
  extends Pick<ResourceEditorProps<K>, "kind" | "newLabel" | "nameLabel" | "titleOf"> {
  /** The columns between the name and the time of the last change. */
  columns?: Column<Item<K>>[];
  filter?: (item: Item<K>) => boolean;
  sort?: (a: Item<K>, b: Item<K>) => number;
  /** What applies while there are no items. */
  emptyHint?: string;
  actions?: ReactNode;
  above?: ReactNode;
  below?: ReactNode;
}

/** The unused templates. They go away once the workspace has an item of its own. */
function Starters<K extends Kind>(props: Pick<ResourceListProps<K>, "kind" | "titleOf"> & { items: Item<K>[] }) {
  const { base } = usePageLocation();
  const starters = startersOf(props.kind);
  const used = props.items.map(({ name, resource }) => props.titleOf?.(resource) || name);
  const unused = starters.filter(({ name }) => !used.includes(name));
  if (!unused.length || starters.length - unused.length < used.length) return null;
  const tiles = unused.map(({ id, icon: Icon, title, hint }) => ({
    href: `${base}/new?template=${id}`,
    icon: <Icon />,
    title,
    description: hint,
  }));
  return <Tiles title={t("settings.starters")} items={tiles} />;
}

export function ResourceList<K extends Kind>(props: ResourceListProps<K>) {
  const { kind, newLabel, titleOf, columns = [], filter = () => true, sort } = props;
  const { base, title, icon } = usePageLocation();
  const canWrite = useCanWrite(kind);
  const query = useResourceList(kind);
  const names = useAdministrators();
  useDirectory();
  const nameOf = (item: Item<K>) => titleOf?.(item.resource) || labelOf(kind, item);
  const byName = (a: Item<K>, b: Item<K>) => (titleOf ? 0 : nameOf(a).localeCompare(nameOf(b), locale));
  const empty = emptyTextsOf(kind);
  const actions = (
    <>
      {props.actions}
      {canWrite && (
        <LinkButton href={`${base}/new`} variant="primary" icon={Plus}>
          {newLabel}
        </LinkButton>
      )}
    </>
  );
  return (
    <SettingsPage actions={actions}>
      {props.above}
      <Loaded query={query}>
        {(items) => (
          <ItemTable
            label={title}
            items={items.filter(filter).sort(sort ?? byName)}
            rowKey={({ name }) => name}
            href={({ name }) => editPath(base, name)}
            searchText={(item) => `${nameOf(item)} ${item.name} ${JSON.stringify(Object.values(item.resource))}`}
            empty={
              <EmptyState
                icon={icon}
                title={empty.title ?? title}
                description={props.emptyHint ?? empty.hint}
                action={!canWrite && <Hint>{t("settings.askToAdd", { names })}</Hint>}
              />
            }
            columns={[
              { label: props.nameLabel ?? t("common.name"), cell: nameOf },
              ...columns,
              {
                label: t("settings.updated"),
                cell: ({ at_ms }) => (
                  <Excerpt>
                    <RelativeTime at={at_ms} />
                  </Excerpt>
                ),
                isSecondary: true,
                isCompact: true,
              },
            ]}
          />
        )}
      </Loaded>
      {canWrite && query.data && <Starters kind={kind} items={query.data} titleOf={titleOf} />}
      {props.below}
    </SettingsPage>
  );
}

export interface ResourcePageProps<K extends Kind> extends ResourceListProps<K>, ResourceEditorProps<K> {
  /** Replaces the list page. */
  list?: ReactNode;
}

/** The pages of one kind of resource: its list, `new`, and `edit?name=NAME`. */
export function ResourcePage<K extends Kind>(props: ResourcePageProps<K>): ReactNode {
  const { segments, search } = usePageLocation();
  if (!segments.length) return props.list ?? <ResourceList<K> {...props} />;
  const name = (segments[0] === "edit" && search.get("name")) || undefined;
  return <ResourceEditor<K> key={`${segments[0]}?${search}`} {...props} name={name} />;
}
