import type { Schemas } from "@kaiwa/sdk";
import { expect, test } from "vitest";
import { authorOf, buildRows, chatReceipts, foldEvents, pendingReminders, receiptOf } from "./rows";

type Content = Schemas["EntryContent"];
const body = { text: "Hello" };
const reply: Content = { kind: "message", author: { role: "agent", agent: "mia" }, body };
const note: Content = { kind: "note", agent: "mia", body };

const rows = (...timeline: [minute: number, content: Content][]) =>
  buildRows(
    timeline.map(([minute, content], prev) => ({
      conversation: "c",
      seq: prev + 1,
      prev,
      at_ms: new Date(2026, 0, 1, 23, minute).getTime(),
      content,
    })),
  );

test("a note, a pause and midnight each start a group", () => {
  const result = rows([0, reply], [1, reply], [2, note], [59, note], [60, note]);
  expect(result.map((row) => row.startsGroup)).toEqual([true, false, true, true, true]);
  expect(result.map((row) => row.startsDay)).toEqual([true, false, false, false, true]);
});

const by = { role: "system" } as const;
const paused: Content = { kind: "paused" };
const raised: Content = { kind: "updated", by, change: { field: "priority", value: 9 } };
const sla = (alert: "warning" | "breach") =>
  ({ kind: "sla", alert, metric: "first_response", policy: "Gold" }) as Content;
const rule = (error?: Schemas["ActionError"]): Content => ({
  kind: "automation",
  name: "escalate",
  title: "Escalate",
  is_macro: false,
  by,
  results: [{ action: "set_priority", error }],
});
/** Returns the sequence number of each group's lead, and the group's size. */
const folded = (...timeline: Parameters<typeof rows>) =>
  foldEvents(rows(...timeline)).map((fold) => [fold.lead.entry.seq, fold.rows.length]);

test("a run of events is one line, which a message or midnight ends", () => {
  expect(folded([0, paused], [0, raised], [0, note], [1, paused], [59, raised], [60, paused])).toEqual([
    [2, 2],
    [3, 1],
    [5, 2],
    [6, 1],
  ]);
});

test("an SLA breach leads its warning and its rule, but not what people do next", () => {
  expect(folded([0, paused], [1, sla("warning")], [5, sla("breach")], [5, raised], [5, rule()], [6, paused])).toEqual([
    [1, 1],
    [3, 4],
    [6, 1],
  ]);
  expect(folded([0, sla("breach")], [30, raised], [30, rule()])).toEqual([
    [1, 1],
    [3, 2],
  ]);
});

test("a rule that failed is never folded", () => {
  const failed = rule({ code: "not_found", detail: "" });
  expect(folded([0, sla("breach")], [0, failed], [0, paused])).toEqual([
    [1, 1],
    [2, 1],
    [3, 1],
  ]);
});

test("notes and failed messages never look delivered", () => {
  const result = rows(
    [0, reply],
    [0, note],
    [0, reply],
    [0, reply],
    [0, reply],
    [0, reply],
    [0, { kind: "undelivered", of: 1, why: "bounced" }],
  );
  const cursors = (["customer", "device", "provider"] as const).map((role, index) => ({
    reader: { role },
    seq: index + 3,
  }));
  expect(result.map((row) => receiptOf(row, cursors, true))).toEqual([
    undefined,
    undefined,
    "read",
    "delivered",
    "sent",
    "queued",
  ]);
  expect(result[0]?.failures?.[0]?.why).toBe("bounced");
});

test("a chat reply says how it reached a customer who left", () => {
  const email = { kind: "email", of: 3, attachments: [] } as unknown as Content;
  const chat = rows([0, reply], [0, reply], [0, reply], [0, email], [0, reply]);
  const receipts = (provider: number, isPresent = false) => {
    const cursors = [
      { reader: { role: "customer" }, seq: 1 },
      { reader: { role: "provider" }, seq: provider },
    ] as const;
    return chatReceipts(chat, { cursors: [...cursors], isPresent, otherwise: "unreached", isBot: () => false });
  };
  expect(receipts(0)).toEqual(["read", "queued", "queued", "unreached"]);
  expect(receipts(3)).toEqual(["read", "emailed", "emailed", "unreached"]);
  expect(receipts(3, true)).toEqual(["read", "emailed", "emailed", "delivered"]);
  expect(receipts(5).at(-1)).toBe("pushed");
});

test("only kaiwa's own notes become a transcript or an event", () => {
  const author = { role: "customer" } as const;
  const audio = { kind: "file", author, file: "f", name: "a.wav", media_type: "audio/wav", bytes: 9 } as Content;
  const transcript = {
    kind: "note",
    api_key: "voice",
    body: { ...body, media_type: "text/plain; transcript-of=1" },
  } as const;
  const event = {
    kind: "note",
    api_key: "voice",
    body: { ...body, media_type: "text/plain; event=recording_accepted" },
  } as const;
  const forged = [
    { ...transcript, api_key: undefined, agent: "mia" },
    { ...event, api_key: "crm" },
  ];
  const result = rows(...[audio, transcript, event, ...forged].map((content): [number, Content] => [0, content]));
  expect(result[0]?.transcripts?.map(({ seq }) => seq)).toEqual([2]);
  expect(result.map(({ entry }) => authorOf(entry)?.role)).toEqual(["customer", undefined, "agent", "supervisor"]);
});

test("an entry that cannot be read becomes a malformed row, and the others stay", () => {
  const odd = [{ kind: "automation" }, { kind: "updated" }] as Content[];
  const result = rows([0, reply], ...odd.map((content): [number, Content] => [1, content]), [2, note]);
  expect(foldEvents(result).map(({ lead }) => lead.entry.content.kind)).toEqual([
    "message",
    "malformed",
    "malformed",
    "note",
  ]);
});

test("a note keeps each member's reactions until they are taken back", () => {
  const react = (agent: string, removed = false): Content => ({
    kind: "note_reaction",
    of: 1,
    agent,
    emoji: "eyes",
    removed,
  });
  const result = rows([0, note], [1, react("mia")], [1, react("ken")], [1, react("ken")], [2, react("mia", true)]);
  expect(result.map((row) => row.noteReactions?.map(({ agent }) => agent))).toEqual([["ken"]]);
});

test("a reminder is pending for its agent until its time or its cancellation", () => {
  const set = (agent: string, remind_at_ms: number, canceled = false): [number, Content] => [
    0,
    { kind: "reminder", agent, remind_at_ms, canceled },
  ];
  const all = rows(set("mia", 9), set("mia", 1), set("ken", 7), set("mia", 8), set("mia", 8, true), set("mia", 6));
  expect(pendingReminders(all, "mia", 5).map(({ remind_at_ms }) => remind_at_ms)).toEqual([6, 9]);
});

test("a reply keeps the customer's latest reaction until it is taken back", () => {
  const react = (of: number, emoji: "heart" | "laugh", removed = false): [number, Content] => [
    1,
    { kind: "customer_reaction", of, emoji, removed },
  ];
  const changes = [react(1, "heart"), react(2, "heart"), react(1, "laugh"), react(2, "heart", true)];
  expect(rows([0, reply], [0, reply], ...changes).map((row) => row.customerReaction)).toEqual(["laugh", undefined]);
});

test("a reopening is not folded", () => {
  expect(folded([0, paused], [1, { kind: "reopened" }], [1, raised])).toHaveLength(3);
});
