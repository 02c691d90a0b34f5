import clsx from "clsx";
import { Bot, Building2, User } from "lucide-react";
import { t } from "@/i18n";
import styles from "./Avatar.module.css";
import { ChannelIcon } from "./ChannelIcon";
import { initials } from "./format";

export type PresenceTone = "available" | "away" | "busy" | "offline";

const COLORS = ["iris", "blue", "green", "orange", "red", "plum"];
const ICONS = { person: User, bot: Bot, company: Building2 };

export function PresenceDot({ presence, className }: { presence: PresenceTone; className?: string }) {
  return (
    <span aria-hidden title={t(`ui.presence.${presence}`)} className={clsx(styles.dot, styles[presence], className)} />
  );
}

interface AvatarProps {
  name?: string | null;
  size?: "xs" | "sm" | "md" | "lg" | "xl";
  kind?: keyof typeof ICONS;
  presence?: PresenceTone;
  channel?: string;
  className?: string;
}

/** Initials on a color derived from the name. Screen readers skip it, so the name must also appear as text. */
export function Avatar({ name, size = "md", kind = "person", presence, channel, className }: AvatarProps) {
  const letters = kind === "person" ? initials(name ?? "") : "";
  const hash = [...(name ?? "")].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 9973, 0);
  const color = name ? COLORS[hash % COLORS.length] : "slate";
  const Icon = ICONS[kind];
  return (
    <span
      aria-hidden
      data-initials={letters}
      className={clsx(styles.avatar, styles[size], kind !== "person" && styles.square, className)}
      style={{ background: `var(--${color}-4)`, color: `color-mix(in srgb, var(--${color}-11), var(--${color}-12))` }}
    >
      {!letters && <Icon size="55%" />}
      {presence && <PresenceDot presence={presence} className={styles.corner} />}
      {channel && (
        <span className={styles.channel} data-channel={channel}>
          <ChannelIcon channel={channel} size={10} />
        </span>
      )}
    </span>
  );
}
