import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import { Bookmark, BookmarkX } from "lucide-react";
import { useState } from "react";
import { api, errorMessage, queryClient, unwrap, useCan, useSession } from "@/data";
import { t } from "@/i18n";
import { Button, Dialog, IconButton, TextField, toast, useIsPhone } from "@/ui";

const PATH = "/v1/me/saved-pages";
const KEY = ["saved-pages"];
const SECTIONS = {
  reports: { start: "/reports/", permission: "reports:read" },
  contacts: { start: "/contacts?", permission: "contacts:read" },
} as const;
type Section = keyof typeof SECTIONS;

/** Returns the reports or the contact lists that the user has saved under a name. */
export function useSavedPages(section: Section): Schemas["SavedPage"][] {
  const { agent } = useSession();
  const { start, permission } = SECTIONS[section];
  const enabled = useCan(permission) && Boolean(agent);
  const { data } = useQuery({ queryKey: KEY, queryFn: () => unwrap(api.GET(PATH)), enabled });
  return data?.pages.filter(({ path }) => path.startsWith(start)) ?? [];
}

async function change(body: Schemas["SavedPageChange"]): Promise<void> {
  queryClient.setQueryData(KEY, await unwrap(api.PATCH(PATH, { body })));
}

interface SavePageProps {
  section: Section;
  path: string;
  title: string;
  description: string;
}

/** Saves the page at `path` under a name, or removes it if it is saved. */
export function SavePage({ section, path, title, description }: SavePageProps) {
  const all = useSavedPages(section);
  const saved = all.find((page) => page.path === path);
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
    const onSuccess = () =>
      toast(t("common.savedPage.removed", { name: saved.name }), { undo: () => save.mutate(saved) });
    save.mutate({ path }, { onSuccess });
  }
  const label = saved ? t("common.savedPage.remove") : title;
  const trigger = { icon: saved ? BookmarkX : Bookmark, onPress: press };
  const replaces = all.some((page) => page.name === name?.trim());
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
          title={title}
          description={description}
          onOpenChange={close}
          onSubmit={() => save.mutate({ name, path })}
          footer={footer}
        >
          <TextField
            isRequired
            autoFocus
            maxLength={64}
            label={t("common.savedPage.name")}
            description={replaces ? t("common.savedPage.replaces") : undefined}
            value={name}
            onChange={setName}
          />
        </Dialog>
      )}
    </>
  );
}
