import {
  BookOpen,
  Braces,
  CalendarClock,
  CircleCheck,
  Globe,
  Grip,
  Hash,
  Headset,
  type LucideIcon,
  MessageSquare,
  MessageSquareShare,
  MousePointerClick,
  PhoneOff,
  PhoneOutgoing,
  Split,
  TextCursorInput,
  Voicemail,
  Volume2,
} from "lucide-react";
import { isMessageKey, type MessageKey, t } from "@/i18n";
import type { Tone } from "@/ui";
import { attributeName, type Clause, isFlag, parseCondition, parseText } from "./expressions";
import { CALL_ACTIONS, generatedNumber, kindOf, type Output, type Step, type StepKind } from "./model";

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
  check_queue: { icon: CalendarClock, tone: "warning", initial: { check_queue: {} } },
  handoff: { icon: Headset, tone: "success", initial: { handoff: {} } },
  callback: { icon: PhoneOutgoing, tone: "success", initial: { callback: {} } },
  voicemail: { icon: Voicemail, tone: "success", initial: { say: {}, voicemail: {} } },
  send_message: {
    icon: MessageSquareShare,
    tone: "info",
    initial: { send_message: { account: "", text: {}, prefixes: [] } },
  },
  end: { icon: CircleCheck, tone: "success", initial: { end: {} } },
  branch: { icon: Split, tone: "warning", initial: { branch: [{ when: "open", next: "" }] } },
  set: { icon: Braces, tone: "neutral", initial: { set: { "": "''" } } },
  http_request: { icon: Globe, tone: "info", initial: { http_request: { url: "''" } } },
};

const VOICE_ICONS: Partial<Record<StepKind, LucideIcon>> = { message: Volume2, choose: Grip, ask: Hash, end: PhoneOff };

/** Returns the kinds of steps that a chat bot or an IVR can have. */
export function kindsFor(voice?: boolean): StepKind[] {
  const excluded: readonly StepKind[] = voice ? ["article"] : CALL_ACTIONS;
  return (Object.keys(KINDS) as StepKind[]).filter((kind) => !excluded.includes(kind));
}

export const kindIcon = (kind: StepKind, voice?: boolean) => ({
  tone: KINDS[kind].tone,
  icon: (voice && VOICE_ICONS[kind]) || KINDS[kind].icon,
});

/** Formats a message of the `bots` catalog. For an IVR, the `ivr` catalog's message with the same key takes precedence. */
export function term(key: MessageKey, voice?: boolean, values?: Parameters<typeof t>[1]): string {
  const override = key.replace(/^bots/, "ivr");
  return t(voice && isMessageKey(override) ? override : key, values);
}

/** Returns the text that a customer who writes in `language` receives. */
export const textIn = (texts: Record<string, string> | undefined, language: string) =>
  texts?.[language] ?? texts?.en ?? Object.values(texts ?? {})[0] ?? "";

export function stepTitle(step: Step, voice: boolean | undefined): string {
  const number = generatedNumber(step.name);
  return number ? `${term(`bots.kind.${kindOf(step)}`, voice)} ${number}` : step.name;
}

export function subjectLabel(subject: string, voice?: boolean): string {
  const key = [voice ? `ivr.subject.${subject}` : "", `bots.subject.${subject}`].find(isMessageKey);
  if (key) return t(key);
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
  if (role === "option" && option && (option.key || option.value))
    return [option.key, textIn(option.label, language) || option.value].filter(Boolean).join(" · ");
  if (step.branch?.length === 1) return t(role === "branch" ? "common.yes" : "common.no");
  if (role === "branch") return conditionLabel(step.branch?.[index]?.when ?? "");
  return t(`bots.output.${role}`, { number: index + 1 });
}

/** Returns a line that says what a step does. */
export function stepSummary(step: Step, language: string, voice: boolean | undefined): string {
  const { branch, http_request: request, set = {} } = step;
  const kind = kindOf(step);
  if (branch?.length === 1) return t("bots.question", { condition: conditionLabel(branch[0]?.when ?? "") });
  if (request) return `${request.body ? "POST" : "GET"} ${parseText(request.url) ?? request.url}`;
  const assignments = Object.entries(set).map(
    ([name, code]) => name && `${name} = ${parseText(code) ?? conditionLabel(code)}`,
  );
  const name = voice && textIn(step.play, language);
  const prompt = textIn(step.send_message?.text ?? step.say, language) || (name && t("ivr.plays", { name }));
  return prompt || assignments.join(", ") || term(`bots.kind.${kind}.hint`, voice);
}
