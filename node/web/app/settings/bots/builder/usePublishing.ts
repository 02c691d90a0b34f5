import { useMutation } from "@tanstack/react-query";
import { api, displayName, errorMessage, unwrap } from "@/data";
import { fetchResourceList, fieldProblems, inWorkspace, refreshSettings, useConfirm } from "@/forms";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { term } from "../flow/labels";
import { toResource } from "../flow/model";
import { publishIvr } from "../ivr/publish";
import { routesOf } from "../ivr/routes";
import { type BotEntry, type Draft, revisionOf } from "../queries";
import { locate } from "./problems";
import { useEditor, useEditorStore } from "./store";
import type { Autosave } from "./useAutosave";

async function fetchPublished(name: string, { bot, routes }: Draft) {
  const [bots, flows] = await Promise.all([fetchResourceList("bot"), fetchResourceList("flow")]);
  const lines = routes ? await fetchResourceList("voice_line") : [];
  return {
    lines,
    routes: routesOf(name, lines),
    bot: bots.find((item) => item.name === name),
    flow: flows.find((item) => item.name === bot.flow),
  };
}

/** Resolves to whether the bot takes conversations. */
async function publishBot(name: string, draft: Draft, current: Pick<BotEntry, "bot">, draftVersion: number) {
  const body = {
    bot: { ...draft.bot, enabled: true },
    flow: toResource(draft.flow),
    version: current.bot?.version ?? 0,
    draft_version: draftVersion || undefined,
  };
  const request = { ...inWorkspace({ name }), body };
  return (await unwrap(api.POST("/v1/admin/tenants/{tenant}/bots/{name}/publish", request))).live;
}

/** Publishes the draft. Asks first if someone else has published the bot since the draft was started. */
export function usePublishing({ name }: BotEntry, autosave: Autosave) {
  const store = useEditorStore();
  const { draft: shown, select } = useEditor();
  const [dialog, ask] = useConfirm();

  /** Bases the draft and its undo history on the new revision. Edits made during the request remain unsaved. */
  function rebase(sent: Draft, revision: string): Draft {
    const published = { ...sent, revision };
    const move = <Item extends { draft: Draft }>(item: Item) => ({
      ...item,
      draft: item.draft === sent ? published : { ...item.draft, revision },
    });
    store.setState((state) => ({ ...move(state), past: state.past.map(move), future: state.future.map(move) }));
    return published;
  }

  const { mutate, isPending, error, variables } = useMutation({
    async mutationFn(draft: Draft) {
      if (!(await autosave.save())) return;
      const current = await fetchPublished(name, draft);
      const question = {
        title: t("bots.replace"),
        body: term("bots.replace.hint", draft.flow.voice),
        confirmLabel: t("bots.publish"),
      };
      if (revisionOf(current) !== draft.revision && !(await ask(question))) return;
      let isLive = false;
      await autosave.consume(async (draftVersion) => {
        isLive = await (draft.routes ? publishIvr : publishBot)(name, draft, current, draftVersion);
        return rebase(draft, await fetchPublished(name, draft).then(revisionOf, () => draft.revision));
      });
      await refreshSettings();
      toast.success(
        term(isLive ? "bots.published" : "bots.published.idle", draft.flow.voice, { name: displayName("bot", name) }),
      );
    },
    onError(failure, { flow }) {
      const [first] = fieldProblems(failure);
      if (first) select(locate(flow, first).step, "inspector");
      toast.error(first ? t("bots.fixFirst") : errorMessage(failure));
    },
  });
  const rejected = variables === shown ? fieldProblems(error).map((problem) => locate(shown.flow, problem)) : [];
  return { dialog, isPending, rejected, publish: () => mutate(store.getState().draft) };
}
