import type { Permission } from "@kaiwa/sdk";
import {
  Archive,
  AudioLines,
  Ban,
  Blocks,
  Bot,
  Building2,
  CalendarClock,
  CircleCheck,
  Code,
  Coffee,
  Contact,
  Cpu,
  EyeOff,
  FileUser,
  FlaskConical,
  GraduationCap,
  Grip,
  KeyRound,
  Languages,
  Layers,
  LayoutGrid,
  ListChecks,
  LockKeyhole,
  type LucideIcon,
  Mail,
  Megaphone,
  MessageCircle,
  MessageSquareText,
  MessagesSquare,
  Phone,
  PhoneOff,
  PhoneOutgoing,
  Plug,
  Radio,
  Rocket,
  Scale,
  ScanSearch,
  ScrollText,
  ShieldCheck,
  ShieldUser,
  Smile,
  Sparkles,
  Split,
  Tag,
  Target,
  TextCursorInput,
  Timer,
  ToggleRight,
  UserCheck,
  UserCog,
  Users,
  UsersRound,
  Video,
  WandSparkles,
  Webhook,
  Wrench,
  Zap,
} from "lucide-react";
import type { ComponentType } from "react";
import type { Module, Session } from "@/data";
import { type LazyArea, type MessageKey, withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";

export type Suffix<Key, Prefix extends string> = Key extends `${Prefix}${infer Rest}` ? Rest : never;

export interface Page {
  /** The path segment, and the key of the title and the description in the `settings` catalog. */
  id: Suffix<MessageKey, "settings.page.">;
  group: Suffix<MessageKey, "settings.group.">;
  icon: LucideIcon;
  /** The user needs one of these. */
  needs: Permission[];
  /** The navigation lists the page only while this module is turned on. */
  module?: Module;
  component: ComponentType & { preload: () => Promise<void> };
}

function lazy<Name extends string>(
  load: () => Promise<Record<NoInfer<Name>, ComponentType>>,
  name: Name,
  ...catalogs: LazyArea[]
): Page["component"] {
  return lazyPage<Record<string, ComponentType>, string>(() => withCatalogs(load(), ...catalogs), name);
}

function page(id: Page["id"], icon: LucideIcon, needs: Permission[], component: Page["component"], module?: Module) {
  return { id, icon, needs, component, module };
}

const group = (group: Page["group"], pages: Omit<Page, "group">[]): Page[] => pages.map((page) => ({ ...page, group }));

const READ: Permission[] = ["settings:read"];
const WRITE: Permission[] = ["settings:write"];
const CONTENT: Permission[] = ["settings:read", "content:write"];
const MEMBERS: Permission[] = ["members:read"];
const SECURITY: Permission[] = ["security:write"];

/** The pages of Settings and Automation, in navigation order. Each one handles all paths below its own. */
// biome-ignore format: one row per page.
export const PAGES = {
  settings: [
    ...group("general", [
      page("get-started", Rocket, WRITE, lazy(() => import("@/settings/onboarding/GetStartedPage"), "GetStartedPage", "onboarding")),
      page("workspace", Building2, READ, lazy(() => import("@/settings/policy/WorkspacePage"), "WorkspacePage", "policy", "conditions")),
      page("modules", ToggleRight, READ, lazy(() => import("@/settings/modules/ModulesPage"), "ModulesPage")),
    ]),
    ...group("people", [
      page("people", Users, MEMBERS, lazy(() => import("@/settings/people/PeoplePage"), "PeoplePage", "people", "audit")),
      page("teams", UsersRound, MEMBERS, lazy(() => import("@/settings/people/TeamsPage"), "TeamsPage", "people")),
      page("roles", ShieldCheck, MEMBERS, lazy(() => import("@/settings/people/RolesPage"), "RolesPage", "people")),
      page("staff-policy", UserCheck, READ, lazy(() => import("@/settings/people/StaffPolicyPage"), "StaffPolicyPage", "people")),
      page("authentication", LockKeyhole, SECURITY, lazy(() => import("@/settings/security/AuthenticationPage"), "AuthenticationPage", "security", "people", "audit")),
      page("sign-in-policy", ShieldUser, SECURITY, lazy(() => import("@/settings/security/SignInPolicyPage"), "SignInPolicyPage", "security", "audit")),
      page("access-review", ListChecks, SECURITY, lazy(() => import("@/settings/security/AccessReviewPage"), "AccessReviewPage")),
      page("provisioning", UserCog, SECURITY, lazy(() => import("@/settings/security/ProvisioningPage"), "ProvisioningPage", "security")),
    ]),
    ...group("channels", [
      page("channels", LayoutGrid, READ, lazy(() => import("@/settings/channels"), "ChannelsPage", "resources", "messaging", "mailboxes", "templates", "phoneLines")),
      page("email", Mail, READ, lazy(() => import("@/settings/email/EmailPage"), "EmailPage", "mailboxes")),
      page("widgets", MessageCircle, READ, lazy(() => import("@/settings/widgets/WidgetsPage"), "WidgetsPage", "widgets")),
      page("translations", Languages, READ, lazy(() => import("@/settings/translations/TranslationsPage"), "TranslationsPage", "widgets")),
      page("phone-lines", Phone, READ, lazy(() => import("@/settings/phone/PhoneLinesPage"), "PhoneLinesPage", "phoneLines", "dialer", "mailboxes"), "phone"),
      page("calls", Video, READ, lazy(() => import("@/settings/channels"), "CallsPage", "resources")),
    ]),
    ...group("service", [
      page("queues", Layers, READ, lazy(() => import("@/settings/queues/QueuesPage"), "QueuesPage", "policy", "conditions")),
      page("skills", GraduationCap, READ, lazy(() => import("@/settings/queues/SkillsPage"), "SkillsPage", "policy", "conditions")),
      page("business-hours", CalendarClock, READ, lazy(() => import("@/settings/hours/HoursPage"), "HoursPage", "policy", "conditions")),
      page("slas", Timer, READ, lazy(() => import("@/settings/slas/SlasPage"), "SlasPage", "slas", "policy", "conditions")),
    ]),
    ...group("conversations", [
      page("canned-responses", MessageSquareText, CONTENT, lazy(() => import("@/settings/content/CannedResponsesPage"), "CannedResponsesPage", "resources", "canned")),
      page("tags", Tag, CONTENT, lazy(() => import("@/settings/content"), "TagsPage", "resources")),
      page("conversation-fields", TextCursorInput, READ, lazy(() => import("@/settings/content"), "ConversationFieldsPage", "resources")),
      page("contact-fields", Contact, READ, lazy(() => import("@/settings/content"), "ContactFieldsPage", "resources")),
      page("segments", Target, READ, lazy(() => import("@/settings/widgets/SegmentsPage"), "SegmentsPage", "widgets", "conditions")),
      page("dispositions", CircleCheck, CONTENT, lazy(() => import("@/settings/content"), "DispositionsPage", "resources")),
      page("agent-statuses", Coffee, CONTENT, lazy(() => import("@/settings/content"), "AgentStatusesPage", "resources")),
      page("surveys", Smile, READ, lazy(() => import("@/settings/surveys/SurveysPage"), "SurveysPage", "outbound")),
    ]),
    ...group("ai", [
      page("ai", Sparkles, READ, lazy(() => import("@/ai/settings"), "AiHomePage", "ai")),
      page("ai-agents", Sparkles, READ, lazy(() => import("@/ai/settings"), "AgentsPage", "ai", "bots")),
      page("assistants", WandSparkles, READ, lazy(() => import("@/settings/knowledge"), "AssistantsPage", "resources")),
      page("transcription", AudioLines, READ, lazy(() => import("@/settings/phone/TranscriptionPage"), "TranscriptionPage", "phoneLines")),
      page("article-search", ScanSearch, CONTENT, lazy(() => import("@/knowledge/search/SearchPage"), "SearchPage", "knowledge")),
      page("ai-providers", Cpu, READ, lazy(() => import("@/ai/settings"), "ProvidersPage", "ai")),
      page("ai-tools", Wrench, READ, lazy(() => import("@/ai/settings"), "ToolsPage", "ai")),
      page("mcp-servers", Plug, READ, lazy(() => import("@/ai/settings"), "McpServersPage", "ai")),
    ]),
    ...group("developers", [
      page("integrations", Blocks, READ, lazy(() => import("@/settings/integrations/IntegrationsPage"), "IntegrationsPage", "outbound")),
      page("webhooks", Webhook, READ, lazy(() => import("@/settings/webhooks/WebhooksPage"), "WebhooksPage", "outbound", "resources")),
      page("streams", Radio, READ, lazy(() => import("@/settings/delivery/StreamsPage"), "StreamsPage", "resources")),
      page("api-keys", Code, SECURITY, lazy(() => import("@/settings/security/ApiKeysPage"), "ApiKeysPage", "security", "people", "audit")),
      page("credentials", KeyRound, READ, lazy(() => import("@/settings/credentials/CredentialsPage"), "CredentialsPage", "resources")),
    ]),
    ...group("privacy", [
      page("retention", Archive, ["settings:read", "data:erase"], lazy(() => import("@/settings/privacy/RetentionPage"), "RetentionPage", "privacy")),
      page("redaction", EyeOff, READ, lazy(() => import("@/settings/privacy/RedactionPage"), "RedactionPage", "privacy")),
      page("blocklist", Ban, ["blocklist:write"], lazy(() => import("@/settings/privacy/BlocklistPage"), "BlocklistPage", "privacy")),
      page("do-not-call", PhoneOff, ["blocklist:write"], lazy(() => import("@/outbound/DoNotCallPage"), "DoNotCallPage", "dialer"), "phone"),
      page("legal-holds", Scale, ["data:erase"], lazy(() => import("@/settings/privacy/LegalHoldsPage"), "LegalHoldsPage", "privacy")),
      page("data-requests", FileUser, ["data:erase", "data:export"], lazy(() => import("@/settings/privacy/DataRequestsPage"), "DataRequestsPage", "privacy", "audit")),
      page("audit", ScrollText, ["audit:read"], lazy(() => import("@/settings/privacy/AuditPage"), "AuditPage", "audit", "people")),
    ]),
  ],
  automation: [
    ...group("workflows", [
      page("rules", Zap, READ, lazy(() => import("@/automation/rules/RulesPage"), "RulesPage", "automation", "conditions")),
      page("macros", ListChecks, CONTENT, lazy(() => import("@/automation/macros/MacrosPage"), "MacrosPage", "automation")),
    ]),
    ...group("routing", [
      page("routing", Split, READ, lazy(() => import("@/automation/routing/RoutingPage"), "RoutingPage", "policy", "conditions")),
      page("simulation", FlaskConical, ["reports:read"], lazy(() => import("@/automation/simulation/SimulationPage"), "SimulationPage", "policy", "conditions")),
    ]),
    ...group("outreach", [
      page("bots", Bot, READ, lazy(() => import("@/settings/bots/BotsPage"), "BotsPage", "bots")),
      page("ivr", Grip, READ, lazy(() => import("@/settings/bots/ivr/IvrPage"), "IvrPage", "bots", "ivr"), "phone"),
      page("campaigns", Megaphone, READ, lazy(() => import("@/automation/campaigns/CampaignsPage"), "CampaignsPage", "outbound"), "outbound"),
      page("call-campaigns", PhoneOutgoing, READ, lazy(() => import("@/outbound/CallCampaignsPage"), "CallCampaignsPage", "dialer"), "phone"),
    ]),
  ],
};

const SENDS: Permission[] = ["settings:write", "campaigns:send"];
const EDITED_WITH: Partial<Record<Page["id"], Permission[]>> = {
  campaigns: SENDS,
  "call-campaigns": SENDS,
  retention: ["data:erase"],
  // What a supervisor may change depends on the person, so their page says it.
  people: ["members:write", "conversations:manage"],
};

/** Returns whether the user can change nothing on a page that they can open. */
export function isViewOnly({ id, needs }: Page, { permissions }: Session): boolean {
  const usual: Permission[] =
    needs === READ ? WRITE : needs === CONTENT ? ["content:write"] : needs === MEMBERS ? ["members:write"] : needs;
  return !(EDITED_WITH[id] ?? usual).some((permission) => permissions.includes(permission));
}

export type Area = keyof typeof PAGES;

/** The icons of the areas of Settings. */
export const GROUP_ICONS: Partial<Record<Page["group"], LucideIcon>> = {
  general: Building2,
  people: Users,
  channels: LayoutGrid,
  service: Layers,
  conversations: MessagesSquare,
  ai: Sparkles,
  developers: Blocks,
  privacy: ShieldCheck,
};

export type Access = Pick<Session, "permissions" | "all_queues">;

/** Returns the pages that a user may open. */
export function allowedPages(area: Area, { permissions, all_queues }: Access): Page[] {
  return (
    PAGES[area]
      .filter(({ needs }) => needs.some((permission) => permissions.includes(permission)))
      // These lists name customers of all queues.
      .filter((page) => all_queues || (page.id !== "blocklist" && page.id !== "do-not-call"))
  );
}
