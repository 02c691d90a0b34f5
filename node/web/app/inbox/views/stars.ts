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

/** Returns whether the user has starred all of these. The stars arrive with the views, so this makes no request. */
export const useIsStarred = (conversations: string | string[]) =>
  useSyncExternalStore(subscribe, () => {
    const stars = queryClient.getQueryData<View[]>(keys.views)?.find(({ id }) => id === "starred")?.conversations;
    return [conversations].flat().every((id) => stars?.includes(id));
  });

/** Like `setStarred`, but leaves the lists and the message to the caller. */
export async function requestStar(conversation: string, isOn: boolean): Promise<void> {
  const params = { path: { conversation } };
  await unwrap(isOn ? api.PUT(STAR, { params, body: {} }) : api.DELETE(STAR, { params }));
}

/** Adds or removes the user's star. Throws an `ApiError`. */
export async function setStarred(conversation: string, isOn: boolean): Promise<void> {
  await requestStar(conversation, isOn);
  refreshLists();
  toast.success(t(isOn ? "conversation.done.starred" : "conversation.done.unstarred"));
}
