import { Signal, SignalHigh, SignalMedium } from "lucide-react";
import { t } from "@/i18n";
import { Button, DialogTrigger, Popover } from "@/ui";
import styles from "./Phone.module.css";
import type { Quality } from "./quality";

const ICONS = { good: Signal, fair: SignalHigh, poor: SignalMedium };

/** The rating of the browser's connection, which opens its measurements. */
export function QualityButton({ quality: { rating, loss, jitterMs, roundTripMs } }: { quality: Quality }) {
  const label = t(`softphone.quality.${rating}`);
  const title = t("softphone.quality", { rating: label });
  return (
    <DialogTrigger>
      <Button variant="ghost" icon={ICONS[rating]} aria-label={title} className={styles[rating]}>
        {label}
      </Button>
      <Popover label={title} placement="top start" padded>
        <dl className={styles.measurements}>
          <dt>{t("softphone.quality.loss")}</dt>
          <dd>{t("softphone.percent", { value: loss })}</dd>
          <dt>{t("softphone.quality.jitter")}</dt>
          <dd>{t("softphone.milliseconds", { value: jitterMs })}</dd>
          <dt>{t("softphone.quality.roundTrip")}</dt>
          <dd>{t("softphone.milliseconds", { value: roundTripMs })}</dd>
        </dl>
      </Popover>
    </DialogTrigger>
  );
}
