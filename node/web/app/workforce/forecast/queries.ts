import type { Schemas } from "@kaiwa/sdk";
import { skipToken, useQuery } from "@tanstack/react-query";
import { api, queryClient, unwrap } from "@/data";
import type { SeriesKey } from "../plans/format";
import { byId, PLANNING } from "../plans/queries";

const FORECAST = "/v1/workforce/forecasts/{id}";
const ADJUSTMENTS = [...PLANNING, "adjustments"];
const ACTUALS_REFRESH_MS = 60_000;

export const useForecast = (id: string | undefined) =>
  useQuery({ queryKey: ["forecast", id], queryFn: id ? () => unwrap(api.GET(FORECAST, byId(id))) : skipToken });

export function useIntervals(id: string, from: string, to: string, { queue, channel }: SeriesKey) {
  const params = { path: { id }, query: { from, to, queue, channel } };
  return useQuery({
    queryKey: [...PLANNING, "intervals", params],
    queryFn: async () => (await unwrap(api.GET(`${FORECAST}/intervals`, { params }))).series[0] ?? null,
    refetchInterval: ACTUALS_REFRESH_MS,
  });
}

export const useAccuracy = (id: string) =>
  useQuery({
    queryKey: [...PLANNING, "accuracy", id],
    queryFn: async () => (await unwrap(api.GET(`${FORECAST}/accuracy`, byId(id)))).series,
  });

export const useReforecasts = (id: string) =>
  useQuery({
    queryKey: [...PLANNING, "intraday", id],
    queryFn: async () => (await unwrap(api.GET(`${FORECAST}/intraday`, byId(id)))).series,
    refetchInterval: ACTUALS_REFRESH_MS,
  });

export const useHistory = (from: string, to: string) =>
  useQuery({
    queryKey: [...PLANNING, "history", from, to],
    queryFn: async () => (await unwrap(api.GET("/v1/workforce/history", { params: { query: { from, to } } }))).series,
  });

export const useImports = () =>
  useQuery({
    queryKey: [...PLANNING, "imports"],
    queryFn: async () => (await unwrap(api.GET("/v1/workforce/history/import"))).series,
  });

export type Adjustment = Schemas["ForecastAdjustment"];
type Adjustments = Schemas["ForecastAdjustments"];

const fetchAdjustments = () => unwrap(api.GET("/v1/workforce/adjustments"));
export const useAdjustments = () => useQuery({ queryKey: ADJUSTMENTS, queryFn: fetchAdjustments });

/** Applies a change to the latest adjustments, which keeps those that other planners have added. */
export async function changeAdjustments(change: (latest: Adjustments) => Partial<Adjustments>): Promise<void> {
  const latest = await fetchAdjustments();
  await unwrap(api.PUT("/v1/workforce/adjustments", { body: { ...latest, ...change(latest) } }));
  await queryClient.invalidateQueries({ queryKey: ADJUSTMENTS });
}
