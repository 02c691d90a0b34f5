import {
  BookOpen,
  Braces,
  CircleCheck,
  Globe,
  Headset,
  type LucideIcon,
  MessageSquare,
  MousePointerClick,
  Split,
  TextCursorInput,
} from "lucide-react";
import { t } from "@/i18n";
import type { Tone } from "@/ui";
import { attributeName, type Clause, isFlag, parseCondition, parseText } from "./expressions";
import { generatedNumber, kindOf, type Output, type Step, type StepKind } from "./model";

/** The kinds of steps in menu order, each with the settings of a new step. */
export const KINDS: Record<StepKind, { icon: LucideIcon; tone: Tone; initial: Partial<Step> }> = {
  message: { icon: MessageSquare, tone: "accent", initial: { say: {} } },
  choose: {
    icon: MousePointerClick,
    tone: "accent",
    initial: { say: {}, choose: { options: [{ value: "" }, { value: "" }] } },
  },
  ask: { icon: TextCursorInput, tone: "accent", initial: { say: {}, ask: { save_to: "answer" } } },
  article: { icon: BookOpen, tone: "info", initial: { article: {} } },
  handoff: { icon: Headset, tone: "success", initial: { handoff: {} } },
  end: { icon: CircleCheck, tone: "success", initial: { end: {} } },
  branch: { icon: Split, tone: "warning", initial: { branch: [{ when: "open", next: "" }] } },
  set: { icon: Braces, tone: "neutral", initial: { set: { "": "''" } } },
  http_request: { icon: Globe, tone: "info", initial: { http_request: { url: "''" } } },
};

/** Returns the text that a customer who writes in `language` receives. */
export const textIn = (texts: Record<string, string> | undefined, language: string) =>
  texts?.[language] ?? texts?.en ?? Object.values(texts ?? {})[0] ?? "";

export function stepTitle(step: Step): string {
  const number = generatedNumber(step.name);
  return number ? `${t(`bots.kind.${kindOf(step)}`)} ${number}` : step.name;
}

export function subjectLabel(subject: string): string {
  if (isFlag(subject) || subject === "text" || subject === "channel") return t(`bots.subject.${subject}`);
  if (subject === "attributes.unanswered") return t("bots.subject.unanswered");
  return attributeName(subject) ?? subject.replace("trusted.", "");
}

export function operatorLabel({ subject, operator }: Clause): string {
  const isState = isFlag(subject) && (operator === "true" || operator === "false");
  return isState ? t(`bots.subject.${subject}.${operator}`) : t(`bots.operator.${operator}`);
}

function clauseLabel(clause: Clause): string {
  if (isFlag(clause.subject)) return operatorLabel(clause);
  const { operator, value } = clause;
  const subject = subjectLabel(clause.subject);
  if (!value && (operator === "is" || operator === "isNot")) return t(`bots.clause.${operator}Empty`, { subject });
  return t("bots.clause", { subject, operator: operatorLabel(clause), value }).trim();
}

export function conditionLabel(code: string): string {
  const condition = parseCondition(code);
  return condition?.clauses.map(clauseLabel).join(t(condition.join === "&&" ? "bots.and" : "bots.or")) ?? code;
}

export function outputLabel(step: Step, { role, index }: Output, language: string): string {
  const option = step.choose?.options[index];
  if (role === "option" && option?.value) return textIn(option.label, language) || option.value;
  if (step.branch?.length === 1) return t(role === "branch" ? "common.yes" : "common.no");
  if (role === "branch") return conditionLabel(step.branch?.[index]?.when ?? "");
  return t(`bots.output.${role}`, { number: index + 1 });
}

/** Returns a line that says what a step does. */
export function stepSummary(step: Step, language: string): string {
  const { branch, http_request: request, set = {} } = step;
  const kind = kindOf(step);
  if (branch?.length === 1) return t("bots.question", { condition: conditionLabel(branch[0]?.when ?? "") });
  if (request) return `${request.body ? "POST" : "GET"} ${parseText(request.url) ?? request.url}`;
  const assignments = Object.entries(set).map(
    ([name, code]) => name && `${name} = ${parseText(code) ?? conditionLabel(code)}`,
  );
  return textIn(step.say, language) || assignments.join(", ") || t(`bots.kind.${kind}.hint`);
}
