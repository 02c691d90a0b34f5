import { useState } from "react";
import { createScope, FieldRow, isEqual, NumberField } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Select, TextField } from "@/ui";
import { ChannelField, QueueNameField } from "../plans/fields";
import { type Adjustment, changeAdjustments } from "./queries";

const KINDS = ["campaign", "holiday", "override", "exclude"] as const;
const NO_VALUES = { contacts: null, volume_percent: null, handle_seconds: null };

/** Adds an adjustment. If `initial` is a saved one, it is replaced in place, because later overrides take precedence. */
export function AdjustmentDialog({ initial, onClose }: { initial: Adjustment; onClose: () => void }) {
  const [value, update] = useState(initial);
  const form = createScope({ value, update, canEdit: true, errors: [] });
  const save = () =>
    changeAdjustments(({ adjustments }) => {
      const index = adjustments.findIndex((other) => isEqual(other, initial));
      return { adjustments: index < 0 ? [...adjustments, value] : adjustments.with(index, value) };
    });
  return (
    <FormDialog title={t("planning.adjustment")} submitLabel={t("common.save")} onSubmit={save} onClose={onClose}>
      <Select
        label={t("planning.kind")}
        description={t(`planning.kind.${value.kind}.hint`)}
        items={KINDS.map((id) => ({ id, label: t(`planning.kind.${id}`) }))}
        value={value.kind}
        onChange={(kind) => form.patch({ kind, ...NO_VALUES })}
      />
      <TextField label={t("common.name")} placeholder={t("common.optional")} maxLength={200} {...form.text("name")} />
      <FieldRow>
        <TextField
          isRequired
          type="date"
          label={t("planning.firstDay")}
          value={value.from}
          onChange={(from) => form.patch({ from, to: value.to === value.from ? from : value.to })}
        />
        <TextField isRequired type="date" label={t("planning.lastDay")} min={value.from} {...form.text("to")} />
        <QueueNameField isOptional placeholder={t("planning.allQueues")} {...form.field("queue")} />
        <ChannelField isOptional placeholder={t("planning.allChannels")} {...form.field("channel")} />
        {value.kind === "override" && (
          <NumberField
            label={t("planning.dailyVolume")}
            min={0}
            value={value.contacts}
            onChange={(contacts) => form.patch({ contacts, volume_percent: null })}
          />
        )}
        {value.kind !== "exclude" && (
          <>
            <NumberField
              label={t("planning.volumeChange")}
              min={-100}
              step="any"
              value={value.volume_percent}
              onChange={(volume_percent) => form.patch({ volume_percent, contacts: null })}
            />
            <NumberField
              label={t("planning.handleSeconds")}
              placeholder={t("planning.unchanged")}
              min={1}
              {...form.field("handle_seconds")}
            />
          </>
        )}
      </FieldRow>
    </FormDialog>
  );
}
