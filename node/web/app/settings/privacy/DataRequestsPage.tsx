import { useInfiniteQuery, useMutation, useQuery } from "@tanstack/react-query";
import { Download, Trash2 } from "lucide-react";
import { useState } from "react";
import { exportContact, saveFile, showError } from "@/contacts/actions";
import { contactDetail, contactName } from "@/contacts/display";
import { type Erasure, keptData } from "@/contacts/erasure";
import { ofContact, resetContacts, useContact } from "@/contacts/queries";
import { ApiError, api, keys, unwrap, useCan, useNames } from "@/data";
import {
  Actions,
  Excerpt,
  Hint,
  ItemTable,
  inWorkspace,
  Loaded,
  refreshSettings,
  SettingsPage,
  useAction,
} from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, formatDate, IconButton, toast } from "@/ui";
import { actorName } from "./auditEvents";
import styles from "./Privacy.module.css";
import { ContactField } from "./references";

function saveReceipt(receipt: { number?: number | null }) {
  const name = receipt.number ? `erasure-receipt-${receipt.number}.json` : "erasure-receipt.json";
  saveFile(name, new Blob([JSON.stringify(receipt, null, 2)]));
}

/** Shows what an erasure kept, and offers the whole receipt as a file. */
function Receipt({ erasure }: { erasure: Erasure }) {
  return (
    <Banner
      tone="success"
      title={t("privacy.eraseContact.result", { number: String(erasure.number ?? "none") })}
      action={
        <Button size="sm" icon={Download} onPress={() => saveReceipt(erasure)}>
          {t("privacy.eraseContact.receipt")}
        </Button>
      }
    >
      {keptData(erasure).map(({ text, ids }) => (
        <p key={text} className={styles.kept}>
          {ids.length ? t("privacy.eraseContact.items", { text, ids: ids.join(", ") }) : text}
        </p>
      ))}
    </Banner>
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
    void refreshSettings();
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

/** Lists the stored receipts, which do not say whose data was erased. */
function PastErasures() {
  const { agentName } = useNames();
  const query = useInfiniteQuery({
    queryKey: [...keys.settings, "erasures"],
    queryFn: ({ pageParam: before }) => unwrap(api.GET("/v1/erasures", { params: { query: { before } } })),
    initialPageParam: undefined as number | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
    staleTime: 0,
  });
  return (
    <Card title={t("privacy.erasures")} description={t("privacy.erasures.hint")}>
      <Loaded query={query}>
        {({ pages }) => (
          <>
            {pages[0]?.is_index_complete === false && <Hint>{t("privacy.erasures.indexing")}</Hint>}
            <ItemTable
              label={t("privacy.erasures")}
              items={pages.flatMap(({ erasures }) => erasures)}
              rowKey={({ number }) => number}
              empty={t("privacy.erasures.none")}
              columns={[
                {
                  label: t("privacy.erasures.erased"),
                  cell: ({ target, number, erased_by: by, erased_at_ms: at }) => (
                    <>
                      {t("privacy.erasures.target", { target, number: String(number) })}
                      <Excerpt>
                        {`${actorName(by.startsWith("agt_") ? by : `admin ${by}`, agentName)} · ${formatDate(at)}`}
                      </Excerpt>
                    </>
                  ),
                },
                {
                  label: t("privacy.erasures.kept"),
                  cell: (erasure) => {
                    const kept = keptData(erasure);
                    return kept.length ? kept.map(({ text }) => <Hint key={text}>{text}</Hint>) : "–";
                  },
                  isSecondary: true,
                },
                {
                  label: "",
                  cell: (erasure) => (
                    <IconButton
                      icon={Download}
                      size="sm"
                      label={t("privacy.eraseContact.receipt")}
                      onPress={() => saveReceipt(erasure)}
                    />
                  ),
                  isCompact: true,
                },
              ]}
            />
          </>
        )}
      </Loaded>
      {query.hasNextPage && <Button onPress={() => query.fetchNextPage()}>{t("common.loadMore")}</Button>}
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
  const canErase = useCan("data:erase");
  const download = useMutation({ mutationFn: exportWorkspace, onError: showError });
  return (
    <SettingsPage>
      <ContactRequest />
      {canErase && <PastErasures />}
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
