import type { Presence, Schemas } from "@kaiwa/sdk";
import { CalendarClock, UserRoundX } from "lucide-react";
import { type ReactNode, useState } from "react";
import { absenceLabel } from "@/agent/outOfOffice";
import { STATUS_DOTS, statusName, statusOf } from "@/agent/status";
import {
  errorMessage,
  labelOf,
  namedChoices,
  nextStep,
  useCan,
  useDirectory,
  usePresence,
  useResources,
  useSession,
} from "@/data";
import { t } from "@/i18n";
import { Avatar, Menu, MenuItem, MenuSeparator, MenuTrigger, Picker, type PickerItem, TextField, toast } from "@/ui";
import { FormDialog } from "./dialogs/FormDialog";
import { attempt } from "./operations";
import { formatPreset, snoozePresets } from "./snoozePresets";

const NO_ASSIGNEE = "none";
const SNOOZE_MAX_MS = 366 * 86_400_000;

interface TriggerProps {
  /** The button that opens the list. */
  children: ReactNode;
  isOpen?: boolean;
  onOpenChange?: (isOpen: boolean) => void;
}

/** Returns a list item with an agent's avatar, and their status if it is known. */
export function agentItem(member: Schemas["DirectoryName"], presence?: Presence): PickerItem {
  const { agent, name, bot } = member;
  const status = presence && statusOf(presence);
  const dot = status && STATUS_DOTS[status.state];
  const leading = <Avatar name={name} size="sm" kind={bot ? "bot" : "person"} presence={dot} />;
  const trailing = bot ? t("conversation.bot") : (absenceLabel(member) ?? (status && statusName(status)));
  return { id: agent, label: name, leading, trailing };
}

export const peopleFirst = (a: { bot: boolean }, b: { bot: boolean }) => Number(a.bot) - Number(b.bot);

/** Chooses an agent ID, or `null` to unassign. The user is listed first. */
export function AssigneePicker({
  value,
  onChange,
  ...props
}: TriggerProps & { value?: string | null; onChange: (agent: string | null) => void }) {
  const me = useSession().agent;
  const [isOpen, setOpen] = useState(false);
  const presenceOf = usePresence(props.isOpen ?? isOpen);
  const agents =
    useDirectory()
      .data?.agents.filter(({ disabled }) => !disabled)
      .map((member) => ({
        ...agentItem(member, presenceOf(member.agent)),
        section: member.bot ? t("conversation.bots") : undefined,
      })) ?? [];
  const items = [
    ...agents.filter(({ id }) => id === me).map((item) => ({ ...item, trailing: t("common.you") })),
    { id: NO_ASSIGNEE, label: t("conversation.unassigned"), leading: <UserRoundX width={24} /> },
    ...agents.filter(({ id }) => id !== me),
  ];
  const selected = value === undefined ? [] : [value ?? NO_ASSIGNEE];
  return (
    <Picker
      {...props}
      onOpenChange={(open) => {
        setOpen(open);
        props.onOpenChange?.(open);
      }}
      label={t("conversation.assignTo")}
      items={items}
      selected={selected}
      onSelect={(id) => selected.includes(id) || onChange(id === NO_ASSIGNEE ? null : id)}
    />
  );
}

