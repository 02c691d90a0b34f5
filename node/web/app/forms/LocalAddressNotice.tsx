import { t } from "@/i18n";
import { Banner } from "@/ui";

/** Warns that a link or snippet will not work for other people, as after `kaiwa start` on a laptop. */
export function LocalAddressNotice({ url }: { url: string | undefined }) {
  if (!url || !["localhost", "127.0.0.1", "[::1]"].includes(new URL(url).hostname)) return null;
  return <Banner tone="info">{t("settings.localAddress")}</Banner>;
}
