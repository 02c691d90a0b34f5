import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Pencil } from "lucide-react";
import { useState } from "react";
import { api, unwrap, useCan } from "@/data";
import { Actions, ChoiceField, Excerpt, FieldRow, ItemTable, Loaded, refreshSettings, SettingsPage } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { TimeZoneField } from "@/forms/TimeZoneField";
import { t } from "@/i18n";
import { Badge, Button, Checkbox, IconButton, SearchField } from "@/ui";
import { contains } from "@/ui/match";
import { formatTimeIn, MINUTE } from "../calendar";
import { ClockField, WEEKDAYS, WeekdaysField } from "../plans/fields";
import { planChoices, planName } from "../plans/names";
import styles from "../plans/Plans.module.css";
import { PLANNING, useSettings } from "../plans/queries";

type Agent = Schemas["PlanningAgent"];
type Profile = Schemas["PlanningProfile"];
type Settings = Schemas["PlanningSettings"];

const fetchAgents = async () => (await unwrap(api.GET("/v1/workforce/agents"))).items;

function wishes({ profile: { preferences } }: Agent): string {
  const days = preferences?.days_off?.map((day) => WEEKDAYS[day - 1]?.label).join(", ");
  const start = preferences?.start_minute;
  const parts = [
    days && t("planning.people.off", { days }),
    start != null && t("planning.people.from", { time: formatTimeIn(start * MINUTE, "UTC") }),
  ];
  return parts.filter(Boolean).join(" · ") || "–";
}

export function PeoplePage() {
  const agents = useQuery({ queryKey: [...PLANNING, "agents"], queryFn: fetchAgents, staleTime: 0 });
  return (
    <SettingsPage wide>
      <Loaded query={useSettings()}>
        {({ settings }) => <Loaded query={agents}>{(all) => <People all={all} settings={settings} />}</Loaded>}
      </Loaded>
    </SettingsPage>
  );
}

function People({ all, settings }: { all: Agent[]; settings: Settings }) {
  const canManage = useCan("workforce:manage");
  const [search, setSearch] = useState("");
  const [selected, setSelected] = useState<string[]>([]);
  const [editing, setEditing] = useState<Agent[]>();
  const contractOf = ({ profile }: Agent) => planName(profile.contract ?? settings.contracts[0]?.name);
  const matches = all.filter((agent) =>
    contains([agent.name, contractOf(agent), ...agent.queues].join(" "), search.trim()),
  );
  const chosen = matches.filter(({ id }) => selected.includes(id));
  const nameCell = ({ id, name }: Agent) =>
    canManage ? (
      <Checkbox
        isSelected={selected.includes(id)}
        onChange={(isOn) => setSelected(isOn ? [...selected, id] : selected.filter((other) => other !== id))}
      >
        {name}
      </Checkbox>
    ) : (
      name
    );
  return (
    <>
      <div className={styles.toolbar}>
        <SearchField
          aria-label={t("settings.filter")}
          placeholder={t("planning.people.filter")}
          className={styles.filter}
          value={search}
          onChange={setSearch}
        />
        {canManage && (
          <Actions>
            <Button variant="ghost" onPress={() => setSelected(chosen.length ? [] : matches.map(({ id }) => id))}>
              {t(chosen.length ? "planning.people.selectNone" : "planning.people.selectAll")}
            </Button>
            {chosen.length > 0 && (
              <Button variant="primary" onPress={() => setEditing(chosen)}>
                {t("planning.people.editMany", { count: chosen.length })}
              </Button>
            )}
          </Actions>
        )}
      </div>
      <ItemTable
        label={t("workforce.page.people")}
        items={matches}
        rowKey={({ id }) => id}
        empty={t("common.noResults")}
        columns={[
          { label: t("common.name"), cell: nameCell },
          {
            label: t("planning.queues"),
            cell: ({ queues }) => <Excerpt>{queues.join(", ") || t("common.none")}</Excerpt>,
            isSecondary: true,
          },
          {
            label: t("planning.contract"),
            cell: (agent) =>
              agent.profile.excluded || !agent.queues.length ? (
                <Badge>{t("planning.people.excluded")}</Badge>
              ) : (
                contractOf(agent)
              ),
          },
          {
            label: t("planning.template"),
            cell: ({ profile }) => planName(profile.shift_template ?? t("planning.people.flexible")),
            isSecondary: true,
          },
          {
            label: t("planning.timeZone"),
            cell: ({ profile }) => profile.time_zone ?? settings.time_zone,
            isSecondary: true,
          },
          { label: t("planning.people.preferences"), cell: wishes, isSecondary: true },
          {
            label: "",
            cell: (agent) =>
              canManage && (
                <IconButton
                  size="sm"
                  icon={Pencil}
                  label={t("planning.people.edit", { name: agent.name })}
                  onPress={() => setEditing([agent])}
                />
              ),
            isCompact: true,
          },
        ]}
      />
      {editing && <ProfileDialog agents={editing} settings={settings} onClose={() => setEditing(undefined)} />}
    </>
  );
}

