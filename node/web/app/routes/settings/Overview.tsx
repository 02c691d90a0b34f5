import { Circle, CircleAlert, CircleCheck, Settings, TriangleAlert } from "lucide-react";
import { Link } from "react-aria-components";
import { useCanWrite } from "@/forms";
import { t } from "@/i18n";
import { ModuleSwitches } from "@/settings/modules/ModulesPage";
import { Card } from "@/ui";
import { type Health, useHealth } from "./health";
import styles from "./Overview.module.css";
import { GROUP_ICONS, type Page } from "./pages";

const ICONS = { success: CircleCheck, neutral: Circle, warning: TriangleAlert, danger: CircleAlert };

function Status({ health: { tone, text, href } }: { health: Health }) {
  const Icon = ICONS[tone];
  return (
    <p data-tone={tone} className={styles.health}>
      <Icon size={14} />
      {href ? <Link href={href}>{text}</Link> : <span>{text}</span>}
    </p>
  );
}

/** A card for each area of Settings, with its health and its pages. */
export function Overview({ pages }: { pages: Page[] }) {
  const health = useHealth();
  const canChooseModules = useCanWrite("modules");
  return (
    <div className={styles.areas}>
      {[...Map.groupBy(pages, ({ group }) => group)].map(([group, members]) => {
        const Icon = GROUP_ICONS[group] ?? Settings;
        const title = t(`settings.group.${group}`);
        return (
          <section key={group} aria-label={title} className={styles.area}>
            <div className={styles.heading}>
              <span className={styles.icon}>
                <Icon size={18} />
              </span>
              <div>
                <h2>{title}</h2>
                {health[group] && <Status health={health[group]} />}
              </div>
            </div>
            <ul className={styles.pages}>
              {members.map(({ id, component }) => (
                <li key={id}>
                  <Link href={`/settings/${id}`} onHoverStart={component.preload}>
                    {t(`settings.page.${id}`)}
                  </Link>
                </li>
              ))}
            </ul>
          </section>
        );
      })}
      {canChooseModules && (
        <Card title={t("settings.module.more")}>
          <ModuleSwitches />
        </Card>
      )}
    </div>
  );
}
