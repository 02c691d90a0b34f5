import type { Schemas } from "@kaiwa/sdk";
import { Plus, Trash2 } from "lucide-react";
import { useState } from "react";
import { api, unwrap } from "@/data";
import { FieldRow, NumberField, useAction } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Button, Checkbox, formatDate, IconButton, Select } from "@/ui";
import { formatChange } from "./format";
import { byId, PATHS, type Plan, type PlanKind, useChoices } from "./queries";

type Start = (scenario: Schemas["PlanningScenario"]) => Promise<void>;

/** Describes a plan's assumptions, such as "Volume +20%, 10 agents absent". */
export function scenarioName({ scenario }: Plan): string {
  if (!scenario) return t("planning.scenario.baseline");
  const { volume_factor = 1, handle_time_factor = 1, absent_agents } = scenario.what_if;
  const parts = [
    volume_factor !== 1 && t("planning.change.volume", { change: formatChange(volume_factor - 1) }),
    handle_time_factor !== 1 && t("planning.change.handleTime", { change: formatChange(handle_time_factor - 1) }),
    absent_agents && t("planning.change.absent", { count: absent_agents }),
    scenario.policy_version && t("planning.change.policy", { version: scenario.policy_version }),
    scenario.custom_policy && t("planning.change.customPolicy"),
    scenario.reforecast && t("planning.reforecast"),
  ];
  return parts.filter(Boolean).join(", ");
}

/** Returns the newest plan of each scenario, in the order in which the scenarios were first simulated. */
export function distinctScenarios(newestFirst: Plan[]): Plan[] {
  return [...new Map(newestFirst.toReversed().map((plan) => [scenarioName(plan), plan])).values()];
}

export function DeleteScenario({ kind, plan }: { kind: PlanKind; plan: Plan }) {
  const [, run] = useAction();
  const remove = () => run(() => unwrap(api.DELETE(`${PATHS[kind]}/{id}`, byId(plan.id))));
  return (
    plan.scenario && (
      <IconButton size="sm" icon={Trash2} label={t("ui.remove", { name: scenarioName(plan) })} onPress={remove} />
    )
  );
}

export function AddScenario({ start }: { start: Start }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button size="sm" icon={Plus} onPress={() => setOpen(true)}>
        {t("planning.scenario.add")}
      </Button>
      {isOpen && <ScenarioDialog start={start} onClose={() => setOpen(false)} />}
    </>
  );
}

function ScenarioDialog({ start, onClose }: { start: Start; onClose: () => void }) {
  const [volume, setVolume] = useState<number>();
  const [handleTime, setHandleTime] = useState<number>();
  const [absent, setAbsent] = useState<number>();
  const [policy, setPolicy] = useState(0);
  const [reforecast, setReforecast] = useState(false);
  const earlier = (useChoices()?.policy_versions.slice(1) ?? []).map(({ version, at_ms, note }) => ({
    id: version,
    label: t("planning.change.policy", { version }),
    description: `${formatDate(at_ms)} ${note}`,
  }));
  const factor = (percent = 0) => 1 + percent / 100;
  const what_if = { volume_factor: factor(volume), handle_time_factor: factor(handleTime), absent_agents: absent };
  return (
    <FormDialog
      title={t("planning.scenario.add")}
      description={t("planning.scenario.hint")}
      submitLabel={t("planning.simulate")}
      isDisabled={!(volume || handleTime || absent || policy || reforecast)}
      onSubmit={() => start({ what_if, policy_version: policy || undefined, reforecast })}
      onClose={onClose}
    >
      <FieldRow>
        <NumberField label={t("planning.volumeChange")} placeholder="0" min={-90} value={volume} onChange={setVolume} />
        <NumberField
          label={t("planning.handleTimeChange")}
          placeholder="0"
          min={-90}
          value={handleTime}
          onChange={setHandleTime}
        />
      </FieldRow>
      <NumberField
        label={t("planning.scenario.absent")}
        description={t("planning.scenario.absentHint")}
        placeholder="0"
        min={0}
        value={absent}
        onChange={setAbsent}
      />
      <Select
        label={t("planning.scenario.policy")}
        items={[{ id: 0, label: t("planning.scenario.currentPolicy") }, ...earlier]}
        value={policy}
        onChange={setPolicy}
      />
      <Checkbox isSelected={reforecast} onChange={setReforecast}>
        {t("planning.scenario.reforecast")}
      </Checkbox>
    </FormDialog>
  );
}
