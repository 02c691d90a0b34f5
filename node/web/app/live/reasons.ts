/** Turns a routing explanation into sentences for supervisors. */

import type { Schemas } from "@kaiwa/sdk";
import { displayName } from "@/data";
import { isMessageKey, t } from "@/i18n";
import { exclusion, type Step } from "@/panel/explanation";
import { formatDuration, formatTime, humanize } from "@/ui/format";

type Explanation = Schemas["ExplanationResponse"];

interface WaitContext {
  /** The name of the conversation's queue. */
  queue: string;
  agentName: (id: string) => string;
  /** The server's time, in Unix milliseconds. */
  now: number;
}

/** Explains a wait: the obstacles first, and then what happens next. */
export function waitReasons({ wait, removed, position }: Explanation, { queue, agentName, now }: WaitContext): Step[] {
  if (!wait) return [];
  const steps: Step[] = [];
  const add = (text: string, details: string[] = []) => steps.push({ text, details });
  for (const reason of wait.withheld) {
    const key = `live.withheld.${reason}`;
    add(isMessageKey(key) ? t(key) : humanize(reason));
  }
  if (wait.queue_closed && !wait.withheld.includes("closed")) add(t("live.why.closed", { queue }));
  if (wait.reserved_for)
    add(
      t("live.why.reserved", { name: agentName(wait.reserved_for) }),
      wait.reserved_until_ms ? [t("live.why.reservedUntil", { time: formatTime(wait.reserved_until_ms) })] : [],
    );
  if (wait.members === 0) add(t("live.why.noMembers", { queue }));
  else
    add(
      t("live.why.eligible", { count: wait.eligible, queue }),
      removed.map((one) => exclusion(one, { displayName })),
    );

  const { next_step: next, estimate_ms: estimate } = wait;
  add(
    t("live.why.ahead", { count: (position ?? 1) - 1 }),
    estimate ? [t("live.why.estimate", { duration: formatDuration(estimate) })] : [],
  );
  if (next)
    add(t(next.tier == null ? "live.why.relax" : "live.why.backup", { duration: formatDuration(next.at_ms - now) }), [
      t("live.why.moreAgents", { count: next.agents }),
    ]);
  return steps;
}

/** Explains why one agent does not have a conversation. The explanation must have been requested for that agent. */
export function agentReasons({ wait, removed, decided }: Explanation, agent: string, name: string): string[] {
  if (decided?.best.some((candidate) => candidate.agent === agent)) return [t("live.check.candidate", { name })];
  if (removed.length === 0) return [t(wait ? "live.check.eligible" : "live.check.qualified", { name })];
  return [...new Set(removed.map(({ predicate }) => predicate))].map((predicate) => {
    const [kind, ...argument] = predicate.split(":");
    const key = `live.ineligible.${kind}`;
    return isMessageKey(key)
      ? t(key, { name, value: displayName(kind ?? "", argument.join(":")) })
      : t("live.ineligible.attribute", { name, value: humanize(predicate) });
  });
}
