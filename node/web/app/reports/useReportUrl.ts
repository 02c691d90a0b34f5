import { useNavigate } from "@tanstack/react-router";
import { browserZone, datesOf, isTimeZone, PERIODS } from "@/data/period";
import { usePageLocation } from "@/navigation/location";
import { COMPARISONS, dimensionsOf, INTERVALS, LISTS, oneOf, RANKINGS, REPORTS, type ReportQuery } from "./model";

/** New values of URL parameters. `undefined` removes one. */
type Changes = Record<string, string | number | undefined>;

/** Reads and changes the state of a report page, all of which is in its URL. */
export function useReportUrl() {
  const { base, search } = usePageLocation();
  const navigate = useNavigate();
  const page = base.split("/").at(-1) ?? "";
  const [report, ranking] = [oneOf(REPORTS, page) ?? "overview", RANKINGS[page]] as const;
  const [from, to, zone] = [search.get("from"), search.get("to"), search.get("time_zone")];
  const timeZone = zone && isTimeZone(zone) ? zone : browserZone();
  const preset = oneOf(PERIODS, search.get("period")) ?? (base.endsWith("/topics") ? "7d" : "30d");
  const query: ReportQuery = {
    report,
    ...(from && to ? { from, to } : datesOf(preset, timeZone)),
    time_zone: timeZone,
    compare: oneOf(COMPARISONS, search.get("compare")),
    interval: oneOf(INTERVALS, search.get("interval")),
    by: ranking ?? oneOf(dimensionsOf(report), search.get("by")),
  };
  for (const dimension of dimensionsOf(report)) {
    query[dimension] = search.get(dimension) ?? undefined;
    const list = LISTS[dimension];
    if (list && report !== "workload") query[list] = search.get(list) ?? undefined;
  }

  function href(changes: Changes): string {
    const next = new URLSearchParams(search);
    for (const [name, value] of Object.entries(changes)) {
      // One value of a dimension replaces a list of them.
      const list = LISTS[name];
      if (list && !(list in changes)) next.delete(list);
      if (value === undefined) next.delete(name);
      else next.set(name, String(value));
    }
    return next.size ? `${base}?${next}` : base;
  }
  const go = (changes: Changes) => void navigate({ href: href(changes) });
  return { report, ranking, query, search, timeZone, period: from && to ? ("custom" as const) : preset, href, go };
}

/** Encodes the parameters that have a value. */
export function toSearch(params: object): URLSearchParams {
  return new URLSearchParams(Object.entries(params).filter(([, value]) => value != null));
}
