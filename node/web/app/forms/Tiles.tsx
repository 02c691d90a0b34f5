import type { ReactNode } from "react";
import { Link } from "react-aria-components";
import styles from "./Tiles.module.css";

interface TilesProps {
  title: string;
  items: { href: string; icon: ReactNode; title: string; description: string }[];
}

/** A gallery of starting points, such as templates. */
export function Tiles({ title, items }: TilesProps) {
  return (
    <section aria-label={title} className={styles.tiles}>
      <h2>{title}</h2>
      {items.map(({ href, icon, title, description }) => (
        <Link key={href} href={href} className={styles.tile}>
          <span className={styles.icon}>{icon}</span>
          <div>
            <strong>{title}</strong>
            <p>{description}</p>
          </div>
        </Link>
      ))}
    </section>
  );
}
