import type { Schemas } from "@kaiwa/sdk";
import { queryClient } from "@/data";
import { getDrafts, updateDraft } from "./drafts";

/** Removes an address from the reply that is being written, because its grant has been revoked. */
export function dropRecipient(conversation: string, address: string): void {
  const without = <One extends { address: string }>(list: One[]) =>
    list.filter((one) => one.address.toLowerCase() !== address.toLowerCase());
  // Loading the defaults again could also change the other recipients while the user is writing.
  queryClient.setQueriesData<Schemas["EmailDraft"]>(
    { queryKey: ["email-draft"], predicate: ({ queryKey }) => String(queryKey[1]).startsWith(`${conversation} reply`) },
    (defaults) => defaults && { ...defaults, to: without(defaults.to), cc: without(defaults.cc) },
  );
  const email = getDrafts(conversation).reply?.email;
  if (!email) return;
  const edited = { ...email, to: email.to && without(email.to), cc: email.cc && without(email.cc) };
  updateDraft(conversation, "reply", (draft) => ({ ...draft, email: edited }));
}
