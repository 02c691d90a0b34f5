import type { Schemas } from "@kaiwa/sdk";
import { Pencil, Plus, SlidersHorizontal, Trash2 } from "lucide-react";
import { useState } from "react";
import { serverNow, useCan } from "@/data";
import { FieldRow, ItemTable, isEqual, Loaded, NumberField, SettingsPage, useAction } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Badge, Button, Card, channelLabel, EmptyState, IconButton, Select, TextField, toast } from "@/ui";
import { dateAt, formatDateRange } from "../calendar";
import { named } from "../plans/fields";
import { formatChange, formatCount, formatSeconds } from "../plans/format";
import styles from "../plans/Plans.module.css";
import { useChoices, useSettings } from "../plans/queries";
import { AdjustmentDialog } from "./AdjustmentDialog";
import { type Adjustment, changeAdjustments, useAdjustments } from "./queries";

type Send = Schemas["CampaignSend"];

const TONES = { campaign: "accent", holiday: "success", override: "warning", exclude: "neutral" } as const;

function effect({ kind, contacts, volume_percent, handle_seconds }: Adjustment): string {
  const parts = [
    contacts != null && t("planning.change.perDay", { count: contacts }),
    volume_percent != null && t("planning.change.volume", { change: formatChange(volume_percent / 100) }),
    handle_seconds != null && t("planning.change.handleTime", { change: formatSeconds(handle_seconds) }),
  ];
  return parts.filter(Boolean).join(", ") || t(kind === "exclude" ? "planning.excluded" : "planning.change.learned");
}

export function AdjustmentsPage() {
  const canManage = useCan("workforce:manage");
  const query = useAdjustments();
  const today = dateAt(serverNow(), useSettings().data?.settings.time_zone ?? "UTC");
  const [editing, setEditing] = useState<Adjustment>();
  const add = canManage && (
    <Button variant="primary" icon={Plus} onPress={() => setEditing({ kind: "campaign", from: today, to: today })}>
      {t("planning.adjustment.new")}
    </Button>
  );
  const actions = (item: Adjustment) =>
    canManage && (
      <div className={styles.row}>
        <IconButton size="sm" icon={Pencil} label={t("common.edit")} onPress={() => setEditing(item)} />
        <RemoveButton list="adjustments" item={item} />
      </div>
    );
  return (
    <SettingsPage wide actions={add}>
      <Loaded query={query}>
        {({ adjustments, campaign_sends }) => (
          <>
            <ItemTable
              label={t("workforce.page.adjustments")}
              items={adjustments.toSorted((a, b) => b.from.localeCompare(a.from))}
              rowKey={(item) => adjustments.indexOf(item)}
              empty={
                <EmptyState
                  icon={SlidersHorizontal}
                  title={t("planning.adjustment.empty")}
                  description={t("planning.adjustment.emptyHint")}
                />
              }
              columns={[
                { label: t("planning.period"), cell: ({ from, to }) => formatDateRange(from, to) },
                {
                  label: t("planning.kind"),
                  cell: ({ kind, name }) => (
                    <>
                      <Badge tone={TONES[kind]}>{t(`planning.kind.${kind}`)}</Badge> {name}
                    </>
                  ),
                },
                {
                  label: t("planning.queue"),
                  cell: ({ queue }) => queue ?? t("planning.allQueues"),
                  isSecondary: true,
                },
                {
                  label: t("planning.channel"),
                  cell: ({ channel }) => (channel ? channelLabel(channel) : t("planning.allChannels")),
                  isSecondary: true,
                },
                { label: t("planning.effect"), cell: effect, isSecondary: true },
                { label: "", cell: actions, isCompact: true },
              ]}
            />
            <Sends sends={campaign_sends} today={today} canManage={canManage} />
          </>
        )}
      </Loaded>
      {editing && <AdjustmentDialog initial={editing} onClose={() => setEditing(undefined)} />}
    </SettingsPage>
  );
}

function RemoveButton({ list, item }: { list: "adjustments" | "campaign_sends"; item: Adjustment | Send }) {
  const [, run] = useAction();
  async function remove() {
    let position = -1;
    await changeAdjustments((latest) => {
      position = latest[list].findIndex((other) => isEqual(other, item));
      return { [list]: latest[list].filter((_, index) => index !== position) };
    });
    const restore = () => changeAdjustments((latest) => ({ [list]: [...latest[list]].toSpliced(position, 0, item) }));
    toast(t("planning.adjustment.removed"), { undo: () => run(restore) });
  }
  return <IconButton size="sm" icon={Trash2} label={t("common.remove")} onPress={() => run(remove)} />;
}

function Sends({ sends, today, canManage }: { sends: Send[]; today: string; canManage: boolean }) {
  const campaigns = useChoices()?.campaigns ?? [];
  const [draft, setDraft] = useState<Send>();
  const [campaign] = campaigns;
  const add = canManage && campaign && (
    <Button icon={Plus} onPress={() => setDraft({ campaign, date: today, recipients: 0 })}>
      {t("planning.sends.add")}
    </Button>
  );
  return (
    <Card title={t("planning.sends")} description={t("planning.sends.hint")} action={add}>
      <ItemTable
        label={t("planning.sends")}
        items={sends}
        rowKey={(send) => sends.indexOf(send)}
        empty={t(campaign ? "planning.sends.none" : "planning.sends.noCampaigns")}
        columns={[
          { label: t("planning.kind.campaign"), cell: (send) => send.campaign },
          { label: t("planning.day"), cell: ({ date }) => formatDateRange(date, date) },
          { label: t("planning.recipients"), cell: ({ recipients }) => formatCount(recipients) },
          {
            label: "",
            cell: (send) => canManage && <RemoveButton list="campaign_sends" item={send} />,
            isCompact: true,
          },
        ]}
      />
      {draft && (
        <FormDialog
          title={t("planning.sends.add")}
          submitLabel={t("common.add")}
          onSubmit={() => changeAdjustments(({ campaign_sends }) => ({ campaign_sends: [...campaign_sends, draft] }))}
          onClose={() => setDraft(undefined)}
        >
          <Select
            label={t("planning.kind.campaign")}
            items={named(campaigns)}
            value={draft.campaign}
            onChange={(campaign) => setDraft({ ...draft, campaign })}
          />
          <FieldRow>
            <TextField
              isRequired
              type="date"
              label={t("planning.day")}
              value={draft.date}
              onChange={(date) => setDraft({ ...draft, date })}
            />
            <NumberField
              isRequired
              label={t("planning.recipients")}
              min={1}
              value={draft.recipients || undefined}
              onChange={(recipients = 0) => setDraft({ ...draft, recipients })}
            />
          </FieldRow>
        </FormDialog>
      )}
    </Card>
  );
}
