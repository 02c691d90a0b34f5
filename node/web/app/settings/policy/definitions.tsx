/** Every setting of the policy. The `satisfies` clauses fail to compile when the API gains one that has no control. */

import { TimeZoneField } from "@/forms/TimeZoneField";
import { choice, list, optional, payload, perPriority, record } from "./composite";
import type { Classification, Policy, Queue } from "./model";
import {
  agent,
  attribute,
  count,
  decimal,
  duration,
  flag,
  percent,
  priority,
  queues,
  reference,
  type Setting,
  setting,
  text,
} from "./setting";

const MINUTE = 60_000;
const DAY = 1440 * MINUTE;

const skills = (name: "required" | "preferred") =>
  list(record(name, { skill: reference("skill", "skills"), level: count("level", { min: 1, max: 10 }) }), {
    add: name,
    initial: { level: 1 },
  });
const message = payload(record("message", { text: text("message", { multiline: true, isRequired: true }) }), {
  text: "",
});
const otherQueue = payload(reference("queue", "queues"), "");
const time = (initial: number) => payload(duration("time"), initial);
const length = payload(count("length"), 10);

export const DEFAULT_GOAL_PERCENT = 80;

/** The server's defaults. A new queue starts with them, because nested controls edit stored values. */
export const QUEUE_DEFAULTS: Queue = {
  name: "",
  order: { linear_aging: { step_ms: MINUTE } },
  offer_timeout_ms: 20_000,
  reoffer_delay_ms: MINUTE,
  auto_away_after_timeouts: 3,
  abandon_hold_ms: MINUTE,
  short_abandon_ms: 5000,
  reopen_window_ms: DAY,
  sla_threshold_ms: 30_000,
  return_when_full: { wait_for_assignee_ms: 30_000 },
  when_closed: "reject",
  cross_queue: { weight: 1, rank: 0, ratio: 1, cost: 1 },
};

