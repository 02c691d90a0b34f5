import { expect, test } from "vitest";
import { inverseOf } from "./changes";

test("undoing a tag leaves it on conversations that already had it", () => {
  expect(inverseOf({ add_tags: ["vip"] }, { tags: ["vip"] }, 0)).toBeUndefined();
  expect(inverseOf({ add_tags: ["vip"] }, { tags: ["refund"] }, 0)).toEqual({ remove_tags: ["vip"] });
});

test("undoing spam reopens only what was open, and keeps it unassigned", () => {
  expect(inverseOf({ spam: true }, { status: "open" }, 0)).toEqual({ spam: false, status: "open", assignee: null });
  expect(inverseOf({ spam: true }, { status: "resolved" }, 0)).toEqual({ spam: false });
});

test("undo returns a conversation to spam or the trash", () => {
  const spam = { status: "resolved", spam: true } as const;
  expect(inverseOf({ spam: true, deleted: true }, spam, 0)).toEqual({ spam: true });
  expect(inverseOf({ spam: false }, { ...spam, deleted: true }, 0)).toEqual({ spam: true, deleted: true });
});

test("undo restores a snooze unless its time has passed", () => {
  const before = { status: "snoozed", snoozed_until_ms: 100, assignee: "mia" } as const;
  expect(inverseOf({ status: "snoozed", snoozed_until_ms: 900 }, before, 99)).toEqual(before);
  expect(inverseOf({ status: "resolved" }, before, 100)).toEqual({ status: "open", assignee: "mia" });
});
