import { formatDateTime, formatRelative } from "./format";
import { useNow } from "./hooks";

/** A time (Unix milliseconds) relative to now that stays current, with the full date on hover. */
export function RelativeTime({ at, compact, className }: { at: number; compact?: boolean; className?: string }) {
  const now = useNow();
  const date = new Date(at);
  if (Number.isNaN(date.getTime())) return null;
  return (
    <time dateTime={date.toISOString()} title={formatDateTime(at)} className={className}>
      {formatRelative(at, now, compact)}
    </time>
  );
}
