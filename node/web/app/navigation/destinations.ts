import type { Permission } from "@kaiwa/sdk";
import {
  Activity,
  BookOpen,
  CalendarRange,
  ChartColumn,
  ClipboardCheck,
  Inbox,
  type LucideIcon,
  Search,
  Settings,
  Users,
  Zap,
} from "lucide-react";
import type { Module } from "@/data";

export interface Destination {
  id:
    | "inbox"
    | "contacts"
    | "search"
    | "live"
    | "reports"
    | "workforce"
    | "quality"
    | "knowledge"
    | "automation"
    | "settings";
  href: string;
  icon: LucideIcon;
  /** The user needs one of these. */
  permissions: Permission[];
  /** The first path segments of the pages that belong to it. */
  sections: string[];
  shortcut?: string;
  module?: Module;
}

const CONVERSATIONS: Permission[] = ["conversations:handle", "conversations:read", "conversations:manage"];

const DESTINATIONS: Destination[] = [
  {
    id: "inbox",
    href: "/inbox/mine",
    icon: Inbox,
    permissions: CONVERSATIONS,
    sections: ["inbox", "conversations"],
    shortcut: "g i",
  },
  {
    id: "contacts",
    href: "/contacts",
    icon: Users,
    permissions: ["contacts:read"],
    sections: ["contacts", "companies", "blocked-contacts"],
    shortcut: "g c",
  },
  { id: "search", href: "/search", icon: Search, permissions: CONVERSATIONS, sections: ["search"], shortcut: "g s" },
  { id: "live", href: "/live", icon: Activity, permissions: ["reports:read"], sections: ["live"], shortcut: "g l" },
  {
    id: "reports",
    href: "/reports",
    icon: ChartColumn,
    permissions: ["reports:read"],
    sections: ["reports"],
    shortcut: "g r",
  },
  {
    id: "workforce",
    href: "/workforce",
    icon: CalendarRange,
    permissions: ["conversations:handle", "workforce:read", "workforce:manage"],
    sections: ["workforce"],
    shortcut: "g w",
    module: "workforce",
  },
  {
    id: "quality",
    href: "/quality",
    icon: ClipboardCheck,
    permissions: ["conversations:handle", "quality:review", "quality:manage"],
    sections: ["quality"],
    shortcut: "g q",
    module: "quality",
  },
  {
    id: "knowledge",
    href: "/knowledge",
    icon: BookOpen,
    permissions: ["settings:read", "content:write", "conversations:handle"],
    sections: ["knowledge"],
  },
  {
    id: "automation",
    href: "/automation",
    icon: Zap,
    permissions: ["settings:read", "content:write", "reports:read"],
    sections: ["automation"],
  },
  {
    id: "settings",
    href: "/settings",
    icon: Settings,
    permissions: [
      "settings:read",
      "members:read",
      "security:write",
      "audit:read",
      "content:write",
      "blocklist:write",
      "data:erase",
    ],
    sections: ["settings"],
  },
];

/** Returns the areas that a user may open, in navigation order. */
export function destinationsFor(granted: readonly Permission[]): Destination[] {
  return DESTINATIONS.filter(({ permissions }) => permissions.some((permission) => granted.includes(permission)));
}

/** Returns the page that a user starts on. */
export function homePath(granted: readonly Permission[]): string {
  return destinationsFor(granted)[0]?.href ?? "/account";
}

/** Returns whether a path is a signed-in page of this application, as opposed to an API route. */
export function isAppPath(path: string): boolean {
  return /^\/(inbox|conversations|search|contacts|companies|live|reports|workforce|quality|knowledge|automation|settings|account)($|[/?#])/.test(
    path,
  );
}
