import type { Schemas } from "@kaiwa/sdk";
import { type EditorProps, Excerpt, ResourcePage, randomHex } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, formatDate, Select, TextField } from "@/ui";
import { ContactField, ContactName } from "./references";

type Entry = Schemas["BlocklistEntry"];

const TYPES = ["email", "phone", "network", "contact"] as const;

const typeOf = (entry: Entry) => TYPES.find((type) => entry[type] != null) ?? "email";

/** Formats a time for `<input type="datetime-local">`. */
const localInput = (at: number) => new Date(at - new Date(at).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

function expiryOf({ expires_at_ms: at }: Entry) {
  if (at == null) return t("privacy.block.never");
  return at < Date.now() ? <Badge>{t("privacy.block.expired")}</Badge> : formatDate(at);
}

function EntryFields({ form }: EditorProps<"blocklist">) {
  const type = typeOf(form.value);
  const { reason, expires_at_ms } = form.value;
  return (
    <Card>
      <Select
        label={t("privacy.block.type")}
        items={TYPES.map((id) => ({ id, label: t(`privacy.block.${id}`) }))}
        value={type}
        onChange={(next) => form.set({ reason, expires_at_ms, [next]: "" })}
      />
      {type === "contact" ? (
        <ContactField {...form.field("contact")} />
      ) : (
        <TextField
          label={t(`privacy.block.${type}`)}
          description={t(`privacy.block.${type}.hint`)}
          isRequired
          {...form.text(type)}
          onChange={(text) => form.patch({ [type]: text.trim() })}
        />
      )}
      <TextField label={t("privacy.reason")} description={t("privacy.block.reason.hint")} {...form.text("reason")} />
      <TextField
        label={t("privacy.block.expires")}
        description={t("privacy.block.expires.hint")}
        type="datetime-local"
        {...form.text("expires_at_ms")}
        value={expires_at_ms == null ? "" : localInput(expires_at_ms)}
        onChange={(text) => form.patch({ expires_at_ms: Date.parse(text) || undefined })}
      />
    </Card>
  );
}

export function BlocklistPage() {
  return (
    <ResourcePage
      kind="blocklist"
      newLabel={t("privacy.block.new")}
      nameLabel={t("privacy.block.blocked")}
      initial={{}}
      titleOf={({ email, phone, network }) => email ?? phone ?? network ?? t("privacy.contact")}
      // The name goes into the audit log, which cannot be erased, so it must not contain the address.
      generateName={() => `entry-${randomHex(4)}`}
      validate={({ contact }) => ({ "/contact": contact === "" && t("contacts.choose") })}
      columns={[
        {
          label: t("privacy.block.details"),
          cell: ({ resource: { contact, reason } }) => (
            <>
              {contact && <ContactName customer={contact} />}
              <Excerpt>{reason}</Excerpt>
            </>
          ),
        },
        { label: t("privacy.block.expires"), cell: ({ resource }) => expiryOf(resource), isSecondary: true },
      ]}
      deleteEffect={() => t("privacy.block.delete")}
    >
      {(editor) => <EntryFields {...editor} />}
    </ResourcePage>
  );
}
