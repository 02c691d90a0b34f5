import { useNavigate } from "@tanstack/react-router";
import { Plus } from "lucide-react";
import { ItemTable, newId, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, EmptyState, formatDuration } from "@/ui";
import { BackToList, choicesOf, DeleteMenu, nameOf, PolicyPage, usePolicyDraft, usersOf } from "../policy";
import { DEFAULT_GOAL_PERCENT, QUEUE_DEFAULTS } from "../policy/definitions";
import { PublishedFindings } from "../policy/Findings";
import { isMember, useAgents } from "../policy/queries";
import { Members } from "./Members";
import { QueueFields } from "./QueueFields";

export function QueuesPage() {
  const {
    base,
    segments: [id],
    title,
    icon,
  } = usePageLocation();
  const { policy, saved, form, update, canEdit } = usePolicyDraft();
  const agents = useAgents();
  const navigate = useNavigate();
  const membersOf = (queue: string) =>
    agents?.filter((agent) => isMember(agent, queue)).map(({ settings }) => settings.name);

  if (id) {
    const menu = canEdit && (
      <DeleteMenu
        name={nameOf(policy.queues[id])}
        effect={t("policy.queue.delete")}
        target={id in saved.queues ? { kind: "queue", name: id } : undefined}
        usedBy={usersOf(policy, { id })}
        onDelete={() => update(({ queues }) => delete queues[id])}
      />
    );
    return (
      <PolicyPage key={id} title={saved.queues[id]?.name ?? t("policy.queue.new")} back={base} actions={menu}>
        {policy.queues[id] ? (
          <QueueFields form={form} id={id}>
            <Members queue={id} isPublished={id in saved.queues} />
          </QueueFields>
        ) : (
          <BackToList />
        )}
      </PolicyPage>
    );
  }

  function create() {
    const id = newId("que");
    form.at("queues").at(id).set(QUEUE_DEFAULTS);
    void navigate({ href: `${base}/${id}` });
  }
  const rows = choicesOf(policy.queues).map((row) => ({ ...policy.queues[row.id], ...row }));
  return (
    <PolicyPage
      actions={
        canEdit && (
          <Button variant="primary" icon={Plus} onPress={create}>
            {t("policy.queue.new")}
          </Button>
        )
      }
    >
      <ItemTable
        label={title}
        items={rows}
        rowKey={({ id }) => id}
        href={({ id }) => `${base}/${id}`}
        searchText={({ label }) => label}
        empty={<EmptyState icon={icon} title={t("policy.queue.empty")} description={t("policy.queue.empty.hint")} />}
        columns={[
          { label: t("common.name"), cell: ({ label }) => label },
          {
            label: t("policy.members"),
            cell: ({ id }) => agents && (membersOf(id)?.length || <Badge tone="warning">{t("common.none")}</Badge>),
          },
          {
            label: t("policy.field.calendar"),
            cell: ({ calendar }) => policy.calendars[calendar ?? ""]?.name ?? t("policy.alwaysOpen"),
          },
          {
            label: t("policy.field.assignment_method"),
            cell: (row) => t(`policy.option.assignment_method.${row.assignment_method ?? "longest_idle"}`),
            isSecondary: true,
          },
          {
            label: t("policy.field.service_level_goal_percent"),
            cell: ({ service_level_goal_percent: percent = DEFAULT_GOAL_PERCENT, sla_threshold_ms = 0 }) =>
              t("policy.goal", { percent, time: formatDuration(sla_threshold_ms) }),
            isSecondary: true,
          },
        ]}
      />
      <PublishedFindings />
    </PolicyPage>
  );
}
