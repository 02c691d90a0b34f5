import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { Advanced, type EditorProps, FieldRow, OAuthClientFields, ResourcePage, SchemaForm, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, TextField, type TextFieldProps } from "@/ui";
import styles from "../policy/Policy.module.css";
import { missingSecrets } from "../templates";
import { LookupTest } from "./LookupTest";
import { type CardPaths, cardPaths, cardsExpression, urlExpression, urlTemplate } from "./simple";

const EXAMPLE: Schemas["Integration"] = {
  secrets: { token: "" },
  lookup: {
    url: urlExpression("https://shop.example/api/orders?email={{ email }}"),
    headers: { authorization: "'Bearer ' + secrets.token" },
    cards: cardsExpression({ list: "orders", title: "number", text: "state", link: "" }),
  },
};
const NOTE_EXAMPLE = {
  url: "'https://shop.example/api/notes'",
  body: "{'email': customer.email, 'text': agent + ': ' + text}",
};

const Expression = (props: TextFieldProps) => (
  <TextField multiline rows={2} spellCheck="false" className={styles.code} {...props} />
);

type Lookup = Scope<Schemas["IntegrationLookup"]>;

function SimpleLookup({ lookup, url, paths }: { lookup: Lookup; url: string; paths: CardPaths }) {
  const path = (key: keyof CardPaths) => ({
    label: t(`outbound.lookup.${key}`),
    value: paths[key],
    isReadOnly: !lookup.canEdit,
    onChange: (value: string) => lookup.patch({ cards: cardsExpression({ ...paths, [key]: value }) }),
    pattern: "[A-Za-z_]\\w*(\\.[A-Za-z_]\\w*)*",
  });
  return (
    <>
      <TextField
        isRequired
        label={t("outbound.lookup.url")}
        description={t("outbound.lookup.template.hint", { email: "{{ email }}", phone: "{{ phone }}", id: "{{ id }}" })}
        {...lookup.text("url")}
        value={url}
        onChange={(template) => lookup.patch({ url: urlExpression(template) })}
      />
      <TextField
        description={t("outbound.lookup.list.hint")}
        errorMessage={lookup.text("cards").errorMessage}
        {...path("list")}
      />
      <FieldRow>
        <TextField isRequired {...path("title")} />
        <TextField {...path("text")} />
        <TextField {...path("link")} />
      </FieldRow>
    </>
  );
}

/** Shows the simple form, unless the user chooses CEL or the expressions say more than that form can. */
function LookupFields({ lookup }: { lookup: Lookup }) {
  const url = urlTemplate(lookup.value.url ?? "");
  const paths = cardPaths(lookup.value.cards ?? "");
  const simple = url !== undefined && paths && { url, paths };
  const [wantsCel, setWantsCel] = useState(!simple);
  return (
    <>
      {simple && !wantsCel ? (
        <SimpleLookup lookup={lookup} {...simple} />
      ) : (
        <>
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
        </>
      )}
      <Checkbox
        description={t("outbound.lookup.cel.hint")}
        isSelected={wantsCel || !simple}
        isDisabled={!simple}
        onChange={setWantsCel}
      >
        {t("outbound.lookup.cel")}
      </Checkbox>
    </>
  );
}

function IntegrationFields({ form, nameField }: EditorProps<"integration">) {
  const lookup = form.at("lookup");
  const notes = form.at("notes");
  function removeExampleToken() {
    if (form.value.secrets?.token !== "") return;
    form.at("secrets").at("token").set(undefined);
    lookup.at("headers").at("authorization").set(undefined);
    if (notes.value) notes.at("headers").at("authorization").set(undefined);
  }
  return (
    <>
      <Card>
        {nameField}
        <SchemaForm schema="Integration" form={form} only={["secrets"]} />
        <OAuthClientFields form={form.at("oauth")} onEnable={removeExampleToken} />
      </Card>
      <Card title={t("outbound.lookup")} description={t("outbound.lookup.hint")}>
        <LookupFields lookup={lookup} />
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
