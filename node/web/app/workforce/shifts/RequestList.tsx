import { ArrowLeftRight, TreePalm } from "lucide-react";
import type { ReactNode } from "react";
import { useNames } from "@/data";
import { browserZone } from "@/data/period";
import { t } from "@/i18n";
import { Badge, type Tone, usePager } from "@/ui";
import { formatShift, formatTimeOff, zoneName } from "./format";
import type { AgentRequest } from "./queries";
import styles from "./Shifts.module.css";

const TONES: Partial<Record<AgentRequest["status"], Tone>> = {
  awaiting_colleague: "info",
  pending: "warning",
  approved: "success",
  denied: "danger",
  declined: "danger",
};

/** Without a `zone`, it uses that of the request, and names it if it is not the browser's. */
export function RequestSummary({ request, ...props }: { request: AgentRequest; zone?: string }) {
  const zone = props.zone ?? request.time_zone;
  const { agentName } = useNames();
  const { change, note, decision } = request;
  const name = agentName(request.agent);
  return (
    <div className={styles.summary}>
      <strong>{`${name} · ${t(change.type === "swap" ? "shifts.swap.kind" : `shifts.reason.${change.reason}`)}`}</strong>
      {change.type === "swap" ? (
        <>
          <span>
            {t("shifts.swap.takes", { name: agentName(change.colleague), shift: formatShift(change.shift, zone) })}
          </span>
          {change.colleague_shift && (
            <span>{t("shifts.swap.takes", { name, shift: formatShift(change.colleague_shift, zone) })}</span>
          )}
        </>
      ) : (
        <span>{formatTimeOff(change, zone)}</span>
      )}
      {!props.zone && zone !== browserZone() && (
        <span className={styles.muted}>{t("shifts.timesIn", { zone: zoneName(zone) })}</span>
      )}
      {note && <q className={styles.muted}>{note}</q>}
      {decision?.note && <span className={styles.muted}>{t("shifts.decisionNote", { note: decision.note })}</span>}
    </div>
  );
}

interface RequestListProps {
  requests: AgentRequest[];
  zone?: string;
  actions: (request: AgentRequest) => ReactNode;
}

export function RequestList({ requests, zone, actions }: RequestListProps) {
  const { rows, pager } = usePager(requests, 20);
  return (
    <>
      <ul className={styles.requests}>
        {rows.map((request) => (
          <li key={request.id}>
            {request.change.type === "swap" ? <ArrowLeftRight /> : <TreePalm />}
            <RequestSummary request={request} zone={zone} />
            <div className={styles.buttons}>
              <Badge tone={TONES[request.status]}>{t(`shifts.status.${request.status}`)}</Badge>
              {actions(request)}
            </div>
          </li>
        ))}
      </ul>
      {pager}
    </>
  );
}
