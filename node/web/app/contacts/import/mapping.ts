import type { Schemas } from "@kaiwa/sdk";
import { type CustomField, parseValue } from "../fields";

/** The headers that Google Contacts, Outlook, Zendesk and typical spreadsheets use, after {@link simplify}. */
const HEADERS = {
  name: /^((full|display|contact|customer)?name|氏名|お?名前|顧客名|担当者名?|表示名)$/,
  first_name: /^(firstname|givenname|vorname|prénom|名)$/,
  middle_name: /^(middlename|additionalname|ミドルネーム)$/,
  last_name: /^(lastname|familyname|surname|nachname|nom|姓)$/,
  email: /^((primary|work)?e?mail\d?(address|adresse|value)?|(電子|e)?メール\d?(アドレス)?)$/,
  phone:
    /^((primary|business|work|home|mobile|cell|other)?(tele)?phone\d?(number|value)?|mobile|tel|(mobil)?telefon|téléphone|(携帯|会社|自宅)?電話(番号)?\d?)$/,
  company: /^((company|organi[sz]ation1?)(name)?|firma|société|(会社|組織|企業)名?|勤務先)$/,
  // In Outlook, "Title" is an honorific.
  job_title: /^(jobtitle|organization1?title|position|役職)$/,
  location: /^(location|(business|address1)?city|ort|所在地|市区町村)$/,
  notes: /^(notes?|details|comments?|notizen|メモ|備考)$/,
  // A plain "id" is the exporting system's own, and could collide with the ID of an unrelated customer.
  customer: /^((customer|external)id|顧客id|外部id)$/,
};

type BuiltInTarget = keyof typeof HEADERS;
/** What a column is imported as. */
export type Target = BuiltInTarget | `custom:${string}` | "skip";

export const BUILT_IN_TARGETS = Object.keys(HEADERS) as BuiltInTarget[];

/** Returns whether several columns can have the target. */
export const isRepeatable = (target: Target) => ["skip", "email", "phone", "notes"].includes(target);

const simplify = (header: string) =>
  header
    .normalize("NFKC")
    .toLowerCase()
    .replace(/^custom_fields\.|[^\p{L}\p{N}]/gu, "");

/** Proposes a target for each column, from its header. Without a header, only email addresses are recognized. */
export function guessTargets(firstRow: string[], fields: CustomField[]): Target[] {
  const guesses = firstRow.map((cell): Target => {
    const header = simplify(cell);
    const custom = fields.find(({ name }) => simplify(name) === header);
    const builtIn = cell.includes("@") ? "email" : BUILT_IN_TARGETS.find((target) => HEADERS[target].test(header));
    return builtIn ?? (custom ? `custom:${custom.name}` : "skip");
  });
  // "Name" beside only a first name is the last name.
  const isLastName = guesses.includes("first_name") && !guesses.includes("last_name");
  return guesses.map((target, index) => {
    if (!isRepeatable(target) && guesses.indexOf(target) < index) return "skip";
    return target === "name" && isLastName ? "last_name" : target;
  });
}

/** Converts a row of the file. Empty cells are left out, so they never clear a stored value. */
export function toImportRow(cells: string[], targets: Target[], custom: CustomField[]): Schemas["ContactImportRow"] {
  const values = (target: Target) => cells.filter((cell, index) => cell && targets[index] === target);
  // Google Contacts separates values with ":::".
  const list = (target: Target) =>
    values(target)
      .flatMap((cell) => cell.normalize("NFKC").split(/:::|[;,\n]/))
      .map((item) => item.trim())
      .filter(Boolean);
  const parts = [...values("first_name"), ...values("middle_name"), ...values("last_name")];
  const isFamilyNameFirst = /^[\p{scx=Han}\p{scx=Hiragana}\p{scx=Katakana}\p{scx=Hangul}]+$/u.test(parts.join(""));

  const fields: Record<string, Schemas["Attribute"]> = {};
  const name = values("name")[0] ?? (isFamilyNameFirst ? parts.toReversed() : parts).join(" ");
  if (name) fields.name = name;
  for (const target of ["job_title", "location", "notes"] as const) {
    const text = values(target).join("\n");
    if (text) fields[target] = text;
  }
  for (const field of custom) {
    const [text] = values(`custom:${field.name}`);
    if (text) fields[field.name] = parseValue(text, field);
  }
  const emails = list("email").map((email) => /<(.+)>$/.exec(email)?.[1] ?? email);
  return { customer: values("customer")[0], company: values("company")[0], emails, phones: list("phone"), fields };
}
