import type { Schemas } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { useRef, useState } from "react";
import { api, unwrap } from "@/data";
import {
  deriveName,
  displayNameError,
  editPath,
  type Item,
  inWorkspace,
  nameCreated,
  refreshSettings,
  useCanWrite,
  useForm,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import { BOT_DEFAULTS, type BotEntry } from "@/settings/bots/queries";
import { AGENT_DEFAULTS } from "./AgentFields";
import type { Agent } from "./queries";

/** The form's value, which is also the content of a draft. */
type Draft = {
  name: string;
  bot: Schemas["Bot"];
  ai_agent: Agent;
  /** The version of the AI agent from which the draft started. */
  base: number;
};

export interface AgentSource {
  entry: BotEntry | undefined;
  published: Item<"ai_agent"> | undefined;
  takenNames: string[];
  providers: string[];
}

/** Holds an AI agent's edits. Submitting publishes them, after a `review` of the saved questions if there are any. */
export function useAgentForm({ entry, published, takenNames, providers }: AgentSource) {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const isDraftOnly = useRef(false);
  const savedName = useRef("");
  const [review, setReview] = useState<{ agent: Agent; decide: (publish: boolean) => void }>();

  async function publish(name: string, { bot, ai_agent }: Draft) {
    if (ai_agent.tests?.length) {
      const isAgreed = await new Promise((decide) => setReview({ agent: ai_agent, decide }));
      setReview(undefined);
      if (!isAgreed) return false;
    }
    const versions = { version: entry?.bot?.version ?? 0, draft_version: entry?.draft?.version };
    const body = {
      bot: { ...bot, ai_agent: bot.ai_agent ?? name, enabled: entry?.status !== "paused" },
      ai_agent,
      ...versions,
    };
    await unwrap(api.POST("/v1/admin/tenants/{tenant}/bots/{name}/publish", { ...inWorkspace({ name }), body }));
    return true;
  }

  const form = useForm<Draft>({
    saved: {
      name: entry?.name ?? "",
      bot: entry?.bot?.resource ?? BOT_DEFAULTS,
      ai_agent: published?.resource ?? { ...AGENT_DEFAULTS, llm_provider: providers[0] ?? "" },
      base: published?.version ?? 0,
      ...entry?.draft?.content,
    },
    canEdit: useCanWrite("bot"),
    isNew: !entry,
    validate: ({ name, bot, ai_agent }) => ({
      "/name":
        !entry &&
        displayNameError(
          "bot",
          name,
          takenNames.map((name) => ({ name })),
        ),
      "/ai_agent/llm_provider": !isDraftOnly.current && !ai_agent.llm_provider && t("settings.required"),
      "/bot/queues": !isDraftOnly.current && !entry?.bot && !bot.queues?.length && t("ai.queues.required"),
    }),
    async save(content) {
      const text = content.name.trim();
      const name = entry?.name ?? deriveName("bot", text, takenNames);
      savedName.current = name;
      if (isDraftOnly.current) {
        const body = { content, version: entry?.draft?.version ?? 0 };
        await unwrap(api.PUT("/v1/admin/tenants/{tenant}/bot-drafts/{name}", { ...inWorkspace({ name }), body }));
      } else if (!(await publish(name, content))) return false;
      if (!entry) await nameCreated("bot", name, text);
      return refreshSettings();
    },
    onSaved: () => entry || navigate({ href: editPath(base, savedName.current), replace: true }),
  });

  /** Remembers the choice, so that overwriting a conflicting draft does not publish it. */
  function submit(asDraft: boolean, options?: { overwrite?: boolean }) {
    if (!options?.overwrite) isDraftOnly.current = asDraft;
    return form.submit(options);
  }

  return {
    form: { ...form, submit: (options?: { overwrite?: boolean }) => submit(false, options) },
    saveDraft: () => submit(true),
    review,
  };
}
