import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { channelLabel, formatDuration, formatNumber } from "@/ui";

type Maybe<Value> = Value | null | undefined;

export interface SeriesKey {
  queue: string;
  channel: string;
}

export const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
export const formatCount = (value: number) => formatNumber(Math.round(value));
export const formatDecimal = (value: number) => formatNumber(value, { maximumFractionDigits: 1 });
export const formatHours = (hours: number) =>
  t("planning.hours", { hours: formatNumber(hours, { maximumFractionDigits: hours < 100 ? 2 : 0 }) });
export const formatSeconds = (seconds: Maybe<number>) => (seconds == null ? "–" : formatDuration(seconds * 1000));

export const formatPercent = (ratio: Maybe<number>) =>
  ratio == null ? "–" : formatNumber(ratio, { style: "percent", maximumFractionDigits: 1 });

/** Formats 0.2 as "+20%". */
export const formatChange = (ratio: Maybe<number>) =>
  ratio == null ? "–" : formatNumber(ratio, { style: "percent", maximumFractionDigits: 1, signDisplay: "exceptZero" });

/** Formats as "80% – 90%", which stays on one line. */
export const formatBounds = ({ low, high }: Schemas["RateEstimate"]) =>
  `${formatPercent(low)}\u00a0–\u2060\u00a0${formatPercent(high)}`;

export const seriesId = ({ queue, channel }: SeriesKey) => `${channel}:${queue}`;
export const seriesName = ({ queue, channel }: SeriesKey) => `${queue} · ${channelLabel(channel)}`;
export const findSeries = <Item extends SeriesKey>(items: Item[] | undefined, key: SeriesKey) =>
  items?.find((item) => seriesId(item) === seriesId(key));
