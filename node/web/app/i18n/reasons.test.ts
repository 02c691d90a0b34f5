import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import english from "./en/reasons.json";

vi.stubGlobal("localStorage", { getItem: () => "ja" });
const { serverNote, serverText, translateReason } = await import(".");

const REPOSITORY = join(import.meta.dirname, "../../../..");
const EXAMPLES: Record<string, string> = JSON.parse(
  readFileSync(join(REPOSITORY, "node/libs/i18n/src/reasons.examples.json"), "utf8"),
);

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

/** Fills in the placeholders of a Rust format string. */
const sample = (text: string) =>
  text.replace(/\{\{|\}\}|\{[\w:.?#]*\}/g, (part) => (/^(.)\1$/.test(part) ? (part[0] ?? "") : "7"));

test.each(Object.entries(EXAMPLES))("%s", (text, expected) => {
  expect(serverText(text)).toBe(expected);
});

test("matching ends for a text that nests patterns", () => {
  expect(translateReason("queue ".repeat(99))).toBeUndefined();
});

test("the server's note in place of an email is translated, and a customer's text is not", () => {
  expect(
    serverNote("This email was not imported: the sender is blocked. It is flagged in the mailbox a@b.jp."),
  ).toMatch(/^このメールは取り込まれませんでした：[^a-z]+ a@b\.jp [^a-z]+$/);
  expect(serverNote("the sender is blocked")).toBe("the sender is blocked");
});

test("the server still writes every sentence of the catalog", () => {
  const code = rustIn("node/core", "node/features", "node/libs", "routing/src").replace(/\\(["\\])/g, "$1");
  // A sentence that the server assembles is found by its phrases.
  const isWritten = (message: string) =>
    message.split(/\{\w+\}| (?:is|are) waiting/).every((piece) => code.includes(piece.trim()));
  const stale = Object.entries(english).filter(([key, message]) => /^(text|note)\./.test(key) && !isWritten(message));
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
  expect(sentences.filter((text) => !translateReason(sample(text)))).toEqual([]);
});

test("the catalog has the sentences with which a delivery fails", () => {
  const code = rustIn("node/features/channels", "node/libs/messaging");
  const found = [...code.matchAll(/\b(?:Rejected|Retry|Failed|Missed)\(\s*(?:format!\(\s*)?"([^"]* [a-z]+ [^"]*)"/g)];
  expect(found.length).toBeGreaterThan(10);
  expect(found.map(([, text = ""]) => text).filter((text) => !translateReason(sample(text)))).toEqual([]);
});

test("the catalog has the subjects of the routing checks", () => {
  const subjects = [
    "routing",
    "fallback",
    ...["calendar", "queue", "agent", "rule", "channel"].map((kind) => `${kind} \`a\``),
  ];
  expect(subjects.filter((text) => !translateReason(text))).toEqual([]);
});
