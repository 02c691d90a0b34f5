import { useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { Download, Trash2 } from "lucide-react";
import { useState } from "react";
import { Link } from "react-aria-components";
import { Stat, Stats } from "@/charts/Stat";
import { paging } from "@/contacts/queries";
import { api, queryClient, unwrap, useCan, useNames } from "@/data";
import {
  Actions,
  DurationField,
  type EditorProps,
  FieldRow,
  ItemTable,
  Loaded,
  NumberField,
  QueueField,
  ResourceField,
  ResourcePage,
  useAction,
} from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, Card, Checkbox, EmptyState, formatDateTime, formatNumber, IconButton, TextField } from "@/ui";
import { formatPhone } from "@/ui/phone";
import { ImportButton } from "./ImportButton";
import { exportList } from "./lists";
import styles from "./Outbound.module.css";

const STATUSES = ["pending", "reserved", "completed", "unreachable", "excluded"] as const;
const CONTACTS = "/v1/call-campaigns/{campaign}/contacts";

export function CallCampaignsPage() {
  const { queueName } = useNames();
  const canSend = useCan("campaigns:send");
  return (
    <ResourcePage
      kind="call_campaign"
      stayOnCreate
      newLabel={t("dialer.campaign.new")}
      emptyHint={t("dialer.campaign.empty")}
      titleOf={({ title }) => title}
      initial={{ attempts_max: 3, retry_after_ms: 14_400_000, reserve_for_ms: 600_000, retention_days: 90 }}
      validate={({ line, queue }) => ({
        "/line": !line && t("settings.required"),
        "/queue": !queue && t("settings.required"),
      })}
      deleteEffect={() => t("dialer.campaign.delete")}
      columns={[
        { label: t("dialer.queue"), cell: ({ resource }) => queueName(resource.queue), isSecondary: true },
        {
          label: t("dialer.status"),
          cell: ({ resource: { paused } }) => (
            <Badge tone={paused ? "neutral" : "success"}>{t(paused ? "dialer.paused" : "dialer.active")}</Badge>
          ),
        },
      ]}
      footer={({ saved }) => saved && canSend && <CallList campaign={saved.name} />}
    >
      {(editor) => <CampaignFields {...editor} />}
    </ResourcePage>
  );
}

function CampaignFields({ form, saved }: EditorProps<"call_campaign">) {
  return (
    <Card>
      <TextField isRequired autoFocus={!saved} maxLength={100} label={t("common.name")} {...form.text("title")} />
      <FieldRow>
        <QueueField label={t("dialer.queue")} description={t("dialer.campaign.queue.hint")} {...form.field("queue")} />
        <ResourceField kind="voice_line" label={t("dialer.campaign.line")} {...form.field("line")} />
      </FieldRow>
      <TextField multiline rows={3} maxLength={4096} label={t("dialer.campaign.script")} {...form.text("script")} />
      <FieldRow>
        <NumberField min={1} max={20} label={t("dialer.campaign.attempts")} {...form.field("attempts_max")} />
        <DurationField label={t("dialer.campaign.retry")} {...form.field("retry_after_ms")} />
      </FieldRow>
      <FieldRow>
        <NumberField min={1} max={3650} label={t("dialer.campaign.retention")} {...form.field("retention_days")} />
        <DurationField label={t("dialer.campaign.reserve")} {...form.field("reserve_for_ms")} />
      </FieldRow>
      <Checkbox {...form.flag("paused")}>{t("dialer.campaign.pause")}</Checkbox>
    </Card>
  );
}

function CallList({ campaign }: { campaign: string }) {
  const [status, setStatus] = useState<(typeof STATUSES)[number]>();
  const [confirmation, run] = useAction();
  const { agentName } = useNames();
  const path = { campaign };
  const refresh = () => queryClient.invalidateQueries({ queryKey: ["call-list"] });
  const load = (after: string | undefined, limit: number) =>
    unwrap(api.GET(CONTACTS, { params: { path, query: { status, after, limit } } }));
  const { data: progress } = useQuery({
    queryKey: ["call-list", campaign],
    queryFn: () => unwrap(api.GET("/v1/call-campaigns/{campaign}/progress", { params: { path } })),
    staleTime: 0,
    refetchInterval: 15_000,
  });
  const list = useInfiniteQuery({
    ...paging,
    queryKey: ["call-list", campaign, status],
    queryFn: ({ pageParam }) => load(pageParam, 50),
    getNextPageParam: ({ next }) => next,
    refetchInterval: 15_000,
  });
  const download = () =>
    exportList(campaign, load, ({ id: _, number, values, at_ms, agent, ...rest }) => ({
      ...values,
      phone: number,
      ...rest,
      agent: agent && agentName(agent),
      time: new Date(at_ms).toISOString(),
    }));
  const remove = (entry: string, number: string) =>
    run(() => unwrap(api.DELETE(`${CONTACTS}/{entry}`, { params: { path: { campaign, entry } } })).then(refresh), {
      question: {
        title: t("dialer.remove", { number }),
        body: t("dialer.list.remove"),
        confirmLabel: t("common.remove"),
      },
    });
  return (
    <Card title={t("dialer.list")} description={t("dialer.list.hint")}>
      <Actions>
        <ImportButton
          onDone={refresh}
          add={async (contacts) => (await unwrap(api.POST(CONTACTS, { params: { path }, body: { contacts } }))).results}
        />
        <Button icon={Download} onPress={() => run(download)}>
          {t("dialer.export")}
        </Button>
      </Actions>
      <Stats className={styles.progress}>
        {STATUSES.map((id) => (
          <Stat
            key={id}
            label={t(`dialer.list.${id}`)}
            value={progress && formatNumber(progress[id])}
            isSelected={id === status}
            onSelect={() => setStatus(id === status ? undefined : id)}
          />
        ))}
      </Stats>
      <Loaded query={list}>
        {({ pages }) => (
          <ItemTable
            label={t("dialer.list")}
            items={pages.flatMap(({ items }) => items)}
            rowKey={({ id }) => id}
            empty={<EmptyState compact title={t("dialer.list.empty")} />}
            columns={[
              { label: t("dialer.number"), cell: ({ number }) => formatPhone(number) },
              { label: t("common.name"), cell: ({ name }) => name, isSecondary: true },
              {
                label: t("dialer.status"),
                cell: (it) =>
                  it.status === "pending" && it.at_ms > Date.now()
                    ? t("dialer.list.due", { time: formatDateTime(it.at_ms) })
                    : t(`dialer.list.${it.status}`),
              },
              { label: t("dialer.attempts"), cell: ({ attempts }) => attempts, isSecondary: true },
              {
                label: t("dialer.lastOutcome"),
                isSecondary: true,
                cell: ({ outcome, conversation }) => {
                  const text = outcome && t(`dialer.outcome.${outcome}`);
                  return conversation ? <Link href={`/conversations/${conversation}`}>{text}</Link> : text;
                },
              },
              {
                label: t("common.remove"),
                isCompact: true,
                cell: ({ id, number }) => (
                  <IconButton
                    icon={Trash2}
                    size="sm"
                    label={t("dialer.remove", { number })}
                    onPress={() => remove(id, number)}
                  />
                ),
              },
            ]}
          />
        )}
      </Loaded>
      {list.hasNextPage && (
        <Button isPending={list.isFetchingNextPage} onPress={() => list.fetchNextPage()}>
          {t("common.loadMore")}
        </Button>
      )}
      {confirmation}
    </Card>
  );
}
