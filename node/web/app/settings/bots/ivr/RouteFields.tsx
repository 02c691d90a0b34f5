import { X } from "lucide-react";
import { Actions, createScope, FieldGroup, type FieldProblem, Hint, ResourceField, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { IconButton, LinkButton, TextField } from "@/ui";
import { useEditor } from "../builder/store";
import { START } from "../flow/model";
import { AddButton } from "../inspector/fields";
import styles from "../inspector/Inspector.module.css";
import { dialable } from "./routes";

/** The phone numbers that an IVR answers once it is published. */
export function RouteFields({ errors }: { errors: FieldProblem[] }) {
  const { draft, canEdit, edit } = useEditor();
  const lines = useResourceList("voice_line").data;
  const line = lines?.[0]?.name;
  const form = createScope({
    value: draft.routes ?? [],
    canEdit,
    errors,
    update: (change) => edit((current) => ({ ...current, routes: change(current.routes ?? []) }), START),
  });
  return (
    <>
      <FieldGroup label={t("ivr.numbers")} description={t("ivr.numbers.hint")}>
        <div className={styles.stack}>
          {form.value.map((_, index) => {
            const route = form.at(index);
            const label = t("ivr.numbers.item", { number: index + 1 });
            return (
              <fieldset key={label} aria-label={label} className={styles.item}>
                <div className={styles.row}>
                  <div className={styles.stack}>
                    <ResourceField kind="voice_line" label={t("ivr.line")} {...route.field("line")} />
                    <TextField
                      type="tel"
                      label={t("ivr.subject.attributes.dialed")}
                      placeholder={t("ivr.numbers.any")}
                      {...route.text("number")}
                      onChange={(text) => route.at("number").set(dialable(text) || undefined)}
                    />
                  </div>
                  {canEdit && (
                    <IconButton
                      size="sm"
                      icon={X}
                      label={t("ui.remove", { name: label })}
                      onPress={() => form.set(form.value.toSpliced(index, 1))}
                    />
                  )}
                </div>
              </fieldset>
            );
          })}
          {canEdit && line && (
            <AddButton label={t("ivr.numbers.add")} onPress={() => form.set([...form.value, { line }])} />
          )}
          {canEdit && lines && !line && (
            <Actions>
              <LinkButton href="/settings/phone-lines/new">{t("ivr.line.new")}</LinkButton>
            </Actions>
          )}
        </div>
      </FieldGroup>
      {canEdit && <Hint>{t("bots.help")}</Hint>}
    </>
  );
}
