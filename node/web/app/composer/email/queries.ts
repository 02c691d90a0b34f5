import { queryOptions } from "@tanstack/react-query";
import { api, keys, unwrap } from "@/data";

/** The mailboxes from which the user can send, each with the user's complete signature. */
export const sendersQuery = queryOptions({
  queryKey: [...keys.settings, "email-senders"],
  queryFn: () => unwrap(api.GET("/v1/email-senders")),
});
