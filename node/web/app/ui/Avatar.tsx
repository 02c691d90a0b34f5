import clsx from "clsx";
import { Bot, Building2, User } from "lucide-react";
import { t } from "@/i18n";
import styles from "./Avatar.module.css";
import { ChannelIcon } from "./ChannelIcon";
import { colorsFor } from "./color";
import { initials } from "./format";

export type PresenceTone = "available" | "away" | "busy" | "offline";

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
  const Icon = ICONS[kind];
  return (
    <span
      aria-hidden
      data-initials={letters}
      className={clsx(styles.avatar, styles[size], kind !== "person" && styles.square, className)}
      style={colorsFor(name)}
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
