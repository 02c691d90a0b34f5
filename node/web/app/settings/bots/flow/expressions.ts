/** Converts between what the inspector edits and the stored CEL. A parser returns `undefined` for any other CEL. */

const STRING = /'(?:[^'\\]|\\['\\])*'/g;
const quote = (text: string) => `'${text.replace(/['\\]/g, "\\$&")}'`;
const unquote = (code: string) =>
  code.match(STRING)?.[0] === code ? code.slice(1, -1).replace(/\\(.)/g, "$1") : undefined;

/** Splits at each separator outside a string literal. */
function split(code: string, separator: string): string[] {
  let start = 0;
  const masked = code.replace(STRING, (literal) => "_".repeat(literal.length));
  return masked.split(separator).map(({ length }) => {
    const part = code.slice(start, start + length);
    start += length + separator.length;
    return part.trim();
  });
}

const all = <Item>(items: (Item | undefined)[]) => (items.includes(undefined) ? undefined : (items as Item[]));

/** Returns the expression for an attribute. CEL identifiers are ASCII, unlike the names of attributes. */
export const attribute = (name: string) =>
  /^[a-z_]\w*$/i.test(name) ? `attributes.${name}` : `attributes[${quote(name)}]`;

/** The inverse of `attribute`. */
export function attributeName(code: string): string | undefined {
  const [, field, key] = /^attributes(?:\.(\w+)|\['([^'\\]*)'\])$/.exec(code) ?? [];
  return field ?? key;
}

const PLACEHOLDER = /\{\{\s*((?:secrets|sensitive)\.\w+|[\p{L}\p{N}_]+)\s*\}\}/u;

export const placeholdersOf = (text: string) => text.split(PLACEHOLDER).filter((_, index) => index % 2);

/** Turns text with `{{ order }}`, `{{ secrets.token }}` or `{{ sensitive.pin }}` into an expression. */
export function textExpression(text: string): string {
  // The placeholders have the odd indexes.
  const terms = text.split(PLACEHOLDER).flatMap((part, index) => {
    if (index % 2) return part.includes(".") ? part : `string(${attribute(part)})`;
    return part ? quote(part) : [];
  });
  return terms.join(" + ") || "''";
}

export function parseText(code: string): string | undefined {
  const parts = split(code, "+").map((term) => {
    const name = /^(secrets|sensitive)\.\w+$/.test(term) ? term : attributeName(term.replace(/^string\((.*)\)$/, "$1"));
    return name ? `{{ ${name} }}` : PLACEHOLDER.test(term) ? undefined : unquote(term);
  });
  // Without a string among its terms, the expression may be a sum.
  return parts.length > 1 && !/'|string\(|secrets\.|sensitive\./.test(code) ? undefined : all(parts)?.join("");
}

/** Turns a map of expressions into an expression for a map. */
export function mapExpression(map: Record<string, string>): string {
  const entries = Object.entries(map).map(([key, code]) => `${quote(key)}: ${code}`);
  return `{${entries.join(", ")}}`;
}

export function parseMap(code: string): Record<string, string> | undefined {
  const inner = /^\{(.*)\}$/s.exec(code)?.[1];
  if (!inner) return inner === undefined ? undefined : {};
  const entries = all(
    split(inner, ",").map((entry) => {
      const [literal = "", value = "", ...rest] = split(entry, ":");
      const key = unquote(literal);
      return key === undefined || rest.length || parseText(value) === undefined ? undefined : [key, value];
    }),
  );
  return entries && Object.fromEntries(entries);
}

/** The variables that are either true or false. */
const FLAGS = ["open", "staffed", "greets", "call.can_call_back"] as const;
export const isFlag = (subject: string): subject is (typeof FLAGS)[number] => FLAGS.some((flag) => flag === subject);

const CALL_NUMBERS = ["call.wait_minutes", "call.position"];

/** Returns what a condition can check, apart from the flow's own variables. */
export const builtInSubjects = (voice?: boolean) =>
  voice
    ? ["open", "staffed", ...CALL_NUMBERS, "call.can_call_back", "attributes.phone", "attributes.dialed"]
    : ["open", "staffed", "greets", "text", "channel"];

export interface Clause {
  /** One of the `builtInSubjects`, or the expression for an attribute. */
  subject: string;
  operator: keyof typeof OPERATORS;
  value: string;
}

export interface Condition {
  join: "&&" | "||";
  clauses: Clause[];
}

const isAttribute = (subject: string) => /^(attributes|trusted)\b/.test(subject);
const asText = (subject: string) => (isAttribute(subject) ? `string(${subject})` : subject);
const has = (subject: string) =>
  subject.endsWith("]") ? `(${subject.slice(11, -1)} in attributes)` : `has(${subject})`;
const contains = (subject: string, value: string) => `${asText(subject)}.contains(${quote(value)})`;

const OPERATORS = {
  true: (subject) => subject,
  false: (subject) => `!${subject}`,
  is: (subject, value) => `${asText(subject)} == ${quote(value)}`,
  isNot: (subject, value) => `${asText(subject)} != ${quote(value)}`,
  contains,
  lacks: (subject, value) => `!${contains(subject, value)}`,
  atLeast: (subject, value) => `int(${subject}) >= ${value}`,
  atMost: (subject, value) => `int(${subject}) <= ${value}`,
  known: has,
  unknown: (subject) => `!${has(subject)}`,
} satisfies Record<string, (subject: string, value: string) => string>;

export function operatorsOf(subject: string): [Clause["operator"], ...Clause["operator"][]] {
  if (isFlag(subject)) return ["true", "false"];
  if (CALL_NUMBERS.includes(subject)) return ["atLeast", "atMost"];
  if (subject === "channel") return ["is", "isNot"];
  if (subject === "text") return ["contains", "lacks", "is", "isNot"];
  return ["is", "isNot", "contains", "lacks", "atLeast", "atMost", "known", "unknown", "true", "false"];
}

export const takesValue = ({ operator }: Clause) => !["true", "false", "known", "unknown"].includes(operator);
export const takesNumber = ({ operator }: Clause) => operator === "atLeast" || operator === "atMost";

export const conditionExpression = ({ join, clauses }: Condition) =>
  clauses.map(({ subject, operator, value }) => OPERATORS[operator](subject, value)).join(` ${join} `);

/** Guesses the subject and the value, and finds the operator that reproduces the code from them. */
function parseClause(code: string): Clause | undefined {
  const key = /^!?\(('[^']*') in attributes\)$/.exec(code)?.[1];
  const subject = key
    ? `attributes[${key}]`
    : /(attributes|trusted|call)\.\w+|attributes\['[^']*'\]|open|staffed|greets|text|channel/.exec(code)?.[0];
  if (!subject) return undefined;
  const literal = unquote(code.match(STRING)?.at(-1) ?? "") ?? "";
  const values = ["", /-?\d+$/.exec(code)?.[0] ?? "", literal];
  const uncast = (text: string) => text.replace(`string(${subject})`, subject).replace(`int(${subject})`, subject);
  return operatorsOf(subject)
    .flatMap((operator) => values.map((value) => ({ subject, operator, value })))
    .find(({ operator, value }) => uncast(OPERATORS[operator](subject, value).trim()) === uncast(code));
}

export function parseCondition(code: string): Condition | undefined {
  const join = split(code, "||").length > 1 ? "||" : "&&";
  const clauses = all(split(code, join).map(parseClause));
  return clauses && { join, clauses };
}
