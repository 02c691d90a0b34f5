import type { Conversation, Schemas } from "@kaiwa/sdk";
import { keepPreviousData, skipToken, useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { api, customerName, keys, queryClient, refresh, refreshLists, unwrap } from "@/data";

export type Contact = Schemas["Contact"];
export type Company = Schemas["Company"];
export type CompanyRef = Pick<Company, "company" | "name">;

const ROOT = "contacts";

/** The options of an infinite query for a list with `next_cursor`. */
export const paging = {
  initialPageParam: undefined as string | undefined,
  // The server does not announce changes to contacts, so a list is fetched whenever it is shown.
  staleTime: 0,
};

const SHOWN_AGAIN_MS = 15 * 60_000;
const REFOCUSED_MS = 5 * 60_000;

/**
 * The options of a query about the contact of an open conversation. An agent switches between their chats all the time, so
 * that repeats it only after longer than most chats last. A return to the tab repeats it sooner.
 */
export const BESIDE_CONVERSATION = {
  staleTime: SHOWN_AGAIN_MS,
  gcTime: SHOWN_AGAIN_MS,
  refetchOnWindowFocus: ({ state }: { state: { dataUpdatedAt: number } }) =>
    Date.now() - state.dataUpdatedAt > REFOCUSED_MS && ("always" as const),
};

/** Returns the parameters of a route under `/v1/contacts/{customer}`. */
export const ofContact = (customer: string) => ({ params: { path: { customer } } });

/** Makes the last word of search text a prefix, so that results appear while it is typed. */
export function prefixQuery(text: string): string | undefined {
  const trimmed = text.trim().slice(0, 199);
  return /[\p{L}\p{N}]$/u.test(trimmed) ? `${trimmed}*` : trimmed || undefined;
}

function useSearchText(text: string) {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), 150);
    return () => clearTimeout(timer);
  }, [text]);
  return prefixQuery(settled);
}

export const fetchContact = (customer: string) => unwrap(api.GET("/v1/contacts/{customer}", ofContact(customer)));

export function useContact(customer: string | undefined) {
  return useQuery({
    queryKey: [ROOT, "record", "contact", customer],
    queryFn: customer ? () => fetchContact(customer) : skipToken,
    refetchOnWindowFocus: false,
  });
}

/**
 * Returns a conversation's contact, and fetches it again when the conversation suggests that it has changed. Unless
 * `enabled`, it returns only what another component has fetched.
 */
export function useContactOf(view: Conversation, enabled = true) {
  const { conversation, customer, channel, attributes } = view;
  const addresses = Object.entries(attributes ?? {}).filter(([name]) => /(^|\.)(email|phone)$/.test(name));
  // `contact_name` arrives only with a list's row, and mostly repeats the name that the customer gave.
  const source = { conversation, name: customerName(view), channel, addresses: Object.fromEntries(addresses) };
  return useQuery({
    queryKey: [ROOT, "record", "contact", customer, source],
    queryFn: () => fetchContact(customer),
    enabled,
    placeholderData: keepPreviousData,
    ...BESIDE_CONVERSATION,
  });
}

/** The number of a contact's other conversations that the side panel lists. */
export const HISTORY_MAX = 5;

/** Returns the most recent conversations of a conversation's contact, apart from itself. */
export function useOtherConversations({
  conversation: id,
  customer,
  merged,
}: Pick<Conversation, "conversation" | "customer" | "merged">) {
  // One more for the conversation itself, and one to learn whether there are others.
  const params = { path: { customer }, query: { limit: HISTORY_MAX + 2, previews: true } };
  return useQuery({
    queryKey: [...keys.history, id, customer, merged],
    queryFn: () => unwrap(api.GET("/v1/contacts/{customer}/conversations", { params })),
    select: ({ conversations }) => conversations.filter(({ conversation }) => conversation !== id),
    ...BESIDE_CONVERSATION,
  });
}

export function useCompany(company: string | undefined) {
  return useQuery({
    queryKey: [ROOT, "record", "company", company],
    queryFn: company ? () => unwrap(api.GET("/v1/companies/{company}", { params: { path: { company } } })) : skipToken,
  });
}

export function useBlockStatus(customer: string) {
  return useQuery({
    queryKey: [ROOT, "record", "block", customer],
    queryFn: () => unwrap(api.GET("/v1/contacts/{customer}/block", ofContact(customer))),
  });
}

interface ListOptions {
  text?: string;
  limit?: number;
  enabled?: boolean;
}

/** The parameters of the list and the export that narrow them. */
export interface ContactFilter {
  tag?: string;
  company?: string;
  /** A field and its value, as `name:value`. */
  field?: string;
}

