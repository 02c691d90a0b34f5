import type { Schemas } from "@kaiwa/sdk";
import { ChevronDown } from "lucide-react";
import { type ReactNode, useState } from "react";
import { ApiError, api, unwrap, useCan, useSession } from "@/data";
import { CopyField, inWorkspace, refreshSettings, useAction } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { apiLanguage, t } from "@/i18n";
import {
  Button,
  Card,
  formatDateTime,
  Menu,
  MenuItem,
  MenuTrigger,
  Properties,
  Property,
  RelativeTime,
  TextField,
} from "@/ui";
import { RevealDialog } from "../security/RevealDialog";
import { AccountLinkField } from "./InviteDialog";
import { AGENT, canSignIn, INVITATIONS, type Person } from "./queries";

const TEMPORARY_LINK_HOURS = 24;

interface EmailDialogProps {
  title: string;
  description?: string;
  submitLabel: string;
  initial?: string | null;
  onSubmit: (body: Schemas["AccountEmailChange"]) => Promise<unknown>;
  onClose: () => void;
}

function EmailDialog({ initial, onSubmit, ...props }: EmailDialogProps) {
  const [email, setEmail] = useState(initial ?? "");
  const [password, setPassword] = useState<string>();
  async function submit() {
    await onSubmit({ email, password }).catch((error) => {
      // People confirm a change to their own address.
      if (error instanceof ApiError && error.code === "password_required") setPassword("");
      throw error;
    });
    await refreshSettings();
  }
  return (
    <FormDialog {...props} onSubmit={submit}>
      <TextField
        label={t("common.email")}
        name="email"
        inputMode="email"
        autoComplete="off"
        autoFocus
        isRequired
        value={email}
        onChange={setEmail}
      />
      {password !== undefined && (
        <TextField
          label={t("people.yourPassword")}
          type="password"
          autoComplete="current-password"
          autoFocus
          isRequired
          value={password}
          onChange={setPassword}
        />
      )}
    </FormDialog>
  );
}

function AccountMenu({ person }: { person: Person }) {
  const { id: agent, account } = person;
  const target = inWorkspace({ agent });
  const [dialog, run] = useAction();
  const [form, setForm] = useState<"invite" | "email">();
  const [revealed, reveal] = useState<ReactNode>();
  const isInvited = account.invitation_expires_at_ms != null;
  // People change their own credentials on their account page.
  const canRecover = useSession().agent !== agent && account.has_password;

  const showInvitation = (link: Schemas["AccountLink"]) =>
    reveal(<AccountLinkField label={t("people.link.invitation")} link={link} />);
  async function resetPassword() {
    const link = await unwrap(api.POST(`${AGENT}/password-reset`, { ...target, body: { language: apiLanguage } }));
    reveal(<AccountLinkField label={t("people.link.reset")} link={link} />);
  }
  async function createTemporaryLink() {
    const { token, expires_at_ms } = await unwrap(
      api.POST(`${AGENT}/token`, { ...target, body: { hours: TEMPORARY_LINK_HOURS } }),
    );
    const description = t("people.link.temporary.hint", { until: formatDateTime(expires_at_ms) });
    reveal(
      <CopyField
        label={t("people.link.temporary")}
        value={`${location.origin}/inbox#token=${token}`}
        description={description}
      />,
    );
  }
  function removal(id: "revoke" | "unlink" | "resetFactors" | "signOut", change: () => Promise<unknown>) {
    const confirmLabel = t(`people.${id}`);
    const question = {
      title: confirmLabel,
      body: t(`people.${id}.body`, { name: person.settings.name }),
      confirmLabel,
    };
    return (
      <MenuItem isDanger onAction={() => run(change, { question, done: t("settings.saved") })}>
        {confirmLabel}
      </MenuItem>
    );
  }
  const resend = () =>
    unwrap(api.POST(`${INVITATIONS}/{agent}/resend`, { ...target, body: { language: apiLanguage } })).then(
      showInvitation,
    );
  const emailProps = { initial: account.email, onClose: () => setForm(undefined) };

  return (
    <>
      <MenuTrigger>
        <Button iconEnd={ChevronDown}>{t("people.manage")}</Button>
        <Menu placement="bottom end">
          {!canSignIn(person) && !isInvited && (
            <MenuItem onAction={() => setForm("invite")}>{t("people.inviteOne")}</MenuItem>
          )}
          {isInvited && (
            <MenuItem description={t("people.resend.hint")} onAction={() => run(resend)}>
              {t("people.resend")}
            </MenuItem>
          )}
          <MenuItem onAction={() => setForm("email")}>{t("people.changeEmail")}</MenuItem>
          {canRecover && <MenuItem onAction={() => run(resetPassword)}>{t("people.resetPassword")}</MenuItem>}
          {!account.disabled && <MenuItem onAction={() => run(createTemporaryLink)}>{t("people.temporary")}</MenuItem>}
          {isInvited && removal("revoke", () => unwrap(api.DELETE(`${INVITATIONS}/{agent}`, target)))}
          {account.sso && removal("unlink", () => unwrap(api.DELETE(`${AGENT}/sso`, target)))}
          {canRecover &&
            (account.totp_enabled || account.passkey_count > 0) &&
            removal("resetFactors", () => unwrap(api.DELETE(`${AGENT}/second-factors`, target)))}
          {account.last_sign_in_at_ms != null &&
            removal("signOut", () => unwrap(api.DELETE(`${AGENT}/sessions`, target)))}
        </Menu>
      </MenuTrigger>
      {form === "invite" && (
        <EmailDialog
          {...emailProps}
          title={t("people.inviteOne")}
          submitLabel={t("people.invite.submit", { count: 0 })}
          onSubmit={({ email }) =>
            unwrap(api.POST(INVITATIONS, { ...inWorkspace(), body: { agent, email, language: apiLanguage } })).then(
              showInvitation,
            )
          }
        />
      )}
      {form === "email" && (
        <EmailDialog
          {...emailProps}
          title={t("people.changeEmail")}
          submitLabel={t("common.save")}
          description={t("people.changeEmail.hint")}
          onSubmit={(body) => unwrap(api.PUT(`${AGENT}/email`, { ...target, body }))}
        />
      )}
      {revealed && !form && (
        <RevealDialog title={person.settings.name} onClose={() => reveal(undefined)}>
          {revealed}
        </RevealDialog>
      )}
      {dialog}
    </>
  );
}

/** How a person signs in, with the actions that recover or secure their account. */
export function AccountCard({ person }: { person: Person }) {
  const { account } = person;
  const canEdit = useCan("members:write");
  const methods = [
    account.has_password && t("people.method.password"),
    account.totp_enabled && t("people.method.totp"),
    account.passkey_count && t("people.method.passkeys", { count: account.passkey_count }),
    account.sso && t("people.method.sso"),
  ];
  return (
    <Card title={t("people.account")} action={canEdit && <AccountMenu person={person} />}>
      <Properties>
        <Property label={t("common.email")}>{account.email ?? t("common.none")}</Property>
        <Property label={t("people.methods")}>{methods.filter(Boolean).join(" · ") || t("common.none")}</Property>
        {account.invitation_expires_at_ms != null && (
          <Property label={t("people.invitedUntil")}>{formatDateTime(account.invitation_expires_at_ms)}</Property>
        )}
        <Property label={t("people.lastSignIn")}>
          {account.last_sign_in_at_ms ? <RelativeTime at={account.last_sign_in_at_ms} /> : t("people.noSession")}
        </Property>
      </Properties>
    </Card>
  );
}
