import type { Schemas } from "@kaiwa/sdk";
import { Lock, Plus, X } from "lucide-react";
import { Actions, FieldRow, type Scope, SecretField } from "@/forms";
import { t } from "@/i18n";
import { Button, IconButton, TextField } from "@/ui";
import styles from "./HeaderFields.module.css";

type Header = Schemas["WebhookHeader"];

const HEADERS_MAX = 16;

function HeaderRow({
  header,
  label,
  onRemove,
}: {
  header: Scope<Header | undefined>;
  label: string;
  onRemove: () => void;
}) {
  return (
    <fieldset aria-label={label} className={styles.row}>
      <FieldRow>
        <TextField
          isRequired
          autoComplete="off"
          autoFocus={!header.value?.name}
          label={t("outbound.header.name")}
          {...header.text("name")}
        />
        {header.value?.value == null ? (
          <SecretField isRequired label={t("outbound.header.secret")} {...header.field("secret")} />
        ) : (
          <TextField label={t("schema.value")} {...header.text("value")} onChange={header.at("value").set} />
        )}
      </FieldRow>
      {header.canEdit && <IconButton icon={X} label={t("ui.remove", { name: label })} onPress={onRemove} />}
    </fieldset>
  );
}

/** Edits a webhook's custom headers. */
export function HeaderFields({ form }: { form: Scope<Header[] | undefined> }) {
  const headers = form.value ?? [];
  const remove = (index: number) => form.set(headers.length > 1 ? headers.toSpliced(index, 1) : undefined);
  return (
    <>
      {[...headers.keys()].map((index) => (
        <HeaderRow
          key={index}
          header={form.at(index)}
          label={t("outbound.header", { number: index + 1 })}
          onRemove={() => remove(index)}
        />
      ))}
      {form.canEdit && headers.length < HEADERS_MAX && (
        <Actions>
          <Button size="sm" icon={Lock} onPress={() => form.set([...headers, { name: "" }])}>
            {t("outbound.header.addSecret")}
          </Button>
          <Button size="sm" icon={Plus} onPress={() => form.set([...headers, { name: "", value: "" }])}>
            {t("outbound.header.add")}
          </Button>
        </Actions>
      )}
    </>
  );
}
