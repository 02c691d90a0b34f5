import { useQuery } from "@tanstack/react-query";
import { api, getSession, keys, unwrap, useCan } from "@/data";

/** Loads the settings and API keys that outlast their author's access, if the user may review them. */
export function useAccessReview() {
  const params = { path: { tenant: getSession().tenant } };
  return useQuery({
    queryKey: [...keys.settings, "access-review"],
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/access-review", { params })),
    enabled: useCan("security:write"),
  });
}
