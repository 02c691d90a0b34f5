import { useQuery } from "@tanstack/react-query";
import { api, keys, namedChoices, nextStep, unwrap, useCan, useResources } from "@/data";
import { browserZone, timeZones } from "@/data/period";
import {
  Advanced,
  AgentField,
  ChoiceField,
  ChoicesField,
  type EditorProps,
  FieldRow,
  fetchAgents,
  inWorkspace,
  Loaded,
  QueueField,
  type Resource,
  ResourcePage,
  TeamField,
  useResourceList,
} from "@/forms";
import { apiLanguage, locale, nativeName, t } from "@/i18n";
import { usePageLocation } from "@/navigation/location";
import { Banner, Card, Checkbox, channelLabel, LinkButton, Select, TextField } from "@/ui";
import { Delivery, LastDelivery } from "./Delivery";
import { CHANNELS, DIMENSIONS, dimensionsOf, LISTS, oneOf, REPORTS } from "./model";

type Schedule = Resource<"report_schedule">;
type Choice = { id: string; label: string };

const FREQUENCIES = ["daily", "weekly", "monthly"] as const;

/** Returns a new schedule for the report in the URL. */
function initialSchedule(search: URLSearchParams, mailbox = ""): Schedule {
  return {
    report: oneOf(REPORTS, search.get("report")) ?? "overview",
    by: oneOf(DIMENSIONS, search.get("by")),
    ...Object.fromEntries([...search].filter(([name, value]) => value && oneOf(DIMENSIONS, name))),
    frequency: "weekly",
    time: "08:00",
    time_zone: search.get("time_zone") ?? browserZone(),
    language: apiLanguage ?? "en",
    recipients: [],
    mailbox,
  };
}

/** Returns the active members who have an email address, with that address as their ID. */
async function fetchMembers() {
  const [agents, { accounts }, { roles }] = await Promise.all([
    fetchAgents(),
    unwrap(api.GET("/v1/admin/tenants/{tenant}/accounts", inWorkspace())),
    unwrap(api.GET("/v1/admin/tenants/{tenant}/roles", inWorkspace())),
  ]);
  const emails = new Map(accounts.filter(({ disabled }) => !disabled).map(({ agent, email }) => [agent, email]));
  const readers = roles.filter(({ permissions }) => permissions.includes("reports:read"));
  return agents
    .flatMap(({ id, settings }) => {
      const [email, readsReports] = [emails.get(id), readers.some(({ name }) => name === settings.role)] as const;
      return email ? [{ item: { id: email, label: settings.name, description: email }, readsReports }] : [];
    })
    .sort((a, b) => a.item.label.localeCompare(b.item.label, locale));
}

/** Returns the members to offer as recipients. Only an administrator can send a report to those who cannot read it. */
function useMembers(isAdministrator: boolean) {
  const enabled = useCan("members:read");
  const { data = [] } = useQuery({ queryKey: [...keys.members, "recipients"], queryFn: fetchMembers, enabled });
  return data.filter(({ readsReports }) => isAdministrator || readsReports).map(({ item }) => item);
}

export function SchedulesPage() {
  const channels = useResourceList("channel");
  const mailboxes = (channels.data ?? []).flatMap(({ name, resource }) =>
    resource.email ? [{ id: name, label: resource.email.address }] : [],
  );
  return (
    <Loaded query={channels}>
      {() => (
        <ResourcePage
          kind="report_schedule"
          newLabel={t("reports.schedule.new")}
          nameHint={t("reports.schedule.name.hint")}
          stayOnCreate
          initial={(search) => initialSchedule(search, mailboxes[0]?.id)}
          validate={({ recipients, mailbox }) => ({
            "/recipients": !recipients.length && t("reports.schedule.recipients.missing"),
            "/mailbox": !mailbox && t("reports.schedule.mailbox.missing"),
          })}
          deleteEffect={() => t("reports.schedule.delete")}
          columns={[
            {
              label: t("reports.schedule.report"),
              cell: ({ resource }) => t(`reports.page.${resource.report}`),
              isSecondary: true,
            },
            {
              label: t("reports.schedule.frequency"),
              cell: ({ resource }) => t(resource.paused ? "reports.paused" : `reports.frequency.${resource.frequency}`),
              isSecondary: true,
            },
            { label: t("reports.delivery.last"), cell: ({ name }) => <LastDelivery name={name} /> },
          ]}
          aside={({ saved, form }) => saved && <Delivery name={saved.name} isDirty={form.isDirty} />}
        >
          {(props) => <ScheduleFields {...props} mailboxes={mailboxes} />}
        </ResourcePage>
      )}
    </Loaded>
  );
}

