import { formatDate, formatDateTime, formatRelative } from "./format";
import { useNow } from "./hooks";
import { usePrintJob } from "./print";

/** A time (Unix milliseconds) relative to now that stays current, with the full date on hover and on paper. */
export function RelativeTime({ at, compact, className }: { at: number; compact?: boolean; className?: string }) {
  const now = useNow();
  const isPrinting = usePrintJob(Boolean);
  const date = new Date(at);
  if (Number.isNaN(date.getTime())) return null;
  return (
    <time dateTime={date.toISOString()} title={formatDateTime(at)} className={className}>
      {isPrinting ? (compact ? formatDate : formatDateTime)(at) : formatRelative(at, now, compact)}
    </time>
  );
}
