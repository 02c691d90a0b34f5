import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import { BellRing, Monitor, Smartphone } from "lucide-react";
import { useState } from "react";
import { notificationPermission } from "@/agent/alerts";
import { AlertSettings } from "@/agent/NotificationsButton";
import { canPush, enablePush, ownDevice, removeDevice } from "@/agent/push";
import { ApiError, api, errorMessage, nextStep, queryClient, unwrap, useAdministrators } from "@/data";
import { TimeZoneField } from "@/forms/TimeZoneField";
import { locale, t } from "@/i18n";
import {
  Badge,
  Banner,
  Button,
  Card,
  Checkbox,
  ErrorState,
  formatDate,
  PageHeader,
  Select,
  SkeletonRows,
  Switch,
  TextField,
  toast,
  usePageTitle,
} from "@/ui";
import account from "./AccountPage.module.css";
import styles from "./NotificationsPage.module.css";

type Preferences = Schemas["NotificationPreferences"];
type Change = Partial<Pick<Preferences, "events" | "time_zone" | "quiet_hours" | "digest">>;
type Props = { preferences: Preferences; save: (change: Change) => void };

const KEY = ["notification-preferences"];
const CHANNELS = ["app", "push", "email"] as const;
const FREQUENCIES = ["off", "hourly", "daily"] as const;
const weekday = new Intl.DateTimeFormat(locale, { weekday: "short" });
/** The days' names, from Monday. */
const DAYS = Array.from({ length: 7 }, (_, day) => weekday.format(new Date(2024, 0, 1 + day)));

const refetch = () => queryClient.invalidateQueries({ queryKey: KEY });

/** A time of day, in minutes after midnight. It is saved when the field is left, because typing passes other times. */
function TimeField({ label, minute, onChange }: { label: string; minute: number; onChange: (minute: number) => void }) {
  const [typed, setTyped] = useState<string>();
  const saved = [Math.floor(minute / 60), minute % 60].map((part) => String(part).padStart(2, "0")).join(":");
  function commit() {
    if (typed && typed !== saved) onChange(Number(typed.slice(0, 2)) * 60 + Number(typed.slice(3, 5)));
    setTyped(undefined);
  }
  return <TextField type="time" label={label} value={typed ?? saved} onChange={setTyped} onBlur={commit} />;
}

