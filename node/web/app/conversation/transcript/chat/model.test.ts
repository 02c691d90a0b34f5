import type { Schemas } from "@kaiwa/sdk";
import { expect, test } from "vitest";
import { buildRows, receiptOf, toneOf } from "../rows";
import type { ChannelEvent, Row } from "../types";
import { isErased, mapUrl, reactionsOf, versionsOf } from "./model";

type Content = Schemas["EntryContent"];
const message = (text: string): Content => ({ kind: "message", author: { role: "customer" }, body: { text } });
const event = (action: Schemas["ChatAction"], rest: Partial<ChannelEvent> = {}): Content => ({
  kind: "channel_event",
  action,
  files: [],
  abridged: false,
  ...rest,
});
const details = (of: number, content: Schemas["ChatMessage"], rest: Partial<ChannelEvent> = {}) =>
  event({ type: "message", message: content }, { of, ...rest });
const file = (id: string): Content => ({
  kind: "file",
  author: { role: "customer" },
  file: id,
  name: "lid.png",
  media_type: "image/png",
  bytes: 1,
  private: false,
});

const rows = (...contents: Content[]) =>
  buildRows(contents.map((content, prev) => ({ conversation: "c", seq: prev + 1, prev, at_ms: 1e12, content })));
function only(...contents: Content[]): Row {
  const [row, ...others] = rows(...contents);
  if (!row || others.length) throw new Error(`expected one row, not ${others.length + 1}`);
  return row;
}

test("details replace the body unless they are abridged", () => {
  const items: Schemas["ChatItem"][] = [{ type: "button", label: "Yes" }];
  const current = (abridged: boolean) =>
    versionsOf(only(message("Yes"), details(1, { text: "Yes", items }, { abridged }))).current;
  expect(current(false)).toMatchObject({ text: "", items });
  expect(current(true)).toMatchObject({ text: "Yes", items: [] });
});

test("each file is stored, failed, pending or redacted", () => {
  const media = ["1", "2", "3", ""].map((source) => ({ source }));
  const failed: Content = { kind: "download_failed", of: 2, file: "b", why: "expired" };
  const row = only(message("[document]"), details(1, { media }, { files: ["a", "b", "c", "d"] }), file("a"), failed);
  expect(versionsOf(row).current.media.map(({ id, stored, failure }) => [id, stored?.name, failure])).toEqual([
    ["a", "lid.png", undefined],
    ["b", undefined, "expired"],
    ["c", undefined, undefined],
  ]);
});

test("the latest edit is current, and keeps the original's media", () => {
  const edit = (text: string) => event({ type: "edit", target: "m", message: { text } }, { target: 1 });
  const original = details(1, { text: "one", media: [{ source: "1" }] }, { files: ["a"] });
  const { current, earlier } = versionsOf(only(message("one"), original, edit("two"), edit("three")));
  expect(current).toMatchObject({ text: "three", media: [{ id: "a" }] });
  expect(earlier).toEqual(["one", "two"].map((text) => ({ text, items: [], media: [] })));
});

test("each member has one reaction", () => {
  const react = (member: string, emoji?: string) =>
    event({ type: "reaction", target: "m", emoji }, { target: 1, member });
  const row = only(message("Hi"), react("A", "😮"), react("B", "👍"), react("C", "🙏"), react("A", "👍"), react("C"));
  expect(reactionsOf(row)).toEqual([{ emoji: "👍", members: ["A", "B"] }]);
});

test("a deleted message under a legal hold keeps its text", () => {
  const deletion = event({ type: "deletion", target: "m" }, { target: 1 });
  const redaction: Content = { kind: "redacted", of: 1, replacement: { text: "[redacted]" } };
  expect(isErased(only(message("[redacted]"), deletion, redaction))).toBe(true);
  expect(isErased(only(message("Evidence"), deletion))).toBe(false);
});

test("an echo is an outgoing message without a receipt, and an event without its target stands alone", () => {
  const echo = only(event({ type: "echo", message: { text: "Hi" } }));
  expect([toneOf(echo.entry), receiptOf(echo, [], true)]).toEqual(["outgoing", undefined]);
  expect(rows(message("Hi"), event({ type: "reaction", target: "m", emoji: "👍" }))).toHaveLength(2);
});

test("another group member starts a group of messages", () => {
  const contents = ["A", "A", "B"].flatMap((member, index) => [
    message("Hi"),
    details(2 * index + 1, { text: "Hi" }, { member }),
  ]);
  expect(rows(...contents).map(({ startsGroup }) => startsGroup)).toEqual([true, false, true]);
});

test("only numbers become a link to a map", () => {
  expect(mapUrl("35.68", "-139.7")).toContain("mlat=35.68&mlon=-139.7");
  expect(mapUrl("35&layers=x", "1")).toBeUndefined();
});

test("the latest edit wins in whichever order edits arrive", () => {
  const edit = (at_ms: number) =>
    event({ type: "edit", target: "m", message: { text: `v${at_ms}` } }, { target: 1, at_ms });
  expect(versionsOf(only(message("v0"), edit(2), edit(1))).current.text).toBe("v2");
});
