import type { Conversation } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, keys, unwrap, useResources, VERSIONED } from "@/data";
import { language } from "@/i18n";

/** Returns the request parameters that address a conversation. */
export const pathOf = ({ conversation }: { conversation: string }) => ({ path: { conversation } });

/** Returns an attribute from its most trusted source: staff, the customer's token, or the customer. */
export function attributeOf({ attributes }: Conversation, name: string): string | undefined {
  return (attributes?.[`staff.${name}`] ?? attributes?.[`token.${name}`] ?? attributes?.[name])?.toString();
}

/**
 * Returns the accounts that staff can send through. Their delivery state is not pushed, so a component that shows it
 * passes the age in milliseconds above which mounting fetches it again.
 */
export function useChannelAccounts(stateMaxAgeMs?: number) {
  return useQuery({
    queryKey: [...keys.settings, "channel-accounts"],
    queryFn: async () => (await unwrap(api.GET("/v1/channels"))).channels,
    staleTime: stateMaxAgeMs ?? VERSIONED.staleTime,
    refetchOnWindowFocus: false,
  });
}

/** Returns the canned responses or dispositions that apply to a conversation's queue. */
export function useQueueResources<Kind extends "canned_response" | "disposition">(
  kind: Kind,
  conversation?: Conversation,
) {
  const queue = conversation?.queue;
  return (
    useResources(kind).data?.filter(({ resource: { queues } }) => !queues?.length || queues.includes(queue ?? "")) ?? []
  );
}

/** Returns the customer's language tag if translation is enabled and the user reads another language. */
export function useForeignLanguage(conversation: Conversation): string | undefined {
  const isEnabled = useResources("assistant").data?.[0]?.resource.translation;
  const theirs = attributeOf(conversation, "language");
  return isEnabled && theirs?.split("-")[0] !== language ? theirs : undefined;
}

/** Translates text with the workspace's language model. Throws an `ApiError`. */
export async function translate(text: string, target: string): Promise<string> {
  return (await unwrap(api.POST("/v1/translations", { body: { text, target_language: target } }))).text;
}
