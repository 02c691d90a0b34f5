import type { Schemas } from "@kaiwa/sdk";
import { useInfiniteQuery } from "@tanstack/react-query";
import { RefreshCw, RotateCcw } from "lucide-react";
import { ApiError, api, keys, unwrap, useCan } from "@/data";
import { Excerpt, ItemTable, inWorkspace, Loaded, refreshSettings, useAction } from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, Card, formatDateTime, IconButton } from "@/ui";

type Delivery = Schemas["Delivery"];

const WEBHOOKS = "/v1/admin/tenants/{tenant}/webhooks";
/** The number of feed events that one page covers. The webhook may want only some of them. */
const WINDOW = 200;
const TONES = { delivered: "success", waiting: "neutral", failing: "warning", dead_lettered: "danger" } as const;

const positionOf = (cursor: string) => Number(cursor.split("-")[1]);
const rewind = (cursor: string, events: number) =>
  `${cursor.split("-")[0]}-${Math.max(0, positionOf(cursor) - events)}`;

/** The API pages forward, so the newest deliveries are found by stepping back from the webhook's position. */
async function fetchWindow(name: string, cursor: string): Promise<{ deliveries: Delivery[]; earlier?: string }> {
  const read = (after?: string) =>
    unwrap(
      api.GET(`${WEBHOOKS}/{name}/deliveries`, {
        params: { ...inWorkspace({ name }).params, query: { after, limit: WINDOW } },
      }),
    );
  let after = cursor;
  if (!after) {
    const status = (await unwrap(api.GET(WEBHOOKS, inWorkspace()))).webhooks.find((webhook) => webhook.name === name);
    if (!status) return { deliveries: [] };
    after = rewind(status.read, WINDOW / 2);
  }
  try {
    const { deliveries, next } = await read(after);
    // The server skips ahead to the webhook's creation, which makes the page end later than requested.
    const isFirst = !positionOf(after) || (next ? positionOf(next) > positionOf(after) + WINDOW : Boolean(cursor));
    return { deliveries, earlier: isFirst ? undefined : rewind(after, WINDOW) };
  } catch (error) {
    if (error instanceof ApiError && error.code === "cursor_expired") return read();
    throw error;
  }
}

/** A webhook's recent deliveries, newest first. */
export function Deliveries({ name }: { name: string }) {
  const canReplay = useCan("settings:write");
  const [dialog, run] = useAction();
  const query = useInfiniteQuery({
    queryKey: [...keys.settings, "deliveries", name],
    queryFn: ({ pageParam }) => fetchWindow(name, pageParam),
    initialPageParam: "",
    getNextPageParam: ({ earlier }) => earlier,
    select: ({ pages }) => [
      ...new Map(pages.flatMap(({ deliveries }) => deliveries.toReversed()).map((row) => [row.event, row])).values(),
    ],
    gcTime: 0,
  });
  const replay = ({ event, time }: Delivery) =>
    run(
      () =>
        unwrap(api.POST(`${WEBHOOKS}/{name}/replay`, { ...inWorkspace({ name }), body: { after: rewind(event, 1) } })),
      {
        question: {
          title: t("outbound.replay"),
          body: t("outbound.replay.hint", { time: formatDateTime(new Date(time)) }),
          confirmLabel: t("outbound.replay.confirm"),
        },
        done: t("outbound.replay.done"),
      },
    );
  const refresh = <IconButton size="sm" icon={RefreshCw} label={t("outbound.refresh")} onPress={refreshSettings} />;
  return (
    <Card title={t("outbound.deliveries")} action={refresh}>
      <Loaded query={query}>
        {(rows) => (
          <ItemTable
            label={t("outbound.deliveries")}
            items={rows}
            rowKey={({ event }) => event}
            empty={t("outbound.deliveries.empty")}
            columns={[
              {
                label: t("outbound.event"),
                cell: ({ type, answer }) => (
                  <>
                    {type}
                    <Excerpt>{answer}</Excerpt>
                  </>
                ),
              },
              {
                label: t("outbound.status"),
                cell: ({ state }) => <Badge tone={TONES[state]}>{t(`outbound.state.${state}`)}</Badge>,
              },
              { label: t("outbound.time"), cell: ({ time }) => formatDateTime(new Date(time)), isSecondary: true },
              {
                label: "",
                cell: (row) =>
                  canReplay && (
                    <IconButton size="sm" icon={RotateCcw} label={t("outbound.replay")} onPress={() => replay(row)} />
                  ),
                isCompact: true,
              },
            ]}
          />
        )}
      </Loaded>
      {query.hasNextPage && (
        <Button isPending={query.isFetchingNextPage} onPress={() => query.fetchNextPage()}>
          {t("outbound.deliveries.earlier")}
        </Button>
      )}
      {dialog}
    </Card>
  );
}
