import { Trash2 } from "lucide-react";
import type { ComponentProps, ReactNode } from "react";
import { ChoiceField, ChoicesField, type ControlProps, NumberField, type OneProps } from "@/forms";
import { t } from "@/i18n";
import { channelLabel, IconButton, Select, TextField } from "@/ui";
import { daysFrom, formatWeekday, fromClock, toClock } from "../calendar";
import styles from "./Plans.module.css";
import { useChoices } from "./queries";

const CHANNELS = ["web_chat", "voice", "email", "whatsapp", "sms", "line", "messenger", "instagram", "telegram"];
const A_MONDAY = "2024-01-01";

export const WEEKDAYS = daysFrom(A_MONDAY).map((day, index) => ({ id: String(index + 1), label: formatWeekday(day) }));
export const named = (names: readonly string[] = []) => names.map((id) => ({ id, label: id }));

type NumberProps = ComponentProps<typeof NumberField>;

/** Edits a fraction as a percentage. */
export function PercentField({ value, onChange, ...props }: NumberProps) {
  const percent = value && Number((value * 100).toPrecision(12));
  return (
    <NumberField step="any" min={0} {...props} value={percent} onChange={(next) => onChange(next && next / 100)} />
  );
}

/** Edits minutes as hours. */
export function HoursField({ value, onChange, ...props }: NumberProps) {
  return (
    <NumberField
      isRequired
      step="any"
      min={0}
      {...props}
      value={value && value / 60}
      onChange={(next) => onChange(next && Math.round(next * 60))}
    />
  );
}

/** Edits minutes after midnight. */
export function ClockField({ value, onChange, ...props }: ControlProps<number> & { isRequired?: boolean }) {
  return (
    <TextField
      type="time"
      {...props}
      value={value == null ? "" : toClock(value)}
      onChange={(clock) => onChange(clock ? fromClock(clock) : undefined)}
    />
  );
}

/** Edits weekdays from 1 (Monday) to 7. */
export function WeekdaysField({ value, onChange, ...props }: ControlProps<number[], number[]>) {
  return (
    <ChoicesField
      {...props}
      items={WEEKDAYS}
      value={value?.map(String)}
      onChange={(ids) => onChange(ids.toSorted().map(Number))}
    />
  );
}

/** Chooses whether a break is paid. */
export function PayField({ value, onChange, isDisabled }: Omit<ControlProps<boolean, boolean>, "label">) {
  const items = (["paid", "unpaid"] as const).map((id) => ({ id, label: t(`planning.break.${id}`) }));
  return (
    <Select
      label={t("planning.kind")}
      items={items}
      isDisabled={isDisabled}
      value={value ? "paid" : "unpaid"}
      onChange={(id) => onChange(id === "paid")}
    />
  );
}

export function QueueNameField(props: Omit<OneProps, "label">) {
  return <ChoiceField label={t("planning.queue")} items={named(useChoices()?.queues)} {...props} />;
}

export function ChannelField(props: Omit<OneProps, "label">) {
  const items = CHANNELS.map((id) => ({ id, label: channelLabel(id) }));
  return <ChoiceField allowsCustom label={t("planning.channel")} items={items} {...props} />;
}

/** The fields of one item in a list, with a button that removes it. */
export function ItemRow({
  label,
  onRemove,
  children,
}: {
  label: string;
  onRemove: (() => void) | false;
  children: ReactNode;
}) {
  return (
    // biome-ignore lint/a11y/useSemanticElements: a fieldset would need a visible legend.
    <div role="group" aria-label={label} className={styles.row}>
      <div>{children}</div>
      {onRemove && <IconButton icon={Trash2} label={t("ui.remove", { name: label })} onPress={onRemove} />}
    </div>
  );
}
