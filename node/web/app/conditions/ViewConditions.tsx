/** The conditions of a conversation list, whose filter holds them as JSON. */
import { useState } from "react";
import { t } from "@/i18n";
import { Button, Dialog } from "@/ui";
import { ConditionBuilder } from "./ConditionBuilder";
import { ConditionSummary } from "./ConditionSummary";
import { conditionErrors, isComplete, isEmpty, parseConditions } from "./model";

export function ConditionsLabel({ json }: { json: string }) {
  return <ConditionSummary value={parseConditions(json)} empty={t("inbox.filter.conditions")} />;
}

export interface ConditionsDialogProps {
  json?: string;
  /** Receives an empty string if no condition is left. */
  onApply: (json: string) => void;
  onClose: () => void;
}

export function ConditionsDialog({ json = "{}", onApply, onClose }: ConditionsDialogProps) {
  const [value, setValue] = useState(() => parseConditions(json));
  const [wasSubmitted, setSubmitted] = useState(false);
  function apply() {
    setSubmitted(true);
    if (!isComplete(value)) return;
    onClose();
    onApply(isEmpty(value) ? "" : JSON.stringify(value));
  }
  return (
    <Dialog
      isOpen
      size="lg"
      title={t("inbox.filter.conditions")}
      onOpenChange={onClose}
      onSubmit={apply}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          <Button type="submit" variant="primary">
            {t("common.apply")}
          </Button>
        </>
      }
    >
      <ConditionBuilder
        usage="view"
        value={value}
        onChange={setValue}
        errors={wasSubmitted ? conditionErrors(value) : {}}
      />
    </Dialog>
  );
}
