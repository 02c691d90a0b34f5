import { useQuery } from "@tanstack/react-query";
import { api, nextStep, unwrap } from "@/data";
import { locale, t } from "@/i18n";
import { Banner, channelLabel } from "@/ui";
import styles from "./StatusMenu.module.css";

/** Tells an available agent on which channels they get nothing new, if there are any. */
export function CapacityNotice() {
  const { data } = useQuery({ queryKey: ["own-load"], queryFn: () => unwrap(api.GET("/v1/me")), gcTime: 0 });
  if (!data?.agent) return null;
  const { load, used, settings } = data.agent;
  const { channels = {}, total = Infinity } = settings.capacity ?? {};
  const full = Object.entries(channels).filter(
    ([name, { concurrent_max, cost = 0, interruptible }]) =>
      load[name] && (load[name] >= concurrent_max || (!interruptible && used + cost > total)),
  );
  if (!full.length) return null;
  const names = new Intl.ListFormat(locale).format(full.map(([name]) => channelLabel(name)));
  return (
    <Banner tone="warning" className={styles.capacity}>
      {t("agent.status.atCapacity", { channels: names, next: nextStep("members:write") })}
    </Banner>
  );
}
