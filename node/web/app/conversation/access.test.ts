import type { Conversation, Schemas } from "@kaiwa/sdk";
import { expect, test } from "vitest";
import { accessTo } from "./access";

const mia = { agent: "mia", permissions: ["conversations:handle"] } as Schemas["CurrentSession"];
const access = (fields: Partial<Conversation>) => accessTo({ assignee: "mia", ...fields } as Conversation, mia);

test("a phone call takes notes but no replies", () => {
  const attributes = { "token.telephone_line": "main" };
  expect(access({ channel: "voice", attributes })).toMatchObject({ canReply: false, canNote: true });
  expect(access({ channel: "sms", attributes }).canReply).toBe(true);
  expect(access({ channel: "voice" }).canReply).toBe(true);
});
