import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import { Bookmark, BookmarkX } from "lucide-react";
import { useState } from "react";
import { api, errorMessage, queryClient, unwrap, useCan, useSession } from "@/data";
import { t } from "@/i18n";
import { Button, Dialog, IconButton, TextField, toast, useIsPhone } from "@/ui";
import { useReportUrl } from "./useReportUrl";

const PATH = "/v1/me/saved-reports";
const KEY = ["reports", "saved"];

export function useSavedReports(): Schemas["SavedReport"][] {
  const { agent } = useSession();
  const enabled = useCan("reports:read") && Boolean(agent);
  return useQuery({ queryKey: KEY, queryFn: () => unwrap(api.GET(PATH)), enabled }).data?.reports ?? [];
}

async function change(body: Schemas["SavedReportChange"]): Promise<void> {
  queryClient.setQueryData(KEY, await unwrap(api.PATCH(PATH, { body })));
}

/** Saves the report on screen under a name, or removes it if it is saved. */
export function SaveReport() {
  const path = useReportUrl().href({});
  const all = useSavedReports();
  const saved = all.find((report) => report.path === path);
  const [name, setName] = useState<string>();
  const close = () => setName(undefined);
  const save = useMutation({
    mutationFn: change,
    onSuccess: close,
    onError: (error) => toast.error(errorMessage(error)),
  });
  const isPhone = useIsPhone();
  function press() {
    if (!saved) return setName("");
    const onSuccess = () => toast(t("reports.saved.removed", { name: saved.name }), { undo: () => save.mutate(saved) });
    save.mutate({ name: saved.name }, { onSuccess });
  }
  const label = t(saved ? "reports.saved.remove" : "reports.saved.add");
  const trigger = { icon: saved ? BookmarkX : Bookmark, onPress: press };
  const replaces = all.some((report) => report.name === name?.trim());
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary" isPending={save.isPending}>
        {t("common.save")}
      </Button>
    </>
  );
  return (
    <>
      {isPhone ? (
        <IconButton {...trigger} label={label} />
      ) : (
        <Button {...trigger} variant="ghost">
          {label}
        </Button>
      )}
      {name !== undefined && (
        <Dialog
          isOpen
          size="sm"
          title={t("reports.saved.add")}
          description={t("reports.saved.hint")}
          onOpenChange={close}
          onSubmit={() => save.mutate({ name, path })}
          footer={footer}
        >
          <TextField
            isRequired
            autoFocus
            maxLength={64}
            label={t("reports.saved.name")}
            description={replaces ? t("reports.saved.replaces") : undefined}
            value={name}
            onChange={setName}
          />
        </Dialog>
      )}
    </>
  );
}
