import { t } from "@/i18n";
import { Card, TextField } from "@/ui";
import { ClockField, HoursField, ItemRow } from "../plans/fields";
import { planName } from "../plans/names";
import { ListEditor, SetupForm } from "./SetupForm";

const NEW_TEMPLATE = { name: "", start_minute: 540, minutes: 510 };

export function TemplatesPage() {
  return (
    <SetupForm>
      {(settings) => (
        <Card>
          <ListEditor
            list={settings.at("shift_templates")}
            addLabel={t("planning.template.add")}
            newItem={NEW_TEMPLATE}
          >
            {(template, remove) => (
              <ItemRow label={planName(template.value.name) || t("planning.template")} onRemove={remove}>
                <TextField
                  isRequired
                  label={t("common.name")}
                  maxLength={64}
                  {...template.text("name")}
                  value={planName(template.value.name)}
                />
                <ClockField isRequired label={t("planning.start")} {...template.field("start_minute")} />
                <HoursField
                  label={t("planning.template.length")}
                  min={1}
                  max={16}
                  step={0.25}
                  {...template.field("minutes")}
                />
              </ItemRow>
            )}
          </ListEditor>
        </Card>
      )}
    </SetupForm>
  );
}
