import type { Schemas } from "@kaiwa/sdk";
import { CopyField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Banner, formatDate, TextField } from "@/ui";
import type { Draft } from "./sso";

type Status = Schemas["SamlStatus"];

/** Says what keeps people from signing in with the saved SAML settings, or soon will. */
export function SamlWarning({ status }: { status: Status }) {
  const { metadata_error: error, certificate_expires_at_ms: expiry } = status;
  if (error) {
    return (
      <Banner tone="danger" title={t("security.saml.unreadable")}>
        {error}
      </Banner>
    );
  }
  if (!status.certificate_expires_soon || expiry == null) return null;
  const date = formatDate(expiry);
  const title = expiry < Date.now() ? t("security.saml.expired", { date }) : t("security.saml.expires", { date });
  return (
    <Banner tone="warning" title={title}>
      {t("security.saml.expires.hint")}
    </Banner>
  );
}

export function SamlFields({ form, status }: { form: Scope<Draft>; status: Status }) {
  const saml = form.at("saml");
  const url = saml.text("metadata_url");
  const expiry = status.certificate_expires_at_ms;
  return (
    <>
      <CopyField label={t("security.saml.acs")} description={t("security.saml.acs.hint")} value={status.acs_url} />
      <CopyField label={t("security.saml.entityId")} value={form.value.client_id} />
      <CopyField
        label={t("security.saml.ownMetadata")}
        description={t("security.saml.ownMetadata.hint")}
        value={status.metadata_url}
      />
      <TextField
        label={t("security.saml.metadataUrl")}
        description={t("security.saml.metadataUrl.hint")}
        type="url"
        {...url}
        errorMessage={url.errorMessage ?? saml.errors.find(({ pointer }) => !pointer)?.detail}
        onChange={(text) => saml.patch({ metadata_url: text || undefined, metadata_xml: undefined })}
      />
      {!url.value && (
        <TextField
          label={t("security.saml.metadataXml")}
          description={t("security.saml.metadataXml.hint")}
          multiline
          rows={4}
          {...saml.text("metadata_xml")}
        />
      )}
      <TextField
        label={t("security.saml.issuer")}
        description={
          expiry == null ? t("security.saml.issuer.hint") : t("security.saml.validUntil", { date: formatDate(expiry) })
        }
        placeholder={t("security.saml.issuer.empty")}
        {...form.text("issuer")}
      />
    </>
  );
}
