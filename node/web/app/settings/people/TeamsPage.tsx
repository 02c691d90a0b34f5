import type { Schemas } from "@kaiwa/sdk";
import { Plus, X } from "lucide-react";
import { api, unwrap, useNames } from "@/data";
import { Advanced, Excerpt, Hint, inWorkspace, QueuesField, ResourcePage, SchemaForm, useAction } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, Checkbox, IconButton, Picker, TextField } from "@/ui";
import styles from "./People.module.css";
import { PersonLabel } from "./PersonLabel";
import { AGENT, type Person, usePeople } from "./queries";

const membersOf = (people: Person[], team: string) => people.filter(({ settings }) => settings.teams?.includes(team));

function Members({ team, people, canEdit }: { team: string; people: Person[]; canEdit: boolean }) {
  const [, run] = useAction();
  const members = membersOf(people, team);
  const toggle = (agent: string) =>
    run(async () => {
      // The request replaces all of the agent's settings, so it starts from the latest ones.
      const { settings } = await unwrap(api.GET(AGENT, inWorkspace({ agent })));
      const others = settings.teams?.filter((name) => name !== team) ?? [];
      const teams = members.some(({ id }) => id === agent) ? others : [...others, team];
      await unwrap(api.PUT(AGENT, { ...inWorkspace({ agent }), body: { ...settings, teams } }));
    });
  const action = canEdit && (
    <Picker
      label={t("people.members")}
      multiple
      items={people.map(({ id, settings }) => ({ id, label: settings.name }))}
      selected={members.map(({ id }) => id)}
      onSelect={toggle}
    >
      <Button icon={Plus}>{t("people.members.add")}</Button>
    </Picker>
  );
  return (
    <Card title={t("people.members")} description={canEdit && t("people.members.hint")} action={action}>
      {!members.length && <Hint>{t("people.members.none")}</Hint>}
      {members.map((person) => (
        <div key={person.id} className={styles.row}>
          <PersonLabel person={person} />
          {canEdit && (
            <IconButton
              icon={X}
              label={t("people.members.remove", { name: person.settings.name })}
              onPress={() => toggle(person.id)}
            />
          )}
        </div>
      ))}
    </Card>
  );
}

export function TeamsPage() {
  const people = usePeople().data?.people ?? [];
  const { queueName } = useNames();
  const accessOf = ({ queues }: Schemas["Team"]) =>
    queues ? queues.map(queueName).join(", ") || t("people.team.ownQueues") : t("people.team.unlimited");
  return (
    <ResourcePage
      kind="team"
      newLabel={t("people.team.new")}
      initial={{}}
      stayOnCreate
      columns={[
        { label: t("people.members"), cell: ({ name }) => membersOf(people, name).length },
        { label: t("people.team.access"), cell: ({ resource }) => <Excerpt>{accessOf(resource)}</Excerpt> },
      ]}
      deleteEffect={() => t("people.team.delete")}
      footer={({ saved, form }) => saved && <Members team={saved.name} people={people} canEdit={form.canEdit} />}
    >
      {({ form, nameField }) => (
        <>
          <Card>
            {nameField}
            <TextField label={t("people.description")} {...form.text("description")} />
            <Checkbox
              isSelected={form.value.queues != null}
              isDisabled={!form.canEdit}
              onChange={(isOn) => form.patch({ queues: isOn ? [] : undefined })}
              description={t("people.team.limit.hint")}
            >
              {t("people.team.limit")}
            </Checkbox>
            {form.value.queues && <QueuesField label={t("people.queues")} {...form.field("queues")} />}
          </Card>
          <Advanced>
            <SchemaForm schema="Team" form={form} omit={["description", "queues"]} />
          </Advanced>
        </>
      )}
    </ResourcePage>
  );
}
