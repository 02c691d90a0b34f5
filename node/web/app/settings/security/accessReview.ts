import { useQuery } from "@tanstack/react-query";
import { api, getSession, unwrap, useCan } from "@/data";

/** Loads the settings and API keys that outlast their author's access, if the user may review them. */
export function useAccessReview(staleTime = 300_000) {
  const params = { path: { tenant: getSession().tenant } };
  return useQuery({
    // It is not below `keys.settings`, because each save would then wait for a check of all settings.
    queryKey: ["access-review"],
    staleTime,
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/access-review", { params })),
    enabled: useCan("security:write"),
  });
}
