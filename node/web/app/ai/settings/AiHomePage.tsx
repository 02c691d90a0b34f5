import { AudioLines, Cpu, Plug, ScanSearch, Sparkles, WandSparkles, Wrench } from "lucide-react";
import { type Kind, SettingsPage, Tiles, useCanWrite, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Badge, Banner, LinkButton } from "@/ui";

const SECTIONS = {
  uses: [
    ["ai-agents", Sparkles, "ai_agent"],
    ["assistants", WandSparkles, "assistant"],
    ["transcription", AudioLines, "transcription_rule"],
    ["article-search", ScanSearch, undefined],
  ],
  connections: [
    ["ai-providers", Cpu, "llm_provider"],
    ["ai-tools", Wrench, "ai_tool"],
    ["mcp-servers", Plug, "mcp_server"],
  ],
} as const;

function Count({ kind }: { kind: Kind }) {
  const count = useResourceList(kind).data?.length;
  return count !== undefined && <Badge tone={count ? "success" : "neutral"}>{t("ai.home.count", { count })}</Badge>;
}

/** Everything that uses AI, and what it is connected to. */
export function AiHomePage() {
  const hasNoProvider = useResourceList("llm_provider").data?.length === 0;
  const connect = useCanWrite("llm_provider") && (
    <LinkButton size="sm" variant="primary" href="/settings/ai-providers">
      {t("ai.home.connect")}
    </LinkButton>
  );
  return (
    <SettingsPage>
      {hasNoProvider && <Banner action={connect}>{t("ai.home.noProvider")}</Banner>}
      {(["uses", "connections"] as const).map((section) => (
        <Tiles
          key={section}
          title={t(`ai.home.${section}`)}
          isWide
          items={SECTIONS[section].map(([id, Icon, kind]) => ({
            href: `/settings/${id}`,
            icon: <Icon />,
            title: t(`settings.page.${id}`),
            description: t(`settings.about.${id}`),
            status: kind && <Count kind={kind} />,
          }))}
        />
      ))}
    </SettingsPage>
  );
}
