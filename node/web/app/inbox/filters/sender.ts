import { queryOptions } from "@tanstack/react-query";
import { api, unwrap } from "@/data";

/** Finds the ID of the only contact that matches the `name` after `from:`. Its data is `null` if there is none. */
export const senderQuery = (name: string) =>
  queryOptions({
    queryKey: ["search", "sender", name],
    async queryFn(): Promise<string | null> {
      const params = { query: { text: `"${name}"`, limit: 2 } };
      // Without a contact, the name is searched for as text, which reports an outage itself.
      const page = await unwrap(api.GET("/v1/contacts", { params })).catch(() => undefined);
      return (page?.customers.length === 1 && page.customers[0]?.customer) || null;
    },
    staleTime: 0,
  });
