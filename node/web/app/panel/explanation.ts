import type { Conversation, Schemas } from "@kaiwa/sdk";
import { isMessageKey, t } from "@/i18n";
import { humanize } from "@/ui/format";

/** One stage of routing, as a sentence with supporting facts. */
export interface Step {
  text: string;
  details: string[];
}

interface Names {
  agentName(id?: string | null): string;
  queueName(id?: string | null): string;
  displayName(kind: string, name: string): string;
}

/** Describes the agents whom one eligibility filter excluded. */
export function exclusion(
  { predicate, agents: count }: Schemas["FilteredAgents"],
  { displayName }: Pick<Names, "displayName">,
): string {
  const [kind, ...argument] = predicate.split(":");
  const key = `explanation.excluded.${kind}`;
  return isMessageKey(key)
    ? t(key, { count, name: displayName(kind ?? "", argument.join(":")) })
    : t("explanation.excluded.attribute", { count, name: humanize(predicate) });
}

/** Translates a reason. A code from a newer server is shown as it is. */
function factor({ code, value }: Schemas["DecisionFactor"]): string {
  const key = `explanation.factor.${code}`;
  return isMessageKey(key) ? t(key, { value: value ?? "" }) : t("explanation.factor.other", { value: humanize(code) });
}

/** Describes how a conversation reached its queue, and then why it is waiting or how its agent was chosen. */
export function explain(
  conversation: Pick<Conversation, "rule" | "queue" | "phase" | "assignee" | "agent" | "relaxed">,
  { decided, position, removed }: Pick<Schemas["ExplanationResponse"], "decided" | "position" | "removed">,
  names: Names,
): Step[] {
  const { rule, queue, phase, relaxed } = conversation;
  const steps: Step[] = [];
  const add = (text: string, details: string[] = []) => steps.push({ text, details });
  if (rule) add(t("explanation.routing.rule", { rule }));
  if (queue)
    add(
      t("explanation.routing.queue", { queue: names.queueName(queue) }),
      relaxed ? [t("explanation.routing.relaxed")] : [],
    );

  const agent = decided?.best[0]?.agent;
  if (phase === "waiting") {
    add(
      position ? t("explanation.routing.position", { position }) : t("explanation.routing.waiting"),
      removed.length > 0 ? removed.map((one) => exclusion(one, names)) : [t("explanation.routing.pick")],
    );
  } else if (decided && agent) {
    if (decided.considered > 0)
      add(
        t("explanation.routing.considered", { count: decided.considered }),
        decided.removed.map((one) => exclusion(one, names)),
      );
    // Any candidate can win an offer that goes to several agents at once.
    const chosen =
      decided.best.find((candidate) => candidate.agent === (conversation.agent ?? conversation.assignee))?.agent ??
      agent;
    add(
      t(phase === "offered" ? "explanation.routing.offered" : "explanation.routing.assigned", {
        name: names.agentName(chosen),
      }),
      decided.factors.map(factor),
    );
  } else {
    add(t("explanation.routing.undecided"));
  }
  return steps;
}
