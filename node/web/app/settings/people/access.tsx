import type { Permission, Schemas } from "@kaiwa/sdk";
import { displayName, useSession } from "@/data";
import { FieldGroup } from "@/forms";
import { isMessageKey, t } from "@/i18n";
import { Checkbox, Select } from "@/ui";
import styles from "./People.module.css";
import { isBot, type Person, RESTRICTED_ROLE, SHARED_ROLE, usePeople, useRoles } from "./queries";

const GROUPS = ["conversations", "contacts", "data", "workforce", "settings", "access"] as const;

/** A record, so that a new permission without a group is a type error. */
const GROUP_OF: Record<Permission, (typeof GROUPS)[number]> = {
  "conversations:handle": "conversations",
  "conversations:read": "conversations",
  "conversations:write": "conversations",
  "conversations:manage": "conversations",
  "campaigns:send": "conversations",
  "contacts:read": "contacts",
  "contacts:write": "contacts",
  "contacts:merge": "contacts",
  "blocklist:write": "contacts",
  "reports:read": "data",
  "data:export": "data",
  "data:erase": "data",
  "events:read": "data",
  "workforce:read": "workforce",
  "workforce:manage": "workforce",
  "quality:review": "workforce",
  "quality:manage": "workforce",
  "settings:read": "settings",
  "content:write": "settings",
  "settings:write": "settings",
  "members:read": "access",
  "members:write": "access",
  "security:write": "access",
  "audit:read": "access",
  "workspace:own": "access",
};
const PERMISSIONS = Object.keys(GROUP_OF) as Permission[];

export const permissionLabel = (permission: Permission) => t(`people.permission.${permission}`);

export function roleName(name = "agent"): string {
  return displayName("role", name);
}

export function roleDescription({ name, description }: Schemas["RoleSummary"]): string {
  const key = `people.roleHint.${name}`;
  return isMessageKey(key) ? t(key) : description;
}

interface FieldProps<Value> {
  value: Value | undefined;
  onChange: (value: Value) => void;
  errorMessage?: string;
  isDisabled?: boolean;
}

/** Returns whether the user may give people a shared inbox, which takes more than the role's own permissions. */
export function useCanShareInbox(): boolean {
  const { permissions } = useSession();
  return (["members:write", "conversations:read", "conversations:manage"] as const).every((one) =>
    permissions.includes(one),
  );
}

/** Returns which of a person's settings a supervisor may change. The server also checks the queues of their teams. */
export function useSupervision(person?: Person): { routing: boolean; teams: boolean } {
  const { permissions: own, queues } = useSession();
  const isAllowed = usePeople().data?.supervisorsEditAgents;
  const role = useRoles().data?.find(({ name }) => name === person?.settings.role);
  if (!isAllowed || !person || !role || isBot(person.settings)) return { routing: false, teams: false };
  const { settings } = person;
  const isLimited = Boolean(settings.teams?.length) || settings.attributes?.all_queues === false;
  const isInScope = !queues || (isLimited && (settings.queues ?? []).every((queue) => queues.includes(queue)));
  const needed: Permission[] = ["conversations:read", "conversations:manage", ...role.permissions];
  const routing = isInScope && needed.every((one) => own.includes(one));
  return { routing, teams: routing && !role.permissions.includes("conversations:manage") };
}

/** Returns the role to suggest for a new person, which is the workspace's default if the user may grant that. */
export function useDefaultRole(): string {
  const sharesInbox = usePeople().data?.sharesInbox;
  return useCanShareInbox() && sharesInbox ? SHARED_ROLE : RESTRICTED_ROLE;
}

/** Chooses among the roles that the user may grant. */
export function RoleField({
  value = "agent",
  exclude,
  ...props
}: FieldProps<string> & { label?: string; description?: string; exclude?: string }) {
  const { permissions: own } = useSession();
  const excluded = [exclude, !useCanShareInbox() && SHARED_ROLE];
  const roles = useRoles().data?.filter(
    ({ name, permissions }) =>
      name === value || (!excluded.includes(name) && permissions.every((one) => own.includes(one))),
  );
  const items = roles?.map((role) => ({
    id: role.name,
    label: roleName(role.name),
    description: roleDescription(role),
  }));
  return (
    <Select
      label={t("people.role")}
      {...props}
      value={value}
      items={items ?? [{ id: value, label: roleName(value) }]}
    />
  );
}

/** Checkboxes for permissions. Those that the user lacks cannot be granted. */
export function PermissionsField({ value = [], onChange, isDisabled, ...props }: FieldProps<Permission[]>) {
  const { permissions: own } = useSession();
  return (
    <FieldGroup label={t("people.permissions")} isLabelHidden {...props}>
      <div className={styles.groups}>
        {GROUPS.map((group) => (
          <fieldset key={group}>
            <legend>{t(`people.group.${group}`)}</legend>
            {PERMISSIONS.filter((permission) => GROUP_OF[permission] === group).map((permission) => (
              <Checkbox
                key={permission}
                isSelected={value.includes(permission)}
                isReadOnly={isDisabled}
                isDisabled={!isDisabled && !own.includes(permission)}
                onChange={(isOn) =>
                  onChange(isOn ? [...value, permission] : value.filter((other) => other !== permission))
                }
              >
                {permissionLabel(permission)}
              </Checkbox>
            ))}
          </fieldset>
        ))}
      </div>
    </FieldGroup>
  );
}
