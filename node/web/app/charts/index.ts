/** Charts and stat tiles. Import them only from lazily loaded pages, which keeps uPlot out of the first load. */
export { Chart } from "./Chart";
export { GoalMeter, GoalValue, goalLabel, isBelowGoal } from "./Goal";
export { Stat, Stats } from "./Stat";
export type { Band, ChartProps, Series } from "./types";
