// Tests which parts of an email the agent workspace collapses as quoted text. It must never hide the customer's
// question.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";

const source = await readFile(new URL("../../node/web/assets/quoted.js", import.meta.url), "utf8");
const { parted } = await import(`data:text/javascript;base64,${Buffer.from(source).toString("base64")}`);

const folded = [
  ["Thanks!\n\nOn Mon, 3 Aug 2026 at 10:00, Shop <support@shop.example> wrote:\n> Tomorrow.\n> Yours", "Thanks!"],
  ["ありがとうございます。\n\n2026年8月3日(月) 10:00 Shop <support@shop.example>:\n> 明日です。", "ありがとうございます。"],
  ["了解です。\n\n-----元のメッセージ-----\n差出人: Shop <support@shop.example>\n送信日時: 2026年8月3日 10:00\n宛先: hana\n件名: 納期\n\n明日です。", "了解です。"],
  ["Yes.\n________________________________\nFrom: Shop\nSent: Monday\nTo: Hana\nSubject: Re: delivery\n\nTomorrow?", "Yes."],
  ["Yes, please.\n-- \nHana\nA long street 7", "Yes, please."],
];
for (const [text, said] of folded) {
  const [rest, old] = parted(text);
  assert.equal(rest, said);
  assert.ok(old.length > 5, text);
}

// These are shown in full: text that resembles email headers, inline replies, and emails that contain only a quote.
const whole = [
  "Hello\nFrom: Tokyo\nTo: Osaka\nWhat does freight cost?",
  "> When?\nTomorrow.\n> Where?\nAt home.",
  "> When?\n> Where?",
  "Subject: to change\nFrom: now on\nwe pay later",
  "a > b",
];
for (const text of whole) assert.deepEqual(parted(text), [text, ""]);
console.log("quoted text is collapsed, and questions stay visible");
