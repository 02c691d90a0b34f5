import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, displayName, keys, namedChoices, unwrap, useCan, useDirectory } from "@/data";
import { ChoicesField, FieldRow, Hint, NumberField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Checkbox } from "@/ui";
import type { AgentSettings } from "./queries";

const CALL = { concurrent_max: 1, cost: 1, exclusive: true, interruptible: false };
const DEFAULT_SKILL_LEVEL = 5;

/** The API's default, spelled out so that the form of a new agent can show it. */
export const DEFAULT_CAPACITY: Schemas["Capacity"] = {
  total: 3,
  interruptible: 3,
  other_channels: true,
  channels: { web_chat: { concurrent_max: 3 }, voice: CALL },
};

export function CapacityFields({ form }: { form: Scope<AgentSettings> }) {
  const capacity = form.at("capacity");
  const { total, channels = {}, other_channels } = capacity.value ?? {};
  const { voice, ...withoutCalls } = channels;
  const { web_chat: chat, ...others } = withoutCalls;
  const isStandard =
    other_channels &&
    chat &&
    chat.concurrent_max === total &&
    (chat.cost ?? 1) === 1 &&
    !chat.interruptible &&
    !Object.keys(others).length;
  if (!isStandard) return <Hint>{t("people.capacity.custom")}</Hint>;
  return (
    <>
      <FieldRow>
        <NumberField
          label={t("people.capacity.chats")}
          min={1}
          max={1000}
          isRequired
          {...capacity.field("total")}
          onChange={(count = 1) =>
            capacity.patch({ total: count, channels: { ...channels, web_chat: { ...chat, concurrent_max: count } } })
          }
        />
        <NumberField
          label={t("people.capacity.emails")}
          description={t("people.capacity.emails.hint")}
          min={0}
          isRequired
          {...capacity.field("interruptible")}
        />
      </FieldRow>
      <Checkbox
        isSelected={Boolean(voice)}
        isDisabled={!form.canEdit}
        onChange={(isOn) => capacity.patch({ channels: isOn ? { ...channels, voice: CALL } : withoutCalls })}
      >
        {t("people.capacity.calls")}
      </Checkbox>
    </>
  );
}

const MEMBERSHIP_FIELDS = [
  { key: "tier", min: 0, max: 7 },
  { key: "position", min: 0, max: 65_535 },
  { key: "weight", min: 1, max: 65_535 },
] as const;

/** The agent's tier, position and weight in each of their queues. Each one defaults to its minimum. */
export function MembershipFields({ form }: { form: Scope<AgentSettings> }) {
  const queues = useDirectory().data?.queues.filter(({ queue }) => form.value.queues?.includes(queue));
  if (!queues?.length) return null;
  return (
    <>
      <Hint>{t("people.membership.hint")}</Hint>
      {queues.map(({ queue, name }) => (
        <FieldRow key={queue}>
          {MEMBERSHIP_FIELDS.map(({ key, min, max }) => (
            <NumberField
              key={key}
              label={t(`people.membership.${key}`, { queue: name })}
              placeholder={String(min)}
              min={min}
              max={max}
              {...form.at("memberships").at(queue).field(key)}
            />
          ))}
        </FieldRow>
      ))}
    </>
  );
}

export function SkillFields({ form }: { form: Scope<AgentSettings> }) {
  const { data: defined } = useQuery({
    queryKey: [...keys.members, "skill-names"],
    queryFn: async () => Object.keys((await unwrap(api.GET("/v1/policy"))).policy.skills ?? {}),
    enabled: useCan("settings:read"),
  });
  const levels = form.value.skills ?? {};
  const chosen = Object.keys(levels);
  if (!defined?.length && !chosen.length) return null;
  return (
    <>
      <ChoicesField
        label={t("people.skills")}
        items={namedChoices("skill", defined)}
        isDisabled={!form.canEdit}
        value={chosen}
        onChange={(names) =>
          form.patch({ skills: Object.fromEntries(names.map((name) => [name, levels[name] ?? DEFAULT_SKILL_LEVEL])) })
        }
      />
      {chosen.length > 0 && (
        <FieldRow>
          {chosen.map((skill) => (
            <NumberField
              key={skill}
              label={t("people.skills.level", { skill: displayName("skill", skill) })}
              min={1}
              max={10}
              {...form.at("skills").field(skill)}
              onChange={(level = 1) => form.patch({ skills: { ...levels, [skill]: level } })}
            />
          ))}
        </FieldRow>
      )}
    </>
  );
}
