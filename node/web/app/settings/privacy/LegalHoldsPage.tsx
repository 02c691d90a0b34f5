import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Plus } from "lucide-react";
import { useState } from "react";
import { ofContact } from "@/contacts/queries";
import { api, findConversation, keys, unwrap, useConversation, useNames } from "@/data";
import { Excerpt, ItemTable, Loaded, refreshSettings, SettingsPage, useAction, usePageLocation } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Button, EmptyState, formatDate, Radio, RadioGroup, TextField } from "@/ui";
import { ContactField, ContactName } from "./references";

type Hold = Schemas["LegalHold"];

const CONTACT_HOLD = "/v1/contacts/{customer}/hold";
const CONVERSATION_HOLD = "/v1/conversations/{conversation}/hold";

function HoldDialog({ onClose }: { onClose: () => void }) {
  const [type, setType] = useState("contact");
  const [customer, setCustomer] = useState("");
  const [number, setNumber] = useState("");
  const [reason, setReason] = useState("");
  async function place() {
    const body = { reason };
    if (type === "contact") {
      await unwrap(api.PUT(CONTACT_HOLD, { ...ofContact(customer), body }));
    } else {
      const { conversation } = await findConversation(number.replace("#", "").trim());
      await unwrap(api.PUT(CONVERSATION_HOLD, { params: { path: { conversation } }, body }));
    }
    await refreshSettings();
  }
  return (
    <FormDialog
      title={t("privacy.hold.new")}
      submitLabel={t("privacy.hold.place")}
      isDisabled={type === "contact" && !customer}
      onSubmit={place}
      onClose={onClose}
    >
      <RadioGroup label={t("privacy.hold.target")} value={type} onChange={setType}>
        <Radio value="contact">{t("privacy.hold.contact")}</Radio>
        <Radio value="conversation">{t("privacy.hold.conversation")}</Radio>
      </RadioGroup>
      {type === "contact" ? (
        <ContactField value={customer} onChange={setCustomer} />
      ) : (
        <TextField
          label={t("privacy.hold.number")}
          placeholder="#1042"
          isRequired
          value={number}
          onChange={setNumber}
        />
      )}
      <TextField
        label={t("privacy.reason")}
        description={t("privacy.hold.reason.hint")}
        isRequired
        maxLength={512}
        value={reason}
        onChange={setReason}
      />
    </FormDialog>
  );
}

function HoldTarget({ hold: { customer, conversation } }: { hold: Hold }) {
  const number = useConversation(conversation ?? undefined).data?.number;
  if (customer) return <ContactName customer={customer} />;
  return number ? t("privacy.hold.numbered", { number }) : t("privacy.hold.conversation");
}

const release = ({ customer, conversation }: Hold) =>
  unwrap(
    conversation
      ? api.DELETE(CONVERSATION_HOLD, { params: { path: { conversation } } })
      : api.DELETE(CONTACT_HOLD, ofContact(customer ?? "")),
  );

const pathOf = ({ customer, conversation }: Hold) =>
  customer ? `/contacts/${encodeURIComponent(customer)}` : `/conversations/${conversation}`;

export function LegalHoldsPage() {
  const { title, icon } = usePageLocation();
  const { agentName } = useNames();
  const query = useQuery({
    queryKey: [...keys.settings, "holds"],
    queryFn: () => unwrap(api.GET("/v1/holds")),
    staleTime: 0,
  });
  const [isCreating, setCreating] = useState(false);
  const [dialog, run] = useAction();
  const question = {
    title: t("privacy.hold.release.title"),
    body: t("privacy.hold.release.body"),
    confirmLabel: t("privacy.hold.release"),
  };
  return (
    <SettingsPage
      actions={
        <Button variant="primary" icon={Plus} onPress={() => setCreating(true)}>
          {t("privacy.hold.new")}
        </Button>
      }
    >
      <Loaded query={query}>
        {({ holds }) => (
          <ItemTable
            label={title}
            items={holds}
            rowKey={pathOf}
            href={pathOf}
            searchText={({ reason }) => reason}
            empty={<EmptyState icon={icon} title={t("privacy.hold.none")} description={t("privacy.hold.none.hint")} />}
            columns={[
              { label: t("privacy.hold.target"), cell: (hold) => <HoldTarget hold={hold} /> },
              { label: t("privacy.reason"), cell: ({ reason }) => reason },
              {
                label: t("privacy.hold.placed"),
                cell: ({ placed_by: by, placed_at_ms: at }) => (
                  <Excerpt>
                    {by.startsWith("agt_") ? agentName(by) : by} · {formatDate(at)}
                  </Excerpt>
                ),
                isSecondary: true,
              },
              {
                label: "",
                cell: (hold) => (
                  <Button size="sm" onPress={() => run(() => release(hold), { question })}>
                    {question.confirmLabel}
                  </Button>
                ),
                isCompact: true,
              },
            ]}
          />
        )}
      </Loaded>
      {isCreating && <HoldDialog onClose={() => setCreating(false)} />}
      {dialog}
    </SettingsPage>
  );
}
