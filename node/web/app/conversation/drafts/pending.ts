import { ApiError } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { hasFailedMessage, outgoingIn, until, useOutbox, withdrawn } from "../outbox/store";

export const NOTICEABLE_MS = 1000;

/**
 * Waits until the server has what the outbox holds for a conversation. Call it before any change after which that would
 * be refused or go elsewhere, and before a REST request whose message would overtake it. Throws `unsent_message` if a
 * message has failed or was undone.
 */
export async function waitForSends({ conversation, number }: { conversation: string; number: number }): Promise<void> {
  const timer = setTimeout(() => toast(t("composer.waiting", { number })), NOTICEABLE_MS);
  let isWithdrawn = false;
  const stop = withdrawn.subscribe((item) => {
    isWithdrawn ||= item.conversation === conversation;
  });
  await until(useOutbox, () => isWithdrawn || !outgoingIn(conversation, "sending").length);
  stop();
  clearTimeout(timer);
  if (isWithdrawn || hasFailedMessage(conversation))
    throw new ApiError({ code: "unsent_message", detail: `#${number}` });
}
