import { useRouter } from "@tanstack/react-router";
import { useCallback } from "react";
import { getConversation, getSession } from "@/data";

/** Returns a function that opens a conversation by its ID. The user's own conversations open in the Mine view. */
export function useOpenConversation(): (id: string) => void {
  const router = useRouter();
  return useCallback(
    (id) => {
      const conversation = getConversation(id);
      const { pathname, searchStr } = router.state.location;
      // This keeps the sort order and the pinned conversations.
      const search = pathname.startsWith("/inbox/mine") ? searchStr : "";
      const isMine = conversation?.agent === getSession().agent;
      void router.navigate({
        href: isMine ? `/inbox/mine/${conversation.number}${search}` : `/conversations/${conversation?.number ?? id}`,
      });
    },
    [router],
  );
}