export const QUEUE = {
  name: text("name", { isRequired: true }),
  greeting: text("greeting", { multiline: true }),
  sla_threshold_ms: duration("sla_threshold_ms"),
  service_level_goal_percent: percent("service_level_goal_percent", DEFAULT_GOAL_PERCENT),
  calendar: reference("calendar", "calendars", "policy.alwaysOpen"),
  when_closed: choice("when_closed", { wait: null, offline: message, move_queue: otherQueue, reject: null }),
  at_closing: record("at_closing", {
    // biome-ignore lint/suspicious/noThenProperty: the API names the field.
    then: choice("closing", { serve: null, snooze: null, move_queue: otherQueue }),
    text: text("closing_text", { multiline: true }),
  }),
  close_when_offline: flag("close_when_offline"),
  assignment_method: choice("assignment_method", {
    longest_idle: null,
    round_robin: null,
    least_loaded: null,
    fewest_handled_today: null,
    most_skilled: null,
    least_skilled: null,
    fixed_order: null,
    weighted_random: null,
    least_slowdown: null,
  }),
  order: choice("order", {
    linear_aging: payload(record("order", { step_ms: duration("step_ms") }), { step_ms: MINUTE }),
    strict_priority: null,
    nearest_sla_breach: null,
    earliest_deadline: payload(record("order", { targets_ms: perPriority("targets_ms") }), {
      targets_ms: Array(10).fill(0),
    }),
    accumulating_priority: payload(record("order", { rates: perPriority("rates") }), {
      rates: [1, 1, 1, 1, 2, 2, 2, 4, 4, 8],
    }),
  }),
  auto_accept: flag("auto_accept"),
  pick_only: flag("pick_only"),
  requires_disposition: flag("requires_disposition"),
  offer_timeout_ms: duration("offer_timeout_ms"),
  parallel_offers: count("parallel_offers", { min: 1, max: 8 }),
  reoffer_delay_ms: duration("reoffer_delay_ms"),
  auto_away_after_timeouts: count("auto_away_after_timeouts", { max: 255, zero: "never" }),
  wrap_up: choice("wrap_up", {
    none: null,
    timed: payload(record("wrap_up", { length_ms: duration("time"), extension_max_ms: duration("extension_max_ms") }), {
      length_ms: MINUTE,
      extension_max_ms: MINUTE,
    }),
    manual: payload(record("wrap_up", { longest_ms: duration("longest_ms") }), { longest_ms: 10 * MINUTE }),
  }),
  length_max: count("length_max", { zero: "noLimit" }),
  wait_max_ms: duration("wait_max_ms", "noLimit"),
  when_full: choice("when_full", { reject: null, offline: message }),
  escalations: list(
    record("escalations", {
      when: choice("trigger", { waited_ms: time(5 * MINUTE), longer_than: length }),
      action: choice("action", {
        raise_priority: payload(priority("priority"), 7),
        move_queue: otherQueue,
        reclassify: payload(record("action", { required: skills("required"), preferred: skills("preferred") }), {}),
        close: message,
      }),
    }),
    {
      add: "escalation",
      initial: { when: { waited_ms: 5 * MINUTE }, action: { raise_priority: 7 } },
      max: 8,
      isOrdered: true,
    },
  ),
  relaxations: list(
    record("relaxations", {
      after_ms: duration("after_waiting"),
      skill: reference("skill", "skills", "policy.allSkills"),
      change: choice("change", { prefer: null, lower_by: payload(count("levels", { min: 1, max: 9 }), 1), drop: null }),
    }),
    { add: "relaxation", initial: { after_ms: 2 * MINUTE, change: "prefer" }, max: 8, isOrdered: true },
  ),
  rings: list(
    record("rings", {
      opens: choice("opens", {
        after_ms: time(MINUTE),
        while: payload(
          choice("overload", {
            length_above: length,
            longest_wait_above_ms: time(5 * MINUTE),
            estimated_wait_above_ms: time(5 * MINUTE),
            service_level_below: payload(count("percent", { min: 1, max: 100 }), 80),
          }),
          { length_above: 10 },
        ),
      }),
    }),
    { add: "ring", initial: { opens: { after_ms: MINUTE } }, max: 7, isOrdered: true },
  ),
  no_reply: optional(record("no_reply", { after_ms: duration("reply_within"), exclude_ms: duration("exclude_ms") }), {
    after_ms: 3 * MINUTE,
    exclude_ms: 5 * MINUTE,
  }),
  absent_assignee: choice("absent_assignee", { keep: null, requeue_on_reply: null, requeue_after_ms: time(DAY) }),
  return_when_full: choice("return_when_full", {
    wait_for_assignee_ms: time(30_000),
    any_agent: null,
    stay_paused: null,
  }),
  idle_pause_ms: duration("idle_pause_ms", "never"),
  silent_abandon_ms: duration("silent_abandon_ms", "never"),
  abandon_hold_ms: duration("abandon_hold_ms"),
  reopen_window_ms: duration("reopen_window_ms"),
  short_abandon_ms: duration("short_abandon_ms"),
  handoff_queue: reference("handoff_queue", "queues", "policy.thisQueue"),
  cross_queue: record("cross_queue", {
    rank: count("rank", { max: 255 }),
    weight: count("weight", { min: 1 }),
    ratio: count("ratio"),
    cost: count("cost", { min: 1 }),
  }),
} satisfies Record<keyof Queue, Setting>;

const value = payload(attribute("value"), "");
const values = payload(list(attribute("value"), { add: "value", initial: "" }), [""]);
const limit = payload(decimal("value"), 0);

export const CLASSIFICATION_DEFAULTS = { priority: 5 };

export const CLASSIFICATION = {
  queues: queues("queues"),
  priority: priority("priority"),
  required: skills("required"),
  preferred: skills("preferred"),
  preferred_agent: optional(record("preferred_agent", { agent: agent("agent"), wait_ms: duration("reserve_for") }), {
    wait_ms: 20_000,
  }),
  selectors: list(
    record("selectors", {
      attribute: text("attribute", { isRequired: true }),
      test: choice("test", {
        equals: value,
        not_equals: value,
        in: values,
        not_in: values,
        at_least: limit,
        above: limit,
        at_most: limit,
        below: limit,
      }),
    }),
    { add: "selector", initial: { attribute: "", test: { equals: "" } } },
  ),
} satisfies Record<keyof Classification, Setting>;

export const ROUTING = {
  time_zone: setting<string>(
    "time_zone",
    (props) => <TimeZoneField {...props} />,
    (zone) => zone || "UTC",
  ),
  cross_queue: choice("cross_queue", {
    priority_then_age: null,
    longest_wait: null,
    earliest_deadline: null,
    strict_rank: null,
    weighted: null,
    fixed_queue_ratio: null,
    generalized_cmu: null,
  }),
  open_per_channel: count("open_per_channel", { min: 1, max: 65_535 }),
  fcr_window_ms: duration("fcr_window_ms", "week"),
  batch_max: count("batch_max", { max: 64, zero: "off" }),
  evict_after_ms: duration("evict_after_ms", "minute"),
} satisfies Record<keyof Policy["routing"], Setting>;
