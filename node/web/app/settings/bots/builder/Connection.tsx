import { BaseEdge, type Edge, type EdgeProps, getSmoothStepPath } from "@xyflow/react";
import type { Run } from "../flow/lanes";

export type ConnectionEdge = Edge<{ runs: Run[] }, "connection">;

const RADIUS = 8;

/** Returns the SVG commands that go down to a run and along it, with rounded corners. */
function along({ from, to, y }: Run): string {
  const dy = Math.min(RADIUS, Math.abs(to - from) / 2);
  const dx = Math.sign(to - from) * dy;
  return `V${y - dy} q0 ${dy} ${dx} ${dy} H${to - dx} q${dx} 0 ${dx} ${dy}`;
}

/** A line with right angles. */
export function Connection({ sourceX, sourceY, targetX, targetY, data, markerEnd }: EdgeProps<ConnectionEdge>) {
  const path = data?.runs.length
    ? `M${sourceX} ${sourceY} ${data.runs.map(along).join(" ")} V${targetY}`
    : getSmoothStepPath({ sourceX, sourceY, targetX, targetY, offset: 10, stepPosition: 0.9, borderRadius: RADIUS })[0];
  return <BaseEdge path={path} markerEnd={markerEnd} />;
}
