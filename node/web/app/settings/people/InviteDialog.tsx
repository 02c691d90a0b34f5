import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { api, errorMessage, unwrap, useDirectory, useSession } from "@/data";
import { CopyField, inWorkspace, LocalAddressNotice, QueuesField, refreshSettings, TeamsField } from "@/forms";
import { apiLanguage, serverText, t } from "@/i18n";
import { Banner, Button, Dialog, formatDateTime, TextField } from "@/ui";
import { RoleField, useDefaultRole } from "./access";
import { parseInvitees } from "./addresses";
import { canSignIn, INVITATIONS, type Person, useRoles } from "./queries";

/** A link that was issued, with whether it was emailed and when it expires. */
export function AccountLinkField({ label, link }: { label: string; link: Schemas["AccountLink"] }) {
  const until = formatDateTime(link.expires_at_ms);
  const description = link.emailed ? t("people.link.emailed", { until }) : t("people.link.copy", { until });
  return (
    <>
      <CopyField label={label} value={link.url} description={description} />
      {link.email_error && (
        <Banner tone="warning">{t("people.link.failed", { reason: serverText(link.email_error) })}</Banner>
      )}
    </>
  );
}

interface InviteDialogProps {
  people: Person[];
  canSendEmail: boolean;
  onClose: () => void;
}

/** Invites several people. Addresses that fail stay in the form, and the links of the others stay on the screen. */
export function InviteDialog({ people, canSendEmail, onClose }: InviteDialogProps) {
  const directory = useDirectory().data;
  const { queues: own } = useSession();
  const [text, setText] = useState("");
  const [problem, setProblem] = useState<string>();
  const [role, setRole] = useState(useDefaultRole());
  const [teams, setTeams] = useState<string[]>([]);
  const [chosenQueues, setQueues] = useState<string[]>();
  const [links, setLinks] = useState<Record<string, Schemas["AccountLink"]>>({});
  const [isDone, setDone] = useState(false);
  const hasOneQueue = directory?.queues.length === 1 && role !== "read_only";
  const queues = chosenQueues ?? (hasOneQueue ? directory.queues.map(({ queue }) => queue) : []);
  const granted = useRoles().data?.find(({ name }) => name === role)?.permissions ?? [];
  const needsQueue = granted.includes("conversations:handle") && !granted.includes("conversations:read");
  const { invitees, invalid } = parseInvitees(text);

  async function inviteAll() {
    if (invalid.length || !invitees.length) {
      return setProblem(t("people.invite.invalid", { text: invalid[0] ?? text }));
    }
    const names = new Set(people.map(({ settings }) => settings.name));
    const failures: { line: string; message: string }[] = [];
    for (const { email, name: wanted } of invitees) {
      const known = people.find(({ account }) => account.email?.toLowerCase() === email.toLowerCase());
      // Names are unique in a workspace.
      const name = known?.settings.name ?? (names.has(wanted) ? email : wanted);
      names.add(name);
      try {
        const body = { email, name, role, queues, teams: teams.length ? teams : undefined, language: apiLanguage };
        const link = await unwrap(api.POST(INVITATIONS, { ...inWorkspace(), body }));
        setLinks((others) => ({ ...others, [email]: link }));
      } catch (error) {
        const reason = known && canSignIn(known) ? t("people.invite.joined") : errorMessage(error);
        failures.push({ line: `"${wanted}" <${email}>`, message: `${email}: ${reason}` });
      }
    }
    await refreshSettings();
    setText(failures.map(({ line }) => line).join("\n"));
    setProblem(failures.map(({ message }) => message).join(" "));
    setDone(!failures.length);
  }
  const { mutate, isPending } = useMutation({ mutationFn: inviteAll });

  const footer = isDone ? (
    <Button slot="close" variant="primary" autoFocus key="done">
      {t("common.done")}
    </Button>
  ) : (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary" isPending={isPending}>
        {t("people.invite.submit", { count: invitees.length })}
      </Button>
    </>
  );
  return (
    <Dialog
      isOpen
      title={isDone ? t("people.invite.done") : t("people.invite")}
      footer={footer}
      onOpenChange={() => isPending || onClose()}
      onSubmit={() => isPending || isDone || mutate()}
    >
      {Object.entries(links).map(([email, link]) => (
        <AccountLinkField key={email} label={email} link={link} />
      ))}
      <LocalAddressNotice url={Object.values(links)[0]?.url} />
      {!isDone && (
        <>
          <TextField
            label={t("people.invite.addresses")}
            description={t("people.invite.addresses.hint")}
            placeholder="mia@example.com, Ken Sato <ken@example.com>"
            multiline
            rows={3}
            autoFocus
            isRequired
            errorMessage={problem}
            value={text}
            onChange={(next) => {
              setText(next);
              setProblem(undefined);
            }}
          />
          <RoleField value={role} onChange={setRole} />
          <QueuesField
            label={t("people.queues")}
            description={t("people.queues.hint")}
            value={queues}
            onChange={setQueues}
          />
          {needsQueue && directory && queues.length === 0 && (
            <Banner
              tone="warning"
              action={
                directory.queues.length > 0 && (
                  <Button size="sm" onPress={() => setQueues(own ?? directory.queues.map(({ queue }) => queue))}>
                    {t("people.invite.allQueues")}
                  </Button>
                )
              }
            >
              {t("people.invite.noQueue")}
            </Banner>
          )}
          {Boolean(directory?.teams.length) && (
            <TeamsField label={t("people.teams")} value={teams} onChange={setTeams} />
          )}
          {!canSendEmail && <Banner tone="info">{t("people.invite.noMail")}</Banner>}
        </>
      )}
    </Dialog>
  );
}
