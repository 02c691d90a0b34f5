import { Button } from "react-aria-components";
import { t } from "@/i18n";
import type { Command } from "@/navigation/commands";
import styles from "./Search.module.css";

export function Results({ results, onChoose }: { results: Command[]; onChoose: (result: Command) => void }) {
  return (
    <>
      <p role="status" className={results.length ? "sr-only" : styles.none}>
        {t("settings.found", { count: results.length })}
      </p>
      {results.map((result) => (
        <Button key={result.id} className={styles.result} onPress={() => onChoose(result)}>
          {result.icon && <result.icon />}
          <span>
            {result.label} <small>{result.detail}</small>
          </span>
        </Button>
      ))}
    </>
  );
}
