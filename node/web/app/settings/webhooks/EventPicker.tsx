import { useQuery } from "@tanstack/react-query";
import { apiFetch } from "@/data";
import { type Binding, ChoicesField, FieldRow } from "@/forms";
import { t } from "@/i18n";
import { Checkbox, Radio, RadioGroup } from "@/ui";

const COMMON = [
  "conversation.started",
  "conversation.message",
  "conversation.note",
  "conversation.updated",
  "conversation.closed",
  "conversation.rated",
  "conversation.sla",
  "customer.changed",
  "agent.presence",
] as const;
const isCommon = (type: string) => COMMON.some((common) => common === type);
/** The pseudo-type of a webhook that receives only the calls of automation rules and macros. */
const AUTOMATION = "automation";
const MODES = ["all", "selected", "automation"] as const;

/** The API omits an empty list, so one that is present means that the user has yet to select an event. */
export function modeOf(types: string[] | undefined): (typeof MODES)[number] {
  if (!types) return "all";
  return types.join() === AUTOMATION ? "automation" : "selected";
}

export function EventPicker({ value, onChange, isDisabled, errorMessage }: Binding<string[] | undefined>) {
  const types = value ?? [];
  const mode = modeOf(value);
  const { data: known = [] } = useQuery({
    queryKey: ["event-types"],
    queryFn: async () => Object.keys((await (await apiFetch("/openapi.json")).json()).webhooks).sort(),
    enabled: mode === "selected",
    staleTime: Infinity,
  });
  const setMode = (next: string) => onChange({ selected: [], automation: [AUTOMATION] }[next]);
  return (
    <>
      <RadioGroup aria-label={t("outbound.events")} isDisabled={isDisabled} value={mode} onChange={setMode}>
        {MODES.map((id) => (
          <Radio key={id} value={id}>
            {t(`outbound.events.${id}`)}
          </Radio>
        ))}
      </RadioGroup>
      {mode === "selected" && (
        <>
          <FieldRow>
            {COMMON.map((type) => (
              <Checkbox
                key={type}
                description={type}
                isDisabled={isDisabled}
                isSelected={types.includes(type)}
                onChange={(isOn) => onChange(isOn ? [...types, type] : types.filter((other) => other !== type))}
              >
                {t(`outbound.event.${type}`)}
              </Checkbox>
            ))}
          </FieldRow>
          <ChoicesField
            allowsCustom
            label={t("outbound.events.other")}
            description={t("outbound.events.other.hint")}
            errorMessage={errorMessage}
            isDisabled={isDisabled}
            items={known.filter((type) => !isCommon(type)).map((id) => ({ id, label: id }))}
            value={types.filter((type) => !isCommon(type))}
            onChange={(others) => onChange([...types.filter(isCommon), ...others])}
          />
        </>
      )}
    </>
  );
}
