import { isMessageKey, t } from "@/i18n";
import { humanize } from "@/ui";

/** The settings pages whose ID is not the plural of their kind of resource. */
const PAGE_OF_KIND: Record<string, string> = {
  agent_status: "agent-statuses",
  automation_rule: "rules",
  blocklist: "blocklist",
  customer_field: "contact-fields",
  llm_provider: "ai-providers",
  redaction_rule: "redaction",
  retention_policy: "retention",
  retention_rule: "retention",
  revoked_api_key: "api-keys",
  secret: "credentials",
  staff_policy: "staff-policy",
  transcription_rule: "transcription",
  voice_line: "phone-lines",
  webrtc: "calls",
};

/** Names a kind of resource, usually by the title of its page. */
export function kindName(kind: string): string {
  const page = PAGE_OF_KIND[kind] ?? `${kind.replaceAll("_", "-")}s`;
  const key = [`settings.kind.${kind}`, `settings.page.${page}`].find(isMessageKey);
  return key ? t(key) : humanize(kind);
}
