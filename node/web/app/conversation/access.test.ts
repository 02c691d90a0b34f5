import type { Conversation, Schemas } from "@kaiwa/sdk";
import { expect, test } from "vitest";
import { accessTo } from "./access";

const mia = { agent: "mia", permissions: ["conversations:handle"] } as Schemas["CurrentSession"];
const access = (fields: Partial<Conversation>) => accessTo({ assignee: "mia", ...fields } as Conversation, mia);

test("the shared inbox triages chats, but neither calls nor what routing must assign", () => {
  const lock = (fields: Partial<Conversation>, inbox: Partial<Schemas["InboxAccess"]>) =>
    accessTo({ queue: "shop", live: true, channel: "web_chat", status: "open", ...fields } as Conversation, {
      ...mia,
      inbox: { queues: ["shop"], shared_queues: ["shop"], can_self_assign: true, ...inbox },
    }).lock;
  expect(lock({}, {})).toBeUndefined();
  expect(lock({ assignee: "ken" }, { can_self_assign: false })).toBeUndefined();
  expect(lock({}, { can_self_assign: false })).toBe("routing");
  expect(lock({ assignee: "ken", channel: "voice" }, {})).toBe("colleague");
  expect(lock({}, { shared_queues: null })).toBe("take");
});

test("a phone call takes notes but no replies", () => {
  const attributes = { "token.telephone_line": "main" };
  expect(access({ channel: "voice", attributes })).toMatchObject({ canReply: false, canNote: true });
  expect(access({ channel: "sms", attributes }).canReply).toBe(true);
  expect(access({ channel: "voice" }).canReply).toBe(true);
});
