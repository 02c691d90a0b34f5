import { Link } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";
import { t } from "@/i18n";
import { SearchField } from "@/ui";
import styles from "./Lists.module.css";

interface ListToolbarProps {
  label: string;
  placeholder: string;
  /** The search text in the URL. */
  text: string;
  onSearch: (text: string | undefined) => void;
  count?: string;
  /** Controls that follow the search box. */
  children?: ReactNode;
}

export function ListSwitch() {
  return (
    <nav aria-label={t("directory.lists")} className={styles.switch}>
      <Link to="/contacts" activeOptions={{ includeSearch: false }}>
        {t("directory.people")}
      </Link>
      <Link to="/companies" activeOptions={{ includeSearch: false }}>
        {t("directory.companies")}
      </Link>
      <Link to="/blocked-contacts">{t("contacts.blocked")}</Link>
    </nav>
  );
}

/** The switch between the lists, and the search box. */
export function ListToolbar({ label, placeholder, text, onSearch, count, children }: ListToolbarProps) {
  // The URL changes asynchronously, which would move the caret and break input methods.
  const [typed, setTyped] = useState<string>();
  return (
    <div className={styles.toolbar}>
      <ListSwitch />
      <SearchField
        aria-label={label}
        placeholder={placeholder}
        className={styles.search}
        value={typed ?? text}
        onBlur={() => setTyped(undefined)}
        onChange={(value) => {
          setTyped(value);
          onSearch(value || undefined);
        }}
      />
      {children}
      <span role="status" className={styles.count}>
        {count}
      </span>
    </div>
  );
}
