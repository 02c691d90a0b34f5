import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Grip, PhoneOutgoing, Workflow } from "lucide-react";
import { useState } from "react";
import { errorMessage, namedChoices } from "@/data";
import {
  ChoicesField,
  DISPLAY_NAME_MAX,
  deriveName,
  displayNameError,
  editPath,
  nameCreated,
  refreshSettings,
  SettingsPage,
  Tiles,
  usePageLocation,
  useResourceList,
} from "@/forms";
import { apiLanguage, language, t } from "@/i18n";
import { Banner, Button, Dialog, TextField } from "@/ui";
import { flowTemplate } from "../../templates";
import { keepLanguages } from "../flow/edits";
import { toGraph } from "../flow/model";
import { namesOf, translateNames } from "../NewBot";
import { type BotEntry, draftOf, revisionOf, saveDraft } from "../queries";

const TEMPLATES = [
  ["phone-menu", Grip],
  ["phone-callback", PhoneOutgoing],
  ["blank", Workflow],
] as const;

/** The ways to start an IVR. */
export function Gallery() {
  const { base } = usePageLocation();
  const items = TEMPLATES.map(([name, Icon]) => ({
    href: `${base}/new?template=${name}`,
    icon: <Icon />,
    title: t(`ivr.template.${name}`),
    description: t(`ivr.template.${name}.hint`),
  }));
  return <Tiles title={t("bots.templates")} items={items} />;
}

function CreateDialog({ entries }: { entries: BotEntry[] }) {
  const { base, search } = usePageLocation();
  const navigate = useNavigate();
  const available = useResourceList("voice_line").data ?? [];
  const [input, setInput] = useState("");
  const [chosen, setLines] = useState<string[]>();
  const name = deriveName("bot", input.trim(), namesOf(entries));
  const lines =
    chosen ?? available.flatMap(({ name, resource }) => (available.length === 1 && !resource.ivr?.flow ? name : []));
  const create = useMutation({
    async mutationFn() {
      const original = entries.find((entry) => entry.type === "ivr" && entry.name === search.get("copy"));
      const sample = flowTemplate(search.get("template") ?? "") ?? {
        steps: [{ say: { [language]: t("ivr.greeting") } }],
      };
      const flow = original
        ? draftOf(original).flow
        : keepLanguages(translateNames(toGraph({ ...sample, voice: true })), [apiLanguage ?? "en"]);
      await saveDraft(
        name,
        { bot: { flow: name }, flow, routes: lines.map((line) => ({ line })), revision: revisionOf({}) },
        0,
      );
      await nameCreated("bot", name, input.trim());
      await navigate({ href: editPath(base, name), replace: true });
    },
    onError: refreshSettings,
  });

  return (
    <Dialog
      isOpen
      title={t("ivr.new")}
      description={t("ivr.new.hint")}
      onOpenChange={() => navigate({ href: `${base}/new`, replace: true })}
      onSubmit={() => create.isPending || create.mutate()}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          <Button type="submit" variant="primary" isPending={create.isPending}>
            {t("common.create")}
          </Button>
        </>
      }
    >
      <TextField
        label={t("common.name")}
        autoFocus
        autoComplete="off"
        maxLength={DISPLAY_NAME_MAX}
        validate={(text) => displayNameError("bot", text, entries)}
        value={input}
        onChange={setInput}
      />
      {available.length > 0 && (
        <ChoicesField
          label={t("ivr.numbers")}
          description={t("ivr.new.lines")}
          items={namedChoices("voice_line", available)}
          value={lines}
          onChange={setLines}
        />
      )}
      {create.error && <Banner tone="danger">{errorMessage(create.error)}</Banner>}
    </Dialog>
  );
}

/** `entries` includes the chat bots, because they share their names with IVRs. */
export function NewIvr({ entries }: { entries: BotEntry[] }) {
  const { base, search } = usePageLocation();
  return (
    <SettingsPage title={t("ivr.new")} back={base}>
      <Gallery />
      {(search.has("template") || search.has("copy")) && <CreateDialog entries={entries} />}
    </SettingsPage>
  );
}
