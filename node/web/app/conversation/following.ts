import { queryOptions, useQuery } from "@tanstack/react-query";
import { api, getSession, queryClient, refreshLists, unwrap } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";

const FOLLOWER = "/v1/conversations/{conversation}/followers/{agent}";

/** A conversation's followers. They are fetched only when needed, so that opening one costs nothing. */
export const followersQuery = (conversation: string) =>
  queryOptions({
    queryKey: ["followers", conversation],
    queryFn: () =>
      unwrap(api.GET("/v1/conversations/{conversation}/followers", { params: { path: { conversation } } })),
    staleTime: 0,
  });

export const loadFollowing = (conversation: string) => queryClient.prefetchQuery(followersQuery(conversation));

/** Returns whether the user is known to follow a conversation. */
export const useIsFollowing = (conversation: string) =>
  useQuery({ ...followersQuery(conversation), enabled: false }).data?.followers.includes(getSession().agent) ?? false;

/** Adds or removes a follower, by default the user. Throws an `ApiError`. */
export async function setFollowing(conversation: string, isOn: boolean, agent = getSession().agent): Promise<void> {
  const [params, { queryKey }] = [{ path: { conversation, agent } }, followersQuery(conversation)];
  const result = await unwrap(isOn ? api.PUT(FOLLOWER, { params, body: {} }) : api.DELETE(FOLLOWER, { params }));
  await queryClient.cancelQueries({ queryKey });
  queryClient.setQueryData(queryKey, result);
  if (agent !== getSession().agent) return;
  refreshLists();
  toast.success(t(isOn ? "conversation.done.followed" : "conversation.done.unfollowed"));
}
