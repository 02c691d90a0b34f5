import clsx from "clsx";
import type { ReactNode } from "react";
import { Link } from "react-aria-components";
import styles from "./Tiles.module.css";

interface TilesProps {
  title: string;
  items: { href: string; icon: ReactNode; title: string; description: string; status?: ReactNode }[];
  /** For long descriptions. */
  isWide?: boolean;
}

/** A gallery of starting points, such as templates. */
export function Tiles({ title, items, isWide }: TilesProps) {
  return (
    <section aria-label={title} className={clsx(styles.tiles, isWide && styles.wide)}>
      <h2>{title}</h2>
      {items.map(({ href, icon, title, description, status }) => (
        <Link key={href} href={href} className={styles.tile}>
          <span className={styles.icon}>{icon}</span>
          <div>
            <strong>{title}</strong> {status}
            <p>{description}</p>
          </div>
        </Link>
      ))}
    </section>
  );
}
