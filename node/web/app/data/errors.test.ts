import { ApiError } from "@kaiwa/sdk";
import { expect, test, vi } from "vitest";

vi.stubGlobal("localStorage", { getItem: (key: string) => (key === "kaiwa:language" ? "ja" : null) });
vi.mock("./help", () => ({ nextStep: () => "" }));
const { errorMessage } = await import("./errors");

test.each([
  [
    "a known description is translated",
    { code: "invalid_value", detail: "must not be empty" },
    /^リクエストは受け付けられませんでした: [^a-z]+$/,
  ],
  [
    "an unknown description follows the sentence of its code",
    { code: "in_use", detail: "a new sentence" },
    /^ほかの設定で使われている.*。詳細：「a new sentence」（原文）$/,
  ],
  [
    "an unknown code has a general sentence",
    { code: "new_code", detail: "a new sentence" },
    /^リクエストは受け付けられませんでした: 「a new sentence」（原文）$/,
  ],
  ["a name is not marked as a description", { code: "file_lost", detail: "my file.pdf" }, /^(?!.*原文).*my file\.pdf/],
  [
    "the code of the cause selects the message",
    { code: "no_capacity", errors: [{ pointer: "", code: "channel_not_served", detail: "reworded" }] },
    /^このチャネルは[^a-z]+$/,
  ],
  ["a frame's reason selects the message", { code: "no_capacity", reason: "channel_not_served" }, /^このチャネルは/],
  ["an agent without such a cause is busy", { code: "no_capacity" }, /上限/],
])("in Japanese, %s", (_name, problem, expected) => {
  expect(errorMessage(new ApiError(problem))).toMatch(expected);
});
