/** A reference for developers, with each component of `@/ui` in its states. Its sample text is not translated. */
import { t } from "@/i18n";
import { THEMES, usePreferences } from "@/navigation/preferences";
import { Logo, PageHeader, Select, usePageTitle } from "@/ui";
import { Buttons, Fields, Overlays } from "./Controls";
import { Content, Feedback, Foundations, Labels } from "./Displays";
import styles from "./GalleryPage.module.css";

export function GalleryPage() {
  const current = usePreferences((state) => state.theme);
  usePageTitle("Design system");
  return (
    <main lang="en">
      <PageHeader title="Design system" start={<Logo size={24} />}>
        <Select
          aria-label={t("shell.theme")}
          items={THEMES.map((id) => ({ id, label: t(`shell.theme.${id}`) }))}
          value={current}
          onChange={(theme) => usePreferences.setState({ theme })}
        />
      </PageHeader>
      <div className={styles.cards}>
        <Foundations />
        <Buttons />
        <Overlays />
        <Labels />
        <Fields />
        <Content />
        <Feedback />
      </div>
    </main>
  );
}
