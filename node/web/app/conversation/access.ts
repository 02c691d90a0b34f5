import type { Conversation, Schemas } from "@kaiwa/sdk";

/** Returns whether the customer is on a phone line. A chat client can also claim the `voice` channel. */
export const isPhoneCall = ({ channel, attributes }: Conversation) =>
  channel === "voice" && Boolean(attributes?.["token.telephone_line"]);

/** Returns what to offer the user in a conversation. The server has the last word. */
export function accessTo(conversation: Conversation, { agent: me, permissions }: Schemas["CurrentSession"]) {
  const { assignee, live, phase, status } = conversation;
  const handles = permissions.includes("conversations:handle");
  const writes = permissions.includes("conversations:write");
  const manages = permissions.includes("conversations:manage");
  const isMine = handles && assignee === me;
  const participants = conversation.participants ?? [];
  const role = isMine ? undefined : participants.find(({ agent }) => agent === me)?.role;
  const mayTriage = isMine || (handles && !assignee && !live);
  const canUpdate = mayTriage || manages;
  const canWhisper = role ? role !== "monitor" : isMine && participants.length > 0;
  const canClaim = handles && !assignee;
  return {
    isMine,
    /** The user's role if they participate without being the assignee. */
    role,
    isOffered: phase === "offered" && (conversation.agent === me || Boolean(conversation.also_offered?.includes(me))),
    /** Whether the user is the assignee of an ongoing conversation, and so can bring in colleagues. */
    isHost: isMine && (phase === "assigned" || phase === "paused"),
    isWrappingUp: isMine && phase === "wrap_up",
    canClaim,
    canUpdate,
    canSupervise: manages && handles && !isMine && status !== "resolved" && Boolean(assignee || role),
    canReply:
      !isPhoneCall(conversation) &&
      conversation.channel !== "voicemail" &&
      (role
        ? role === "conference" || role === "barge"
        : isMine || canClaim || (writes && (status === "open" || canUpdate))),
    canNote: mayTriage || writes || canWhisper || (handles && Boolean(conversation.mentioned?.includes(me))),
    canWhisper,
  };
}
