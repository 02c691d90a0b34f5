import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { Checkbox, TextField } from "@/ui";
import { Advanced, FieldRow } from "./layout";
import { SecretField } from "./SecretField";
import { SchemaForm } from "./schema/SchemaForm";
import type { Scope } from "./scope";

interface OAuthClientFieldsProps {
  form: Scope<Schemas["OAuthClient"] | null | undefined>;
  /** Removes the static token that OAuth replaces. */
  onEnable?: () => void;
}

/** Edits the optional `oauth` setting of a resource that calls another system. */
export function OAuthClientFields({ form, onEnable }: OAuthClientFieldsProps) {
  function toggle(isOn: boolean) {
    form.set(
      isOn ? { token_url: "", client_id: "", client_secret: "", auth_method: "client_secret_basic" } : undefined,
    );
    if (isOn) onEnable?.();
  }
  return (
    <>
      <Checkbox
        description={t("settings.oauth.hint")}
        isDisabled={!form.canEdit}
        isSelected={Boolean(form.value)}
        onChange={toggle}
      >
        {t("settings.oauth")}
      </Checkbox>
      {form.value && (
        <>
          <TextField
            isRequired
            type="url"
            label={t("schema.token_url")}
            placeholder="https://login.example/oauth/token"
            {...form.text("token_url")}
          />
          <FieldRow>
            <TextField isRequired autoComplete="off" label={t("schema.client_id")} {...form.text("client_id")} />
            <SecretField isRequired label={t("schema.client_secret")} {...form.field("client_secret")} />
          </FieldRow>
          <TextField label={t("schema.scopes")} description={t("settings.oauth.scope.hint")} {...form.text("scope")} />
          <Advanced isLazy={!form.errors.length} title={t("settings.oauth.request")}>
            <SchemaForm schema="OAuthClient" form={form} only={["auth_method", "parameters"]} />
          </Advanced>
        </>
      )}
    </>
  );
}
