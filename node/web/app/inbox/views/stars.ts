import { useSyncExternalStore } from "react";
import { api, keys, queryClient, refreshLists, unwrap } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import type { View } from "./queries";

const STAR = "/v1/conversations/{conversation}/star";

const subscribe = (listener: () => void) =>
  queryClient.getQueryCache().subscribe(({ type, query }) => {
    if (type === "updated" && query.queryKey[0] === keys.views[0]) listener();
  });

/** Returns whether the user has starred a conversation. The stars arrive with the views, so this makes no request. */
export const useIsStarred = (conversation: string) =>
  useSyncExternalStore(subscribe, () =>
    Boolean(queryClient.getQueryData<View[]>(keys.views)?.some((view) => view.conversations?.includes(conversation))),
  );

/** Adds or removes the user's star. Throws an `ApiError`. */
export async function setStarred(conversation: string, isOn: boolean): Promise<void> {
  const params = { path: { conversation } };
  await unwrap(isOn ? api.PUT(STAR, { params, body: {} }) : api.DELETE(STAR, { params }));
  refreshLists();
  toast.success(t(isOn ? "conversation.done.starred" : "conversation.done.unstarred"));
}