function Events({ preferences: { events, email, can_send_email, is_email_allowed }, save }: Props) {
  const obstacle = is_email_allowed ? (email ? "noSender" : "noAddress") : "emailOff";
  const names = useAdministrators();
  return (
    <Card title={t("account.notify.events")} description={t("account.notify.eventsHint")}>
      {!can_send_email && (
        <Banner tone="warning">{t(`account.notify.${obstacle}`, { names, next: nextStep() })}</Banner>
      )}
      <table aria-label={t("account.notify.events")} className={styles.events}>
        <thead>
          <tr>
            <th scope="col">
              <span className="sr-only">{t("account.notify.event")}</span>
            </th>
            {CHANNELS.map((channel) => (
              <th key={channel} scope="col">
                {t(`account.notify.channel.${channel}`)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {events.map((choice) => {
            const event = t(`account.notify.event.${choice.event}`);
            return (
              <tr key={choice.event}>
                <th scope="row">{event}</th>
                {CHANNELS.map((channel) => (
                  <td key={channel}>
                    <Checkbox
                      aria-label={t("account.notify.choice", {
                        event,
                        channel: t(`account.notify.channel.${channel}`),
                      })}
                      isSelected={choice[channel]}
                      onChange={(isOn) => save({ events: [{ ...choice, [channel]: isOn }] })}
                    />
                  </td>
                ))}
              </tr>
            );
          })}
        </tbody>
      </table>
    </Card>
  );
}

function Devices({ preferences: { devices } }: Pick<Props, "preferences">) {
  const enable = useMutation({ mutationFn: enablePush, onSettled: refetch });
  const remove = useMutation({
    mutationFn: removeDevice,
    onError: (error) => toast.error(errorMessage(error)),
    onSettled: refetch,
  });
  const own = ownDevice();
  const isOn = devices.some(({ id }) => id === own);
  const isBlocked = notificationPermission() === "denied";
  return (
    <Card title={t("account.notify.devices")} description={t("account.notify.devicesHint")}>
      {devices.length > 0 && (
        <ul className={account.rows}>
          {devices.map(({ id, name, added_at_ms }) => (
            <li key={id}>
              {/Android|iOS/.test(name) ? <Smartphone size={18} /> : <Monitor size={18} />}
              <div>
                {name} {id === own && <Badge tone="success">{t("account.thisDevice")}</Badge>}
                <p className={account.detail}>{t("account.notify.added", { date: formatDate(added_at_ms) })}</p>
              </div>
              <Button
                size="sm"
                aria-label={t("account.notify.removeDevice", { name })}
                isPending={remove.isPending && remove.variables === id}
                onPress={() => remove.mutate(id)}
              >
                {t("account.notify.remove")}
              </Button>
            </li>
          ))}
        </ul>
      )}
      {!canPush ? (
        <Banner tone="neutral">{t("account.notify.unsupported")}</Banner>
      ) : isBlocked ? (
        <Banner tone="warning">{t("agent.alerts.blocked")}</Banner>
      ) : (
        !isOn && (
          <div className={account.buttons}>
            <Button variant="primary" icon={BellRing} isPending={enable.isPending} onPress={() => enable.mutate()}>
              {t("account.notify.enable")}
            </Button>
          </div>
        )
      )}
      {enable.error && (
        <Banner tone="danger">
          {enable.error instanceof ApiError ? errorMessage(enable.error) : t("account.notify.enableFailed")}
        </Banner>
      )}
    </Card>
  );
}

function Schedule({ preferences: { quiet_hours: quiet, digest, time_zone }, save }: Props) {
  // A click can save a time, by leaving its field, and change something else before the next render.
  const latest = () => queryClient.getQueryData<Preferences>(KEY);
  const setQuiet = (change: Partial<typeof quiet>) =>
    save({ quiet_hours: { ...quiet, ...latest()?.quiet_hours, ...change } });
  const setDigest = (change: Partial<typeof digest>) => save({ digest: { ...digest, ...latest()?.digest, ...change } });
  return (
    <Card title={t("account.notify.schedule")}>
      <Switch
        isSelected={quiet.enabled}
        description={t("account.notify.quietHint")}
        onChange={(enabled) => setQuiet({ enabled })}
      >
        {t("account.notify.quiet")}
      </Switch>
      {quiet.enabled && (
        <>
          <div className={styles.pair}>
            <TimeField
              label={t("account.notify.from")}
              minute={quiet.start_minute}
              onChange={(start_minute) => setQuiet({ start_minute })}
            />
            <TimeField
              label={t("account.notify.until")}
              minute={quiet.end_minute}
              onChange={(end_minute) => setQuiet({ end_minute })}
            />
          </div>
          <fieldset className={styles.days}>
            <legend>{t("account.notify.days")}</legend>
            {DAYS.map((name, day) => (
              <Checkbox
                key={name}
                isSelected={quiet.days.includes(day)}
                // Something must end the quiet time.
                isDisabled={quiet.days.length === 6 && !quiet.days.includes(day)}
                onChange={(isOn) =>
                  setQuiet({ days: isOn ? [...quiet.days, day] : quiet.days.filter((other) => other !== day) })
                }
              >
                {name}
              </Checkbox>
            ))}
          </fieldset>
        </>
      )}
      <div className={styles.pair}>
        <Select
          label={t("account.notify.digest")}
          items={FREQUENCIES.map((id) => ({ id, label: t(`account.notify.digest.${id}`) }))}
          value={digest.frequency}
          onChange={(frequency) => setDigest({ frequency })}
        />
        {digest.frequency === "daily" && (
          <TimeField
            label={t("account.notify.digestTime")}
            minute={digest.minute}
            onChange={(minute) => setDigest({ minute })}
          />
        )}
      </div>
      <div className={styles.pair}>
        <TimeZoneField
          label={t("account.notify.timeZone")}
          value={time_zone}
          onChange={(zone) => zone && save({ time_zone: zone })}
        />
      </div>
    </Card>
  );
}

/** What the user is notified of in the application, by push and by email. Each change is saved at once. */
export function NotificationsPage() {
  usePageTitle(t("agent.notice.title"));
  const { data: preferences, error } = useQuery({
    queryKey: KEY,
    queryFn: () => unwrap(api.GET("/v1/me/notification-preferences")),
    staleTime: 0,
  });
  const update = useMutation({
    // Requests run in order, so the last change wins.
    scope: { id: "notification-preferences" },
    mutationKey: KEY,
    mutationFn: (body: Change) => unwrap(api.PATCH("/v1/me/notification-preferences", { body })),
    onError: (failure) => toast.error(t("account.notify.notSaved"), { description: errorMessage(failure) }),
    onSettled: () => void (queryClient.isMutating({ mutationKey: KEY }) === 1 && refetch()),
  });
  function save(change: Change) {
    void queryClient.cancelQueries({ queryKey: KEY }, { revert: false });
    queryClient.setQueryData<Preferences>(KEY, (old) => {
      const events = old?.events.map((choice) => change.events?.find(({ event }) => event === choice.event) ?? choice);
      return old && { ...old, ...change, events: events ?? [] };
    });
    update.mutate(change);
  }
  const status = update.isPending ? t("account.notify.saving") : update.isSuccess && t("account.notify.saved");
  return (
    <>
      <PageHeader title={t("agent.notice.title")}>
        <span role="status" className={account.detail}>
          {status}
        </span>
      </PageHeader>
      <div className={account.page}>
        {preferences ? (
          <>
            <Card title={t("account.notify.browser")} description={t("account.notify.browserHint")}>
              <AlertSettings className={styles.alerts} />
            </Card>
            <Devices preferences={preferences} />
            <Events preferences={preferences} save={save} />
            <Schedule preferences={preferences} save={save} />
          </>
        ) : error ? (
          <ErrorState error={error} onRetry={refetch} />
        ) : (
          <SkeletonRows count={6} />
        )}
      </div>
    </>
  );
}
