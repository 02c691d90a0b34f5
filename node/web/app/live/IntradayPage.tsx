import { useQuery } from "@tanstack/react-query";
import { useNavigate, useSearch } from "@tanstack/react-router";
import { CalendarOff, ChevronLeft, ChevronRight } from "lucide-react";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { EmptyState, ErrorState, formatDay, IconButton, Skeleton, TextField } from "@/ui";
import styles from "./Live.module.css";
import { LiveLayout } from "./LiveLayout";
import { Playback } from "./Playback";

/** Returns the local midnight that is `days` after the day of `at`. A day is not always 24 hours long. */
const midnight = (at: number, days = 0) => new Date(at).setHours(24 * days, 0, 0, 0);

/** Formats the local date as `YYYY-MM-DD`. */
const isoDate = (at: number) => new Date(at - new Date(at).getTimezoneOffset() * 60_000).toISOString().slice(0, 10);

export function IntradayPage() {
  const { day } = useSearch({ from: "/app/live/intraday" });
  const navigate = useNavigate({ from: "/live/intraday" });
  const today = midnight(Date.now());
  const from = Date.parse(`${day}T00:00`) || today;
  // A year that is still being typed is before 1970.
  const isInRange = from > 0 && from <= today;
  const { data, error, refetch, isLoading } = useQuery({
    queryKey: ["intraday", from],
    queryFn: () =>
      unwrap(api.GET("/v1/reports/intraday", { params: { query: { from_ms: from, until_ms: midnight(from, 1) } } })),
    enabled: isInRange,
    staleTime: 0,
    refetchInterval: from === today && 60_000,
  });
  const show = (date: string) => date && void navigate({ search: { day: date }, replace: true });
  const step = (days: number) => () => show(isoDate(midnight(from, days)));

  return (
    <LiveLayout tab="intraday">
      <div className={styles.buttons}>
        <IconButton variant="secondary" icon={ChevronLeft} label={t("live.day.previous")} onPress={step(-1)} />
        <TextField type="date" aria-label={t("live.day")} value={day ?? isoDate(from)} onChange={show} />
        <IconButton
          variant="secondary"
          icon={ChevronRight}
          label={t("live.day.next")}
          isDisabled={from >= today}
          onPress={step(1)}
        />
        <span className={styles.muted}>{formatDay(from)}</span>
      </div>
      {data?.longest.length ? (
        <Playback key={from} report={data} from={from} />
      ) : error ? (
        <ErrorState error={error} onRetry={refetch} />
      ) : isLoading ? (
        <Skeleton height={320} />
      ) : (
        <EmptyState icon={CalendarOff} title={t("live.day.empty")} description={t("live.day.empty.hint")} />
      )}
    </LiveLayout>
  );
}
