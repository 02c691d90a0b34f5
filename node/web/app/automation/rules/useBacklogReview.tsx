import type { Schemas } from "@kaiwa/sdk";
import { type ReactNode, useState } from "react";
import { ApiError, api, unwrap } from "@/data";
import { inWorkspace } from "@/forms";
import { t } from "@/i18n";
import { Button, Dialog } from "@/ui";
import type { Rule } from "./model";

type Review = (rule: Rule, name: string) => Promise<Rule | undefined>;

interface Question {
  rule: Rule;
  backlog: Schemas["RuleBacklog"];
  resolve: (rule: Rule | undefined) => void;
}

async function fetchBacklog(rule: Rule, name: string) {
  try {
    return await unwrap(
      api.POST("/v1/admin/tenants/{tenant}/automation/backlog/preview", { ...inWorkspace(), body: { rule, name } }),
    );
  } catch (error) {
    // The editor shows an error at its field, which it finds under `/resource`.
    if (error instanceof ApiError) {
      for (const problem of error.errors) problem.pointer = problem.pointer.replace(/^\/rule/, "/resource");
    }
    throw error;
  }
}

/**
 * Returns a dialog to render, and a function that asks before a time rule runs on existing conversations.
 * The function resolves to the rule to save, or to `undefined` if the user canceled.
 */
export function useBacklogReview(): [ReactNode, Review] {
  const [question, setQuestion] = useState<Question>();
  async function review(rule: Rule, name: string) {
    if (rule.trigger.type !== "elapsed" || rule.enabled === false) return rule;
    const backlog = await fetchBacklog(rule, name);
    if (backlog.count === 0) return rule;
    return new Promise<Rule | undefined>((resolve) => setQuestion({ rule, backlog, resolve }));
  }
  function answer(rule: Rule | undefined) {
    question?.resolve(rule);
    setQuestion(undefined);
  }
  const dialog = question && (
    <Dialog
      role="alertdialog"
      isOpen
      title={t("automation.backlog.title")}
      description={t(question.backlog.truncated ? "automation.backlog.atLeast" : "automation.backlog.count", {
        count: question.backlog.count,
      })}
      onOpenChange={() => answer(undefined)}
      footer={
        <>
          <Button slot="close" autoFocus>
            {t("common.cancel")}
          </Button>
          <Button onPress={() => answer({ ...question.rule, ignore_before_ms: question.backlog.ignore_before_ms })}>
            {t("automation.backlog.skip")}
          </Button>
          <Button variant="primary" onPress={() => answer(question.rule)}>
            {t("automation.backlog.run")}
          </Button>
        </>
      }
    />
  );
  return [dialog, review];
}
