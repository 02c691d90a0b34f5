import { AudioLines, Plus } from "lucide-react";
import { useAdministrators } from "@/data";
import { Actions, Excerpt, editPath, ItemTable, Loaded, SettingsPage, useCanWrite, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { NotFoundPage } from "@/navigation/StatusPages";
import { LinkButton } from "@/ui";
import { BotMenu, StatusBadge } from "../BotActions";
import { type BotEntry, useBots } from "../queries";
import { Gallery, NewIvr } from "./NewIvr";
import { RecordingsPage } from "./RecordingsPage";
import { routeLabel } from "./routes";

const Builder = lazyPage(() => import("../builder/Builder"), "Builder");

function IvrList({ entries }: { entries: BotEntry[] }) {
  const { base, title } = usePageLocation();
  const names = useAdministrators();
  const canWrite = useCanWrite("flow");
  const actions = (
    <>
      <LinkButton href={`${base}/recordings`} icon={AudioLines}>
        {t("ivr.recordings")}
      </LinkButton>
      {canWrite && entries.length > 0 && (
        <LinkButton href={`${base}/new`} variant="primary" icon={Plus}>
          {t("ivr.new")}
        </LinkButton>
      )}
    </>
  );
  return (
    <SettingsPage actions={actions}>
      {canWrite && !entries.length ? (
        <Gallery />
      ) : (
        <ItemTable
          label={title}
          items={entries}
          empty={t("ivr.none", { names })}
          rowKey={({ name }) => name}
          searchText={({ label, routes }) => `${label} ${routes?.map(routeLabel)}`}
          href={({ name }) => editPath(base, name)}
          columns={[
            { label: t("common.name"), cell: ({ label }) => label },
            {
              label: t("ivr.numbers"),
              cell: ({ routes }) => <Excerpt>{routes?.map(routeLabel).join(", ") || "–"}</Excerpt>,
              isSecondary: true,
            },
            {
              label: t("bots.status"),
              cell: (entry) => (
                <Actions>
                  <StatusBadge entry={entry} />
                  {entry.flow && entry.draft && <Excerpt>{t("bots.unpublished")}</Excerpt>}
                </Actions>
              ),
            },
            { label: "", cell: (entry) => <BotMenu entry={entry} />, isCompact: true },
          ]}
        />
      )}
    </SettingsPage>
  );
}

function Page() {
  const { segments, search } = usePageLocation();
  const query = useBots();
  // The builder copies its draft once, so it must not start from the cache.
  const all = segments[0] === "edit" && !query.isCurrent ? undefined : query.data;
  if (!all)
    return (
      <SettingsPage>
        <Loaded query={{ ...query, data: all }}>{() => null}</Loaded>
      </SettingsPage>
    );
  const entries = all.filter(({ type }) => type === "ivr");
  if (!segments.length) return <IvrList entries={entries} />;
  if (segments[0] === "new") return <NewIvr entries={all} />;
  if (segments[0] === "recordings") return <RecordingsPage entries={entries} />;
  const entry = entries.find(({ name }) => name === search.get("name"));
  return entry ? <Builder entry={entry} /> : <NotFoundPage />;
}

/** The list of IVRs, `new`, `recordings`, and `edit?name=NAME`. */
export function IvrPage() {
  const { segments, search } = usePageLocation();
  return <Page key={`${segments[0]}?${search.get("name")}`} />;
}
