import type { Schemas } from "@kaiwa/sdk";
import { lazy, useState } from "react";
import { Button } from "react-aria-components";
import { locale, t, withCatalogs } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { Badge } from "@/ui";
import styles from "./Insights.module.css";

type Risk = Schemas["ChurnRisk"];

const EvidenceSheet = lazy(async () => ({
  default: (await withCatalogs(import("./EvidenceSheet"), "reports")).EvidenceSheet,
}));
const TONES = { low: "neutral", medium: "warning", high: "danger" } as const;

export function RiskBadge({ risk: { level, score } }: { risk: Risk }) {
  return <Badge tone={TONES[level]}>{t(`insights.risk.level.${level}`, { score })}</Badge>;
}

/** The parts of a score. Each opens its conversations. */
export function RiskReasons({ risk, isInline }: { risk: Risk; isInline?: boolean }) {
  const [opened, setOpened] = useState<Schemas["RiskReason"]>();
  return (
    <>
      <ul className={styles.reasons} data-inline={isInline}>
        {risk.reasons.map((reason) => (
          <li key={reason.signal}>
            <Button onPress={() => setOpened(reason)}>
              {t(`insights.signal.${reason.signal}`)}{" "}
              <span>{reason.points.toLocaleString(locale, { signDisplay: "always" })}</span>
            </Button>
          </li>
        ))}
      </ul>
      <Isolated>
        {opened && (
          <EvidenceSheet
            title={t(`insights.signal.${opened.signal}`)}
            ids={opened.conversations}
            onClose={() => setOpened(undefined)}
          >
            <p>{t(`insights.signal.${opened.signal}.definition`)}</p>
            <p className={styles.note}>{t("insights.risk.score.definition")}</p>
          </EvidenceSheet>
        )}
      </Isolated>
    </>
  );
}