/** Edits one or more profiles. Only the fields that the planner sets are changed. */
function ProfileDialog({ agents, settings, onClose }: { agents: Agent[]; settings: Settings; onClose: () => void }) {
  const [changes, setChanges] = useState<Profile>({});
  const patch = (more: Profile) => setChanges({ ...changes, ...more });
  const only = agents.length === 1 ? agents[0] : undefined;
  const profiles = agents.map(({ profile }) => ({ ...profile, ...changes }));
  const isMixed = (key: keyof Profile) => new Set(profiles.map((profile) => profile[key] ?? null)).size > 1;
  const { excluded, preferences } = profiles[0] ?? {};
  const choice = (key: "contract" | "shift_template" | "time_zone", fallback?: string) => ({
    value: isMixed(key) ? t("planning.people.mixed") : (profiles[0]?.[key] ?? fallback),
    onChange: (value?: string) => value !== t("planning.people.mixed") && patch({ [key]: value }),
  });

  async function save() {
    // Agents change their own preferences, so the list on the page may be out of date.
    const ids = new Set(agents.map(({ id }) => id));
    const latest = (await fetchAgents()).filter(({ id }) => ids.has(id));
    const body = { agents: latest.map(({ id, profile }) => ({ agent: id, profile: { ...profile, ...changes } })) };
    await unwrap(api.PATCH("/v1/workforce/agents", { body }));
    await refreshSettings();
  }

  return (
    <FormDialog
      title={only?.name ?? t("planning.people.editMany", { count: agents.length })}
      submitLabel={t("common.save")}
      onSubmit={save}
      onClose={onClose}
    >
      <Checkbox
        isSelected={!excluded}
        isIndeterminate={isMixed("excluded")}
        onChange={(isOn) => patch({ excluded: !isOn })}
      >
        {t("planning.people.include")}
      </Checkbox>
      <FieldRow>
        <ChoiceField
          label={t("planning.contract")}
          items={planChoices(settings.contracts)}
          {...choice("contract", settings.contracts[0]?.name)}
        />
        <ChoiceField
          isOptional
          label={t("planning.template")}
          placeholder={t("planning.people.flexible")}
          items={planChoices(settings.shift_templates)}
          {...choice("shift_template")}
        />
      </FieldRow>
      <TimeZoneField label={t("planning.timeZone")} {...choice("time_zone", settings.time_zone)} />
      {only && (
        <FieldRow>
          <WeekdaysField
            label={t("planning.people.daysOff")}
            value={preferences?.days_off}
            onChange={(days_off) => patch({ preferences: { ...preferences, days_off } })}
          />
          <ClockField
            label={t("planning.people.start")}
            value={preferences?.start_minute}
            onChange={(start_minute) => patch({ preferences: { ...preferences, start_minute } })}
          />
        </FieldRow>
      )}
    </FormDialog>
  );
}
