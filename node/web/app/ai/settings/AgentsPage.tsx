import { Plus } from "lucide-react";
import { namedChoices } from "@/data";
import { editPath, ItemTable, Loaded, SettingsPage, useCanWrite, usePageLocation, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { NotFoundPage } from "@/navigation/StatusPages";
import { StatusBadge } from "@/settings/bots/BotActions";
import { useBots } from "@/settings/bots/queries";
import { EmptyState, formatNumber, LinkButton } from "@/ui";
import { AgentEditor } from "./AgentEditor";
import { useUsage } from "./queries";

function Usage({ name }: { name: string | undefined }) {
  const tokens = useUsage(name);
  return tokens === undefined ? null : formatNumber(tokens);
}

export function AgentsPage() {
  const { base, segments, search, title, icon } = usePageLocation();
  const canWrite = useCanWrite("bot");
  const bots = useBots();
  const agents = useResourceList("ai_agent");
  const providers = useResourceList("llm_provider");
  if (!bots.data || !agents.data || !providers.data) {
    return (
      <SettingsPage>
        <Loaded<unknown> query={[bots, agents].find(({ data }) => !data) ?? providers}>{() => null}</Loaded>
      </SettingsPage>
    );
  }

  const choices = namedChoices("llm_provider", providers.data);
  const rows = bots.data
    .filter(({ type }) => type === "ai")
    .map((entry) => ({ entry, published: agents.data.find(({ name }) => name === entry.bot?.resource.ai_agent) }));
  if (segments.length) {
    const row = segments[0] === "edit" ? rows.find(({ entry }) => entry.name === search.get("name")) : undefined;
    if (!row && segments[0] !== "new") return <NotFoundPage />;
    return (
      <AgentEditor
        key={row?.entry.name}
        entry={row?.entry}
        published={row?.published}
        takenNames={[...bots.data, ...agents.data].map(({ name }) => name)}
        providers={providers.data.map(({ name }) => name)}
      />
    );
  }
  return (
    <SettingsPage
      actions={
        canWrite && (
          <LinkButton href={`${base}/new`} variant="primary" icon={Plus}>
            {t("ai.new")}
          </LinkButton>
        )
      }
    >
      <ItemTable
        label={title}
        items={rows}
        rowKey={({ entry }) => entry.name}
        href={({ entry }) => editPath(base, entry.name)}
        empty={<EmptyState icon={icon} title={t("ai.empty")} description={t("ai.empty.hint")} />}
        columns={[
          { label: t("common.name"), cell: ({ entry }) => entry.label },
          { label: t("ai.state"), cell: ({ entry }) => <StatusBadge entry={entry} /> },
          {
            label: t("schema.llm_provider"),
            cell: ({ published }) => choices.find(({ id }) => id === published?.resource.llm_provider)?.label,
            isSecondary: true,
          },
          { label: t("ai.usage"), cell: ({ published }) => <Usage name={published?.name} />, isSecondary: true },
        ]}
      />
    </SettingsPage>
  );
}
