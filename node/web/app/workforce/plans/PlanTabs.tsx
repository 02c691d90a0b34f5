import type { ReactNode } from "react";
import { usePageLocation } from "@/forms";
import { Badge, Tab, TabList, TabPanel, Tabs } from "@/ui";
import { useParameters } from "../useParameters";
import styles from "./Plans.module.css";

interface PlanTab {
  id: string;
  label: string;
  /** The number of items that need attention. */
  count?: number;
  content: ReactNode;
}

/** Tabs whose selection is in the URL. */
export function PlanTabs({ tabs }: { tabs: [PlanTab, ...PlanTab[]] }) {
  const [search, change] = useParameters();
  const current = tabs.find(({ id }) => id === search.get("tab")) ?? tabs[0];
  return (
    <Tabs selectedKey={current.id} onSelectionChange={(tab) => change({ tab: String(tab) })} className={styles.stack}>
      <TabList aria-label={usePageLocation().title}>
        {tabs.map(({ id, label, count }) => (
          <Tab key={id} id={id}>
            {label}
            {Boolean(count) && <Badge tone="warning">{count}</Badge>}
          </Tab>
        ))}
      </TabList>
      {tabs.map(({ id, content }) => (
        <TabPanel key={id} id={id} className={styles.stack}>
          {content}
        </TabPanel>
      ))}
    </Tabs>
  );
}
