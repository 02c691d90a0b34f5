import type { ReactNode } from "react";
import { Link } from "react-aria-components";
import { Avatar, formatClock, Identifier, useNow } from "@/ui";
import styles from "./CallPanel.module.css";

interface CallHeaderProps {
  name: string;
  /** Selects the color of the status line, whose text is `children`. */
  status: string;
  /** The start of the timer, in Unix milliseconds. */
  since?: number;
  onOpen: () => void;
  action?: ReactNode;
  children: ReactNode;
}

export function CallHeader({ name, status, since, onOpen, action, children }: CallHeaderProps) {
  const now = useNow(1000);
  return (
    <div className={styles.header}>
      <Avatar name={name} />
      <div className={styles.who}>
        <Link className="truncate" onPress={onOpen}>
          <Identifier>{name}</Identifier>
        </Link>
        <span role="status" data-status={status}>
          {children}
        </span>
      </div>
      {since && (
        <span role="timer" className={styles.timer}>
          {formatClock(Math.max(0, now - since))}
        </span>
      )}
      {action}
    </div>
  );
}
