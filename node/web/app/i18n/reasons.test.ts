import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import english from "./en/reasons.json";

vi.stubGlobal("localStorage", { getItem: () => "ja" });
const { serverText, translateReason } = await import(".");

const REPOSITORY = join(import.meta.dirname, "../../../..");

/** Returns the Rust code in directories of the repository, without tests and comments, and with each string on one line. */
function rustIn(...directories: string[]): string {
  const files = directories.flatMap((directory) =>
    readdirSync(join(REPOSITORY, directory), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".rs") && !name.includes("tests"))
      .map((name) => readFileSync(join(REPOSITORY, directory, name), "utf8").split("#[cfg(test)]\nmod tests {")[0]),
  );
  return files
    .join("\n")
    .replace(/^\s*\/\/.*$/gm, "")
    .replace(/\\\n\s*/g, "");
}

test.each([
  ["the customer blocked the bot on Telegram", "お客様がTelegramでボットをブロックしました"],
  ["the SMTP server deferred the email (451)", "SMTPサーバーがメールの受け付けを延期しました（451）"],
  ["the string is 70 characters long: at most 64 are allowed", "70 文字入力されています。上限は 64 です"],
  [
    "the number 0 is out of range: expected an integer from 1 to 9",
    "数値 0 は範囲外です。1〜9 の整数を入力してください",
  ],
  [
    "the message stopped after part 2: Viber's rate limit was reached",
    "2 通目で送信が止まりました：Viber の送信頻度の上限に達しました",
  ],
  ["the secret `messages` was not found", "シークレット「messages」が見つかりません"],
  ["the number belongs to nobody", "the number belongs to nobody"],
  ["550 5.1.1 user unknown", "550 5.1.1 user unknown"],
])("%s", (text, expected) => {
  expect(serverText(text)).toBe(expected);
});

test("the server still writes every sentence of the catalog", () => {
  const code = rustIn("node/core", "node/features", "node/libs", "routing/src").replace(/\\(["\\])/g, "$1");
  // A sentence that the server assembles is found by its phrases.
  const isWritten = (message: string) =>
    message.split(/\{\w+\}| (?:is|are) waiting/).every((piece) => code.includes(piece.trim()));
  const stale = Object.entries(english).filter(([key, message]) => key.startsWith("text.") && !isWritten(message));
  expect(stale).toEqual([]);
});

test("the catalog has every sentence of the validation of settings and of the routing checks", () => {
  const code = rustIn("node/core/policy/src/resources", "node/core/policy/src/lint")
    .replace(/#\[.*?\)\]/gs, "")
    .replace(/\.expect\(\s*"[^"]*"/g, "");
  const strings = [...code.matchAll(/"((?:[^"\\\n]|\\.)*)"/g)].map(([, text = ""]) => text.replace(/\\(["\\])/g, "$1"));
  // A sentence has an article, a preposition or a verb. A list of names does not.
  const sentences = strings.filter((text) => /^[\w`].* (an?|the|of|in|is|be|must|has) /.test(text));
  expect(sentences.length).toBeGreaterThan(150);
  const sample = (text: string) =>
    text.replace(/\{\{|\}\}|\{[\w:.?]*\}/g, (part) => (/^(.)\1$/.test(part) ? (part[0] ?? "") : "7"));
  expect(sentences.filter((text) => !translateReason(sample(text)))).toEqual([]);
});
