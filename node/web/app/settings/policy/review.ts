import type { Schemas } from "@kaiwa/sdk";
import { conditionErrors } from "@/conditions";
import { ApiError, queryClient } from "@/data";
import { type FieldProblem, isEqual } from "@/forms";
import { t } from "@/i18n";
import { calendarErrors } from "../hours/schedule";
import { getDraft, setDraft } from "./draft";
import { merge } from "./merge";
import { type Policy, SLA_TARGETS } from "./model";
import { findingsQuery, policyQuery, putPolicy } from "./queries";

const NAME_MAX_BYTES = 64;

export interface Review {
  base: Policy;
  policy: Policy;
  /** The version of `base`. */
  version: number;
  /** All errors, and the warnings that the published policy does not have. */
  findings: Schemas["FindingBody"][];
}

export function nameError(name: string | undefined, isTaken: boolean): string | undefined {
  if (!name?.trim()) return t("policy.error.name");
  if (new Blob([name]).size > NAME_MAX_BYTES) return t("settings.nameTooLong");
  return isTaken ? t("settings.nameTaken") : undefined;
}

/** Throws an `ApiError` for unfinished input anywhere in the draft, including pages that are no longer open. */
export function requireComplete(policy: Policy): void {
  const errors: Record<string, string | undefined> = {};
  for (const part of ["queues", "calendars", "rules", "slas"] as const) {
    const names = new Set<string>();
    for (const [key, item] of Object.entries<{ name: string; conditions?: Schemas["Conditions"] }>(policy[part])) {
      errors[`/${part}/${key}/name`] = nameError(item.name, names.has(item.name));
      names.add(item.name);
      Object.assign(errors, conditionErrors(item.conditions, `/${part}/${key}/conditions`));
    }
  }
  for (const [index, sla] of policy.slas.entries()) {
    if (!SLA_TARGETS.some((key) => sla[key])) errors[`/slas/${index}/first_response_ms`] = t("policy.sla.needsTarget");
  }
  for (const [id, calendar] of Object.entries(policy.calendars))
    Object.assign(errors, calendarErrors(calendar, `/calendars/${id}`));
  for (const [index, { parts }] of policy.rules.entries()) {
    for (const [part, { classification }] of parts.entries()) {
      if (!classification.queues.length)
        errors[`/rules/${index}/parts/${part}/classification/queues`] = t("policy.error.queue");
    }
  }
  if (policy.fallback?.queues.length === 0) errors["/fallback/queues"] = t("policy.error.queue");
  rejectIfAny(Object.entries(errors).flatMap(([pointer, detail]) => (detail ? { pointer, detail } : [])));
}

function rejectIfAny(errors: FieldProblem[]) {
  if (errors.length) throw new ApiError({ code: "invalid_value", errors });
}

/** Rebases the draft on the latest version and checks it. Returns nothing on failure, which is stored in the draft. */
export async function prepareReview({ overwrite = false } = {}): Promise<Review | undefined> {
  try {
    const { version, policy: base } = await queryClient.fetchQuery({ ...policyQuery, staleTime: 0 });
    const draft = getDraft();
    if (!draft) return undefined;
    const { merged: policy, hasConflict } = merge(draft.base, draft.policy, base);
    if (hasConflict && !overwrite) throw new ApiError({ code: "stale_version" });
    setDraft({ base, policy });
    if (!getDraft()) return undefined;
    requireComplete(policy);
    const [{ findings }, known] = await Promise.all([
      putPolicy(policy, { expected_version: version, dry_run: true }),
      queryClient.fetchQuery(findingsQuery),
    ]);
    // Publishing discards the draft, so an edit made during the request must be part of the review.
    if (getDraft()?.policy !== policy) return await prepareReview();
    // Malformed settings cannot be published by force, so they are shown at their fields.
    rejectIfAny(
      findings.flatMap(({ code, pointer, message }) =>
        code.endsWith("_invalid") ? { pointer, code, detail: message } : [],
      ),
    );
    const relevant = findings.filter(
      (finding) => finding.severity === "error" || !known.some((old) => isEqual(old, finding)),
    );
    return { base, policy, version, findings: relevant };
  } catch (failure) {
    const draft = getDraft();
    setDraft(draft && { ...draft, failure });
    return undefined;
  }
}