/** Adds and removes tags. Archived and deleted tags are listed only while they are in `value`. */
export function TagPicker({
  value,
  onToggle,
  ...props
}: TriggerProps & { value: readonly string[]; onToggle: (tag: string, isSelected: boolean) => void }) {
  useDirectory();
  const { data = [], error } = useResources("tag");
  const active = new Map(
    data.filter(({ resource }) => !resource.archived).map(({ name, resource }) => [name, resource]),
  );
  const items = namedChoices("tag", [...new Set([...active.keys(), ...value])]).map((choice) => ({
    ...choice,
    description: active.get(choice.id)?.description,
  }));
  const writesContent = useCan("content:write");
  const sharesInbox = Boolean(useSession().inbox?.shared_queues);
  const canCreate = writesContent || sharesInbox;
  const next = canCreate ? t("conversation.typeTag") : nextStep("content:write");
  const whyEmpty = error ? errorMessage(error) : t("conversation.noTags", { next });
  const whyNoMatch = canCreate ? undefined : t("conversation.cannotCreateTag", { next });
  async function create(text: string) {
    if (data.some((tag) => labelOf("tag", tag) === text)) return toast.error(t("errors.unknown_tag"));
    const { createPlainTag, createTag } = await import("@/forms/naming");
    onToggle(await (writesContent ? createTag : createPlainTag)(text, data), true);
  }
  return (
    <Picker
      {...props}
      multiple
      label={t("conversation.tags")}
      items={items}
      selected={value}
      emptyText={items.length ? whyNoMatch : whyEmpty}
      onSelect={(tag) => onToggle(tag, !value.includes(tag))}
      onCreate={canCreate ? (name) => attempt(() => create(name)) : undefined}
    />
  );
}

interface SnoozeProps {
  /** Receives the end of the snooze in Unix milliseconds. */
  onSnooze: (until: number) => void;
}

/** Menu items for suggested times. `onSelect` receives the time in Unix milliseconds. */
export function PresetItems({
  presets,
  onSelect,
}: {
  presets: (keyof ReturnType<typeof snoozePresets>)[];
  onSelect: (at: number) => unknown;
}) {
  const now = new Date();
  return presets.map((preset) => {
    const at = snoozePresets(now)[preset];
    return (
      <MenuItem
        key={preset}
        trailing={formatPreset(at, now)}
        onAction={() => onSelect(snoozePresets(new Date())[preset])}
      >
        {t(`conversation.snooze.${preset}`)}
      </MenuItem>
    );
  });
}

/** Returns a time in Unix milliseconds as the value of a `FutureTimeField`. */
export const localTime = (at: number) =>
  new Date(at - new Date(at).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

/** A date and time within the next year, in the browser's time zone. `Date.parse` reads its value. */
export function FutureTimeField(props: { value: string; onChange: (value: string) => void; autoFocus?: boolean }) {
  function validate(text: string) {
    const ahead = Date.parse(text) - Date.now();
    return ahead > 0 && ahead <= SNOOZE_MAX_MS ? null : t("conversation.snooze.invalid");
  }
  return <TextField {...props} type="datetime-local" label={t("conversation.snooze.time")} validate={validate} />;
}

function CustomSnoozeDialog({ onSnooze, onClose }: SnoozeProps & { onClose: () => void }) {
  const [value, setValue] = useState(() => localTime(snoozePresets(new Date()).tomorrow));
  return (
    <FormDialog
      title={t("conversation.snooze.title")}
      description={t("conversation.snooze.description")}
      submitLabel={t("conversation.action.snooze")}
      onSubmit={() => onSnooze(Date.parse(value))}
      onClose={onClose}
    >
      <FutureTimeField autoFocus value={value} onChange={setValue} />
    </FormDialog>
  );
}

/** Chooses a snooze time, from presets or freely. `extraItems` follow the presets. */
export function SnoozeMenu({
  onSnooze,
  children,
  extraItems,
  ...props
}: TriggerProps & SnoozeProps & { extraItems?: ReactNode }) {
  const [isCustom, setCustom] = useState(false);
  return (
    <>
      <MenuTrigger {...props}>
        {children}
        <Menu placement="bottom end">
          <PresetItems presets={["quarterHour", "hour", "threeHours", "tomorrow", "nextWeek"]} onSelect={onSnooze} />
          {extraItems}
          <MenuSeparator />
          <MenuItem icon={CalendarClock} onAction={() => setCustom(true)}>
            {t("conversation.snooze.custom")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      {isCustom && <CustomSnoozeDialog onSnooze={onSnooze} onClose={() => setCustom(false)} />}
    </>
  );
}
