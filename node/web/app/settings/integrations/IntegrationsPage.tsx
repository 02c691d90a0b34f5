import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { Card, Checkbox, TextField, type TextFieldProps } from "@/ui";
import { Advanced, type EditorProps, ResourcePage, SchemaForm } from "../kit";
import styles from "../policy/Policy.module.css";
import { missingSecrets } from "../templates";
import { LookupTest } from "./LookupTest";

const EXAMPLE: Schemas["Integration"] = {
  secrets: { token: "" },
  lookup: {
    url: "customer.email == '' ? null : 'https://shop.example/api/orders?email=' + customer.email",
    headers: { authorization: "'Bearer ' + secrets.token" },
    cards: "answer.orders.map(o, {'title': o.number, 'text': o.state})",
  },
};
const NOTE_EXAMPLE = {
  url: "'https://shop.example/api/notes'",
  body: "{'email': customer.email, 'text': agent + ': ' + text}",
};

const Expression = (props: TextFieldProps) => (
  <TextField multiline rows={2} spellCheck="false" className={styles.code} {...props} />
);

function IntegrationFields({ form, nameField }: EditorProps<"integration">) {
  const lookup = form.at("lookup");
  const notes = form.at("notes");
  return (
    <>
      <Card>
        {nameField}
        <SchemaForm schema="Integration" form={form} only={["secrets"]} />
      </Card>
      <Card title={t("outbound.lookup")} description={t("outbound.lookup.hint")}>
        <Expression
          isRequired
          label={t("outbound.lookup.url")}
          description={t("outbound.lookup.url.hint")}
          {...lookup.text("url")}
        />
        <Expression
          isRequired
          label={t("outbound.lookup.cards")}
          description={t("outbound.lookup.cards.hint")}
          {...lookup.text("cards")}
        />
        <Advanced title={t("outbound.request")}>
          <Expression label={t("outbound.body")} description={t("outbound.body.hint")} {...lookup.text("body")} />
          <SchemaForm schema="IntegrationLookup" form={lookup} only={["headers", "encoding"]} />
        </Advanced>
      </Card>
      <Card title={t("outbound.notes")}>
        <Checkbox
          isDisabled={!form.canEdit}
          isSelected={Boolean(notes.value)}
          onChange={(isOn) => notes.set(isOn ? { ...NOTE_EXAMPLE, headers: lookup.value.headers } : undefined)}
        >
          {t("outbound.notes.enable")}
        </Checkbox>
        {notes.value && (
          <>
            <Expression isRequired label={t("outbound.notes.url")} {...notes.text("url")} />
            <Expression
              isRequired
              label={t("outbound.body")}
              description={t("outbound.notes.variables")}
              {...notes.text("body")}
            />
            <Advanced title={t("outbound.request")}>
              <SchemaForm schema="IntegrationNotes" form={notes} only={["headers", "encoding"]} />
              <Expression
                label={t("outbound.notes.success")}
                description={t("outbound.notes.success.hint")}
                {...notes.text("success_when")}
              />
            </Advanced>
          </>
        )}
      </Card>
    </>
  );
}

export function IntegrationsPage() {
  return (
    <ResourcePage
      kind="integration"
      stayOnCreate
      newLabel={t("outbound.integration.new")}
      nameHint={t("outbound.integration.name")}
      initial={EXAMPLE}
      validate={({ secrets }) => missingSecrets("/secrets", secrets)}
      deleteEffect={() => t("outbound.integration.delete")}
      columns={[
        {
          label: t("outbound.integration.host"),
          cell: ({ resource }) => /https?:\/\/([^/'"?]+)/.exec(resource.lookup.url)?.[1],
        },
        {
          label: t("outbound.notes"),
          cell: ({ resource }) => t(resource.notes ? "common.yes" : "common.no"),
          isSecondary: true,
        },
      ]}
      aside={({ saved }) => saved && <LookupTest key={saved.version} name={saved.name} />}
    >
      {(editor) => <IntegrationFields {...editor} />}
    </ResourcePage>
  );
}
