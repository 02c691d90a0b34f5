import { queryOptions, useQuery } from "@tanstack/react-query";
import { api, queryClient, refreshLists, unwrap } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";

const PATH = "/v1/me/following/{conversation}";

const followingQuery = (conversation: string) =>
  queryOptions({
    queryKey: ["following", conversation],
    queryFn: () => unwrap(api.GET(PATH, { params: { path: { conversation } } })),
    staleTime: 0,
  });

/** Finds out whether the user follows a conversation. It is asked only when needed, so that opening one costs nothing. */
export const loadFollowing = (conversation: string) => queryClient.prefetchQuery(followingQuery(conversation));

/** Returns whether the user is known to follow a conversation. */
export const useIsFollowing = (conversation: string) =>
  useQuery({ ...followingQuery(conversation), enabled: false }).data?.following ?? false;

export async function setFollowing(conversation: string, isOn: boolean): Promise<void> {
  const [options, { queryKey }] = [{ params: { path: { conversation } } }, followingQuery(conversation)];
  await queryClient.cancelQueries({ queryKey });
  queryClient.setQueryData(
    queryKey,
    await unwrap(isOn ? api.PUT(PATH, { ...options, body: {} }) : api.DELETE(PATH, options)),
  );
  refreshLists();
  toast.success(t(isOn ? "conversation.done.followed" : "conversation.done.unfollowed"));
}
