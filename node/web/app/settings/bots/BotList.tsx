import { useQuery } from "@tanstack/react-query";
import { Phone, Plus, Sparkles, Webhook, Workflow } from "lucide-react";
import { api, unwrap, useAdministrators, useCan, useNames } from "@/data";
import { browserZone, datesOf } from "@/data/period";
import {
  Actions,
  type Column,
  Excerpt,
  editPath,
  Hint,
  ItemTable,
  SettingsPage,
  useCanWrite,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import type { ReportQuery, Summary } from "@/reports/model";
import { formatNumber, LinkButton } from "@/ui";
import { BotMenu, StatusBadge } from "./BotActions";
import { Gallery } from "./NewBot";
import type { BotEntry } from "./queries";
import { ToneIcon } from "./ToneIcon";

const ICONS = { flow: Workflow, ai: Sparkles, webhook: Webhook, ivr: Phone };
const METRICS = ["bot_conversations", "bot_resolution_rate", "bot_handoff_rate"] as const;

export const aiAgentPath = ({ name, bot }: BotEntry) => editPath("/settings/ai-agents", bot?.resource.ai_agent ?? name);

/** Returns the columns with the results of the last 30 days, if the user may read reports. */
function useResultColumns(): Column<BotEntry>[] {
  const enabled = useCan("reports:read");
  const query = { report: "bots", time_zone: browserZone(), ...datesOf("30d", browserZone()) } satisfies ReportQuery;
  const { data, error } = useQuery({
    queryKey: ["reports", "bot-list", query],
    queryFn: () => unwrap(api.GET("/v1/reports/summary", { params: { query } })) as Promise<Summary>,
    staleTime: 0,
    enabled,
  });
  return (enabled ? METRICS : []).map((metric) => ({
    label: t(`bots.${metric}`),
    isSecondary: true,
    cell({ agent }) {
      if (!data) return error ? t("common.unknown") : null;
      const row = data.rows.find(({ key }) => key === agent);
      const value = row?.values[data.metrics.findIndex(({ key }) => key === metric)]?.value;
      return value == null ? "–" : formatNumber(value, metric.endsWith("_rate") ? { style: "percent" } : {});
    },
  }));
}

function Name({ entry: { label, type, bot } }: { entry: BotEntry }) {
  const { queueName } = useNames();
  const queues = bot?.resource.queues?.map((queue) => queueName(queue)).join(", ");
  return (
    <ToneIcon icon={ICONS[type]} tone="accent">
      <span>
        {label}
        <Excerpt>{[t(`bots.type.${type}`), queues].filter(Boolean).join(" · ")}</Excerpt>
      </span>
    </ToneIcon>
  );
}

export function BotList({ entries }: { entries: BotEntry[] }) {
  const { base, title } = usePageLocation();
  const names = useAdministrators();
  const canWrite = useCanWrite("bot");
  const results = useResultColumns();
  if (canWrite && !entries.length)
    return (
      <SettingsPage>
        <Gallery />
      </SettingsPage>
    );
  const create = (
    <LinkButton href={`${base}/new`} variant="primary" icon={Plus}>
      {t("bots.new")}
    </LinkButton>
  );
  return (
    <SettingsPage wide actions={canWrite && create}>
      <ItemTable
        label={title}
        items={entries}
        empty={t("bots.none", { names })}
        rowKey={({ name }) => name}
        searchText={({ label }) => label}
        href={(entry) => (entry.type === "ai" ? aiAgentPath(entry) : editPath(base, entry.name))}
        columns={[
          { label: t("common.name"), cell: (entry) => <Name entry={entry} /> },
          {
            label: t("bots.status"),
            cell: (entry) => (
              <Actions>
                <StatusBadge entry={entry} />
                {entry.bot && entry.draft && <Excerpt>{t("bots.unpublished")}</Excerpt>}
              </Actions>
            ),
          },
          ...results,
          { label: "", cell: (entry) => <BotMenu entry={entry} />, isCompact: true },
        ]}
      />
      {results.length > 0 && entries.length > 0 && <Hint>{t("bots.period")}</Hint>}
    </SettingsPage>
  );
}
