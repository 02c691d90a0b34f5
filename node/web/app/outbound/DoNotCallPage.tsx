import type { Schemas } from "@kaiwa/sdk";
import { useInfiniteQuery } from "@tanstack/react-query";
import { Download, PhoneOff, Plus, Trash2 } from "lucide-react";
import { useState } from "react";
import { paging } from "@/contacts/queries";
import { ApiError, api, unwrap } from "@/data";
import { Actions, Hint, ItemTable, Loaded, SettingsPage, useAction } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Button, EmptyState, formatDate, IconButton, SearchField, TextField } from "@/ui";
import { formatPhone } from "@/ui/phone";
import { dialError } from "./errors";
import { ImportButton } from "./ImportButton";
import { exportList } from "./lists";

const load = (after: string | undefined, limit: number, number?: string) =>
  unwrap(api.GET("/v1/do-not-call", { params: { query: { after, limit, number } } }));
const add = (numbers: string[], reason: string) => unwrap(api.POST("/v1/do-not-call", { body: { numbers, reason } }));
const download = () =>
  exportList("do-not-call", load, ({ number, reason, added_at_ms }) => ({
    phone: number,
    reason,
    added: new Date(added_at_ms).toISOString(),
  }));

async function addImported(contacts: Schemas["NewCallListContact"][]) {
  const { invalid } = await add(
    contacts.map(({ number }) => number),
    t("dialer.dnc.imported"),
  );
  return contacts.map(({ number }) => (invalid.includes(number) ? "invalid_number" : "added"));
}

export function DoNotCallPage() {
  const [search, setSearch] = useState("");
  const [isAdding, setAdding] = useState(false);
  const [confirmation, run] = useAction();
  const list = useInfiniteQuery({
    ...paging,
    queryKey: ["do-not-call", search],
    queryFn: ({ pageParam }) => load(pageParam, 50, search || undefined),
    getNextPageParam: ({ next }) => next,
  });
  const refresh = () => list.refetch();
  const remove = (number: string) =>
    run(() => unwrap(api.POST("/v1/do-not-call/remove", { body: { number } })).then(refresh), {
      question: {
        title: t("dialer.remove", { number }),
        body: t("dialer.dnc.remove"),
        confirmLabel: t("common.remove"),
      },
    });
  return (
    <SettingsPage
      actions={
        <Button variant="primary" icon={Plus} onPress={() => setAdding(true)}>
          {t("dialer.dnc.add")}
        </Button>
      }
    >
      <Actions>
        <SearchField
          aria-label={t("dialer.dnc.search")}
          placeholder={t("dialer.dnc.search")}
          value={search}
          onChange={setSearch}
        />
        <ImportButton add={addImported} onDone={refresh} />
        <Button icon={Download} onPress={() => run(download)}>
          {t("dialer.export")}
        </Button>
      </Actions>
      {list.error instanceof ApiError && list.error.code === "invalid_phone_number" ? (
        <Hint>{dialError(list.error)}</Hint>
      ) : (
        <Loaded query={list}>
          {({ pages }) => (
            <ItemTable
              label={t("settings.page.do-not-call")}
              items={pages.flatMap(({ items }) => items)}
              rowKey={({ number }) => number}
              empty={<EmptyState icon={PhoneOff} title={t(search ? "dialer.dnc.notListed" : "dialer.dnc.empty")} />}
              columns={[
                { label: t("dialer.number"), cell: ({ number }) => formatPhone(number) },
                { label: t("dialer.dnc.reason"), cell: ({ reason }) => reason, isSecondary: true },
                { label: t("dialer.dnc.added"), cell: ({ added_at_ms }) => formatDate(added_at_ms) },
                {
                  label: t("common.remove"),
                  isCompact: true,
                  cell: ({ number }) => (
                    <IconButton
                      icon={Trash2}
                      size="sm"
                      label={t("dialer.remove", { number })}
                      onPress={() => remove(number)}
                    />
                  ),
                },
              ]}
            />
          )}
        </Loaded>
      )}
      {list.hasNextPage && (
        <Button isPending={list.isFetchingNextPage} onPress={() => list.fetchNextPage()}>
          {t("common.loadMore")}
        </Button>
      )}
      {isAdding && <AddDialog onAdded={refresh} onClose={() => setAdding(false)} />}
      {confirmation}
    </SettingsPage>
  );
}

function AddDialog({ onAdded, onClose }: { onAdded: () => Promise<unknown>; onClose: () => void }) {
  const [number, setNumber] = useState("");
  const [reason, setReason] = useState("");
  async function submit() {
    if ((await add([number], reason)).invalid.length) throw new RangeError(t("dialer.error.invalid_phone_number"));
    await onAdded();
  }
  return (
    <FormDialog
      title={t("dialer.dnc.add")}
      submitLabel={t("common.add")}
      onSubmit={submit}
      onClose={onClose}
      describeError={(error) => (error instanceof RangeError ? error.message : dialError(error))}
    >
      <TextField autoFocus isRequired type="tel" label={t("dialer.number")} value={number} onChange={setNumber} />
      <TextField maxLength={200} label={t("dialer.dnc.reason")} value={reason} onChange={setReason} />
    </FormDialog>
  );
}