function ScheduleFields({
  form,
  nameField,
  saved,
  mailboxes,
}: EditorProps<"report_schedule"> & { mailboxes: Choice[] }) {
  const { report, frequency, time_zone } = form.value;
  const tags = namedChoices("tag", useResources("tag").data);
  const any = { isOptional: true, placeholder: t("reports.schedule.all") };
  const isAdministrator = useCan("settings:write");
  const members = useMembers(isAdministrator);
  const { search } = usePageLocation();
  const dropsFilters = !saved && Object.values(LISTS).some((list) => list && search.has(list));
  const groupings = dimensionsOf(report).map((id) => ({ id, label: t(`reports.by.${id}`) }));
  return (
    <>
      {!mailboxes.length && (
        <Banner
          tone="warning"
          action={
            isAdministrator && (
              <LinkButton size="sm" href="/settings/email">
                {t("reports.schedule.connect")}
              </LinkButton>
            )
          }
        >
          {t("reports.schedule.mailbox.missing")} {!isAdministrator && nextStep()}
        </Banner>
      )}
      {dropsFilters && <Banner tone="warning">{t("reports.schedule.oneValue")}</Banner>}
      <Card>
        {nameField}
        <Select
          label={t("reports.schedule.report")}
          items={REPORTS.map((id) => ({ id, label: t(`reports.page.${id}`) }))}
          {...form.field("report")}
        />
        <ChoicesField
          allowsCustom={isAdministrator || !members.length}
          items={members}
          label={t("reports.schedule.recipients")}
          description={t(isAdministrator ? "reports.schedule.recipients.hint" : "reports.schedule.recipients.members")}
          {...form.field("recipients")}
        />
        <FieldRow>
          <Select label={t("reports.schedule.mailbox")} items={mailboxes} {...form.field("mailbox")} />
          <Select
            label={t("reports.schedule.language")}
            items={(["en", "ja"] as const).map((id) => ({ id, label: nativeName(id) }))}
            {...form.field("language")}
          />
        </FieldRow>
      </Card>
      <Card title={t("reports.schedule.when")} description={t(`reports.frequency.${frequency}.hint`)}>
        <FieldRow>
          <Select
            label={t("reports.schedule.frequency")}
            items={FREQUENCIES.map((id) => ({ id, label: t(`reports.frequency.${id}`) }))}
            {...form.field("frequency")}
          />
          <TextField type="time" label={t("reports.schedule.time")} {...form.text("time")} />
          <ChoiceField label={t("reports.timeZone")} items={timeZones(time_zone)} {...form.field("time_zone")} />
        </FieldRow>
        {saved && <Checkbox {...form.flag("paused")}>{t("reports.schedule.pause")}</Checkbox>}
      </Card>
      <Advanced
        title={t("reports.schedule.filters")}
        defaultOpen={DIMENSIONS.some((dimension) => form.value[dimension])}
      >
        <FieldRow>
          <ChoiceField
            isOptional
            label={t("reports.groupBy")}
            placeholder={t("reports.schedule.default")}
            items={groupings}
            {...form.field("by")}
            onChange={(by) => form.patch({ by: oneOf(DIMENSIONS, by) })}
          />
          <AgentField {...any} label={t("reports.by.agent")} {...form.field("agent")} />
          <TeamField {...any} label={t("reports.by.team")} {...form.field("team")} />
          <QueueField {...any} label={t("reports.by.queue")} {...form.field("queue")} />
          <ChoiceField
            {...any}
            label={t("reports.by.channel")}
            items={CHANNELS.map((id) => ({ id, label: channelLabel(id) }))}
            {...form.field("channel")}
          />
          <ChoiceField {...any} label={t("reports.by.tag")} items={tags} {...form.field("tag")} />
          {(["topic", "disposition", "sla"] as const).map((dimension) => (
            <TextField
              key={dimension}
              label={t(`reports.by.${dimension}`)}
              placeholder={any.placeholder}
              {...form.text(dimension)}
            />
          ))}
          {(report === "bots" || form.value.handoff_reason) && (
            <TextField
              label={t("reports.by.handoff_reason")}
              placeholder={any.placeholder}
              {...form.text("handoff_reason")}
            />
          )}
        </FieldRow>
      </Advanced>
    </>
  );
}
