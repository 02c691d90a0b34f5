import { expect, test } from "vitest";
import { quoteMatters, splitQuoted } from "./quotes";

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
  ["Yes.\n-- \nHana\nP.S. Make it two.", "\n", "> One?"],
  ["Ja.", "\n", "Am 03.08.2026 um 10:00 schrieb Shop <\nsupport@shop.example>:\n> Morgen?"],
  ["Hello,\nsend it to <hana@example.org>", "\n", "> Where?"],
])("collapses what follows %j", (text, gap, quoted) => {
  expect(splitQuoted(text + gap + quoted)).toEqual({ text, quoted });
});

test.each([
  "Hello\nFrom: Tokyo\nTo: Osaka\nWhat does freight cost?",
  "> When?\nTomorrow.\n> Where?\nAt home.",
  "> When?\n> Where?",
  "Subject: to change\nFrom: now on\nwe pay later",
  "a > b",
  "New form submission\nFrom: Hana\nDate: Monday\nSubject: Lid\n\nIt is cracked.",
  "Is this yours?\n----- Forwarded message -----\nFrom: A\nDate: Monday\nSubject: Prize\nTo: B\n\nPay now.",
])("shows all of %j", (text) => {
  expect(splitQuoted(text)).toEqual({ text, quoted: "" });
});

test("a forward and answers within the quote stay visible", () => {
  expect(quoteMatters("FW: Invoice", "FYI")).toBe(true);
  expect(quoteMatters("Re: Invoice", "My answers are below.\n> When? Today.")).toBe(true);
  expect(quoteMatters("Re: Fwd: Invoice", "Thanks.\n> See below.")).toBe(false);
});

test("a signature after the quote stays visible", () => {
  expect(splitQuoted("Yes.\n> One?\n\n-- \nHana")).toEqual({ text: "Yes.\n-- \nHana", quoted: "> One?" });
});
