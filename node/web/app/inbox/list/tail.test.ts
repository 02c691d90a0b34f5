import { expect, test } from "vitest";
import { adjustTail } from "./tail";

const page = (ids: string) => ({ conversations: [...ids].map((conversation) => ({ conversation })) });

test.each([
  ["a new row pushes the last one into the tail", "xab", ["cde", "fg"]],
  ["a row that leaves is replaced from the tail", "acd", ["e", "fg"]],
  ["a last row that leaves is not kept", "abd", ["e", "fg"]],
  ["a row that moves up from the tail is listed once", "gab", ["cde", "f"]],
  ["a change of order within the head changes nothing", "cab", ["de", "fg"]],
])("%s", (_, head, tail) => {
  expect(adjustTail([page("de"), page("fg")], page("abc"), page(head))).toEqual(tail.map(page));
});
