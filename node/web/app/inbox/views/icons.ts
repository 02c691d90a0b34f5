import {
  AlarmClock,
  AtSign,
  Bell,
  Bookmark,
  CircleCheck,
  CircleDashed,
  History,
  Inbox,
  Layers,
  type LucideIcon,
  MessagesSquare,
  OctagonAlert,
  PencilLine,
  ShieldAlert,
  Star,
  Timer,
  UsersRound,
} from "lucide-react";
import type { View } from "./queries";

const ICONS: Record<string, LucideIcon> = {
  mine: Inbox,
  unassigned: CircleDashed,
  mentions: AtSign,
  following: Bell,
  starred: Star,
  drafts: PencilLine,
  recent: History,
  "sla-at-risk": Timer,
  snoozed: AlarmClock,
  resolved: CircleCheck,
  spam: OctagonAlert,
  quarantine: ShieldAlert,
  queue: Layers,
  team: UsersRound,
  saved: Bookmark,
};

export const viewIcon = ({ id, kind }: View): LucideIcon => ICONS[kind === "built_in" ? id : kind] ?? MessagesSquare;
