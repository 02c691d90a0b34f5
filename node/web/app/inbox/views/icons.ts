import {
  AlarmClock,
  AtSign,
  Bell,
  Bookmark,
  CircleCheck,
  CircleDashed,
  History,
  Hourglass,
  Inbox,
  Layers,
  type LucideIcon,
  MessagesSquare,
  OctagonAlert,
  PencilLine,
  Send,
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
  sent: Send,
  pending: Hourglass,
  snoozed: AlarmClock,
  resolved: CircleCheck,
  spam: OctagonAlert,
  quarantine: ShieldAlert,
  queue: Layers,
  team: UsersRound,
  saved: Bookmark,
};

export const viewIcon = ({ id, kind }: View): LucideIcon => ICONS[kind === "built_in" ? id : kind] ?? MessagesSquare;
