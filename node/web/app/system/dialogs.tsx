import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { unwrap } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { apiLanguage, t } from "@/i18n";
import { Banner, Button, Dialog, formatDateTime, TextField } from "@/ui";
import { operator, refreshAll, tenantPath, tenantsQuery } from "./api";
import { Copyable } from "./parts";

export type AccountLink = Schemas["AccountLink"];

export const invite = (tenant: string, person: Schemas["InvitationRequest"]) =>
  unwrap(
    operator.POST("/v1/admin/tenants/{tenant}/invitations", {
      ...tenantPath(tenant),
      body: { ...person, language: apiLanguage },
    }),
  );

function newTenantId(): string {
  // `crypto.randomUUID` needs a secure context, and the admin listener often has no TLS.
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return `ten_${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

interface WorkspaceDialogProps {
  /** The workspace to rename. Without it, the dialog creates one and invites its first owner. */
  tenant?: Schemas["Tenant"];
  onInvited?: (link: AccountLink) => void;
  onClose: () => void;
}

export function WorkspaceDialog({ tenant, onInvited, onClose }: WorkspaceDialogProps) {
  // The ID is fixed, so that submitting again after a failure does not create a second workspace.
  const [id] = useState(tenant?.id ?? newTenantId);
  const [name, setName] = useState(tenant?.name ?? "");
  const others = useQuery(tenantsQuery).data?.filter((other) => other.id !== id);
  const isTaken = others?.some((other) => other.name.toLowerCase() === name.trim().toLowerCase());
  async function save() {
    await unwrap(operator.PUT("/v1/admin/tenants/{tenant}", { ...tenantPath(id), body: { name: name.trim() } }));
    const link = tenant ? undefined : await invite(id, { name: "Owner", role: "owner" });
    await refreshAll();
    if (link) onInvited?.(link);
  }
  return (
    <FormDialog
      title={t(tenant ? "system.rename" : "system.workspaces.new")}
      description={t(tenant ? "system.rename.hint" : "system.workspaces.new.hint")}
      submitLabel={t(tenant ? "common.save" : "common.create")}
      onSubmit={save}
      onClose={onClose}
    >
      <TextField
        isRequired
        autoFocus
        maxLength={64}
        label={t("common.name")}
        errorMessage={isTaken ? t("system.workspaces.taken") : undefined}
        value={name}
        onChange={setName}
      />
    </FormDialog>
  );
}

interface PersonDialogProps {
  title: string;
  description: string;
  asksName?: boolean;
  onSubmit: (person: { name: string; email: string }) => Promise<unknown>;
  onClose: () => void;
}

/** Asks for an email address, and optionally a name. */
export function PersonDialog({ asksName, onSubmit, ...props }: PersonDialogProps) {
  const [name, setName] = useState("");
  const [email, setEmail] = useState("");
  return (
    <FormDialog
      {...props}
      submitLabel={props.title}
      onSubmit={() => onSubmit({ name: name.trim(), email }).then(() => void refreshAll())}
    >
      <TextField isRequired autoFocus type="email" label={t("common.email")} value={email} onChange={setEmail} />
      {asksName && <TextField isRequired label={t("common.name")} value={name} onChange={setName} />}
    </FormDialog>
  );
}

/** Shows an invitation or password reset link, which cannot be retrieved later. */
export function LinkDialog({ link, onClose }: { link: AccountLink; onClose: () => void }) {
  return (
    <Dialog
      isOpen
      isDismissable={false}
      title={t(link.emailed ? "system.link.emailed" : "system.link")}
      description={t("system.link.hint", { time: formatDateTime(link.expires_at_ms) })}
      footer={
        <Button slot="close" variant="primary">
          {t("common.done")}
        </Button>
      }
      onOpenChange={onClose}
    >
      {link.email_error && <Banner tone="warning">{link.email_error}</Banner>}
      <Copyable text={link.url} />
    </Dialog>
  );
}
