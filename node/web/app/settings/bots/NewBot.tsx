import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { BookOpen, Moon, Package, Smile, Sparkles, Target, Webhook, Workflow } from "lucide-react";
import { useState } from "react";
import { errorMessage, useDirectory } from "@/data";
import {
  ChoicesField,
  DISPLAY_NAME_MAX,
  deriveName,
  displayNameError,
  editPath,
  languageName,
  nameCreated,
  QueuesField,
  refreshSettings,
  SettingsPage,
  Tiles,
  usePageLocation,
} from "@/forms";
import { apiLanguage, isMessageKey, language, t } from "@/i18n";
import { Banner, Button, Dialog, TextField } from "@/ui";
import { flowTemplate } from "../templates";
import { keepLanguages, renameStep } from "./flow/edits";
import { type Flow, toGraph } from "./flow/model";
import { BOT_DEFAULTS, type BotEntry, draftOf, revisionOf, saveDraft } from "./queries";

const TEMPLATES = [
  ["answers", BookOpen],
  ["opening-hours", Moon],
  ["order-status", Package],
  ["lead", Target],
  ["satisfaction", Smile],
] as const;

/** The ways to start a bot. */
export function Gallery() {
  const { base } = usePageLocation();
  const types = [
    ["flow", Workflow, `${base}/new?template=blank`],
    ["ai", Sparkles, "/settings/ai-agents/new"],
    ["webhook", Webhook, `${base}/new?type=webhook`],
  ] as const;
  return (
    <>
      <Tiles
        title={t("bots.templates")}
        items={TEMPLATES.map(([name, Icon]) => ({
          href: `${base}/new?template=${name}`,
          icon: <Icon />,
          title: t(`bots.template.${name}`),
          description: t(`bots.template.${name}.hint`),
        }))}
      />
      <Tiles
        title={t("bots.scratch")}
        items={types.map(([type, Icon, href]) => ({
          href,
          icon: <Icon />,
          title: t(`bots.type.${type}`),
          description: t(`bots.type.${type}.hint`),
        }))}
      />
    </>
  );
}

/** Names a template's steps in the user's language. */
export function translateNames(template: Flow): Flow {
  return template.steps.reduce((flow, { name }) => {
    const key = `bots.template.step.${name}`;
    return isMessageKey(key) ? renameStep(flow, name, t(key)) : flow;
  }, template);
}

/** Returns the permanent names that bots, IVRs and their flows have. */
export const namesOf = (entries: BotEntry[]) => entries.flatMap(({ name, flow }) => [name, flow?.name ?? name]);

function CreateDialog({ entries }: { entries: BotEntry[] }) {
  const { base, search } = usePageLocation();
  const navigate = useNavigate();
  const directory = useDirectory().data;
  const sample = flowTemplate(search.get("template") ?? "");
  const original = entries.find(({ name }) => name === search.get("copy"));
  const [input, setInput] = useState("");
  const [languages, setLanguages] = useState<string[]>([apiLanguage ?? "en"]);
  const [chosenQueues, setQueues] = useState<string[]>();
  const people = directory?.agents.filter(({ bot }) => !bot) ?? [];
  const name = deriveName("bot", input.trim(), namesOf(entries));
  const served = entries.flatMap(({ bot, status }) => (status === "live" && bot?.resource.queues) || []);
  const unserved = directory?.queues.map(({ queue }) => queue).filter((queue) => !served.includes(queue));
  // A rating is asked for at the end of a conversation, so that bot must not greet new customers.
  const isSurvey = search.get("template") === "satisfaction";
  const queues = chosenQueues ?? (isSurvey ? [] : unserved);

  const create = useMutation({
    async mutationFn() {
      const copy = original && draftOf(original);
      const blank = { steps: [{ say: { [language]: t("bots.greeting") } }] };
      const flow = copy?.flow ?? (sample ? keepLanguages(translateNames(toGraph(sample)), languages) : toGraph(blank));
      const bot = { ...BOT_DEFAULTS, ...copy?.bot, flow: name, queues };
      await saveDraft(name, { bot, flow, revision: revisionOf({}) }, 0);
      await nameCreated("bot", name, input.trim());
      await navigate({ href: editPath(base, name), replace: true });
    },
    onError: refreshSettings,
  });

  return (
    <Dialog
      isOpen
      title={t("bots.new")}
      description={t("bots.new.hint")}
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
        description={t("bots.name.hint")}
        autoFocus
        autoComplete="off"
        maxLength={DISPLAY_NAME_MAX}
        validate={(text) => displayNameError("bot", text, [...entries, ...people])}
        value={input}
        onChange={setInput}
      />
      <QueuesField
        label={t("bots.queues")}
        description={t(isSurvey ? "bots.queues.survey" : "bots.queues.hint")}
        value={queues}
        onChange={setQueues}
      />
      {sample && (
        <ChoicesField
          label={t("bots.languages")}
          description={t("bots.languages.hint")}
          items={["en", "ja"].map((id) => ({ id, label: languageName(id) }))}
          value={languages}
          onChange={(next) => next.length && setLanguages(next)}
        />
      )}
      {create.error && <Banner tone="danger">{errorMessage(create.error)}</Banner>}
    </Dialog>
  );
}

export function NewBot({ entries }: { entries: BotEntry[] }) {
  const { base, search } = usePageLocation();
  return (
    <SettingsPage title={t("bots.new")} back={base}>
      <Gallery />
      {(search.has("template") || search.has("copy")) && <CreateDialog entries={entries} />}
    </SettingsPage>
  );
}
