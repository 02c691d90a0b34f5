import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Ellipsis } from "lucide-react";
import { useState } from "react";
import { unwrap } from "@/data";
import { apiLanguage, t } from "@/i18n";
import { roleName } from "@/settings/people/access";
import { Avatar, Badge, ConfirmDialog, IconButton, Menu, MenuItem, MenuTrigger, toast } from "@/ui";
import { operator, refreshAll, tenantPath } from "./api";
import { type AccountLink, invite, PersonDialog } from "./dialogs";
import { List, Loaded } from "./parts";
import styles from "./System.module.css";

type Member = Schemas["AgentAccount"] & { name: string; role: string };

interface MembersProps {
  tenant: string;
  onLink: (link: AccountLink) => void;
}

const AGENT = "/v1/admin/tenants/{tenant}/agents/{agent}";
const TONES = { active: "success", invited: "info", disabled: "warning", none: "neutral" } as const;

async function fetchMembers(tenant: string): Promise<Member[]> {
  const { accounts } = await unwrap(operator.GET("/v1/admin/tenants/{tenant}/accounts", tenantPath(tenant)));
  const byAgent = new Map(accounts.map((account) => [account.agent, account]));
  const members: Member[] = [];
  let cursor: string | undefined;
  do {
    const params = { path: { tenant }, query: { limit: 500, cursor } };
    const page = await unwrap(operator.GET("/v1/admin/tenants/{tenant}/agents", { params }));
    for (const { id, settings } of page.agents) {
      const account = byAgent.get(id);
      if (account) members.push({ ...account, name: settings.name, role: settings.role ?? "agent" });
    }
    cursor = page.next_cursor ?? undefined;
  } while (cursor);
  return members.sort(
    (a, b) => Number(b.role === "owner") - Number(a.role === "owner") || a.name.localeCompare(b.name),
  );
}

function accountState({ disabled, has_password, sso, passkey_count, invitation_expires_at_ms }: Member) {
  if (disabled) return "disabled";
  if (has_password || sso || passkey_count > 0) return "active";
  return invitation_expires_at_ms ? "invited" : "none";
}

export function Members(props: MembersProps) {
  const query = useQuery({
    queryKey: ["system", "members", props.tenant],
    queryFn: () => fetchMembers(props.tenant),
    staleTime: 0,
  });
  return (
    <Loaded query={query}>
      {(members) => (
        <List
          title={t("system.members")}
          columns={[t("common.name"), t("common.email"), t("system.role"), t("system.status"), ""]}
          items={members}
          searchText={({ name, email }) => `${name} ${email ?? ""}`}
        >
          {(member) => (
            <tr key={member.agent}>
              <th scope="row">
                <span className={styles.name}>
                  <Avatar size="sm" name={member.name} />
                  {member.name}
                </span>
              </th>
              <td>{member.email ?? "–"}</td>
              <td>{roleName(member.role)}</td>
              <td>
                <Badge tone={TONES[accountState(member)]}>{t(`system.account.${accountState(member)}`)}</Badge>
              </td>
              <td data-numeric>
                <Recovery {...props} member={member} />
              </td>
            </tr>
          )}
        </List>
      )}
    </Loaded>
  );
}

/** The actions that get a member back into their account, also when no owner can sign in. */
function Recovery({ tenant, member, onLink }: MembersProps & { member: Member }) {
  const { agent, name } = member;
  const params = { path: { tenant, agent } };
  const delivery = { params, body: { language: apiLanguage } };
  const state = accountState(member);
  const saved = () => toast.success(t("common.saved"));
  const actions = [
    {
      id: "invite",
      applies: state === "none",
      withEmail: (email: string) => invite(tenant, { agent, email }).then(onLink),
    },
    {
      id: "resend",
      applies: state === "invited",
      run: () => unwrap(operator.POST("/v1/admin/tenants/{tenant}/invitations/{agent}/resend", delivery)).then(onLink),
    },
    {
      id: "password",
      applies: state === "active" && member.email,
      run: () => unwrap(operator.POST(`${AGENT}/password-reset`, delivery)).then(onLink),
    },
    {
      id: "email",
      applies: state === "active",
      withEmail: (email: string) => unwrap(operator.PUT(`${AGENT}/email`, { params, body: { email } })).then(saved),
    },
    {
      id: "factors",
      applies: member.totp_enabled || member.passkey_count > 0,
      run: () => unwrap(operator.DELETE(`${AGENT}/second-factors`, { params })).then(saved),
    },
    { id: "sso", applies: member.sso, run: () => unwrap(operator.DELETE(`${AGENT}/sso`, { params })).then(saved) },
    {
      id: "sessions",
      applies: member.last_sign_in_at_ms,
      run: () => unwrap(operator.DELETE(`${AGENT}/sessions`, { params })).then(saved),
    },
    {
      id: member.disabled ? "enable" : "disable",
      applies: true,
      run: () => unwrap(operator.PUT(`${AGENT}/access`, { params, body: { disabled: !member.disabled } })).then(saved),
    },
  ] as const;
  const [chosen, setChosen] = useState<(typeof actions)[number]>();
  const close = () => setChosen(undefined);
  const title = chosen ? t(`system.recovery.${chosen.id}`) : "";
  const effect = chosen ? t(`system.recovery.${chosen.id}.effect`, { name }) : "";
  return (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} size="sm" label={t("system.actionsFor", { name })} />
        <Menu>
          {actions
            .filter(({ applies }) => applies)
            .map((action) => (
              <MenuItem key={action.id} id={action.id} onAction={() => setChosen(action)}>
                {t(`system.recovery.${action.id}`)}
              </MenuItem>
            ))}
        </Menu>
      </MenuTrigger>
      {chosen &&
        ("run" in chosen ? (
          <ConfirmDialog
            isOpen
            title={title}
            confirmLabel={t("common.confirm")}
            onConfirm={() => chosen.run().then(() => void refreshAll())}
            onOpenChange={close}
          >
            {effect}
          </ConfirmDialog>
        ) : (
          <PersonDialog
            title={title}
            description={effect}
            onSubmit={({ email }) => chosen.withEmail(email)}
            onClose={close}
          />
        ))}
    </>
  );
}
