import { expect, test } from "vitest";
import { parseValue } from "../fields";
import { detectEncoding, parseSheet, toCsv } from "./csv";
import { guessTargets, toImportRow } from "./mapping";

const utf8 = (text: string) => new TextEncoder().encode(text);
const bytes = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0));
const utf16 = (text: string) => new Uint8Array(Uint16Array.from(text, (letter) => letter.charCodeAt(0)).buffer);
const FIELDS = [{ name: "spend", type: "number" as const }];

function read(file: Uint8Array) {
  const [header = [], row = []] = parseSheet(file, detectEncoding(file)).rows.map(({ cells }) => cells);
  return toImportRow(row, guessTargets(header, FIELDS), FIELDS);
}

test.each([
  ["UTF-8 with a byte order mark", utf8('\ufeff"Name",Email\r\nJörg,a@b.example'), "Jörg"],
  ["Windows-1252 with semicolons", bytes("Vorname;Name;E-Mail\r\nAndréa;Bélanger;a@b.example"), "Andréa Bélanger"],
  ["UTF-16 with tabs", utf16("\ufeff姓\t名\t電子メール アドレス\r\n山田\t花子\ta@b.example"), "山田 花子"],
  ["Shift_JIS", bytes("\x8e\x81\x96\xbc,Email\r\n\x8e\x52\x93\x63,a@b.example"), "山田"],
  ["a declared separator", utf8("sep=;\nName;Email\nLind, Nora;Nora <a@b.example>"), "Lind, Nora"],
])("reads %s", (_, file, name) => {
  expect(read(file)).toMatchObject({ emails: ["a@b.example"], fields: { name } });
});

test("maps the columns of Google Contacts, Outlook and Zendesk", () => {
  const expected = {
    company: "Acme",
    emails: ["a@b.example", "c@b.example"],
    phones: ["+46 70"],
    fields: { name: "Nora Lind", job_title: "Buyer" },
  };
  const google = `First Name,Last Name,Organization Name,Organization Title,E-mail 1 - Label,E-mail 1 - Value,Phone 1 - Label,Phone 1 - Value
Nora,Lind,Acme,Buyer,* Work,a@b.example ::: c@b.example,Mobile,+46 70`;
  const outlook = `Title,First Name,Last Name,Company,Job Title,Business Fax,Mobile Phone,E-mail Address,E-mail Type,E-mail 2 Address
Ms.,Nora,Lind,Acme,Buyer,123,+46 70,a@b.example,SMTP,c@b.example`;
  const zendesk = 'id,external_id,details,notes,organization,custom_fields.spend\n9,crm-1,"a\nb",c,Acme,"12,5"';
  expect(read(utf8(google))).toEqual(expected);
  expect(read(utf8(outlook))).toEqual(expected);
  expect(read(utf8(zendesk))).toMatchObject({
    customer: "crm-1",
    company: "Acme",
    fields: { notes: "a\nb\nc", spend: 12.5 },
  });
});

test.each([
  ["Chatwoot", "id,name,email,identifier,phone_number", "9,Nora Lind,a@b.example,70,+4670", { customer: "70" }],
  [
    "Intercom",
    "Name,Email,Phone,User ID,Company name,Last seen (CEST)",
    "Nora Lind,a@b.example,+4670,70,Acme,2026-01-02",
    { customer: "70", company: "Acme" },
  ],
  [
    "HubSpot",
    "Record ID,First Name,Last Name,Email,Phone Number,Company Name,Associated Company",
    "9,Nora,Lind,a@b.example,+4670,,Acme",
    { customer: undefined, company: "Acme" },
  ],
  [
    "Freshdesk",
    "Full name,Title,Email,Work phone,Unique external ID,About",
    "Nora Lind,Buyer,a@b.example,+4670,70,Tea",
    { customer: "70", fields: { job_title: "Buyer", notes: "Tea" } },
  ],
  [
    "Shopify",
    "Customer ID,First Name,Last Name,Email,Default Address Company,Default Address City,Default Address Phone,Phone",
    "'70,Nora,Lind,a@b.example,Acme,Lund,'+4671,'+4670",
    { customer: "70", company: "Acme", fields: { location: "Lund" } },
  ],
  [
    "German Outlook",
    "Anrede,Vorname,Nachname,Ort geschäftlich,Ort privat,Telefon Firma,Telefon (privat),E-Mail-Adresse",
    "Frau,Nora,Lind,,Lund,+4671,+4670,a@b.example",
    { fields: { location: "Lund" } },
  ],
  [
    "Google Contacts with a fax number",
    "Name,E-mail 1 - Value,Phone 1 - Type,Phone 1 - Value,Phone 2 - Type,Phone 2 - Value",
    "Nora Lind,a@b.example,Work Fax,+4671,Mobile,+4670",
    {},
  ],
])("maps the columns of %s", (_, header, cells, expected) => {
  const row = read(utf8(`${header}\r\n${cells}`));
  expect(row).toMatchObject({ emails: ["a@b.example"], phones: ["+4670"], fields: { name: "Nora Lind" } });
  expect(row).toMatchObject(expected);
});

test("a custom field's exact name wins over another product's header", () => {
  expect(guessTargets(["user_id", "email"], [{ name: "user_id" }, { name: "email" }])).toEqual([
    "custom:user_id",
    "email",
  ]);
});

test("numbers rows as a spreadsheet does, and finds an unclosed quote", () => {
  const sheet = parseSheet(utf8('a,b\n"1\n2",3\n,\n"4,5\n6,7'), "UTF-8");
  expect(sheet.rows.map(({ number }) => number)).toEqual([1, 2, 4]);
  expect(sheet.brokenRow).toBe(4);
});

test("does not guess at an ambiguous number", () => {
  expect(parseValue("1,234", FIELDS[0])).toBe("1,234");
});

test("escapes formulas, and reads them back unchanged", async () => {
  const cells = ["=1+1\nx", "+8190"];
  const text = await toCsv([cells]).text();
  expect(text).toContain(`"'=1+1\nx","'+8190"`);
  expect(parseSheet(utf8(text), "UTF-8").rows[0]?.cells).toEqual(cells);
});
