import type { Conversation, Schemas } from "@kaiwa/sdk";

/** Returns whether the customer is on a phone line. A chat client can also claim the `voice` channel. */
export const isPhoneCall = ({ channel, attributes }: Conversation) =>
  channel === "voice" && Boolean(attributes?.["token.telephone_line"]);

/** Returns whether staff logged or split off a conversation, and its customer has not been notified of it. */
export const isInternal = ({ attributes }: Conversation) => Boolean(attributes?.["staff.internal_ticket"]);

/** Returns whether staff logged the conversation as a ticket. */
export const isLogged = ({ attributes }: Conversation) => Boolean(attributes?.["staff.logged_as"]);

/** Returns whether a customer is waiting in a chat or call. A logged ticket is one only while its customer is in it. */
export const isLive = (conversation: Conversation) =>
  conversation.live && !isInternal(conversation) && (!isLogged(conversation) || conversation.customer_present);

/** Returns what to offer the user in a conversation. The server has the last word. */
export function accessTo(conversation: Conversation, { agent: me, permissions, inbox }: Schemas["CurrentSession"]) {
  const { assignee, live, phase, status } = conversation;
  const handles = permissions.includes("conversations:handle");
  const writes = permissions.includes("conversations:write");
  const manages = permissions.includes("conversations:manage");
  const isMine = handles && assignee === me;
  const participants = conversation.participants ?? [];
  const role = isMine ? undefined : participants.find(({ agent }) => agent === me)?.role;
  const mayTriage = isMine || (handles && !assignee && !live);
  const covers = Boolean(conversation.queue && inbox?.shared_queues?.includes(conversation.queue));
  const isResolved = status === "resolved";
  // A 1.0 node does not send `inbox`.
  const mayPick = inbox?.can_self_assign !== false;
  // As on the server, covering excludes a call in progress, and does not bypass routing.
  const mayCover = covers && (isResolved || (conversation.channel !== "voice" && (mayPick || Boolean(assignee))));
  const canUpdate = mayTriage || manages || mayCover;
  const isColleagues = handles && Boolean(assignee) && !isMine && !isResolved;
  const canWhisper = role ? role !== "monitor" : isMine && participants.length > 0;
  const isOffered =
    phase === "offered" && (conversation.agent === me || Boolean(conversation.also_offered?.includes(me)));
  const canClaim = handles && !assignee && (!live || isOffered || manages || mayPick);
  function whyLocked(): "role" | "ended" | "colleague" | "take" | "routing" {
    if (!handles) return "role";
    if (isResolved) return "ended";
    if (assignee) return "colleague";
    return canClaim ? "take" : "routing";
  }
  return {
    isMine,
    /** The user's role if they participate without being the assignee. */
    role,
    isOffered,
    isReadOnly: !handles && !writes && !manages,
    /** Whether the user is the assignee of an ongoing conversation, and so can bring in colleagues. */
    isHost: isMine && (phase === "assigned" || phase === "paused"),
    isWrappingUp: isMine && phase === "wrap_up",
    canClaim,
    canUpdate,
    /** The reason why `canUpdate` is false. */
    lock: canUpdate ? undefined : whyLocked(),
    /** Whether the user may use the commands that belong to the assignee, such as a transfer that rings. */
    canActAsAssignee: isMine || manages,
    canTakeOver: isColleagues && (manages || (covers && conversation.channel !== "voice")),
    canDescribe: canUpdate || writes || covers,
    canSupervise: manages && handles && !isMine && !isResolved && Boolean(assignee || role),
    canReply:
      !isPhoneCall(conversation) &&
      conversation.channel !== "voicemail" &&
      (role
        ? role === "conference" || role === "barge"
        : isMine || canClaim || (writes && (status === "open" || canUpdate))),
    canNote: mayTriage || covers || writes || canWhisper || (handles && Boolean(conversation.mentioned?.includes(me))),
    canWhisper,
  };
}
