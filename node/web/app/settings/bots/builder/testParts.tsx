import { CircleAlert } from "lucide-react";
import { Advanced } from "@/forms";
import { t } from "@/i18n";
import { Button, EmptyState, Properties, Property, useIsPhone } from "@/ui";
import { stepTitle } from "../flow/labels";
import { type Step, variablesOf } from "../flow/model";
import { useEditor } from "./store";

/** The values that a test has collected. */
export function Variables({ attributes }: { attributes: Record<string, unknown> }) {
  const { flow } = useEditor().draft;
  const isPhone = useIsPhone();
  const rows = variablesOf(flow).flatMap((name) => {
    const value = attributes[`staff.${name}`] ?? attributes[name];
    return value === undefined ? (
      []
    ) : (
      <Property key={name} label={name}>
        {String(value)}
      </Property>
    );
  });
  return (
    rows.length > 0 && (
      <Advanced title={t("bots.variables")} defaultOpen={!isPhone && !flow.voice}>
        <Properties>{rows}</Properties>
      </Advanced>
    )
  );
}

/** Replaces a test while `step` has an error. */
export function Blocked({ step }: { step: Step }) {
  const { draft, select } = useEditor();
  const fix = (
    <Button onPress={() => select(step.name, "inspector")}>
      {t("bots.test.fix", { step: stepTitle(step, draft.flow.voice) })}
    </Button>
  );
  return <EmptyState icon={CircleAlert} title={t("bots.test.blocked")} action={fix} />;
}
