import { expect, test } from "vitest";
import { findShortcut, type KeyPress, matchesChord } from "./shortcuts";

const press = (key: string, more?: Partial<KeyPress>): KeyPress => ({
  key,
  code: "",
  ctrlKey: false,
  metaKey: false,
  altKey: false,
  shiftKey: false,
  ...more,
});

test("modifiers must match, except Shift for a symbol", () => {
  expect(matchesChord("mod+k", press("k", { metaKey: true }))).toBe(true);
  expect(matchesChord("c", press("c", { ctrlKey: true }))).toBe(false);
  expect(matchesChord("e", press("E", { shiftKey: true }))).toBe(false);
  expect(matchesChord("?", press("?", { shiftKey: true }))).toBe(true);
});

test("the key's position counts only if it types no ASCII character", () => {
  expect(matchesChord("alt+1", press("¡", { code: "Digit1", altKey: true }))).toBe(true);
  expect(matchesChord("e", press(".", { code: "KeyE" }))).toBe(false);
});

test("a sequence wins over its last key", () => {
  const items = [{ shortcut: "g c" }, { shortcut: "c" }];
  expect(findShortcut(items, press("c"), press("g"))).toBe(items[0]);
  expect(findShortcut(items, press("c"), press("x"))).toBe(items[1]);
  expect(findShortcut(items, press("g"))).toBeUndefined();
});
