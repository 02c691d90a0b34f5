import type { Conversation } from "@kaiwa/sdk";
import { accessTo, isPhoneCall } from "@/conversation/access";
import { prepareReply } from "@/conversation/claim";
import type { Mode } from "@/conversation/drafts/drafts";
import { ApiError, conversationQuery, getSession, nextStep, queryClient, serverNow } from "@/data";
import { t } from "@/i18n";
import { channelLabel } from "@/ui";

export type Access = ReturnType<typeof accessTo>;

/** Returns the provider's deadline for replies. In a web chat, the attribute can only come from the customer. */
export function replyDeadline({ channel, attributes }: Conversation): number | undefined {
  const deadline = attributes?.answer_until_ms;
  return channel !== "web_chat" && typeof deadline === "number" && !Number.isNaN(new Date(deadline).getTime())
    ? deadline
    : undefined;
}

/** Says why only a template can reach the customer, or why nothing can. */
export function windowNotice(conversation: Conversation, hasTemplates: boolean) {
  const deadline = replyDeadline(conversation);
  const channel = channelLabel(conversation.channel);
  if (deadline === undefined)
    return hasTemplates ? { text: t("composer.window.notOpen", { channel }), isClosed: false } : undefined;
  if (deadline >= serverNow()) return undefined;
  return { text: t(hasTemplates ? "composer.window.closed" : "composer.blocked.window", { channel }), isClosed: true };
}

/** Returns the reason why the user cannot send in a mode, apart from the reply window. */
export function obstacleTo(mode: Mode, conversation: Conversation, access: Access): string | undefined {
  if (access.isReadOnly) return t("composer.blocked.readOnly", { next: nextStep("members:write") });
  if (mode === "note") return access.canNote ? undefined : t("composer.blocked.note");
  if (mode === "whisper") return access.canWhisper ? undefined : t("composer.blocked.whisper");
  if (conversation.merged_into) return t("composer.blocked.merged");
  if (conversation.quarantine) return t("composer.blocked.quarantine");
  if (conversation.deleted) return t("composer.blocked.deleted");
  if (conversation.spam) return t("composer.blocked.spam");
  if (conversation.live && conversation.status === "resolved") return t("composer.blocked.ended");
  if (mode === "side") return access.isMine || access.canReply ? undefined : t("composer.blocked.assignee");
  if (isPhoneCall(conversation)) return t("composer.blocked.call");
  if (conversation.channel === "voicemail") return t("composer.blocked.voicemail");
  if (access.canReply) return undefined;
  if (access.role) return t("composer.blocked.role");
  if (access.canTakeOver) return t("composer.blocked.colleague", { name: conversation.assignee_name ?? "" });
  return t(conversation.assignee ? "composer.blocked.assignee" : "composer.blocked.routing");
}

/** Returns the reason why a conversation cannot take a reply of text. `takesOver` means that the user first assigns it to themselves. */
export function whyNoReply(conversation: Conversation, takesOver = false): string | undefined {
  const access = accessTo(conversation, getSession());
  const canReply = access.canReply || (takesOver && access.canUpdate);
  return obstacleTo("reply", conversation, { ...access, canReply }) ?? windowNotice(conversation, false)?.text;
}

/** Prepares a reply that is not written in the composer, after the composer's checks. Throws an `ApiError`. */
export async function checkAndPrepareReply(id: string, takesOver = false): Promise<void> {
  // A list's row, or a conversation in the cache, can be out of date.
  const detail = whyNoReply(await queryClient.fetchQuery({ ...conversationQuery(id), staleTime: 0 }), takesOver);
  if (detail) throw new ApiError({ code: "cannot_reply", detail });
  await prepareReply(id);
}
