import type { Schemas } from "@kaiwa/sdk";
import { Plus } from "lucide-react";
import { useCan } from "@/data";
import { Excerpt, editPath, ItemTable, Loaded, ResourcePage, SettingsPage, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, LinkButton, TextField } from "@/ui";
import { PermissionsField, permissionLabel, roleDescription, roleName } from "./access";
import { RESTRICTED_ROLE, SHARED_ROLE, usePeople, useRoles } from "./queries";
import { SharedInboxOffer } from "./SharedInboxOffer";

type Role = Schemas["RoleSummary"];

function BuiltInRole({ role }: { role: Role }) {
  const { base } = usePageLocation();
  const people = usePeople().data?.people ?? [];
  // A custom role has only permissions, so a copy would silently lose the shared inbox.
  const isShared = role.name === SHARED_ROLE;
  const actions = useCan("members:write") && !isShared && (
    <LinkButton href={`${base}/new?from=${role.name}`}>{t("settings.duplicate")}</LinkButton>
  );
  return (
    <SettingsPage title={roleName(role.name)} description={roleDescription(role)} back={base} actions={actions}>
      {role.name === RESTRICTED_ROLE && <SharedInboxOffer people={people} />}
      <Card title={t("people.permissions")} description={isShared ? t("people.roles.shared") : t("people.roles.fixed")}>
        <PermissionsField value={role.permissions} onChange={() => {}} isDisabled />
      </Card>
    </SettingsPage>
  );
}

export function RolesPage() {
  const { base, title, search } = usePageLocation();
  const canEdit = useCan("members:write");
  const query = useRoles();
  const people = usePeople().data?.people ?? [];
  const countOf = (role: string) => people.filter(({ settings }) => settings.role === role).length;
  const builtIn = (name: string | null) => query.data?.find((role) => role.built_in && role.name === name);
  const list = (
    <SettingsPage
      actions={
        canEdit && (
          <LinkButton href={`${base}/new`} variant="primary" icon={Plus}>
            {t("people.roles.new")}
          </LinkButton>
        )
      }
    >
      <Loaded query={query}>
        {(roles) => (
          <ItemTable
            label={title}
            items={roles}
            rowKey={({ name }) => name}
            href={({ name }) => editPath(base, name)}
            columns={[
              { label: t("people.role"), cell: ({ name }) => roleName(name) },
              {
                label: t("people.description"),
                cell: (role) => <Excerpt>{roleDescription(role)}</Excerpt>,
                isSecondary: true,
              },
              { label: t("people.members"), cell: ({ name }) => countOf(name) },
              {
                label: t("people.roles.type"),
                cell: ({ built_in }) => (
                  <Badge>{built_in ? t("people.roles.builtIn") : t("people.roles.custom")}</Badge>
                ),
                isCompact: true,
              },
            ]}
          />
        )}
      </Loaded>
    </SettingsPage>
  );
  if (!query.data) return list;
  const shown = builtIn(search.get("name"));
  if (shown) return <BuiltInRole role={shown} />;
  return (
    <ResourcePage
      kind="role"
      newLabel={t("people.roles.new")}
      list={list}
      reservedNames={query.data.flatMap(({ name, built_in }) => (built_in ? name : []))}
      initial={{ permissions: builtIn(search.get("from") ?? "agent")?.permissions ?? [] }}
      describe={({ description = "", permissions }) => [
        [t("people.description"), description],
        ...permissions.map((one): [string, string] => [permissionLabel(one), t("common.yes")]),
      ]}
      deleteEffect={() => t("people.roles.delete")}
    >
      {({ form, nameField }) => (
        <>
          <Card>
            {nameField}
            <TextField label={t("people.description")} {...form.text("description")} />
          </Card>
          <Card title={t("people.permissions")} description={t("people.permissions.hint")}>
            <PermissionsField {...form.field("permissions")} />
          </Card>
        </>
      )}
    </ResourcePage>
  );
}
