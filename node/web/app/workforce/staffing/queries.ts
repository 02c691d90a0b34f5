import type { Schemas } from "@kaiwa/sdk";
import { queryOptions, skipToken } from "@tanstack/react-query";
import { api, unwrap } from "@/data";
import { sum } from "../plans/format";
import { byId } from "../plans/queries";

export type Staffing = Schemas["StaffingPlanView"];

export const staffingQuery = (id: string | undefined) =>
  queryOptions({
    queryKey: ["staffing-plan", id],
    queryFn: id ? () => unwrap(api.GET("/v1/workforce/staffing-plans/{id}", byId(id))) : skipToken,
    staleTime: Infinity,
  });

/** Returns the agents to schedule in each interval. */
export const toSchedule = ({ plan }: Staffing) => plan.intervals.map(({ with_shrinkage }) => with_shrinkage);
export const agentHours = (view: Staffing, agents = toSchedule(view)) =>
  (sum(agents) * view.plan.interval_minutes) / 60;
export const peak = (agents: number[]) => Math.max(0, ...agents);
