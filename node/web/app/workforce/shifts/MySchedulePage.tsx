import type { Schemas } from "@kaiwa/sdk";
import { CalendarPlus, SlidersHorizontal } from "lucide-react";
import { useState } from "react";
import { api, serverNow, unwrap, useSession } from "@/data";
import { browserZone } from "@/data/period";
import { Loaded, SettingsPage, useConfirm } from "@/forms";
import { t } from "@/i18n";
import { Button, Panel, Select, toast } from "@/ui";
import { addDays, startOfDay } from "../calendar";
import { useWeek, WeekPicker } from "../WeekPicker";
import { CalendarDialog } from "./CalendarDialog";
import { zoneName } from "./format";
import { PreferencesDialog } from "./PreferencesDialog";
import {
  type AgentRequest,
  failureText,
  type Shift,
  useChange,
  useMyProfile,
  useMySchedule,
  useRequests,
} from "./queries";
import { RequestList } from "./RequestList";
import styles from "./Shifts.module.css";
import { SwapDialog } from "./SwapDialog";
import { TimeOffDialog } from "./TimeOffDialog";
import { Week } from "./Week";

export function MySchedulePage() {
  const profile = useMyProfile();
  const [isRequesting, setRequesting] = useState(false);
  const request = (
    <Button variant="primary" onPress={() => setRequesting(true)}>
      {t("shifts.timeOff.request")}
    </Button>
  );
  return (
    <SettingsPage wide actions={request}>
      <Loaded query={profile}>{(profile) => <Schedule profile={profile} />}</Loaded>
      {isRequesting && profile.data && (
        <TimeOffDialog zone={profile.data.time_zone} onClose={() => setRequesting(false)} />
      )}
    </SettingsPage>
  );
}

function Schedule({ profile }: { profile: Schemas["MyPreferences"] }) {
  const { agent } = useSession();
  const [chosenZone, setZone] = useState<string>();
  const [dialog, setDialog] = useState<"calendar" | "preferences" | Shift>();
  const zone = chosenZone ?? profile.time_zone;
  const week = useWeek(zone);
  const schedule = useMySchedule({ from_ms: startOfDay(week, zone), until_ms: startOfDay(addDays(week, 7), zone) });
  const requests = useRequests("/v1/workforce/me/requests");
  const { incoming, others } = Object.groupBy(requests.data ?? [], (request) =>
    request.status === "awaiting_colleague" && request.agent !== agent ? "incoming" : "others",
  );
  const zones = [...new Set([profile.time_zone, browserZone()])].map((id) => ({ id, label: zoneName(id) }));
  const close = () => setDialog(undefined);
  const panel = (title: string, requests?: AgentRequest[]) =>
    requests && (
      <Panel title={title}>
        <RequestList
          requests={requests.toSorted((a, b) => b.created_at_ms - a.created_at_ms)}
          zone={zone}
          actions={(request) => <Responses request={request} />}
        />
      </Panel>
    );
  return (
    <>
      {panel(t("shifts.incoming"), incoming)}
      <div className={styles.toolbar}>
        <WeekPicker zone={zone} />
        <div className={styles.buttons}>
          {zones.length > 1 && (
            <Select size="sm" aria-label={t("shifts.timeZone")} items={zones} value={zone} onChange={setZone} />
          )}
          <Button size="sm" icon={SlidersHorizontal} onPress={() => setDialog("preferences")}>
            {t("shifts.preferences")}
          </Button>
          <Button size="sm" icon={CalendarPlus} onPress={() => setDialog("calendar")}>
            {t("shifts.calendar")}
          </Button>
        </div>
      </div>
      <Loaded query={schedule}>
        {(schedule) => <Week week={week} zone={zone} schedule={schedule} onSwap={setDialog} />}
      </Loaded>
      <Loaded query={requests}>{() => panel(t("shifts.myRequests"), others)}</Loaded>
      {dialog === "calendar" && <CalendarDialog onClose={close} />}
      {dialog === "preferences" && <PreferencesDialog profile={profile} onClose={close} />}
      {typeof dialog === "object" && <SwapDialog shift={dialog} zone={zone} onClose={close} />}
    </>
  );
}

type Action = Schemas["AgentRequestAction"];

function actionsOn({ status, change }: AgentRequest, isOwn: boolean): Action[] {
  if (status === "awaiting_colleague") return isOwn ? ["cancel"] : ["decline", "accept"];
  if (status === "pending") return [isOwn ? "cancel" : "decline"];
  return status === "approved" && change.type === "time_off" && change.start_ms > serverNow() ? ["cancel"] : [];
}

function Responses({ request }: { request: AgentRequest }) {
  const [confirmation, confirm] = useConfirm();
  const actions = actionsOn(request, request.agent === useSession().agent);
  const params = { path: { id: request.id } };
  const change = useChange((action: Action) =>
    unwrap(api.POST("/v1/workforce/me/requests/{id}/response", { params, body: { action } })),
  );
  async function respond(action: Action) {
    const question = {
      title: t("shifts.revoke"),
      body: t("shifts.revoke.hint"),
      confirmLabel: t("shifts.action.cancel"),
    };
    if (request.status === "approved" && !(await confirm(question))) return;
    await change.mutateAsync(action).catch((error) => toast.error(failureText(error)));
  }
  return (
    <>
      {actions.map((action) => (
        <Button
          key={action}
          size="sm"
          isPending={change.isPending && change.variables === action}
          onPress={() => respond(action)}
        >
          {t(`shifts.action.${action}`)}
        </Button>
      ))}
      {confirmation}
    </>
  );
}