export function useContacts({
  text = "",
  limit = 100,
  enabled,
  ...filter
}: ListOptions & ContactFilter & { blocked?: true; tagged?: true }) {
  const sort = filter.blocked ? undefined : ("recent" as const);
  const query = { text: useSearchText(text), ...filter, limit, sort };
  return useInfiniteQuery({
    ...paging,
    enabled,
    placeholderData: keepPreviousData,
    queryKey: [ROOT, "list", query],
    queryFn: ({ pageParam: cursor, signal }) =>
      unwrap(api.GET("/v1/contacts", { params: { query: { ...query, cursor } }, signal })),
    getNextPageParam: (page) => page.next_cursor,
  });
}

export function useCompanies({ text = "", limit = 40, enabled }: ListOptions) {
  const query = { text: useSearchText(text), limit };
  return useInfiniteQuery({
    ...paging,
    enabled,
    placeholderData: keepPreviousData,
    queryKey: [ROOT, "companies", query],
    queryFn: ({ pageParam: cursor, signal }) =>
      unwrap(api.GET("/v1/companies", { params: { query: { ...query, cursor } }, signal })),
    getNextPageParam: (page) => page.next_cursor,
  });
}

/** Returns the company that has the domain of an email address, among those that the user can see. */
export function useCompanyOfEmail(address = ""): Company | undefined {
  const domain = /@([^@]+\.[^@]+)$/.exec(address)?.[1];
  const found = useCompanies({ text: domain, enabled: Boolean(domain) }).data?.pages[0]?.companies;
  return domain ? found?.find(({ domains }) => domains.includes(domain)) : undefined;
}

/** Returns the other contacts that have, or claim to have, one of this contact's addresses. */
export function useDuplicates(contact: Contact, caching?: typeof BESIDE_CONVERSATION): Contact[] {
  const addressesOf = ({ addresses, provided }: Contact) =>
    [...addresses.map(({ address }) => address), provided.email?.value, provided.phone?.value].flatMap(
      (value) => value?.toLowerCase() ?? [],
    );
  const own = [...new Set(addressesOf(contact))].filter((address) => address.length < 198).slice(0, 5);
  const { data = [] } = useQuery({
    queryKey: [ROOT, "duplicates", own],
    queryFn: async () => {
      const search = (address: string) =>
        unwrap(api.GET("/v1/contacts", { params: { query: { text: `"${address}"`, limit: 5 } } }));
      const found = (await Promise.all(own.map(search))).flatMap((page) => page.customers);
      return [...new Map(found.map((other) => [other.customer, other])).values()];
    },
    ...caching,
  });
  const ids = [contact.customer, ...contact.merged_ids];
  return data.filter(
    (other) => !ids.includes(other.customer) && addressesOf(other).some((address) => own.includes(address)),
  );
}

/** Refetches everything that shows a contact. Resolves without waiting for lists, which depend on the search index. */
export async function refreshContacts(): Promise<void> {
  refreshLists();
  refresh({ queryKey: keys.conversations });
  refresh({ queryKey: [ROOT], predicate: ({ queryKey }) => queryKey[1] !== "record" });
  await queryClient.invalidateQueries({ queryKey: [ROOT, "record"] });
}

/** Refetches the contact or company that is on screen. */
export const refreshShownRecord = () => refresh({ queryKey: [ROOT, "record"], type: "active" });

/** Discards cached data after a deletion, so that it is not shown again while it is being refetched. */
export function resetContacts(): void {
  for (const queryKey of [keys.lists, keys.conversations]) queryClient.removeQueries({ queryKey, type: "inactive" });
  void queryClient.resetQueries({ queryKey: [ROOT] });
  refreshLists();
}

export async function updateContact(customer: string, body: Schemas["ContactUpdateRequest"]): Promise<void> {
  await unwrap(api.PATCH("/v1/contacts/{customer}", { ...ofContact(customer), body }));
  await refreshContacts();
}

/** Merges `other` into `customer`, or undoes that. */
export async function setMerged(customer: string, other: string, isMerged: boolean): Promise<void> {
  const path = isMerged ? "/v1/contacts/{customer}/merge" : "/v1/contacts/{customer}/unmerge";
  await unwrap(api.POST(path, { ...ofContact(customer), body: { merged_id: other } }));
  await refreshContacts();
}

export async function setBlocked(customer: string, isBlocked: boolean): Promise<void> {
  const path = "/v1/contacts/{customer}/block";
  await unwrap(isBlocked ? api.PUT(path, { ...ofContact(customer), body: {} }) : api.DELETE(path, ofContact(customer)));
  await refreshContacts();
  // For a few seconds, the server answers from its cache of the block list.
  queryClient.setQueriesData<Contact>({ queryKey: [ROOT, "record", "contact"] }, (contact) =>
    contact && [contact.customer, ...contact.merged_ids].includes(customer)
      ? { ...contact, blocked: isBlocked }
      : undefined,
  );
}
