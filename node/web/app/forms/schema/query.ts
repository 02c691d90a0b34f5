import { queryOptions } from "@tanstack/react-query";
import { apiFetch } from "@/data";
import type { Components } from "./model";

/** The schemas of the server's OpenAPI document. */
export const componentsQuery = queryOptions({
  queryKey: ["openapi-components"],
  queryFn: async (): Promise<Components> =>
    (await (await apiFetch("/openapi.json?strict=true")).json()).components.schemas,
  staleTime: Number.POSITIVE_INFINITY,
  gcTime: Number.POSITIVE_INFINITY,
});
