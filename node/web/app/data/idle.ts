// Reports the user's activity, which alone keeps their session within the workspace's idle timeout.

import { every } from "@kaiwa/sdk";
import { useAgentState } from "./agent";
import { api } from "./client";
import { getSession } from "./user";

const REPORT_AFTER_MS = 60_000;
/** Applies while no timeout is known. An administrator may have just set one, and the shortest is 10 minutes. */
const UNLIMITED_REPORT_AFTER_MS = 5 * 60_000;
const INPUT_EVENTS = ["keydown", "pointerdown", "pointermove", "wheel"];

const isInCall = () =>
  Object.values(useAgentState.getState().active).some(
    ({ channel, phase, epoch, attributes }) =>
      phase === "assigned" && (channel === "voice" || (epoch != null && attributes?.["staff.in_call"] === epoch)),
  );

/** Starts reporting input and calls. Call it once, after the session is loaded. */
export function reportActivity(): void {
  if (!getSession().csrf_token) return;
  let reportedAt = getSession().has_idle_timeout ? 0 : Date.now();
  function report() {
    const afterMs = getSession().has_idle_timeout ? REPORT_AFTER_MS : UNLIMITED_REPORT_AFTER_MS;
    if (Math.abs(Date.now() - reportedAt) < afterMs) return;
    reportedAt = Date.now();
    api.POST("/v1/session/activity", { body: {} }).catch((error) => console.warn("failed to report activity", error));
  }
  for (const name of INPUT_EVENTS) addEventListener(name, report, { capture: true, passive: true });
  every(REPORT_AFTER_MS, () => isInCall() && report());
}
