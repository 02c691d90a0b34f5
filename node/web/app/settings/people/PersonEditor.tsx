import { useNavigate } from "@tanstack/react-router";
import { Ellipsis } from "lucide-react";
import { useState } from "react";
import {
  ApiError,
  api,
  errorMessage,
  unwrap,
  useAdministrators,
  useCan,
  useCanInAllQueues,
  useDirectory,
} from "@/data";
import {
  Advanced,
  createScope,
  DeleteDialog,
  FieldRow,
  inWorkspace,
  newId,
  QueuesField,
  RenameField,
  refreshSettings,
  SchemaForm,
  type Scope,
  SettingsForm,
  SettingsPage,
  TeamsField,
  useAction,
  useConfirm,
  useForm,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import { Banner, Card, Checkbox, IconButton, LinkButton, Menu, MenuItem, MenuTrigger, TextField, toast } from "@/ui";
import { AuditHistory } from "../privacy/AuditHistory";
import type { AuditRecord } from "../privacy/auditEvents";
import { AccountCard } from "./AccountCard";
import { RoleField, useDefaultRole, useSupervision } from "./access";
import { changesPerson, undoOf } from "./history";
import { LivePersonStatus, personName } from "./PersonLabel";
import { PublicProfileCard } from "./PublicProfileCard";
import { AGENT, type AgentSettings, isBot, type Person, personPath, SHARED_ROLE } from "./queries";
import { CapacityFields, DEFAULT_CAPACITY, MembershipFields, SkillFields } from "./RoutingFields";

const NEW_AGENT: AgentSettings = { name: "", capacity: DEFAULT_CAPACITY };
const hasCode = (error: unknown, ...codes: string[]) => error instanceof ApiError && codes.includes(error.code);

/** Returns a dialog, and a function that repeats a change with `force` if the user accepts unroutable conversations. */
function useRoutingCheck() {
  const [dialog, ask] = useConfirm();
  async function attempt(change: (query: { force: boolean }) => Promise<unknown>): Promise<boolean> {
    try {
      await change({ force: false });
    } catch (error) {
      if (!hasCode(error, "would_be_unroutable")) throw error;
      const isConfirmed = await ask({
        title: t("people.unroutable"),
        body: t("people.unroutable.body"),
        confirmLabel: t("people.unroutable.confirm"),
      });
      if (!isConfirmed) return false;
      await change({ force: true });
    }
    return true;
  }
  return [dialog, attempt] as const;
}

function PersonMenu({
  person: {
    id,
    account,
    settings: { name },
  },
}: {
  person: Person;
}) {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const [dialog, run] = useAction();
  const [routingDialog, attempt] = useRoutingCheck();
  const { params } = inWorkspace({ agent: id });
  const [isDeleting, setDeleting] = useState(false);
  const { disabled } = account;

  function toggleAccess() {
    const question = {
      title: t("people.deactivate.title", { name }),
      body: t("people.deactivate.body"),
      confirmLabel: t("people.deactivate"),
    };
    return run(
      () => unwrap(api.PUT(`${AGENT}/access`, { params, body: { disabled: !disabled } })),
      disabled ? {} : { question },
    );
  }
  async function remove() {
    try {
      if (await attempt((query) => unwrap(api.DELETE(AGENT, { params: { ...params, query } }))))
        await navigate({ href: base, ignoreBlocker: true });
    } catch (error) {
      if (!hasCode(error, "in_use", "wrong_presence")) throw error;
      toast.error(t("people.delete.busy", { name }));
    }
  }
  return (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          <MenuItem onAction={toggleAccess}>{disabled ? t("people.reactivate") : t("people.deactivate")}</MenuItem>
          <MenuItem isDanger onAction={() => setDeleting(true)}>
            {t("common.delete")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      {isDeleting && (
        <DeleteDialog
          title={t("settings.delete", { name })}
          target={{ kind: "agent", name: id }}
          onDelete={() => void run(remove)}
          onClose={() => setDeleting(false)}
        >
          {t("people.delete.body")}
        </DeleteDialog>
      )}
      {dialog}
      {routingDialog}
    </>
  );
}

/** The page of a person or a bot's agent. Without `person`, it creates one. */
export function PersonEditor({ person }: { person?: Person }) {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const canEdit = useCan("members:write");
  const isSupervisor = useCan("conversations:manage") && !canEdit;
  const supervision = useSupervision(person);
  const names = useAdministrators();
  const canAudit = useCan("audit:read");
  const [id] = useState(() => person?.id ?? newId("agt"));
  const [dialog, attempt] = useRoutingCheck();
  const role = useDefaultRole();
  const [initial] = useState<AgentSettings>({ ...NEW_AGENT, role, can_self_assign: role === SHARED_ROLE });
  const form = useForm({
    saved: person?.settings ?? initial,
    canEdit: canEdit || supervision.routing,
    isNew: !person,
    async save(body) {
      const { params } = inWorkspace({ agent: id });
      const isSaved = await attempt((query) => unwrap(api.PUT(AGENT, { params: { ...params, query }, body }))).catch(
        (error) => {
          throw hasCode(error, "already_exists")
            ? new ApiError({ errors: [{ pointer: "/name", detail: errorMessage(error) }] })
            : error;
        },
      );
      await refreshSettings();
      return isSaved;
    },
    onSaved: () => person || navigate({ href: personPath(id), replace: true }),
  });
  /** The form for the fields that need `members:write`. */
  const restricted: Scope<AgentSettings> = canEdit
    ? form
    : createScope({ value: form.value, canEdit, errors: [], update() {} });
  function setQueues(queues: string[]) {
    // A remaining membership would keep the agent in a queue that was removed.
    const kept = Object.entries(form.value.memberships ?? {}).filter(([queue]) => queues.includes(queue));
    form.patch({ queues, memberships: Object.fromEntries(kept) });
  }
  function revertOf(record: AuditRecord) {
    const changes = person && canEdit && undoOf(record, person.settings);
    if (!changes) return undefined;
    return async () => {
      // The request replaces all of the agent's settings, so it starts from the latest ones.
      const { params } = inWorkspace({ agent: id });
      const body = { ...(await unwrap(api.GET(AGENT, { params }))).settings, ...changes };
      if (!(await attempt((query) => unwrap(api.PUT(AGENT, { params: { ...params, query }, body }))))) return;
      await refreshSettings();
      form.discard();
      toast.success(t("audit.reverted"));
    };
  }
  const canRenameBot = useCanInAllQueues("settings:write");
  useDirectory();
  const isBotAgent = person && isBot(person.settings);
  const actions = person && (
    <>
      <LivePersonStatus person={person} />
      {canAudit && (
        <LinkButton variant="ghost" href={`/settings/audit?person=${id}`}>
          {t("people.activity")}
        </LinkButton>
      )}
      <AuditHistory filter={(record) => changesPerson(record, id)} revertOf={revertOf} />
      {canEdit && <PersonMenu person={person} />}
    </>
  );
  return (
    <SettingsPage title={person ? personName(person) : t("people.add")} back={base} actions={actions}>
      {isBotAgent && (
        <Banner
          tone="info"
          action={
            <LinkButton size="sm" href="/automation/bots">
              {t("settings.page.bots")}
            </LinkButton>
          }
        >
          {t("people.bot.hint")}
        </Banner>
      )}
      {isSupervisor && (
        <Banner tone="neutral">
          {t(supervision.routing ? "people.supervisor.ask" : "settings.readOnly.ask", { names })}
        </Banner>
      )}
      {person && !isBotAgent && <AccountCard person={person} />}
      <SettingsForm form={form} onCancel={() => navigate({ href: base, ignoreBlocker: true })}>
        <Card>
          <FieldRow>
            {person && isBotAgent ? (
              <RenameField
                kind="bot"
                name={person.settings.name}
                label={t("common.name")}
                value={personName(person)}
                canEdit={canRenameBot}
              />
            ) : (
              <TextField
                label={t("common.name")}
                isRequired
                maxLength={64}
                autoFocus={!person}
                {...restricted.text("name")}
              />
            )}
            <RoleField {...restricted.field("role")} />
          </FieldRow>
          <TeamsField label={t("people.teams")} {...form.field("teams")} isDisabled={!canEdit && !supervision.teams} />
          {person?.settings.attributes?.all_queues === false && (
            <Checkbox
              isSelected={form.value.attributes?.all_queues !== true}
              isDisabled={!canEdit}
              onChange={(isOn) => form.patch({ attributes: { ...form.value.attributes, all_queues: !isOn } })}
              description={t("people.keepLimit.hint")}
            >
              {t("people.keepLimit")}
            </Checkbox>
          )}
        </Card>
        <Card title={t("people.routing")}>
          <QueuesField
            label={t("people.queues")}
            description={t("people.queues.hint")}
            {...form.field("queues")}
            onChange={setQueues}
          />
          <SkillFields form={form} />
          <Checkbox {...form.flag("can_self_assign")}>{t("people.selfAssign")}</Checkbox>
        </Card>
        <Card title={t("people.capacity")}>
          <CapacityFields form={form} />
        </Card>
        <Advanced>
          <MembershipFields form={form} />
          <SchemaForm schema="AgentBody" form={form} only={["capacity"]} />
          <SchemaForm
            schema="AgentBody"
            form={restricted}
            omit={["name", "role", "teams", "queues", "memberships", "skills", "can_self_assign", "capacity"]}
          />
        </Advanced>
      </SettingsForm>
      {person && <PublicProfileCard agent={id} />}
      {dialog}
    </SettingsPage>
  );
}
