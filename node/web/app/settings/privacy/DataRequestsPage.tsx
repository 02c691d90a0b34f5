import { useMutation, useQuery } from "@tanstack/react-query";
import { Download, Trash2 } from "lucide-react";
import { useState } from "react";
import { exportContact, saveFile, showError } from "@/contacts/actions";
import { contactDetail, contactName } from "@/contacts/display";
import { type Erasure, keptData } from "@/contacts/erasure";
import { ofContact, resetContacts, useContact } from "@/contacts/queries";
import { ApiError, api, keys, unwrap, useCan } from "@/data";
import { Actions, Hint, inWorkspace, SettingsPage, useAction } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, toast } from "@/ui";
import { ContactField } from "./references";

/** Shows what an erasure kept, and offers the whole receipt as a file. */
function Receipt({ erasure }: { erasure: Erasure }) {
  const download = () => saveFile("erasure-receipt.json", new Blob([JSON.stringify(erasure, null, 2)]));
  return (
    <>
      {keptData(erasure).map(({ text, ids }) => (
        <Hint key={text}>{`${text} ${ids.join(", ")}`}</Hint>
      ))}
      <Actions>
        <Button icon={Download} onPress={download}>
          {t("privacy.eraseContact.receipt")}
        </Button>
      </Actions>
    </>
  );
}

function ContactRequest() {
  const [customer, setCustomer] = useState("");
  const [erased, setErased] = useState<Erasure>();
  const [dialog, run] = useAction();
  const canExport = useCan("data:export");
  const canErase = useCan("data:erase");
  const contact = useContact((useCan("contacts:read") && customer) || undefined).data;
  const name = contact ? contactName(contact) : customer;
  const total = useQuery({
    queryKey: [...keys.lists, "count-of-contact", customer],
    queryFn: () => unwrap(api.GET("/v1/conversations", { params: { query: { customer, count: true, limit: 1 } } })),
    enabled: useCan("conversations:read") && Boolean(contact),
  }).data?.total;
  const summary = [contact && contactDetail(contact), total != null && t("privacy.request.count", { total })]
    .filter(Boolean)
    .join(" · ");

  async function erase() {
    const erasure = await unwrap(api.DELETE("/v1/contacts/{customer}", ofContact(customer)));
    setErased(erasure);
    setCustomer("");
    resetContacts();
    toast.success(t("privacy.eraseContact.done", { count: erasure.conversations }));
  }
  const question = {
    title: t("privacy.eraseContact.title", { name }),
    body: (
      <>
        <strong>{summary}</strong>
        <p>{t("privacy.eraseContact.description")}</p>
      </>
    ),
    confirmLabel: t("privacy.eraseContact.confirm"),
  };
  return (
    <Card title={t("privacy.request")} description={t("privacy.request.hint")}>
      <ContactField value={customer} onChange={setCustomer} />
      {summary && <Hint>{summary}</Hint>}
      <Actions>
        {canExport && (
          <Button icon={Download} isDisabled={!customer} onPress={() => exportContact(customer, name).catch(showError)}>
            {t("contacts.export.one")}
          </Button>
        )}
        {canErase && (
          <Button icon={Trash2} isDisabled={!customer} onPress={() => run(erase, { question })}>
            {t("privacy.eraseContact")}
          </Button>
        )}
      </Actions>
      {erased && !customer && <Receipt erasure={erased} />}
      {dialog}
    </Card>
  );
}

async function exportWorkspace() {
  const file = await unwrap(api.GET("/v1/admin/tenants/{tenant}/export", { ...inWorkspace(), parseAs: "blob" }));
  // Only the `end` record proves that the stream was not cut short.
  const lastLine = (await file.slice(-4096).text()).trimEnd().split("\n").at(-1);
  if (!lastLine?.includes('"type":"end"')) throw new ApiError({ code: "network" });
  saveFile("workspace.jsonl", file);
}

export function DataRequestsPage() {
  const isOwner = useCan("workspace:own");
  const download = useMutation({ mutationFn: exportWorkspace, onError: showError });
  return (
    <SettingsPage>
      <ContactRequest />
      {isOwner && (
        <Card title={t("privacy.workspace")} description={t("privacy.workspace.hint")}>
          <Actions>
            <Button icon={Download} isPending={download.isPending} onPress={() => download.mutate()}>
              {t("privacy.workspace.export")}
            </Button>
          </Actions>
        </Card>
      )}
    </SettingsPage>
  );
}
