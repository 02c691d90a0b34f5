/** One line about each area of Settings. It reads only configuration and counters, once per visit. */
import { useQuery } from "@tanstack/react-query";
import { useCan, useDirectory, useResources } from "@/data";
import { useResourceList } from "@/forms";
import { t } from "@/i18n";
import { deliveryQuery, stateOf } from "@/settings/delivery/Delivery";
import { findingsQuery, policyQuery } from "@/settings/policy/queries";
import { useAccessReview } from "@/settings/security/accessReview";
import type { Page } from "./pages";

export interface Health {
  tone: "success" | "neutral" | "warning" | "danger";
  text: string;
  /** The page on which to fix a problem. */
  href?: string;
}

/** Returns a summary, which is green if something is set up. */
const summary = (count: number, text: string): Health => ({ tone: count ? "success" : "neutral", text });

function useSenders(source: Parameters<typeof deliveryQuery>[0], enabled: boolean) {
  const { data } = useQuery({ ...deliveryQuery(source), enabled, staleTime: 0 });
  const failing = data?.filter((status) => !["running", "paused"].includes(stateOf(status))).length ?? 0;
  return data && { count: data.length, failing };
}

/** An area has no entry while its data loads, or if the user may not read it. */
export function useHealth(): Partial<Record<Page["group"], Health>> {
  const enabled = useCan("settings:read");
  const directory = useDirectory().data;
  const policy = useQuery({ ...policyQuery, enabled }).data?.policy;
  const findings = useQuery({ ...findingsQuery, enabled }).data;
  const toReview = useAccessReview().data?.items.length;
  const accounts = useSenders("channels", enabled);
  const webhooks = useSenders("webhooks", enabled);
  const streams = useSenders("streams", enabled);
  const widgets = useResourceList("widget", { enabled }).data?.length;
  const lines = useResourceList("voice_line", { enabled }).data?.length;
  const providers = useResourceList("llm_provider", { enabled }).data?.length;
  const integrations = useResourceList("integration", { enabled }).data?.length;
  const rules = useResourceList("retention_rule", { enabled }).data?.length;
  const responses = useResources("canned_response").data?.length;
  const tags = useResources("tag").data?.length;

  function people(): Health | undefined {
    if (toReview)
      return {
        tone: "warning",
        text: t("settings.health.review", { count: toReview }),
        href: "/settings/access-review",
      };
    const count = directory?.agents.filter(({ bot, disabled }) => !bot && !disabled).length;
    return count === undefined ? undefined : summary(count, t("settings.health.people", { count }));
  }

  function channels(): Health | undefined {
    if (!accounts || widgets === undefined || lines === undefined) return undefined;
    const href = "/settings/channels";
    if (accounts.failing)
      return { tone: "danger", text: t("settings.health.failing", { count: accounts.failing }), href };
    const count = accounts.count + widgets + lines;
    const text = t("settings.health.channels", { count });
    return count ? summary(count, text) : { tone: "warning", text, href };
  }

  function service(): Health | undefined {
    if (!policy || !findings) return undefined;
    const count = Object.keys(policy.queues).length;
    const href = "/settings/queues";
    if (findings.length)
      return { tone: "warning", text: t("settings.health.findings", { count: findings.length }), href };
    const text = t("settings.health.queues", { count, slas: policy.slas?.length ?? 0 });
    return count ? summary(count, text) : { tone: "warning", text, href };
  }

  function developers(): Health | undefined {
    if (!webhooks || !streams || integrations === undefined) return undefined;
    const failing = webhooks.failing + streams.failing;
    const href = webhooks.failing ? "/settings/webhooks" : "/settings/streams";
    if (failing) return { tone: "danger", text: t("settings.health.failing", { count: failing }), href };
    const count = webhooks.count + streams.count + integrations;
    return summary(count, t("settings.health.connections", { count }));
  }

  return {
    general: policy && summary(1, t("settings.health.zone", { zone: policy.routing?.time_zone || "UTC" })),
    people: people(),
    channels: channels(),
    service: service(),
    conversations:
      responses === undefined || tags === undefined
        ? undefined
        : summary(responses + tags, t("settings.health.content", { responses, tags })),
    ai: providers === undefined ? undefined : summary(providers, t("settings.health.providers", { count: providers })),
    developers: developers(),
    privacy: rules === undefined ? undefined : summary(rules, t("settings.health.retention", { count: rules })),
  };
}
