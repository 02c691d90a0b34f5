import type { Schemas } from "@kaiwa/sdk";
import { expect, test } from "vitest";
import { authorOf, buildRows, foldEvents, receiptOf } from "./rows";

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

test("three events in a row are folded, except for the last", () => {
  const event: Content = { kind: "paused" };
  const timeline = rows([0, reply], [0, event], [0, event], [0, note], [0, event], [0, event], [0, event]);
  expect(foldEvents(timeline).map(([start, end]) => end - start)).toEqual([1, 1, 1, 1, 2, 1]);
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
