import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, keys, queryClient, unwrap } from "@/data";

export type Plan = Schemas["PlanSummary"];
export type PlanKind = Schemas["PlanKind"];
export type Job = Schemas["PlanningJob"];

export const PATHS = {
  forecast: "/v1/workforce/forecasts",
  staffing: "/v1/workforce/staffing-plans",
  schedule: "/v1/workforce/schedules",
  prediction: "/v1/workforce/predictions",
} as const;

/** The prefix of the queries that `refreshSettings` refetches. It is for inputs and lists, which are small. */
export const PLANNING = [...keys.settings, "planning"];
const PLANS = [...PLANNING, "plans"];
const JOBS = [...PLANNING, "jobs"];

export const byId = (id: string) => ({ params: { path: { id } } });
export const isActive = ({ status }: Job) => status === "queued" || status === "running";

export const useSettings = () =>
  useQuery({ queryKey: [...PLANNING, "settings"], queryFn: () => unwrap(api.GET("/v1/workforce/settings")) });

export const useChoices = () =>
  useQuery({ queryKey: [...PLANNING, "choices"], queryFn: () => unwrap(api.GET("/v1/workforce/choices")) }).data;

async function fetchPlans(): Promise<Record<PlanKind, Plan[]>> {
  const list = async (kind: PlanKind) => (await unwrap(api.GET(PATHS[kind]))).items;
  const [forecast, staffing, schedule, prediction] = await Promise.all([
    list("forecast"),
    list("staffing"),
    list("schedule"),
    list("prediction"),
  ]);
  return { forecast, staffing, schedule, prediction };
}

/** Returns the plans of each kind, newest first. */
export const usePlans = () => useQuery({ queryKey: PLANS, queryFn: fetchPlans });

const successes = (jobs: Job[]) => jobs.flatMap(({ id, status }) => (status === "succeeded" ? id : [])).join();

/** Returns the recent jobs, newest first. A job appears to succeed only once its result is among the plans. */
export function useJobs() {
  return useQuery({
    queryKey: JOBS,
    async queryFn() {
      const { items } = await unwrap(api.GET("/v1/workforce/jobs"));
      const known = queryClient.getQueryData<Job[]>(JOBS) ?? [];
      if (successes(items) !== successes(known)) await queryClient.invalidateQueries({ queryKey: PLANS });
      return items;
    },
    refetchInterval: ({ state }) => (state.data?.some(isActive) ? 700 : 30_000),
  });
}

/** Waits for a request that starts a job, and then until the page shows the job. */
export async function startJob(request: Parameters<typeof unwrap<Job>>[0]): Promise<void> {
  await unwrap(request);
  await queryClient.invalidateQueries({ queryKey: JOBS });
}
