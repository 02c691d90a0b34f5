import type { Schemas } from "@kaiwa/sdk";
import { keys } from "@/data";
import { type Describe, Diff, fetchVersions, Hint, History, useDescribe } from "@/forms";
import { language, t } from "@/i18n";
import { toast } from "@/ui";
import { conditionLabel, outputLabel, stepTitle } from "../flow/labels";
import { findStep, outputsOf, retarget, toGraph, UNCONNECTED } from "../flow/model";
import { useEditor } from "./store";

/** Describes a flow by step, so that inserting or moving a step does not show all others as changed. */
function useDescribeFlow(): Describe<Schemas["Flow"]> {
  const describe = useDescribe();
  return (resource) => {
    const flow = toGraph(resource);
    const titleOf = (name = "") => stepTitle(findStep(flow, name) ?? { name }, flow.voice);
    const steps = flow.steps.flatMap((step) => {
      const { name: _name, position: _position, branch, ...settings } = retarget(step, () => UNCONNECTED);
      const lines = [
        ...describe({ ...settings, when: branch?.map(({ when }) => conditionLabel(when)) }),
        ...outputsOf(step).map(
          (output) => [`${outputLabel(step, output, language)} →`, titleOf(output.target)] as const,
        ),
      ];
      return lines.map(([label, text]): [string, string] => [`${titleOf(step.name)} › ${label}`, text]);
    });
    return [[t("bots.firstStep"), titleOf(flow.steps[0]?.name)], ...steps, ...describe({ secrets: flow.secrets })];
  };
}

/** Lists the published versions of a flow, and copies one into the draft. */
export function FlowHistory({ name }: { name: string }) {
  const { canEdit, editFlow } = useEditor();
  const describe = useDescribeFlow();
  return (
    <History
      queryKey={[...keys.settings, "resource-versions", "flow", name]}
      load={() => fetchVersions("flow", name)}
      renderChanges={({ resource }, previous) =>
        resource && previous?.resource ? (
          <Diff before={previous.resource} after={resource} describe={describe} />
        ) : (
          <Hint>{t(resource ? "settings.history.created" : "settings.history.deleted")}</Hint>
        )
      }
      canRevert={({ resource }) => canEdit && resource !== null}
      onRevert={({ resource }) => {
        if (resource) editFlow(() => toGraph(resource));
        toast(t("bots.restored"));
      }}
    />
  );
}
