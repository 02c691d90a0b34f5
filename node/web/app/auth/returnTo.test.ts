import { expect, test } from "vitest";
import { safeReturnTo } from "./returnTo";

const ORIGIN = "https://help.example.com";

test.each(["/inbox/all/12?tag=vip", "/account", "/live?mode=tv", "/settings/people", "/workspace"])(
  "returns to %s",
  (path) => {
    expect(safeReturnTo(path, ORIGIN)).toBe(path);
  },
);

test.each([
  null,
  "//evil.test/account",
  "/\\evil.test/account",
  "/.//evil.test/inbox",
  "javascript:alert(1)",
  "https://",
  "/inbox/../v1/login",
  "/inboxes",
  "/sign-in",
  "/system",
])("refuses %s", (value) => {
  expect(safeReturnTo(value, ORIGIN)).toBeUndefined();
});

test("drops a fragment, which could sign the user in as someone else", () => {
  expect(safeReturnTo("/inbox#token=theirs", ORIGIN)).toBe("/inbox");
});
