import type { Permission } from "@kaiwa/sdk";
import { Activity, ChartColumn, Inbox, type LucideIcon, Search, Settings, Users } from "lucide-react";

export interface Destination {
  id: "inbox" | "contacts" | "search" | "live" | "reports" | "settings";
  href: string;
  icon: LucideIcon;
  /** The user needs one of these. */
  permissions: Permission[];
  /** The first path segments of the pages that belong to it. */
  sections?: string[];
  shortcut?: string;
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
    sections: ["contacts", "companies"],
    shortcut: "g c",
  },
  { id: "search", href: "/search", icon: Search, permissions: CONVERSATIONS, sections: ["search"], shortcut: "g s" },
  { id: "live", href: "/console", icon: Activity, permissions: ["reports:read"] },
  { id: "reports", href: "/console?page=reports", icon: ChartColumn, permissions: ["reports:read"] },
  { id: "settings", href: "/settings/email", icon: Settings, permissions: ["settings:read"], sections: ["settings"] },
  // The settings for these permissions are all in the admin console.
  {
    id: "settings",
    href: "/admin",
    icon: Settings,
    permissions: ["members:read", "security:write", "audit:read", "content:write", "blocklist:write", "data:erase"],
  },
];

/** Returns the areas that a user may open, in navigation order. */
export function destinationsFor(granted: readonly Permission[]): Destination[] {
  const allowed = DESTINATIONS.filter(({ permissions }) =>
    permissions.some((permission) => granted.includes(permission)),
  );
  return allowed.filter(({ id }, index) => id !== allowed[index - 1]?.id);
}

/** Returns the page that a user starts on. */
export function homePath(granted: readonly Permission[]): string {
  return destinationsFor(granted)[0]?.href ?? "/account";
}

/** Returns whether a path is a signed-in page of this application, as opposed to a console or an API route. */
export function isAppPath(path: string): boolean {
  return /^\/(inbox|conversations|search|contacts|companies|settings|account)($|[/?#])/.test(path);
}
