import { useMutation } from "@tanstack/react-query";
import { FlaskConical } from "lucide-react";
import { useState } from "react";
import { describeActionError } from "@/conversation/transcript/events";
import { api, errorMessage, unwrap } from "@/data";
import { Actions, Excerpt, fieldProblems, Hint, inWorkspace, isEqual } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, RelativeTime } from "@/ui";
import { actionLabel } from "../actions/model";
import { type Rule, ruleErrors } from "./model";
import styles from "./Rules.module.css";

/** Shows what the rule in the editor would have done, without saving it or changing anything. */
export function DryRun({ rule }: { rule: Rule }) {
  const [wasPressed, setPressed] = useState(false);
  const run = useMutation({
    mutationFn: (rule: Rule) =>
      unwrap(api.POST("/v1/admin/tenants/{tenant}/automation/dry-run", { ...inWorkspace(), body: { rule } })),
  });
  // Neither setting affects the result, so editing them does not make it stale.
  const tested = { ...rule, title: t("automation.rule.new"), enabled: true };
  const isIncomplete = Object.keys(ruleErrors(rule)).length > 0;
  const isCurrent = isEqual(run.variables, tested);
  const result = isCurrent ? run.data : undefined;
  function test() {
    setPressed(true);
    if (!isIncomplete) run.mutate(tested);
  }
  return (
    <Card title={t("automation.test.title")} description={t("automation.test.about")}>
      <Actions>
        <Button icon={FlaskConical} isPending={run.isPending} onPress={test}>
          {t(rule.trigger.type === "event" ? "automation.test.runEvents" : "automation.test.run")}
        </Button>
      </Actions>
      {wasPressed && isIncomplete && <Hint>{t("automation.test.incomplete")}</Hint>}
      {isCurrent && run.error && (
        <Banner tone="danger">{fieldProblems(run.error)[0]?.detail ?? errorMessage(run.error)}</Banner>
      )}
      {result && (
        <p role="status">
          {t(rule.trigger.type === "event" ? "automation.test.events" : "automation.test.conversations", {
            count: result.matches.length,
            examined: result.examined,
          })}
        </p>
      )}
      {result && result.matches.length > 0 && (
        <ul className={styles.matches}>
          {result.matches.map(({ conversation, number, subject, at_ms, actions }, index) => (
            // biome-ignore lint/suspicious/noArrayIndexKey: the list never changes, and events have no ID here.
            <li key={index}>
              <div className={styles.match}>
                {conversation ? (
                  <a
                    href={`/conversations/${number ?? conversation}`}
                    target="_blank"
                    rel="noreferrer"
                    className="truncate"
                  >
                    #{number} {subject}
                  </a>
                ) : (
                  <span className="truncate">{subject ?? t("automation.test.event")}</span>
                )}
                <RelativeTime at={at_ms} />
              </div>
              <Excerpt>
                {actions
                  .filter(({ error }) => !error)
                  .map(({ action, text }) =>
                    text ? t("inbox.filter.chip", { label: actionLabel(action), value: text }) : actionLabel(action),
                  )
                  .join(" · ")}
              </Excerpt>
              <p className={styles.failure}>
                {actions.flatMap(({ action, error }) => (error ? describeActionError(action, error) : [])).join(" · ")}
              </p>
            </li>
          ))}
        </ul>
      )}
    </Card>
  );
}
