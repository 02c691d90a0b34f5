import type { ReactNode } from "react";
import { Advanced, FieldRow, Hint, isRecord, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Banner, Card } from "@/ui";
import type { Policy, Queue } from "../policy";
import { QUEUE } from "../policy/definitions";
import { controlsOf } from "../policy/setting";

interface QueueProps {
  form: Scope<Policy>;
  id: string;
}

/** Sets a queue's hours. The API's default would reject customers after hours, so the first schedule keeps them waiting. */
export function withCalendar(queue: Queue, calendar: string | undefined): Queue {
  // Without hours the queue never closes, and the server warns about any choice but the default.
  if (!calendar && queue.when_closed === "wait") return { ...queue, calendar, when_closed: "reject" };
  const wouldReject = calendar && !queue.calendar && queue.when_closed === "reject";
  return { ...queue, calendar, when_closed: wouldReject ? "wait" : queue.when_closed };
}

const sendsMessage = (choice: unknown) => isRecord(choice) && "offline" in choice;

/** What a queue does outside its business hours. */
export function AfterHoursFields({ form, id }: QueueProps) {
  const queue = form.value.queues[id];
  const control = controlsOf(QUEUE, form.at("queues").at(id), form.value);
  return (
    <>
      {control("when_closed")}
      {queue?.when_closed === "reject" && <Banner tone="warning">{t("policy.rejectsAfterHours")}</Banner>}
      {sendsMessage(queue?.when_closed) && control("close_when_offline")}
      <Advanced title={t("policy.field.at_closing")}>{control("at_closing")}</Advanced>
    </>
  );
}

/** All settings of a queue. `children` follow the first card. */
export function QueueFields({ form, id, children }: QueueProps & { children?: ReactNode }) {
  const scope = form.at("queues").at(id);
  const queue = scope.value;
  const control = controlsOf(QUEUE, scope, form.value);
  const calendar = { ...scope.at("calendar"), set: (id?: string) => scope.set(withCalendar(queue, id)) };
  return (
    <>
      <Card>
        {control("name")}
        {control("greeting")}
        <FieldRow>
          {control("sla_threshold_ms")}
          {control("service_level_goal_percent")}
        </FieldRow>
      </Card>
      {children}
      <Card title={t("policy.queue.assignment")}>
        <FieldRow>
          {control("assignment_method")}
          {control("order")}
        </FieldRow>
        {control("auto_accept")}
        {control("pick_only")}
        {control("requires_disposition")}
      </Card>
      <Card title={t("policy.queue.availability")}>
        {QUEUE.calendar.render(calendar as Scope<unknown>, form.value)}
        {queue.calendar && <AfterHoursFields form={form} id={id} />}
      </Card>
      <Advanced title={t("policy.queue.ringing")}>
        <FieldRow>
          {control("offer_timeout_ms")}
          {control("parallel_offers")}
        </FieldRow>
        <FieldRow>
          {control("reoffer_delay_ms")}
          {control("auto_away_after_timeouts")}
        </FieldRow>
        {control("wrap_up")}
      </Advanced>
      <Advanced title={t("policy.queue.limits")}>
        <FieldRow>
          {control("length_max")}
          {control("wait_max_ms")}
        </FieldRow>
        {control("when_full")}
        {sendsMessage(queue.when_full) && control("close_when_offline")}
      </Advanced>
      <Advanced title={t("policy.queue.overflow")}>
        {control("escalations")}
        {control("relaxations")}
        {control("rings")}
      </Advanced>
      <Advanced title={t("policy.queue.inactivity")}>
        {control("no_reply")}
        <FieldRow>
          {control("absent_assignee")}
          {control("return_when_full")}
        </FieldRow>
        <FieldRow>
          {control("idle_pause_ms")}
          {control("silent_abandon_ms")}
        </FieldRow>
        <FieldRow>
          {control("abandon_hold_ms")}
          {control("reopen_window_ms")}
        </FieldRow>
      </Advanced>
      <Advanced>
        <FieldRow>
          {control("handoff_queue")}
          {control("short_abandon_ms")}
        </FieldRow>
        <Hint>{t("policy.queue.terms")}</Hint>
        {control("cross_queue")}
      </Advanced>
    </>
  );
}
