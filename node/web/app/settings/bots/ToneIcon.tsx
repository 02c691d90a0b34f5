import type { LucideIcon } from "lucide-react";
import type { ReactNode } from "react";
import type { Tone } from "@/ui";
import styles from "./ToneIcon.module.css";

/** An icon on a tinted square, followed by `children`. */
export function ToneIcon({ icon: Icon, tone, children }: { icon: LucideIcon; tone: Tone; children?: ReactNode }) {
  return (
    <span className={styles.row}>
      <span data-tone={tone} className={styles.icon}>
        <Icon size={14} />
      </span>
      {children}
    </span>
  );
}
