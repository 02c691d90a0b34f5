import type { ReactNode } from "react";
import { t } from "@/i18n";
import { PageHeader, Tab, TabList, TabPanel, Tabs, usePageTitle } from "@/ui";
import styles from "./Live.module.css";

interface LiveLayoutProps {
  tab: "wallboard" | "intraday";
  actions?: ReactNode;
  children: ReactNode;
}

export function LiveLayout({ tab, actions, children }: LiveLayoutProps) {
  usePageTitle(t(`live.${tab}`));
  const tabs = (
    <TabList aria-label={t("live.title")} className={styles.tabs}>
      <Tab id="wallboard" href="/live">
        {t("live.wallboard")}
      </Tab>
      <Tab id="intraday" href="/live/intraday">
        {t("live.intraday")}
      </Tab>
    </TabList>
  );
  return (
    <Tabs selectedKey={tab} keyboardActivation="manual" className={styles.page}>
      <PageHeader title={t("live.title")} meta={tabs}>
        {actions}
      </PageHeader>
      <TabPanel id={tab} className={styles.content}>
        {children}
      </TabPanel>
    </Tabs>
  );
}
