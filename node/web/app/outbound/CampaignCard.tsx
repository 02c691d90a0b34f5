import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { Phone } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useOpenConversation } from "@/agent/useOpenConversation";
import { finishWrapUp } from "@/conversation/operations";
import { api, conversationQuery, queryClient, unwrap } from "@/data";
import { locale, t } from "@/i18n";
import { Badge, Banner, Button, Card, formatDateTime, Properties, Property, Select, TextField } from "@/ui";
import { formatPhone } from "@/ui/phone";
import { dialError } from "./errors";
import styles from "./Outbound.module.css";

type Report = Schemas["CallOutcomeReport"];
const OUTCOMES = [
  "reached",
  "not_interested",
  "call_later",
  "no_answer",
  "busy",
  "voicemail",
  "failed",
  "wrong_number",
  "do_not_call",
] as const;

/** Frees the agent for the next call. */
async function leaveWrapUp(conversation: string) {
  const current = await queryClient.fetchQuery({ ...conversationQuery(conversation), staleTime: 0 });
  if (current.phase === "wrap_up") await finishWrapUp(current);
}

/** Preview dialing of one campaign: reserve a contact, call, and record the outcome. */
export function CampaignCard({
  campaign,
  refresh,
}: {
  campaign: Schemas["DialerCampaign"];
  refresh: () => Promise<unknown>;
}) {
  const { name, title, script, paused, contact, call } = campaign;
  const [reservation, setReservation] = useState<Schemas["CallReservation"]>();
  const openConversation = useOpenConversation();
  const { mutate, isPending, error } = useMutation({
    mutationFn: (step: () => Promise<unknown>) => step(),
    onSettled: () => refresh(),
  });
  const params = { path: { campaign: name, entry: contact?.id ?? "" } };
  const next = async () =>
    setReservation(await unwrap(api.POST("/v1/call-campaigns/{campaign}/next", { params, body: {} })));
  const dial = () => unwrap(api.POST("/v1/call-campaigns/{campaign}/contacts/{entry}/call", { params, body: {} }));
  const finish = (body: Report, continues: boolean) =>
    mutate(async () => {
      await unwrap(api.POST("/v1/call-campaigns/{campaign}/contacts/{entry}/outcome", { params, body }));
      if (call) await leaveWrapUp(call.conversation);
      if (continues && !paused) await next();
    });
  const start = !contact && (
    <Button isPending={isPending} onPress={() => mutate(next)}>
      {t("dialer.next")}
    </Button>
  );
  const conversation = call?.conversation ?? contact?.conversation;
  return (
    <Card title={title} action={paused ? <Badge>{t("dialer.paused")}</Badge> : start}>
      {!contact && reservation && !reservation.contact && (
        <Banner tone="info">
          {reservation.next_at_ms
            ? t("dialer.nextAt", { time: formatDateTime(reservation.next_at_ms) })
            : t("dialer.finished")}
        </Banner>
      )}
      {contact && (
        <Preview contact={contact} script={script}>
          {call && (
            <span role="status">
              <Badge tone={call.ended ? "neutral" : "success"}>{t(`dialer.status.${call.status}`)}</Badge>
            </span>
          )}
          {conversation && (
            <Button size="sm" onPress={() => openConversation(conversation)}>
              {t(call ? "dialer.open" : "dialer.lastCall")}
            </Button>
          )}
        </Preview>
      )}
      {contact && !call && (
        <div className={styles.row}>
          <Button variant="primary" icon={Phone} isPending={isPending} isDisabled={paused} onPress={() => mutate(dial)}>
            {t("dialer.call")}
          </Button>
          <Button isDisabled={isPending} onPress={() => finish({ outcome: "skipped" }, true)}>
            {t("dialer.skip")}
          </Button>
          <Button variant="ghost" isDisabled={isPending} onPress={() => finish({}, false)}>
            {t("dialer.stop")}
          </Button>
        </div>
      )}
      {call?.ended && (
        <Outcome key={call.conversation} initial={call.default_outcome} isPending={isPending} onSave={finish} />
      )}
      {error && <Banner tone="danger">{dialError(error)}</Banner>}
    </Card>
  );
}

function localTime(timeZone: string) {
  try {
    return `${new Date().toLocaleTimeString(locale, { timeZone, timeStyle: "short" })} (${timeZone})`;
  } catch {
    // The server's time zone database can be newer than the browser's.
    return timeZone;
  }
}

function Preview({
  contact,
  script,
  children,
}: {
  contact: Schemas["CallListContact"];
  script: string;
  children: ReactNode;
}) {
  const { name, number, time_zone, attempts, outcome, values } = contact;
  return (
    <>
      <div className={styles.row}>
        <h3 className={styles.name}>{name || formatPhone(number)}</h3>
        {children}
      </div>
      <Properties>
        <Property label={t("dialer.number")}>{formatPhone(number)}</Property>
        {time_zone && <Property label={t("dialer.localTime")}>{localTime(time_zone)}</Property>}
        {attempts > 0 && <Property label={t("dialer.attempts")}>{attempts}</Property>}
        {outcome && <Property label={t("dialer.lastOutcome")}>{t(`dialer.outcome.${outcome}`)}</Property>}
        {Object.entries(values).map(([label, value]) => (
          <Property key={label} label={label}>
            {value}
          </Property>
        ))}
      </Properties>
      {script && <p className={styles.script}>{script}</p>}
    </>
  );
}

interface OutcomeProps {
  initial: Schemas["CallOutcome"];
  isPending: boolean;
  onSave: (report: Report, continues: boolean) => void;
}

function Outcome({ initial, isPending, onSave }: OutcomeProps) {
  const [outcome, setOutcome] = useState(initial);
  const [time, setTime] = useState("");
  const report = { outcome, call_at_ms: outcome === "call_later" && time ? new Date(time).getTime() : undefined };
  const items = OUTCOMES.map((id) => ({ id, label: t(`dialer.outcome.${id}`) }));
  return (
    <>
      <Select<typeof outcome>
        label={t("dialer.outcome")}
        items={items}
        value={outcome}
        onChange={setOutcome}
        description={outcome === "do_not_call" ? t("dialer.outcome.do_not_call.hint") : undefined}
      />
      {outcome === "call_later" && (
        <TextField
          type="datetime-local"
          label={t("dialer.callAt")}
          description={t("dialer.callAt.hint")}
          value={time}
          onChange={setTime}
        />
      )}
      <div className={styles.row}>
        <Button variant="primary" isPending={isPending} onPress={() => onSave(report, true)}>
          {t("dialer.saveNext")}
        </Button>
        <Button isDisabled={isPending} onPress={() => onSave(report, false)}>
          {t("dialer.saveStop")}
        </Button>
      </div>
    </>
  );
}
