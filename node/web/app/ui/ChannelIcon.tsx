import {
  AtSign,
  Camera,
  Hash,
  Lightbulb,
  ListTodo,
  type LucideIcon,
  Mail,
  MessageCircle,
  MessageCircleMore,
  MessageSquare,
  MessageSquareText,
  MessagesSquare,
  Phone,
  PhoneCall,
  PhoneOutgoing,
  Send,
  Smartphone,
  Video,
  Voicemail,
  Zap,
} from "lucide-react";
import { isMessageKey, t } from "@/i18n";
import { humanize } from "./format";

const ICONS = new Map<string, LucideIcon>(
  Object.entries({
    web_chat: MessageSquare,
    email: Mail,
    voice: Phone,
    voicemail: Voicemail,
    phone: Phone,
    callback: PhoneOutgoing,
    video: Video,
    sms: Smartphone,
    whatsapp: MessageCircle,
    line: MessageCircleMore,
    telegram: Send,
    slack: Hash,
    instagram: Camera,
    messenger: Zap,
    viber: PhoneCall,
    wechat: MessagesSquare,
    kakaotalk: MessageSquareText,
    x: AtSign,
    xmpp: Lightbulb,
    task: ListTodo,
  }),
);

/** Returns the display name of a channel. Workspaces can name their own channels, so any name is accepted. */
export function channelLabel(channel: string): string {
  const key = `ui.channel.${channel}`;
  return isMessageKey(key) ? t(key) : humanize(channel);
}

/** The icon of a channel. Screen readers skip it, so pair it with `channelLabel`. */
export function ChannelIcon({ channel, size = 16, className }: { channel: string; size?: number; className?: string }) {
  const Icon = ICONS.get(channel) ?? MessagesSquare;
  return <Icon size={size} className={className} data-channel={channel} />;
}
