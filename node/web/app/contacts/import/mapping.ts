import type { Schemas } from "@kaiwa/sdk";
import { type CustomField, parseValue } from "../fields";

/** The headers that address books, help desks, shops and typical spreadsheets use, after {@link simplify}. */
const HEADERS = {
  name: /^((full|display|contact|customer)?name|氏名|お?名前|顧客名|担当者名?|表示名)$/,
  first_name: /^(firstname|givenname|vorname|prénom|名)$/,
  middle_name: /^(middlename|additionalname|weiterevornamen|ミドルネーム)$/,
  last_name: /^(lastname|familyname|surname|nachname|nom|姓)$/,
  email: /^((primary|work)?e?mail\d?(address|adresse|value)?|(電子|e)?メール\d?(アドレス)?)$/,
  // Shopify's "Default Address Phone" is left out, because it can be the number of a gift's recipient.
  phone:
    /^((primary|business|work|home|mobile|cell|other)?(tele)?phone\d?(number|value)?|(mobile|cell)(number)?|otherphonenumbers|tel|(mobil|haupt|weiteres)?telefon(geschäftlich|privat)?\d?|téléphone|(携帯|会社|自宅)?電話(番号)?\d?)$/,
  company:
    /^((associated|defaultaddress)?(company|organi[sz]ation1?)(name)?|firma|société|(会社|組織|企業)名?|勤務先)$/,
  job_title: /^(jobtitle|organization1?title|position|役職)$/,
  location: /^(location|(business|home|address1|defaultaddress)?city|ort(geschäftlich|privat)?|所在地|市区町村)$/,
  tags: /^(tags?|タグ)$/,
  notes: /^(notes?|about|details|comments?|notizen|メモ|備考)$/,
  // A plain "id" is the exporting system's own, and could collide with the ID of an unrelated customer.
  customer: /^((customer|user|(unique)?external)id|identifier|顧客id|外部id)$/,
};

type BuiltInTarget = keyof typeof HEADERS;
/** What a column is imported as. */
export type Target = BuiltInTarget | `custom:${string}` | "skip";

export const BUILT_IN_TARGETS = Object.keys(HEADERS) as BuiltInTarget[];

/** Returns whether several columns can have the target. Of several companies or locations, a row uses its first. */
export const isRepeatable = (target: Target) =>
  ["skip", "email", "phone", "notes", "company", "location"].includes(target);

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
    if (custom?.name === cell && !(cell in HEADERS)) return `custom:${custom.name}`;
    const builtIn = cell.includes("@") ? "email" : BUILT_IN_TARGETS.find((target) => HEADERS[target].test(header));
    return builtIn ?? (custom ? `custom:${custom.name}` : "skip");
  });
  // "Title" is a job title in Freshdesk, but an honorific where names are split, as in Outlook.
  const title = firstRow.map(simplify).indexOf("title");
  if (guesses[title] === "skip" && !guesses.includes("first_name") && !guesses.includes("job_title")) {
    guesses[title] = "job_title";
  }
  // "Name" beside only a first name is the last name.
  const isLastName = guesses.includes("first_name") && !guesses.includes("last_name");
  return guesses.map((target, index) => {
    if (!isRepeatable(target) && guesses.indexOf(target) < index) return "skip";
    return target === "name" && isLastName ? "last_name" : target;
  });
}

/** Converts a row of the file. Empty cells are left out, so they never clear a stored value. */
export function toImportRow(cells: string[], targets: Target[], custom: CustomField[]): Schemas["ContactImportRow"] {
  // Google Contacts lists fax numbers as phones, with a label in the column before.
  const isFax = (index: number) =>
    targets[index] === "phone" && targets[index - 1] === "skip" && /^(\w+ )?fax$/i.test(cells[index - 1] ?? "");
  const values = (target: Target) => cells.filter((cell, index) => cell && targets[index] === target && !isFax(index));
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
  for (const target of ["job_title", "location", "tags", "notes"] as const) {
    const text = target === "notes" ? values(target).join("\n") : values(target)[0];
    if (text) fields[target] = text;
  }
  for (const field of custom) {
    const [text] = values(`custom:${field.name}`);
    if (text) fields[field.name] = parseValue(text, field);
  }
  const emails = list("email").map((email) => /<(.+)>$/.exec(email)?.[1] ?? email);
  return { customer: values("customer")[0], company: values("company")[0], emails, phones: list("phone"), fields };
}
