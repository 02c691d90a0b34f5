import { expect, test } from "vitest";
import { splitQuoted } from "./quotes";

test.each([
  ["Thanks!", "\n\n", "On Mon, 3 Aug 2026 at 10:00, Shop <support@shop.example> wrote:\n> Tomorrow.\n> Yours"],
  ["ありがとうございます。", "\n\n", "2026年8月3日(月) 10:00 Shop <support@shop.example>:\n> 明日です。"],
  [
    "了解です。",
    "\n\n",
    "-----元のメッセージ-----\n差出人: Shop <support@shop.example>\n送信日時: 2026年8月3日 10:00\n宛先: hana\n件名: 納期\n\n明日です。",
  ],
  [
    "Yes.",
    "\n",
    "________________________________\nFrom: Shop\nSent: Monday\nTo: Hana\nSubject: Re: delivery\n\nTomorrow?",
  ],
  ["Yes, please.", "\n", "-- \nHana\nA long street 7"],
])("collapses what follows %j", (text, gap, quoted) => {
  expect(splitQuoted(text + gap + quoted)).toEqual({ text, quoted });
});

test.each([
  "Hello\nFrom: Tokyo\nTo: Osaka\nWhat does freight cost?",
  "> When?\nTomorrow.\n> Where?\nAt home.",
  "> When?\n> Where?",
  "Subject: to change\nFrom: now on\nwe pay later",
  "a > b",
])("shows all of %j", (text) => {
  expect(splitQuoted(text)).toEqual({ text, quoted: "" });
});
