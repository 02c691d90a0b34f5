import clsx from "clsx";
import { Label, ProgressBar, type ProgressBarProps } from "react-aria-components";
import { t } from "@/i18n";
import styles from "./Loading.module.css";
import type { Styled } from "./types";

export function Spinner({
  size = 16,
  label = t("common.loading"),
  isDecorative,
}: {
  size?: number;
  label?: string;
  isDecorative?: boolean;
}) {
  return (
    <span
      role="progressbar"
      aria-label={label}
      aria-hidden={isDecorative}
      className={styles.spinner}
      style={{ width: size, height: size }}
    />
  );
}

interface SkeletonProps {
  width?: number | string;
  height?: number | string;
  circle?: boolean;
  className?: string;
}

/** A placeholder in the shape of content that is loading. Numbers are pixels. */
export function Skeleton({ width = "100%", circle, height = circle ? width : 12, className }: SkeletonProps) {
  return <span className={clsx(styles.skeleton, circle && styles.circle, className)} style={{ width, height }} />;
}

/** A placeholder for a list whose rows have an avatar and two lines. */
export function SkeletonRows({ count = 5 }: { count?: number }) {
  return (
    <div role="progressbar" aria-label={t("common.loading")}>
      {[...Array(count).keys()].map((row) => (
        <div key={row} className={styles.row}>
          <Skeleton circle width={32} />
          <div className={styles.lines}>
            <Skeleton width={`${35 + ((row * 13) % 25)}%`} />
            <Skeleton width={`${90 - ((row * 17) % 30)}%`} height={10} />
          </div>
        </div>
      ))}
    </div>
  );
}

/** A placeholder for a transcript. */
export function SkeletonMessages() {
  return (
    <div role="progressbar" aria-label={t("common.loading")} className={styles.messages}>
      <Skeleton width="62%" height={56} />
      <Skeleton width="54%" height={56} />
      <Skeleton width="38%" height={36} />
    </div>
  );
}

/** A placeholder for a table, or for labels and their values. `rowHeight` is in pixels. */
export function SkeletonGrid({ rows = 6, columns = 2, rowHeight = 32 }) {
  return (
    <div
      role="progressbar"
      aria-label={t("common.loading")}
      className={styles.grid}
      style={{ gridTemplateColumns: `repeat(${columns}, 1fr)`, gridAutoRows: rowHeight }}
    >
      {[...Array(rows * columns).keys()].map((cell) => (
        <Skeleton key={cell} width={`${45 + ((cell * 13) % 35)}%`} />
      ))}
    </div>
  );
}

/** A progress bar from 0 to `maxValue`, which defaults to 100. */
export function Progress({ label, className, ...props }: Styled<ProgressBarProps> & { label?: string }) {
  return (
    <ProgressBar {...props} className={clsx(styles.progress, className)}>
      {({ percentage, valueText, isIndeterminate }) => (
        <>
          {label && (
            <div className={styles.caption}>
              <Label>{label}</Label>
              {valueText}
            </div>
          )}
          <div className={styles.track}>
            <div
              className={clsx(styles.fill, isIndeterminate && styles.indeterminate)}
              style={{ width: `${isIndeterminate ? 100 : percentage}%` }}
            />
          </div>
        </>
      )}
    </ProgressBar>
  );
}
