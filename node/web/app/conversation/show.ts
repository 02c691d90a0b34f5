import { getConversation } from "@/data";
import { followLink } from "@/navigation/links";

const referenceTo = (id: string) => getConversation(id)?.number ?? id;

export const isShown = (id: string) => location.pathname.endsWith(`/${referenceTo(id)}`);

/** Opens a conversation, unless it is on screen. */
export function showConversation(id: string): void {
  if (!isShown(id)) followLink(`/conversations/${referenceTo(id)}`);
}
